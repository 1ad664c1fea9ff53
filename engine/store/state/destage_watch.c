/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Detection of stalled destaging.
 *
 * Once a second we look at each replica that is waiting to be destaged.  It is stalled if its
 * attempts keep failing, or if the worker completes nothing for any replica.  We count checks and not
 * time, so that a process that was suspended does not report a stall when it resumes.
 *
 * A replica that cannot be destaged must not take the other groups with it.  It gets no more journal
 * beyond a quarter of the share, or half for trims, and what it holds does not count when other writers are paced.
 */
#include "engine/store/state/destage_watch.h"

#include "engine/base/err.h"
#include "engine/port/clock.h"
#include "engine/store/state/replica_state.h"
#include "engine/store/state/store_state.h"

#define CHECK_NS SEC_NS
#define FAILING_CHECKS 5U
#define SILENT_CHECKS 30U
#define JOURNAL_PART 4U
#define TRIM_JOURNAL_PART 2U /* a trim can replace the write that cannot be destaged */

const char *destage_stall_text(enum destage_stall stall)
{
	static const char *const texts[] = {
		[DESTAGE_RUNNING] = "",
		[DESTAGE_NO_SPACE] = ("the store has no space for the journaled writes; grow the "
				      "store, or delete snapshots or volumes"),
		[DESTAGE_NO_MEMORY] = ("there is not enough memory for the volume maps; raise the "
				       "memory setting and restart the daemon"),
		[DESTAGE_CORRUPTION] = ("a journal record or map page is corrupt; resync this "
					"replica, or delete the affected volume"),
		[DESTAGE_NO_PROGRESS] = ("the store's background I/O does not complete; check the "
					 "disk and the kernel log"),
		[DESTAGE_UNCOMMITTED] =
			("unconfirmed writes hold all journal space of a full store; "
			 "grow it, or reconnect their groups' other sites"),
	};

	return texts[stall];
}

/* A clone that waits for its origin has not failed. */
static bool is_failing(const struct replica_entry *e)
{
	return e->retry.v != 0 && e->retry_rc != -ERR_AGAIN;
}

static bool is_waiting(const struct replica_entry *e)
{
	return !e->leaving &&
	       e->folded.v < lsn_min(replica_commit_lsn(e->r), replica_fold_cap_lsn(e->r)).v &&
	       (is_failing(e) || replica_fold_wanted(e->r));
}

static enum destage_stall failure_cause(int rc)
{
	if (rc == -ERR_FULL)
		return DESTAGE_NO_SPACE;
	return rc == -ERR_NOMEM ? DESTAGE_NO_MEMORY : DESTAGE_CORRUPTION;
}

/* No destaging frees a pinned segment (journal_pinned.c), and a full store has no other to give. */
static bool waits_for_pinned(const struct replica_entry *e)
{
	return !e->leaving && e->r->was_full && e->r->space_waiter_count > 0 &&
	       e->r->s->journal_pool.pinned != 0;
}

static void journal_check(struct replica_entry *e)
{
	struct replica_watch *w = &e->watch;
	bool waits = waits_for_pinned(e);
	struct lsn tail = waits ? journal_tail(e->r->journal) : (struct lsn){0};

	w->full_checks = waits && w->tail.v == tail.v ? w->full_checks + 1 : 0;
	w->tail = tail;
	if (w->full_checks >= FAILING_CHECKS && w->stall == DESTAGE_RUNNING)
		w->stall = DESTAGE_UNCOMMITTED;
	else if (w->full_checks == 0 && w->stall == DESTAGE_UNCOMMITTED)
		w->stall = DESTAGE_RUNNING;
}

static void entry_check(struct replica_entry *e, bool worker_advanced)
{
	struct replica_watch *w = &e->watch;

	if (!is_waiting(e) || w->folded.v != e->folded.v || (worker_advanced && !is_failing(e)))
		*w = (struct replica_watch){
			.folded = e->folded, .tail = w->tail, .full_checks = w->full_checks};
	else if (++w->checks >= (is_failing(e) ? FAILING_CHECKS : SILENT_CHECKS))
		w->stall = is_failing(e) ? failure_cause(e->retry_rc) : DESTAGE_NO_PROGRESS;
}

void store_watch_destaging(struct store *s)
{
	struct destage_watch *w = &s->destage_watch;
	uint64_t now = clock_now(s->env->clock).v;
	bool advanced = w->progress != w->progress_seen || s->failed;

	if (now < w->next_check.v)
		return;
	w->next_check.v = now + CHECK_NS;
	w->progress_seen = w->progress;
	w->stalled = 0;
	w->failing_bytes = 0;
	LIST_FOR_EACH(link, &s->entries) {
		struct replica_entry *e = container_of(link, struct replica_entry, link);

		if (!list_linked(&e->activity.link) && !s->failed && !replica_may_be_dormant(e->r))
			replica_activate_late(e->r);
		entry_check(e, advanced);
		journal_check(e);
		w->stalled += e->watch.stall != DESTAGE_RUNNING;
		if (e->watch.checks > 0 && is_failing(e))
			w->failing_bytes += journal_full_segments(e->r->journal) *
					    space_segment_bytes(s->space);
	}
}

uint32_t store_stalled_replicas(const struct store *s)
{
	return s->destage_watch.stalled;
}

enum destage_stall replica_destage_stall(const struct replica *r)
{
	return r->entry != NULL ? r->entry->watch.stall : DESTAGE_RUNNING;
}

bool replica_destaging_fails(const struct replica *r)
{
	return r->entry != NULL && is_failing(r->entry);
}

bool replica_must_stop_writing(const struct replica *r, bool has_data)
{
	const struct space *sp = r->s->space;

	/* Only recovery can charge more pages than there are; no attempt has failed by then. */
	return r->entry != NULL &&
	       (is_failing(r->entry) || r->s->ledger.pages > space_spare_pages(sp)) &&
	       journal_tail(r->journal).v - r->entry->folded.v >
		       space_journal_share_bytes(sp) /
			       (has_data ? JOURNAL_PART : TRIM_JOURNAL_PART);
}
