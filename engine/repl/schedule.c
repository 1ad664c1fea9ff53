/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The sources' use of their peer's budget.
 *
 * Everything that is sent to a peer is charged to one budget until the peer has stored it.  A client's
 * write takes its turn before it gets an LSN, and its record is then sent at once.  Any other record
 * takes a turn before it is sent.  A piece of a copy does so before it is
 * read, and also takes one at the local disk, so that nothing holds a buffer while it waits.
 */
#include "engine/base/saturate.h"
#include "engine/base/seeded_bug.h"
#include "engine/repl/source.h"
#include "engine/sched/admission.h"

#define QUEUED_DROPS_MAX 4ull /* more than peer_drop, as for a connection that packet loss stalls */

static struct mono_ns now_of(const struct repl_source *s)
{
	return clock_now(s->env->clock);
}

void peer_schedule_reset(struct repl_peer *p)
{
	struct sched_store *store = p->repl->opts.sched;

	assert(list_empty(&p->sources));
	p->schedule = (struct peer_schedule){.copies.budget = &p->schedule.budget};
	p->receipts = (struct peer_receipts){0};
	sched_budget_init(&p->schedule.budget, SCHED_PEER,
			  store != NULL ? &store->contention : NULL);
	p->schedule.budget.share.reports = store != NULL ? &store->reports : NULL;
}

void peer_schedule_tick(struct repl_peer *p, struct mono_ns now)
{
	struct sched_budget *b = &p->schedule.budget;

	b->share.site = p->opts.site;
	b->share.link_is_slow =
		now.v >= p->full_at.v + SEC_NS &&
		b->window.latency_ns >
			max_u64(2 * p->schedule.journal_ns,
				b->window.base_ns + sched_paths[SCHED_PEER].slack_ns);
}

void peer_schedule_timestamp(struct repl_peer *p, uint64_t field)
{
	struct sched_budget *b = &p->schedule.budget;

	b->remote_backlog = receipt_expects_stalls(p);
	sched_return_path_sample(&b->return_path,
				 (uint32_t)(field >> FRAME_TIMESTAMP_SHIFT & FRAME_TIMESTAMP_MASK),
				 clock_now(p->env->clock));
}

uint64_t peer_schedule_flags(const struct repl_peer *p)
{
	const struct sched_budget *b = &p->schedule.budget;
	struct mono_ns now = clock_now(p->env->clock);
	bool sparse = b->contention != NULL &&
		      now.v < b->contention->seen[SCHED_DEPTH_SPARSE].until.v &&
		      sched_was_used(b, SCHED_SPARSE, SCHED_NEIGHBOR_NS, now);

	return (sparse ? FRAME_RECEIPT_SPARSE : 0) |
	       (sched_sparse_is_waiting(b, now) ? FRAME_RECEIPT_WAITING : 0) |
	       (sched_was_used(b, SCHED_CLIENT, SCHED_ACTIVE_NS, now) ? FRAME_RECEIPT_DEEP : 0);
}

void peer_schedule_told(struct repl_peer *p, uint64_t flags)
{
	struct sched_budget *b = &p->schedule.budget;
	struct mono_ns until = {clock_now(p->env->clock).v + SCHED_REPORT_NS};

	peer_schedule_timestamp(p, flags);
	b->remote_interactive = (flags & FRAME_RECEIPT_INTERACTIVE) != 0;
	if (b->contention == NULL)
		return;
	if ((flags & FRAME_RECEIPT_SPARSE) != 0)
		b->contention->seen[SCHED_DEPTH_SPARSE].remote_until = until;
	if ((flags & FRAME_RECEIPT_WAITING) != 0)
		b->contention->remote_waiting_until = until;
	if ((flags & FRAME_RECEIPT_DEEP) != 0)
		b->contention->remote_deep_until = until;
	if ((flags & FRAME_RECEIPT_DEEP) != 0 && b->remote_interactive)
		b->contention->seen[SCHED_DEPTH_MEDIUM].remote_until = until;
}

void repl_visit_budgets(const struct repl *r, sched_visitor *visit, void *arg)
{
	for (const struct repl_peer *p = r->peers; p < r->peers + r->peer_count; p++)
		if (p->state == PEER_UP)
			visit(arg, &p->schedule.budget, p->opts.name, p->shard);
}

void source_schedule_open(struct repl_source *s)
{
	struct sched_budget *budget = &s->member.peer->schedule.budget;
	struct source_schedule *q = &s->schedule;

	q->records.budget = budget;
	q->required = s->purpose == REPL_FETCH; /* a failover waits for it */
	sched_flow_init(&q->writes, budget, SCHED_CLIENT, s->progress);
	sched_flow_init(&q->replay, budget, SCHED_REPLAY, &s->op);
	q->writes.replay = &q->replay;
	sched_flow_init(&q->copy, budget, SCHED_COPY, &s->op);
	if (s->repl->opts.sched != NULL)
		sched_flow_init(&q->copy_reads, &s->repl->opts.sched->reads, SCHED_COPY, &s->op);
}

