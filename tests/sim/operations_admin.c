/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The administrator of sim_operations: submits a request, crashes or stops sites while it runs, and
 * repeats it until the answer is final.  Sites go down only here, so whatever a command reads
 * between two requests stays valid.
 */
#include <stdlib.h>
#include <string.h>

#include "engine/base/err.h"
#include "engine/store/snapshot.h"
#include "tests/sim/operations.h"

#define READ_BLOCKS 256u

static void ignore_step(struct op *op)
{
}

static void arm(struct ops *o, struct sim_site *x, struct completion *done)
{
	o->asked = x;
	o->asked_lives = x->node->lives;
	op_init(&o->op, x->engine->env.ready, ignore_step);
	completion_arm(done, &o->op, 1);
}

static bool is_over(struct sim *s)
{
	const struct ops *o = container_of(s, struct ops, sim);

	if (s->sites[0].stopping || s->sites[1].stopping)
		return false;
	return o->op.waits == 0 || !o->asked->node->up || o->asked->node->lives != o->asked_lives;
}

static int await(struct ops *o, const struct completion *done)
{
	if (!sim_run(&o->sim, OPS_PATIENCE_NS, is_over))
		sim_fail(&o->sim, "a request or a clean stop does not end");
	return o->op.waits == 0 ? done->rc : -ERR_CLOSED;
}

struct replica *ops_replica(struct sim_site *x, const char *group)
{
	return sim_site_serving(x) ? conductor_replica(site_conductor(x->site), group) : NULL;
}

struct sim_site *ops_primary(struct ops *o, const char *group)
{
	struct sim *s = &o->sim;

	for (uint64_t end = s->w->now + OPS_PATIENCE_NS; !s->failed && s->w->now < end;) {
		for (struct sim_site *x = s->sites; x < s->sites + SIM_SITES; x++) {
			struct replica_status st;
			struct group_probe p;

			if (ops_replica(x, group) == NULL)
				continue;
			replica_status(ops_replica(x, group), &st);
			if (conductor_group_probe(site_conductor(x->site), &st.group, &p) &&
			    p.is_open && (p.has_lease || p.demoted))
				return x;
		}
		sim_run(s, 50 * MS_NS, NULL);
	}
	sim_fail(s, "group %s has no primary", group);
	return NULL;
}

static void crash_some(struct sim *s)
{
	static const uint32_t masks[] = {1, 1, 2, 2, 3, 4, 7};
	uint32_t victims = masks[prng_below(&s->prng, ARRAY_COUNT(masks))];
	uint64_t how = prng_below(&s->prng, 3);

	sim_run(s, prng_below(&s->prng, MS_NS << prng_below(&s->prng, 8)), NULL);
	sim_say(s, "crash of kind %u, members %#x", (unsigned)how, victims);
	for (uint32_t i = 0; i < SIM_MEMBERS; i++) {
		uint64_t down_ns = prng_range(&s->prng, 50, 3000) * MS_NS;

		if ((victims >> i & 1u) == 0)
			continue;
		if (how == 0)
			sim_site_stop(&s->sites[i], down_ns);
		else
			sim_site_crash(&s->sites[i],
				       how == 1 ? WORLD_CRASH_KILL : WORLD_CRASH_POWER, down_ns);
	}
}

int ops_try(struct ops *o, uint32_t where, const struct conductor_request *q)
{
	struct sim *s = &o->sim;
	struct sim_site *x = where == OPS_PRIMARY ? ops_primary(o, q->group) : &s->sites[where];
	int rc;

	if (s->failed || x == NULL || !sim_site_serving(x))
		return -ERR_UNREACHABLE;
	o->request = *q;
	o->request.deadline_ms = 3000;
	arm(o, x, &o->request.done);
	conductor_submit(site_conductor(x->site), &o->request);
	if (o->crashes && prng_below(&s->prng, o->repeated ? 20 : 4) == 0)
		crash_some(s);
	rc = await(o, &o->request.done);
	sim_say(s, "%s (%s %s) at %s: %s %s", q->kind->name, q->group, q->name, x->name,
		err_name(rc), o->request.text);
	return rc;
}

int ops_ask(struct ops *o, uint32_t where, const struct conductor_request *q, int done_before)
{
	uint64_t end = o->sim.w->now + OPS_PATIENCE_NS;
	int rc = ops_try(o, where, q);

	o->attempts = 1;
	while (rc < 0 && err_is_retryable(rc) && !o->sim.failed && o->sim.w->now < end) {
		o->repeated = true;
		o->attempts++;
		sim_run(&o->sim, 200 * MS_NS, NULL);
		rc = ops_try(o, where, q);
		rc = rc == done_before ? 0 : rc;
	}
	o->repeated = false;
	return rc;
}

bool ops_expect(struct ops *o, int rc, const char *what)
{
	if (rc != 0)
		sim_fail(&o->sim, "%s: %s: %s", what, err_name(rc), o->request.text);
	return !o->sim.failed;
}

uint32_t ops_shared_snapshots(const struct replica *r)
{
	struct snapshot_info info;
	uint32_t count = 0;

	for (uint32_t i = 0; replica_snapshot_at(r, i, &info); i++)
		count += (info.flags & RECORD_SNAP_BRANCH) == 0;
	return count;
}

bool ops_has_snapshot(struct sim_site *x, const struct uuid *uuid)
{
	struct replica *r = sim_site_replica(x);
	struct snapshot_info info;

	return r != NULL && replica_snapshot_by_uuid(r, uuid, &info) == 0;
}

uint8_t *ops_read(struct ops *o, struct sim_site *x, const char *group, const struct uuid *snapshot)
{
	return ops_read_slot(o, x, group, snapshot, 0);
}

uint8_t *ops_read_slot(struct ops *o, struct sim_site *x, const char *group,
		       const struct uuid *snapshot, uint32_t slot)
{
	uint8_t *image = aligned_alloc(BLOCK_BYTES, OPS_VOLUME_BYTES);
	struct snapshot *snap = NULL;
	struct replica_read rd;

	assert(image != NULL);
	memset(image, 0, OPS_VOLUME_BYTES);
	if (ops_expect(o, ops_replica(x, group) != NULL ? 0 : -ERR_NOT_FOUND, group) &&
	    snapshot != NULL) {
		arm(o, x, &rd.done);
		replica_snapshot_open(ops_replica(x, group), snapshot, &snap, &rd.done);
		ops_expect(o, await(o, &rd.done), "opening a snapshot");
	}
	for (uint64_t b = 0; b < OPS_VOLUME_BYTES / BLOCK_BYTES && !o->sim.failed;
	     b += READ_BLOCKS) {
		rd = (struct replica_read){.volume = slot,
					   .block = b,
					   .count = READ_BLOCKS,
					   .data = image + b * BLOCK_BYTES};
		arm(o, x, &rd.done);
		if (snap != NULL)
			snapshot_read(snap, &rd);
		else
			replica_read(ops_replica(x, group), &rd);
		ops_expect(o, await(o, &rd.done), snap != NULL ? "reading a snapshot" : group);
	}
	if (snap != NULL && !o->sim.failed)
		replica_snapshot_close(&snap);
	return image;
}

static bool is_verified(struct sim *s)
{
	return client_verified(s->clients[0]) && client_is_idle(s->clients[0]);
}

void ops_verify_volume(struct ops *o)
{
	client_verify(o->sim.clients[0]);
	if (!sim_run(&o->sim, OPS_PATIENCE_NS, is_verified))
		sim_fail(&o->sim, "the client cannot read its volume back");
}
