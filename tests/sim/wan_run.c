/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The writer and the oracle of sim_wan.
 *
 * One write is in flight at a time and is repeated until it is acknowledged, so the volume's past states are
 * numbered.  Each block begins with the number of its write and is otherwise incompressible.  The oracle reads
 * the distant store directly, and derives the true recovery point from the log of writes.
 */
#include "tests/sim/wan_run.h"

#include <stdlib.h>

#include "engine/base/err.h"
#include "engine/base/saturate.h"
#include "engine/shard/state/group.h"

#define STEP_NS (10 * MS_NS)
#define CHECK_NS (200 * MS_NS)
#define AUDIT_NS (7 * SEC_NS)
#define READ_BLOCKS 256U
#define AGE_SLACK_NS (40 * SEC_NS) /* up to three windows pass before a stream is given up */
#define CLOCK_SLACK_NS (20 * MS_NS)

enum { WAIT_REVOKED = 1, WAIT_WRITE = 2 };

static struct group *group_at(const struct pool_node *n)
{
	return pool_conductor(n) != NULL ? conductor_group_named(pool_conductor(n), WAN_GROUP, 1)
					 : NULL;
}

struct pool_node *wan_primary(struct wan_run *r)
{
	for (struct pool_node *n = r->pool.nodes; n <= r->pool.nodes + WAN_DISTANT; n++)
		if (group_at(n) != NULL && group_at(n)->open_phase == OPEN_DONE)
			return n;
	return NULL;
}

struct replica *wan_replica(const struct pool_node *n)
{
	return group_at(n) != NULL ? group_replica(group_at(n)) : NULL;
}

static uint64_t commit_at(const struct pool_node *n)
{
	return group_at(n) != NULL ? group_local_status(group_at(n)).commit.v : 0;
}

struct group_peer_status wan_status(const struct pool_node *n)
{
	struct group_status st;

	if (n != NULL && group_at(n) != NULL && conductor_group_status(pool_conductor(n), 0, &st))
		for (uint32_t i = 0; i < st.peer_count; i++)
			if (st.peers[i].recovery_site == n->pool->nodes[WAN_DISTANT].id)
				return st.peers[i];
	return (struct group_peer_status){0};
}

/* --- the writer --- */

static void fill_block(uint8_t *data, uint64_t number, uint32_t block)
{
	uint64_t word = number;

	for (uint32_t at = 0; at < BLOCK_BYTES; at += sizeof(word)) {
		memcpy(data + at, &word, sizeof(word));
		word = number == 0 ? 0 : ((word ^ word >> 29U) + block + 1) * 0x9E3779B97F4A7C15ULL;
	}
}

static void writer_step(struct op *op)
{
	struct wan_run *r = container_of(op, struct wan_run, op);
	struct wan_write *w = &r->writes[r->written + 1];

	if (r->is_writing && (op->waits & WAIT_WRITE) == 0) {
		r->is_writing = false;
		buf_unref(&r->io.buf);
		if (r->io.done.rc == -ERR_FULL)
			pool_fail(&r->pool, "a write was refused for lack of space");
		if (r->io.done.rc == 0) {
			r->written++;
			w->lsn_after = commit_at(r->writing_at);
			w->acknowledged_at = r->pool.w->now;
			w->replicated = r->replicated;
			for (uint32_t i = 0; i < w->count; i++)
				r->versions[w->block + i] = r->written;
			r->longest_write_ns =
				max_u64(r->longest_write_ns, r->pool.w->now - r->issued_at);
		}
	}
	if (r->writing_at != NULL && op->waits == 0) {
		r->writing_at = NULL;
		volume_detach(&r->client);
	}
}

static bool attach(struct wan_run *r)
{
	struct pool_node *n = wan_primary(r);
	char message[256];
	struct volume *v;

	if (n == NULL ||
	    volume_find(pool_conductor(n), WAN_GROUP "/v", 3, &v, message, sizeof(message)) < 0)
		return false;
	r->client = (struct volume_client){.follows = true};
	op_init(&r->op, n->engine->env.ready, writer_step);
	completion_arm(&r->client.revoked, &r->op, WAIT_REVOKED);
	r->writing_at = volume_attach(v, &r->client) == 0 ? n : NULL;
	return r->writing_at != NULL;
}

