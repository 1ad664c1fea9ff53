/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A point-in-time snapshot is built by destaging journal records onto an anchor.  destage/past.c
 * does that work and states the invariants.  This file is what snapshots and checkpoints need of
 * it: they query its progress, cancel it, and pin the result during a capture.
 */
#include <stdlib.h>

#include "engine/base/err.h"
#include "engine/base/seeded_bug.h"
#include "engine/store/map/map_edit.h"
#include "engine/store/snapshot/past_state.h"
#include "engine/store/state/replica_state.h"
#include "engine/store/state/store_state.h"

void past_kick(struct past *p)
{
	op_wake(&p->op);
}

bool past_let_go(struct past *p, const struct replica *r)
{
	if (p->phase == PAST_IDLE || p->r != r)
		return true;
	p->let_go = true;
	op_wake(&p->op);
	return false;
}

bool past_needs(const struct past *p, const struct snapshot *snap)
{
	return p->snap != snap || p->phase < PAST_PIN || !p->let_go;
}

bool past_makes(const struct past *p, const struct snapshot *snap)
{
	return p->phase != PAST_IDLE && p->snap == snap;
}

/* It cannot, or need not, be gone on with. */
int past_why_not(const struct past *p)
{
	if (p->s->failed)
		return -ERR_FAILED;
	if (p->s->closing)
		return -ERR_CLOSED;
	if (!p->snap->past)
		return -ERR_CANCELED;
	if (p->r->deleted)
		return -ERR_CLOSED;
	if (p->let_go && p->phase < PAST_PIN)
		return -ERR_TRIMMED;
	return store_room(p->s) == STORE_ROOM_LITTLE ? -ERR_FULL : 0;
}

bool past_pin_wanted(const struct past *p)
{
	return p->phase == PAST_PIN && past_why_not(p) == 0;
}

void past_pin(struct past *p)
{
	struct volume_root *volumes;
	uint32_t n = 0;

	if (!past_pin_wanted(p))
		return;
	assert(p->folded.v == p->snap->lsn.v); /* PA1 */
	volumes = calloc(VOLUMES_MAX + 1, sizeof(*volumes));
	for (uint32_t i = 0; i < VOLUMES_MAX; i++)
		n += p->used[i] && !p->volumes[i].deleted;
	p->rc = volumes == NULL ? -ERR_NOMEM : 0;
	if (store_snapshot_limit(p->s, 0, n, SNAPSHOT_BY_ENGINE) != SNAPSHOT_LIMIT_NONE)
		p->rc = -ERR_RANGE;
	if (p->rc < 0) {
		free(volumes);
		return;
	}
	n = 0;
	for (uint32_t i = 0; i < VOLUMES_MAX; i++) {
		if (!p->used[i] || p->volumes[i].deleted)
			continue;
		volumes[n].volume = p->volumes[i];
		p->maps[i]->usage.owned_blocks = 0; /* a clone of the snapshot will own nothing */
		map_root_get(p->maps[i], &volumes[n++]);
	}
	snapshot_past_pinned(p->snap, volumes, n);
	p->phase = PAST_PINNED;
}

struct map *past_map(const struct past *p, uint32_t i)
{
	return p->phase >= PAST_READ && p->phase <= PAST_PIN ? p->maps[i] : NULL;
}
