/* SPDX-License-Identifier: Apache-2.0 */
/* tests/scenario/third.c: scenarios of a distant third site, async: c, 60 ms away; by the stream or by snapshots. */
#include "tests/scenario/third.h"

#include <stdlib.h>
#include <string.h>

#include "engine/base/counters.h"
#include "engine/store/snapshot.h"
#include "proto/record_snap.h"
#include "tests/scenario/force.h"
#include "tests/sim/site_sim.h"

#define FOREVER (1000 * SEC_NS)

static struct client *client_of(struct sim *s)
{
	return s->clients[0];
}

static struct group_probe probe(struct sim *s, uint32_t site)
{
	struct group_probe p;

	memset(&p, 0, sizeof(p));
	if (sim_site_serving(&s->sites[site]))
		(void)conductor_group_probe(site_conductor(s->sites[site].site), &s->group, &p);
	return p;
}

static bool b_is_open(struct sim *s)
{
	return probe(s, 1).is_open;
}

static uint32_t isr_count(const struct sim *s)
{
	return (uint32_t)__builtin_popcount(s->newest.isr);
}

static bool client_moved(struct sim *s)
{
	return client_stats(client_of(s))->acked > s->acked_before + 5;
}

/* Writes are acknowledged within ns from now. */
static void expect_acks(struct sim *s, uint64_t ns, const char *when)
{
	s->acked_before = client_stats(client_of(s))->acked;
	if (!sim_run(s, ns, client_moved))
		sim_fail(s, "no write is acknowledged within %llu ms %s",
			 (unsigned long long)(ns / MS_NS), when);
}

static void expect(struct sim *s, uint64_t ns, bool (*pred)(struct sim *s), const char *what)
{
	if (!sim_run(s, ns, pred))
		sim_fail(s, "not within %llu ms: %s", (unsigned long long)(ns / MS_NS), what);
}

static void expect_gap(struct sim *s, uint64_t since, uint64_t ns)
{
	uint64_t at = client_stats(client_of(s))->last_write_ack;

	(void)since;
	if (client_stats(client_of(s))->gap_max > ns)
		sim_fail(s, "writes stood still for %llu ms, allowed are %llu (last at %llu ms)",
			 (unsigned long long)(client_stats(client_of(s))->gap_max / MS_NS),
			 (unsigned long long)(ns / MS_NS), (unsigned long long)(at / MS_NS));
}

static void cut(struct sim *s, uint32_t a, uint32_t b, bool on)
{
	world_cut(s->sites[a].node, s->sites[b].node, on);
	world_cut(s->sites[b].node, s->sites[a].node, on);
}

static uint64_t tail_of(struct sim *s, uint32_t site)
{
	struct replica *r = sim_site_replica(&s->sites[site]);
	struct replica_status st = {0};

	if (r != NULL)
		replica_status(r, &st);
	return st.tail.v;
}

/* A write of now is at c within a second. */
static bool c_has_what_was(struct sim *s)
{
	return tail_of(s, SIM_THIRD) >= s->acked_before;
}

static void expect_stream(struct sim *s, uint64_t ns, const char *when)
{
	s->acked_before = s->acked.v;
	if (!sim_run(s, ns, c_has_what_was))
		sim_fail(s, "the async site does not get what was written within %llu ms %s",
			 (unsigned long long)(ns / MS_NS), when);
}

static void cut_c(struct sim *s, bool on)
{
	cut(s, 0, SIM_THIRD, on);
	cut(s, 1, SIM_THIRD, on);
}

/* Frozen, cut off, gone: no write waits for it. */
void async_site_is_away(struct sim *s)
{
	expect_stream(s, SEC_NS, "at the beginning");
	world_pause(s->sites[SIM_THIRD].node, false);
	sim_run(s, 5 * SEC_NS, NULL);
	expect_gap(s, 0, 100 * MS_NS);
	world_resume(s->sites[SIM_THIRD].node);
	expect_stream(s, 6 * SEC_NS, "after it thawed");
	cut_c(s, true);
	sim_run(s, 5 * SEC_NS, NULL);
	cut_c(s, false);
	expect_stream(s, 8 * SEC_NS, "after the path was mended");
	sim_site_crash(&s->sites[SIM_THIRD], WORLD_CRASH_POWER, 3 * SEC_NS);
	expect_stream(s, 12 * SEC_NS, "after its power came back");
	expect_gap(s, 0, 100 * MS_NS);
	if (isr_count(s) != 2)
		sim_fail(s, "the pair is no longer in sync");
}

