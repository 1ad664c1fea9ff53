/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The roster in the state machine.
 *
 * A change is a log entry of its own: the header of a batch without commands, the version that the
 * proposer saw, and the whole new roster.  It is checked against the groups when it is applied, so
 * a site cannot be removed at the same time as a group gets a replica there (R16).
 */
#include <stdlib.h>

#include "engine/base/assert.h"
#include "engine/base/err.h"
#include "engine/base/seeded_bug.h"
#include "engine/quorum/fsm/fsm_state.h"
#include "engine/quorum/fsm/roster_change.h"
#include "proto/cursor.h"

#define ENTRY_HEADER_BYTES 16U

static_assert(ENTRY_HEADER_BYTES + ROSTER_BYTES_MAX <= FSM_BATCH_BYTES_MAX, "an entry holds it");

const struct roster *fsm_roster(const struct fsm *f)
{
	return f->roster;
}

void fsm_mirror_roster(struct fsm *f, const struct roster *r)
{
	if (f->roster == NULL)
		f->roster = malloc(sizeof(*f->roster));
	assert(f->roster != NULL); /* members must not diverge for lack of memory */
	*f->roster = *r;
}

uint32_t fsm_roster_entry(uint64_t seen, const struct roster *next,
			  uint8_t out[FSM_BATCH_BYTES_MAX])
{
	struct cursor c;

	cursor_init(&c, out, ENTRY_HEADER_BYTES);
	put_u32(&c, FSM_BATCH_MAGIC);
	put_u16(&c, VG_ROSTER_VERSION);
	put_u16(&c, 0);
	put_u64(&c, seen);
	return ENTRY_HEADER_BYTES + roster_encode(next, out + ENTRY_HEADER_BYTES);
}

int fsm_roster_decode(const void *data, uint32_t bytes, uint64_t *ret_seen, struct roster *ret)
{
	struct cursor c;

	cursor_init_read(&c, data, bytes);
	if (get_u32(&c) != FSM_BATCH_MAGIC || get_u16(&c) != VG_ROSTER_VERSION || get_u16(&c) != 0)
		return -ERR_NOT_FOUND;
	*ret_seen = get_u64(&c);
	return cursor_ok(&c) ? roster_decode(c.at, (uint32_t)cursor_left(&c), ret) : -ERR_CORRUPT;
}

int fsm_roster_apply(struct fsm *f, uint64_t seen, const struct roster *next)
{
	int rc = seen != roster_version(f->roster)
			 ? -ERR_STALE
			 : roster_check(f->roster, next,
					SEEDED_BUG(f->removal_unchecked, true) ? NULL : f);

	if (rc == 0)
		fsm_mirror_roster(f, next);
	return rc;
}

bool fsm_names_removed_site(const struct fsm *f, const struct vg_cmd *cmd)
{
	const struct vg_view *v;

	if (f->roster == NULL ||
	    (cmd->kind != VG_CREATE && cmd->kind != VG_CONFIG && cmd->kind != VG_ADOPT) ||
	    SEEDED_BUG(f->removal_unchecked, true))
		return false;
	v = fsm_find(f, &cmd->vg);
	/* A group that was promoted without the quorum must be able to return as it is. */
	if (cmd->kind == VG_ADOPT &&
	    (v == NULL || vg_is_placeholder(v) || cmd->view.epoch > v->epoch))
		return roster_was_removed(f->roster, cmd->view.primary);
	for (uint32_t i = 0; i < SITES_MAX; i++) {
		const struct vg_site *s =
			cmd->kind == VG_ADOPT ? &cmd->view.site[i] : &cmd->sites[i];
		uint32_t count = cmd->kind == VG_ADOPT ? cmd->view.site_count : cmd->site_count;

		if (i < count && roster_was_removed(f->roster, s->id) &&
		    (v == NULL || vg_site_index(v, s->id) < 0))
			return true;
	}
	return false;
}