void source_schedule_close(struct repl_source *s)
{
	s->schedule.replay_waits = s->schedule.copy_waits = false;
	sched_flow_leave(&s->schedule.writes);
	source_replay_settle(s);
	source_copy_settle(s, 0);
	sched_stream_reset(&s->schedule.records);
	/* The reads of a copy can complete after the peer has been freed. */
	s->schedule.copy.budget = s->schedule.copy_reads.budget = NULL;
}

/* --- records --- */

struct sched_flow *repl_source_write_flow(struct repl_source *s)
{
	return &s->schedule.writes;
}

bool repl_source_is_at_head(const struct repl_source *s, struct lsn tail)
{
	return s->phase == SOURCE_SENDING &&
	       (s->schedule.required || max_u64(s->next.v, s->schedule.records.end) >= tail.v);
}

void repl_source_charge(struct repl_source *s, const struct record *rec, enum sched_class class)
{
	assert(s->phase == SOURCE_SENDING);
	sched_stream_charge(&s->schedule.records, class, (uint32_t)record_bytes_all(rec),
			    rec->view.end.v, now_of(s));
}

static bool is_charged(const struct repl_source *s, const struct record *rec)
{
	return rec->view.end.v <= s->schedule.records.end;
}

bool source_replay_has_turn(struct repl_source *s, const struct record *rec)
{
	struct source_schedule *q = &s->schedule;

	q->replay_waits =
		!q->required && !is_charged(s, rec) && !sched_flow_has_turn(&q->replay, now_of(s));
	return !q->replay_waits;
}

static bool pools_have_plenty(const struct repl_source *s)
{
	return buf_pool_has_plenty(s->env->bufs) &&
	       record_pool_free_count(replica_records(s->replica)) >=
		       JOURNAL_RUN_RECORDS_RESERVE / 2;
}

/* The margin below pools_have_plenty keeps ordinary load from wasting reads. */
static bool pools_are_low(const struct repl_source *s)
{
	return buf_pool_is_low(s->env->bufs) ||
	       record_pool_free_count(replica_records(s->replica)) <
		       JOURNAL_RUN_RECORDS_RESERVE / 4;
}

/*
 * Many sources can start reading before any has taken memory.  If those that must wait kept it, none
 * would be left for clients or for the source that they wait for.
 */
void source_replay_release(struct repl_source *s, struct lsn head)
{
	struct source_schedule *q = &s->schedule;

	if (s->next.v >= head.v)
		q->reads_in_turn = false;
	if (q->required || !readahead_may_hold_reserve(&s->ahead) ||
	    sched_flow_is_first(&q->replay) || !pools_are_low(s))
		return;
	readahead_discard(&s->ahead);
	q->reads_in_turn = true;
}

/*
 * A source stays in the queue while it reads its next record, or it would get one small record for each
 * large one of the others.  When buffers are scarce it reads only in its turn, so that few hold any.
 */
bool source_replay_may_read(struct repl_source *s)
{
	struct source_schedule *q = &s->schedule;
	bool has_turn = false;

	if (q->required)
		return true;
	if (readahead_peek(&s->ahead) == NULL && source_may_send(s)) {
		q->replay_waits = true;
		has_turn = sched_flow_has_turn(&q->replay, now_of(s));
	}
	return (pools_have_plenty(s) && !q->reads_in_turn) ||
	       (has_turn && readahead_is_empty(&s->ahead));
}

void source_replay_sent(struct repl_source *s, const struct record *rec)
{
	if (is_charged(s, rec) || s->purpose == REPL_FETCH)
		return;
	repl_source_charge(s, rec, SCHED_REPLAY);
	sched_flow_served(&s->schedule.replay, record_bytes_all(rec));
}

void source_replay_settle(struct repl_source *s)
{
	if (!s->schedule.replay_waits)
		sched_flow_leave(&s->schedule.replay);
	s->schedule.replay_waits = false;
}

void source_acknowledged(struct repl_source *s, struct lsn position, uint64_t journal_ns)
{
	struct peer_schedule *peer = &s->member.peer->schedule;
	struct mono_ns now = now_of(s);
	struct mono_ns sent = sched_stream_acknowledge(&s->schedule.records, position.v, now);

	if (sent.v == 0)
		return;
	s->schedule.progress_at = peer->acknowledged_at = now;
	peer->acknowledged_sent_at = sent;
	peer->journal_ns += journal_ns / 8 - peer->journal_ns / 8;
}