static int by_size(const void *a, const void *b)
{
	double x = *(const double *)a, y = *(const double *)b;

	return x < y ? -1 : x > y;
}

/* What an operator is told of the async site's lag, in ms; looked at every 10 ms. */
static void expect_lag(struct sim *s, double most_ms)
{
	static struct group_status g;
	double lags[500];

	for (uint32_t i = 0; i < ARRAY_COUNT(lags) && !s->failed; i++) {
		sim_run(s, 10 * MS_NS, NULL);
		if (!conductor_group_status(site_conductor(s->sites[0].site), 0, &g) ||
		    g.peer_count != 2 || !g.peers[1].is_async || !g.peers[1].durable_known)
			sim_fail(s, "the lag of the async site is not known");
		lags[i] = g.peers[1].lag_seconds * 1e3;
	}
	qsort(lags, ARRAY_COUNT(lags), sizeof(lags[0]), by_size);
	sim_say(s, "lag: median %.1f, p99 %.1f ms", lags[250], lags[495]);
	if (!s->failed && lags[495] > most_ms)
		sim_fail(s, "lag p99 is %.1f ms, allowed are %.1f", lags[495], most_ms);
	if (!s->failed && lags[250] == 0)
		sim_fail(s, "no lag over a path of %llu ms", (unsigned long long)s->third_ms);
}

/* Over a path that can carry the load: the round trip and 50 ms; what is told is up to one sample of lag.h, 10 ms, more
 * than what is true. */
void async_site_streams(struct sim *s)
{
	s->third_loss = 0;
	sim_run(s, 2 * SEC_NS, NULL);
	expect_lag(s, (double)s->third_ms * 1.1 + 50 + 10);
}

/* Long enough away that the journal is gone, though the primary's is not full. */
void async_site_is_away_for_long(struct sim *s)
{
	sim_site_crash(&s->sites[SIM_THIRD], WORLD_CRASH_POWER, FOREVER);
	sim_run(s, 40 * SEC_NS, NULL);
	expect_gap(s, 0, 300 * MS_NS);
	sim_site_boot(&s->sites[SIM_THIRD]);
	expect_stream(s, 60 * SEC_NS, "after it was away for long");
}

/* The journal of B, which is full of what came since, may begin behind what C has: then only what differs is sent. */
static bool journal_reaches_c(struct sim *s)
{
	struct replica *b = sim_site_replica(&s->sites[1]);
	struct replica *c = sim_site_replica(&s->sites[SIM_THIRD]);
	struct replica_status mine, theirs;

	if (s->failed || b == NULL || c == NULL)
		return false;
	replica_status(b, &mine);
	replica_status(c, &theirs);
	return mine.trim.v <= theirs.commit.v;
}

/* A dies, B goes on to C from what they have in common. */
void failover_with_an_async_site(struct sim *s)
{
	bool reaches;
	uint64_t base;

	expect_stream(s, SEC_NS, "at the beginning");
	sim_site_crash(&s->sites[0], WORLD_CRASH_KILL, FOREVER);
	expect(s, 1300 * MS_NS, b_is_open, "b takes over");
	reaches = journal_reaches_c(s);
	expect_acks(s, 4 * SEC_NS, "at b");
	base = s->sites[1].engine->env.counters->v[CTR_REPL_BASE_BYTES];
	expect_stream(s, 3 * SEC_NS, "from b");
	if (reaches && s->sites[1].engine->env.counters->v[CTR_REPL_BASE_BYTES] != base)
		sim_fail(s, "b copied to c, which had all but the newest writes");
}