void wan_detach(struct wan_run *r)
{
	while (r->is_writing && pool_run(&r->pool, STEP_NS))
		;
	if (r->writing_at == NULL || r->is_writing)
		return;
	r->writing_at = NULL;
	volume_detach(&r->client);
	world_settle(r->pool.w);
}

void wan_crash(struct wan_run *r, struct pool_node *n, uint64_t down_ns)
{
	pool_crash(n, prng_below(&r->prng, 2) != 0 ? WORLD_CRASH_POWER : WORLD_CRASH_KILL, down_ns);
	if (n == r->writing_at) {
		r->writing_at = NULL;
		r->is_writing = false;
	}
}

static void write_next(struct wan_run *r)
{
	struct wan_write *w = &r->writes[r->written + 1];
	uint64_t now = r->pool.w->now;

	assert(r->written + 2 < WAN_WRITES_MAX);
	if (r->is_writing && r->client.waiting_count != 0)
		pool_fail(&r->pool, "a write waits for space");
	if (r->is_writing || (r->write_bytes_s == 0 && w->count == 0) || now < r->write_at ||
	    (r->writing_at == NULL && !attach(r)))
		return;
	if (w->count == 0) {
		uint32_t places = r->hot_blocks / r->write_blocks;

		w->count = r->write_blocks;
		w->block = w->count * (r->sequential ? r->written % places
						     : (uint32_t)prng_below(&r->prng, places));
		w->lsn_before = commit_at(r->writing_at);
		r->write_at = max_u64(r->write_at, now - STEP_NS) +
			      SEC_NS * w->count * BLOCK_BYTES / r->write_bytes_s;
	}
	r->io = (struct volume_io){
		.kind = VOLUME_WRITE,
		.off = (uint64_t)w->block * BLOCK_BYTES,
		.bytes = (uint64_t)w->count * BLOCK_BYTES,
		.buf = buf_take(r->writing_at->engine->env.bufs, w->count * BLOCK_BYTES)};
	if (r->io.buf == NULL) {
		pool_fail(&r->pool, "no buffer is left for the writer");
		return;
	}
	for (uint32_t i = 0; i < w->count; i++)
		fill_block(r->io.buf->data + (size_t)i * BLOCK_BYTES, r->written + 1, w->block + i);
	r->is_writing = true;
	r->issued_at = now;
	completion_arm(&r->io.done, &r->op, WAIT_WRITE);
	volume_submit(&r->client, &r->io);
	world_settle(r->pool.w);
}

/* --- the replica's content --- */

static void ignore_step(struct op *op)
{
}

static bool finish(struct wan_run *r, struct op *op, const struct completion *done)
{
	world_settle(r->pool.w);
	while (op->waits != 0 && world_step(r->pool.w))
		;
	op_unqueue(op);
	if (done->rc != 0)
		pool_fail(&r->pool, "cannot read the replica: %s", err_name(done->rc));
	return done->rc == 0;
}

static void read_versions(struct wan_run *r, const struct uuid *snapshot, uint32_t ret[WAN_BLOCKS])
{
	static alignas(BLOCK_BYTES) uint8_t data[READ_BLOCKS][BLOCK_BYTES];
	struct pool_node *n = &r->pool.nodes[WAN_DISTANT];
	struct snapshot *opened = NULL;
	struct replica_read rd = {0};
	uint8_t wanted[BLOCK_BYTES];
	struct op op;

	op_init(&op, n->engine->env.ready, ignore_step);
	if (snapshot != NULL) {
		completion_arm(&rd.done, &op, 1);
		replica_snapshot_open(wan_replica(n), snapshot, &opened, &rd.done);
		(void)finish(r, &op, &rd.done);
	}
	for (uint32_t block = 0; block < WAN_BLOCKS && !r->pool.failed; block += READ_BLOCKS) {
		rd = (struct replica_read){
			.block = block, .count = READ_BLOCKS, .data = data[0], .no_repair = true};
		completion_arm(&rd.done, &op, 1);
		if (opened != NULL)
			snapshot_read(opened, &rd);
		else
			replica_read(wan_replica(n), &rd);
		if (!finish(r, &op, &rd.done))
			break;
		for (uint32_t i = 0; i < READ_BLOCKS; i++) {
			memcpy(&ret[block + i], data[i], sizeof(ret[0]));
			fill_block(wanted, ret[block + i], block + i);
			if (memcmp(wanted, data[i], BLOCK_BYTES) != 0)
				pool_fail(&r->pool, "block %u was never written so", block + i);
		}
	}
	replica_snapshot_close(&opened);
}