void repl_source_require(struct repl_source *s, bool required)
{
	if (required && !s->schedule.required)
		op_wake(&s->op);
	s->schedule.required = required;
}

/* The peer's window can be far too large at first, or when the link has just become slower. */
static uint64_t queued_behind_records_until(const struct repl_peer *p, struct mono_ns sent)
{
	return min_u64(p->schedule.record_arriving_at.v,
		       sent.v + QUEUED_DROPS_MAX * p->repl->opts.drop_ms * MS_NS);
}

void repl_source_poll(struct repl_source *s, struct repl_progress *ret)
{
	struct source_schedule *q = &s->schedule;
	const struct repl_peer *p = s->member.peer;
	struct mono_ns now = now_of(s), waiting_since = now;

	*ret = (struct repl_progress){0};
	if (p == NULL)
		return;
	if (q->records.count > 0) {
		waiting_since = q->records.entries[0].charge.sent;
		/* Records that were sent after ours do not excuse the peer. */
		if (p->schedule.acknowledged_sent_at.v <= waiting_since.v)
			q->progress_at.v = max_u64(p->schedule.acknowledged_at.v,
						   queued_behind_records_until(p, waiting_since));
		q->progress_at.v = max_u64(q->progress_at.v, p->schedule.working_at.v);
	} else if (sched_in_flight_bytes(&p->schedule.budget) > 0) {
		waiting_since.v =
			max_u64(p->schedule.budget.progress_at.v, p->schedule.working_at.v);
	}
	ret->sending = s->phase == SOURCE_SENDING;
	ret->backlog = receipt_has_backlog(p) || receipt_expects_stalls(p);
	ret->at = q->progress_at;
	ret->stalled_ns = now.v - max_u64(max_u64(waiting_since.v, p->full_at.v), q->progress_at.v);
	ret->base_ns = p->schedule.budget.window.base_ns;
	ret->latency_ns = p->schedule.budget.window.latency_ns;
	ret->journal_ns = p->schedule.journal_ns;
}

/* --- copies --- */

bool source_copy_has_turn(struct repl_source *s)
{
	struct source_schedule *q = &s->schedule;
	struct sched_request r = {.needs = {{&q->copy}, {&q->copy_reads}},
				  .count = q->copy_reads.budget != NULL ? 2 : 1};

	if (s->member.peer == NULL ||
	    (SEEDED_BUG(s->repl->opts.mutant, REPL_MUTANT_STARVE_BULK) && s->sent_bytes > 0))
		return false;
	q->copy_waits = !sched_admit(&r, now_of(s));
	return !q->copy_waits;
}

uint64_t source_copy_window_bytes(const struct repl_source *s)
{
	const struct repl_peer *p = s->member.peer;

	if (p == NULL)
		return SCHED_COPY_BYTES_MIN; /* the budget does not see this copy */
	return sched_window_copy_bytes(&p->schedule.budget.window);
}

static void copy_reserve(struct source_schedule *q, uint64_t bytes)
{
	if (q->copy.budget != NULL)
		sched_flow_reserve(&q->copy, bytes);
	if (q->copy_reads.budget != NULL)
		sched_flow_reserve(&q->copy_reads, bytes);
}

void source_copy_started(struct repl_source *s, uint64_t bytes)
{
	struct source_schedule *q = &s->schedule;

	copy_reserve(q, q->copy.reserved_bytes + bytes);
	sched_flow_served(&q->copy, bytes);
	if (q->copy_reads.budget != NULL)
		sched_flow_served(&q->copy_reads, bytes);
}

void source_copy_sent(struct repl_source *s, uint32_t payload_bytes)
{
	struct sched_stream *copies = &s->member.peer->schedule.copies;

	source_sent(s, payload_bytes);
	if (payload_bytes == 0)
		return;
	s->schedule.copy_in_flight_bytes = source_copy_in_flight_bytes(s) + payload_bytes;
	s->schedule.copy_end = copies->end + payload_bytes;
	sched_stream_charge(copies, SCHED_COPY, payload_bytes, s->schedule.copy_end, now_of(s));
}

/* Receipts cover all groups, so this is an upper bound while several are copied. */
uint64_t source_copy_in_flight_bytes(const struct repl_source *s)
{
	return min_u64(s->schedule.copy_in_flight_bytes,
		       sub_or_zero(s->schedule.copy_end, s->member.peer->receipts.confirmed_bytes));
}

void source_copy_settle(struct repl_source *s, uint64_t unsent_bytes)
{
	struct source_schedule *q = &s->schedule;

	if (!q->copy_waits) {
		sched_flow_leave(&q->copy);
		sched_flow_leave(&q->copy_reads);
	}
	q->copy_waits = false;
	copy_reserve(q, s->phase == SOURCE_ENDED ? 0 : unsent_bytes);
}