/* The secondary restarts while the async site follows, and the other way round. */
void secondary_restarts_beside_an_async_site(struct sim *s)
{
	sim_site_crash(&s->sites[1], WORLD_CRASH_KILL, 500 * MS_NS);
	expect_acks(s, 3 * SEC_NS, "while b restarts");
	expect_stream(s, SEC_NS, "while b restarts");
	sim_site_crash(&s->sites[SIM_THIRD], WORLD_CRASH_KILL, 500 * MS_NS);
	expect(s, 8 * SEC_NS, sim_is_in_sync, "b is in sync again");
	expect_stream(s, 6 * SEC_NS, "after both restarted");
}

/* --- snapshots, one a second --- */

static bool b_serves(struct sim *s)
{
	return s->newest.primary == 2 && sim_site_serving(&s->sites[1]);
}

static void set_site(struct sim *s, char site, bool snapshots, uint32_t every_s)
{
	struct conductor_request *q = calloc(1, sizeof(*q));

	assert(q != NULL);
	q->kind = REQUEST_GROUP_SET;
	q->group[0] = 'g';
	group_args(q)->async_site[0] = site;
	group_args(q)->mode_snapshot = snapshots;
	SET_GROUP_OPTION(q, EVERY)->ship_every_s = every_s;
	if (!s->failed)
		(void)!sim_request(s, q, "changing how a distant site follows");
	free(q);
}

static void set_c(struct sim *s, bool snapshots, uint32_t every_s)
{
	set_site(s, 'c', snapshots, every_s);
}

/* From the stream to snapshots: there is one, not old, that was made before; what c shows is newer. */
void site_gets_snapshots_again(struct sim *s)
{
	uint64_t had;

	expect_stream(s, 6 * SEC_NS, "at the beginning");
	client_quiesce(client_of(s)); /* the journal reaches back to that snapshot */
	sim_run(s, 2 * SEC_NS, NULL);
	set_c(s, false, 3600);
	client_resume(client_of(s));
	expect_acks(s, SEC_NS, "as a stream");
	client_quiesce(client_of(s));
	expect_stream(s, SEC_NS, "as a stream");
	had = tail_of(s, SIM_THIRD);
	set_c(s, true, 3600);
	for (uint32_t i = 0; i < 100 && !s->failed; i++) {
		sim_run(s, 50 * MS_NS, NULL);
		if (tail_of(s, SIM_THIRD) < had)
			sim_fail(s, "c went back from LSN %llu to %llu", (unsigned long long)had,
				 (unsigned long long)tail_of(s, SIM_THIRD));
	}
	client_resume(client_of(s));
	set_c(s, true, 1);
	expect_stream(s, 6 * SEC_NS, "as snapshots");
}

/* Snapshots that are made for the comparison, or by people, never come to c. */
void site_that_gets_snapshots_is_compared(struct sim *s)
{
	struct conductor_request *q = calloc(1, sizeof(*q));

	assert(q != NULL);
	q->kind = REQUEST_SNAPSHOT_CREATE;
	q->group[0] = 'g';
	q->name[0] = 's';
	expect_stream(s, 6 * SEC_NS, "at the beginning");
	set_c(s, true, 3600);
	client_quiesce(client_of(s));
	sim_run(s, 1000 * SEC_NS, NULL);
	if (!s->failed)
		sim_verify(s);
	if (!s->failed && sim_request(s, q, "making a snapshot"))
		sim_verify(s);
	free(q);
	client_resume(client_of(s));
	set_c(s, true, 1);
	expect_stream(s, 6 * SEC_NS, "at the end");
}

static const char *told_of_c(struct sim *s, uint32_t site)
{
	static struct group_status g;

	if (!conductor_group_status(site_conductor(s->sites[site].site), 0, &g) ||
	    g.peer_count != 2)
		return "";
	return g.peers[1].rpo_word;
}

static void promise(struct sim *s, uint32_t rpo_s)
{
	struct conductor_request *q = calloc(1, sizeof(*q));

	assert(q != NULL);
	q->kind = REQUEST_GROUP_SET;
	q->group[0] = 'g';
	SET_GROUP_OPTION(q, RPO)->rpo_s = rpo_s;
	if (!s->failed)
		(void)!sim_request(s, q, "promising an RPO");
	free(q);
}

