/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Access to the shared parts of a store: its failure state, its options and pools, and its maps.
 * A discarded map becomes a ghost, which the background worker frees.  The invariants ST1 and ST3
 * are stated in core/store.c.
 */
#include <stdio.h>

#include "engine/base/err.h"
#include "engine/base/log.h"
#include "engine/base/seeded_bug.h"
#include "engine/port/env.h"
#include "engine/store/failure.h"
#include "engine/store/map/map_edit.h"
#include "engine/store/state/beside.h"
#include "engine/store/state/store_state.h"

#define RECORDS_MAX 512u

void store_fail(struct store *s, int rc, const char *what)
{
	if (s->failed)
		return; /* ST1 */
	s->failed = true;
	s->fail_rc = rc;
	snprintf(s->fail_text, sizeof(s->fail_text), "%s on %.150s failed: %s", what, s->disk->name,
		 err_text(rc));
	log_error(s->env->log, "store", "%s on %s failed: %s; the store is offline%s", what,
		  s->disk->name, err_text(rc),
		  store_has_timed_out(s) ? " until the disk responds"
					 : "; repair the disk and restart the daemon");
	if (s->failure_watch != NULL) {
		struct completion *c = s->failure_watch;

		s->failure_watch = NULL;
		completion_fire(c, -ERR_FAILED);
	}
	s->events->failed(s);
}

const char *store_failure_text(const struct store *s)
{
	return s->fail_text;
}

void store_report_failure(struct store *s, int rc, const char *what)
{
	store_fail(s, rc, what);
}

bool store_has_timed_out(const struct store *s)
{
	return s->failed && s->fail_rc == -ERR_TIMEOUT && s->device->activity.writes.failed == 0;
}

bool store_is_failed(const struct store *s)
{
	return s->failed;
}

void store_watch_failure(struct store *s, struct completion *c)
{
	assert(c == NULL || s->failure_watch == NULL);
	if (c != NULL && s->failed)
		completion_fire(c, -ERR_FAILED);
	else
		s->failure_watch = c;
}

/* Trees that nobody uses are on their way to be free space: the worker walks them between checkpoints. */
bool store_gives_back(const struct store *s)
{
	LIST_FOR_EACH(link, &s->ghosts)
		if (!container_of(link, struct ghost, link)->stuck)
			return true;
	return false;
}

bool store_pages_are_due(const struct store *s)
{
	return cache_dirty_slots(s->cache) > cache_dirty_limit(s->cache) ||
	       space_wants_checkpoint(s->space);
}

bool store_growth_is_gated(const struct store *s, const struct map *m, uint64_t leaf_no)
{
	return s->capturing && !map_covers(m, leaf_no) &&
	       !SEEDED_BUG(s->opts.mutant, STORE_MUTANT_GROWTH_UNGATED);
}

int store_leaf_edit(struct store *s, struct map *m, uint64_t leaf_no, struct leaf **ret)
{
	int rc = cache_dirty_slots(s->cache) > cache_dirty_limit(s->cache) / 2 * 3
			 ? -ERR_NOMEM
			 : map_leaf_edit(m, leaf_no, ret);

	if (rc == -ERR_NOMEM)
		fold_kick(&s->fold_queue);
	return rc;
}

struct env *store_env(struct store *s)
{
	return s->env;
}

struct disk *store_disk(struct store *s)
{
	return s->disk;
}

struct disk *store_journal_disk(struct store *s)
{
	return beside_front(s->beside);
}

struct space *store_space(struct store *s)
{
	return s->space;
}

const struct store_opts *store_opts(const struct store *s)
{
	return &s->opts;
}

const struct uuid *store_uuid(const struct store *s)
{
	return &s->uuid;
}

uint32_t store_records_max(const struct store *s)
{
	return RECORDS_MAX;
}

struct record_pool *store_record_pool(struct store *s)
{
	return s->records;
}

int map_open(struct store *s, const struct volume_root *root, struct map **ret_map)
{
	int rc = map_create(s->cache, root, ret_map);

	if (rc == 0)
		(*ret_map)->store = s;
	return rc;
}

void map_free(struct map **m)
{
	map_destroy(m);
}

void map_discard(struct map **mp)
{
	struct map *m = *mp;

	*mp = NULL;
	if (m == NULL)
		return;
	if (m->loss != NULL) {
		map_loss_forget(m);
		store_audit_request(m->store);
	}
	m->ghost.map = m;
	m->ghost.next = 0;
	if (!SEEDED_BUG(m->store->opts.mutant, STORE_MUTANT_GHOST_AT_ONCE))
		m->ghost.after = checkpoint_capture_seq(&m->store->progress); /* fold F8 */
	list_push_back(&m->store->ghosts, &m->ghost.link);		      /* ST3 */
	fold_kick(&m->store->fold_queue);
}