uint32_t wan_audit(struct wan_run *r, const struct uuid *snapshot)
{
	uint64_t commit = commit_at(&r->pool.nodes[WAN_DISTANT]);
	uint32_t versions[WAN_BLOCKS] = {0}, last = 0, required;

	read_versions(r, snapshot, versions);
	for (uint32_t i = 0; i < WAN_BLOCKS; i++)
		last = versions[i] > last ? versions[i] : last;
	required = snapshot == NULL && last < r->replicated ? r->replicated : last;
	if (snapshot == NULL && commit != commit_at(&r->pool.nodes[WAN_DISTANT]))
		required = r->replicated; /* it has advanced during the read */
	else
		r->audits++;
	for (uint32_t n = 1; n <= required && !r->pool.failed; n++)
		for (uint32_t i = 0; i < r->writes[n].count; i++)
			if (versions[r->writes[n].block + i] < n)
				pool_fail(&r->pool, "the replica has write %u, but lacks %u", last,
					  n);
	return last;
}

/* --- the recovery point --- */

static void check_report(struct wan_run *r, const struct pool_node *n,
			 const struct wan_write *lacking)
{
	struct group_peer_status st = wan_status(n);
	double age_s =
		(double)sub_or_zero(r->pool.w->now, lacking->acknowledged_at + CLOCK_SLACK_NS) /
		1e9;

	if (st.recovery_time.v != 0 && st.recovery_age_seconds < age_s)
		pool_fail(&r->pool, "%s reports a recovery point of %.3f s, but it is %.3f s old",
			  n->name, st.recovery_age_seconds, age_s);
}

/* The changed blocks are those that the replica lacked at its recovery point, or has missed since. */
static void check_age(struct wan_run *r, const struct wan_write *lacking)
{
	uint64_t age_ns = r->pool.w->now - lacking->acknowledged_at, changed = 0;

	if (lacking->acknowledged_at < r->excused_until)
		return;
	for (uint32_t i = 0; i < WAN_BLOCKS; i++)
		changed += r->versions[i] > lacking->replicated;
	r->age_checks++;
	if (age_ns > 3 * changed * BLOCK_BYTES * SEC_NS / r->link_bytes_s + AGE_SLACK_NS)
		pool_fail(&r->pool, "the recovery point is %.1f s old with %llu changed blocks",
			  (double)age_ns / 1e9, (unsigned long long)changed);
}

static void check(struct wan_run *r)
{
	const struct pool_node *distant = &r->pool.nodes[WAN_DISTANT];
	bool in_rounds = wan_status(wan_primary(r)).rounds.active;
	uint64_t commit = commit_at(distant);
	uint32_t lacking;
	const char *label;

	r->changes += in_rounds != r->in_rounds;
	r->in_rounds = in_rounds;
	if (wan_replica(distant) == NULL)
		return;
	for (r->replicated = r->written; r->writes[r->replicated].lsn_after > commit;)
		r->replicated--;
	/* A promotion would commit all that is in its journal. */
	for (lacking = r->replicated + 1;
	     lacking <= r->written &&
	     r->writes[lacking].lsn_before < group_local_status(group_at(distant)).tail.v;)
		lacking++;
	label = replica_label(wan_replica(distant), NULL, WAN_LABEL);
	if (label != NULL && strtoul(label, NULL, 10) >= lacking)
		pool_fail(&r->pool, "the replica has the label of write %s, but lacks write %u",
			  label, lacking);
	if (lacking <= r->written) {
		check_report(r, wan_primary(r), &r->writes[lacking]);
		check_report(r, distant, &r->writes[lacking]);
		check_age(r, &r->writes[lacking]);
	}
	if (r->replicated != 0 && r->pool.w->now >= r->audit_at) {
		r->audit_at = r->pool.w->now + AUDIT_NS;
		(void)wan_audit(r, NULL);
	}
}

bool wan_run_for(struct wan_run *r, uint64_t ns)
{
	for (uint64_t end = r->pool.w->now + ns;
	     r->pool.w->now < end && pool_run(&r->pool, STEP_NS);) {
		if (r->pool.w->now >= r->check_at) {
			r->check_at = r->pool.w->now + CHECK_NS;
			check(r);
		}
		write_next(r);
	}
	return !r->pool.failed;
}