/* A new primary does not know what c has, which is away: that is no reason to say that the promise is kept. */
void site_without_new_snapshots_is_told_of(struct sim *s)
{
	expect_stream(s, 6 * SEC_NS, "at the beginning");
	promise(s, 10);
	sim_run(s, 2 * SEC_NS, NULL);
	if (!s->failed && strcmp(told_of_c(s, 0), "ok") != 0)
		sim_fail(s, "the promise is %s at the beginning", told_of_c(s, 0));
	sim_site_crash(&s->sites[SIM_THIRD], WORLD_CRASH_POWER, 25 * SEC_NS);
	sim_site_crash(&s->sites[0], WORLD_CRASH_KILL, FOREVER);
	expect(s, 2 * SEC_NS, b_serves, "b takes over");
	sim_run(s, 15 * SEC_NS, NULL);
	if (!s->failed && strcmp(told_of_c(s, 1), "missed") != 0)
		sim_fail(s, "c is away for 15 s, its RPO of 10 s is '%s'", told_of_c(s, 1));
	expect_stream(s, 30 * SEC_NS, "after it is back");
}

/* The clocks on the wall were an hour ahead, and are set right: c gets the next snapshot in time, and what is told of it is
 * true, from the primary that has made the last one and from one that only reads its time. */
void snapshots_go_on_when_the_clock_is_set_back(struct sim *s)
{
	for (uint32_t i = 0; i < 2; i++)
		s->sites[i].node->wall_offset = (int64_t)(3600 * SEC_NS);
	sim_run(s, 3 * SEC_NS, NULL);
	expect_stream(s, 6 * SEC_NS, "with clocks that are ahead");
	promise(s, 10);
	for (uint32_t i = 0; i < 2; i++)
		s->sites[i].node->wall_offset = 0;
	cut_c(s, true);
	sim_run(s, 15 * SEC_NS, NULL);
	if (!s->failed && strcmp(told_of_c(s, 0), "missed") != 0)
		sim_fail(s, "c is away for 15 s, its RPO of 10 s is '%s'", told_of_c(s, 0));
	sim_site_crash(&s->sites[0], WORLD_CRASH_KILL, FOREVER);
	expect(s, 2 * SEC_NS, b_serves, "b takes over");
	cut_c(s, false);
	expect_stream(s, 15 * SEC_NS, "after the clocks were set back");
}

static bool newest_shipped(struct sim *s, struct snapshot_info *ret)
{
	struct replica *r = sim_site_replica(&s->sites[0]);
	struct snapshot_info info;

	ret->lsn.v = 0;
	for (uint32_t i = 0; r != NULL && replica_snapshot_at(r, i, &info); i++)
		if ((info.flags & RECORD_SNAP_SCHEDULED) != 0)
			*ret = info;
	return ret->lsn.v != 0;
}

static bool c_lacks_the_newest(struct sim *s)
{
	struct snapshot_info info;

	return newest_shipped(s, &info) && info.lsn.v > tail_of(s, SIM_THIRD);
}

/* The record that made it, which names it. */
static bool rot_record_of(struct sim_disk *d, const char *name)
{
	char record[BLOCK_BYTES];

	for (uint32_t i = 1; i <= SIM_FUA_KEPT && i <= d->fua_next; i++) {
		uint64_t off = d->fua[(d->fua_next - i) % SIM_FUA_KEPT].off;

		sim_disk_peek(d, off, record, sizeof(record));
		for (uint32_t k = 0; k + strlen(name) <= sizeof(record); k++)
			if (memcmp(record + k, name, strlen(name)) == 0) {
				sim_disk_flip(d, off + k, 3);
				return true;
			}
	}
	return false;
}

/* It rots before it is read, and a's journal keeps it, for little is written: c gets the next one now, not when that one is
 * old. */
void snapshot_with_a_rotten_record(struct sim *s)
{
	struct snapshot_info info;

	expect_stream(s, 6 * SEC_NS, "at the beginning");
	set_c(s, true, 60);
	sim_run(s, 50 * SEC_NS, NULL);
	client_quiesce(client_of(s));
	expect(s, 20 * SEC_NS, c_lacks_the_newest, "a snapshot is made");
	if (!s->failed &&
	    (!newest_shipped(s, &info) || !rot_record_of(s->sites[0].disk, info.name)))
		sim_fail(s, "the record of the snapshot is not found");
	expect_stream(s, 6 * SEC_NS, "after the record of a snapshot has rotted");
	client_resume(client_of(s));
	set_c(s, true, 1);
}

/* c is cut off, loses power, and gets the next from b when a has died: from the last that they have in common. */
void site_gets_snapshots(struct sim *s)
{
	const uint64_t *from_b = s->sites[1].engine->env.counters->v;
	uint64_t base;

	expect_stream(s, 6 * SEC_NS, "at the beginning");
	cut_c(s, true);
	sim_run(s, 5 * SEC_NS, NULL);
	cut_c(s, false);
	expect_stream(s, 12 * SEC_NS, "after the path was mended");
	sim_site_crash(&s->sites[SIM_THIRD], WORLD_CRASH_POWER, 3 * SEC_NS);
	expect_stream(s, 20 * SEC_NS, "after its power came back");
	if (client_stats(s->clients[0])->gap_max > 200 * MS_NS)
		sim_fail(s, "writes have waited for c");
	sim_site_crash(&s->sites[0], WORLD_CRASH_KILL, FOREVER);
	if (!sim_run(s, 2 * SEC_NS, b_serves))
		sim_fail(s, "b does not take over");
	base = from_b[CTR_REPL_BASE_BYTES];
	expect_stream(s, 12 * SEC_NS, "from b");
	if (!s->failed && from_b[CTR_REPL_SHIP_DATA_BYTES] == 0)
		sim_fail(s, "b has sent no snapshot");
	base = from_b[CTR_REPL_BASE_BYTES] - base; /* a was in the midst of one: the rest of that */
	if (!s->failed && base > SCENARIO_VOLUME_BYTES / 4)
		sim_fail(s, "b has copied %llu KiB, and had a snapshot in common with c",
			 (unsigned long long)(base >> 10));
}

static uint32_t shipped_at(struct sim *s, uint32_t site)
{
	struct replica *r = sim_site_replica(&s->sites[site]);
	struct snapshot_info info;
	uint32_t count = 0;

	for (uint32_t i = 0; r != NULL && replica_snapshot_at(r, i, &info); i++)
		count += (info.flags & RECORD_SNAP_SCHEDULED) != 0;
	return count;
}

/* d has not been heard of since the primary opened: what is made for c meanwhile is nothing that d could have. */
void snapshots_do_not_pile_up(struct sim *s)
{
	uint32_t count;

	expect_stream(s, 6 * SEC_NS, "at the beginning");
	set_site(s, 'd', true, 1);
	sim_run(s, 30 * SEC_NS, NULL);
	expect_stream(s, 6 * SEC_NS, "beside a silent site");
	count = shipped_at(s, 0);
	if (!s->failed && (count < 2 || count > 8))
		sim_fail(s, "after 30 s there are %u snapshots of one a second, 1 is to be kept",
			 count);
}

/* Away so long that every snapshot it has was given up by its primary, which has restarted since and cannot name them: they
 * must not hold the room that it needs to come back. */
void secondary_is_full_of_old_snapshots(struct sim *s)
{
	expect_stream(s, 6 * SEC_NS, "at the beginning");
	sim_run(s, 13 * SEC_NS, NULL);
	/* The last snapshot that c has is kept while most of the volume is overwritten. */
	sim_site_crash(&s->sites[SIM_THIRD], WORLD_CRASH_POWER, 16 * SEC_NS);
	sim_run(s, 15 * SEC_NS, NULL);
	sim_site_crash(&s->sites[1], WORLD_CRASH_POWER, FOREVER);
	sim_run(s, 25 * SEC_NS, NULL);
	sim_site_crash(&s->sites[0], WORLD_CRASH_KILL, SEC_NS);
	expect_acks(s, 10 * SEC_NS, "after a has restarted");
	sim_site_boot(&s->sites[1]);
	if (!sim_run(s, 8 * SEC_NS, sim_is_in_sync))
		sim_fail(s, "b does not come back");
}
