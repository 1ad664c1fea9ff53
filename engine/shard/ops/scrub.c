/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/shard/ops/scrub.c
 * Purpose.     Everything in this site's store is read now and then, so that what went bad is repaired while
 *              a peer has it: by request, and by itself.
 * Invariants.  SB1 One pass at a time, group after group in name order, in any role: the store of a
 *                  secondary rots like a primary's.
 *              SB2 Clients come first: engine/sched/jobs.c sets the rate.
 *              SB3 A request is answered by a pass that a request began and that covers it: one of the
 *                  same scope, or one of all groups that has yet to reach its group.  It interrupts a
 *                  pass that nobody asked for, which continues afterwards.
 *              SB4 A pass keeps a bookmark in the store, and continues from it after a restart.
 * States.      idle -> running [asked, or SCRUB_EVERY_NS since the last of all groups] -> idle.
 * Ownership.   store_scrub is the store's until done; the conductor is not stopped before.
 * Failure.     A group that went meanwhile is passed over; a failed store ends the pass.
 * Limits.      When the last pass was is known in memory only: after a start the first one by itself comes
 *              after SCRUB_FIRST_NS.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "engine/base/err.h"
#include "engine/base/plural.h"
#include "engine/base/saturate.h"
#include "engine/shard/group/lost_data.h"
#include "engine/shard/ops/handler.h"
#include "engine/shard/ops/request.h"
#include "engine/shard/ops/request_store.h"
#include "engine/store/audit.h"
#include "engine/store/scrub.h"
#include "engine/store/snapshot.h"
#include "engine/store/unreadable.h"

#define W_SCRUB 8u /* of the conductor */
#define HOUR_NS (3600 * SEC_NS)
#define SCRUB_FIRST_NS (6 * HOUR_NS)
#define SCRUB_EVERY_NS (14 * 24 * HOUR_NS)
#define RESUME_NS (5 * SEC_NS) /* after the start, so that peers are there for repairs */

struct scrubs {
	struct store_scrub scrub; /* of the group under way */
	bool running, all;
	bool bookmark_read; /* SB4; until then the bookmark belongs to a pass that is to continue */
	bool requested, interrupting; /* SB3 */
	bool data_only;		      /* it leaves out what the store's groups have in common */
	struct mono_ns resume_at;
	struct uuid only; /* unless all */
	char group[NAME_BYTES_MAX + 1];
	uint64_t pass; /* number of the one under way, or of the last */
	struct scrub_result sum;
	uint64_t total_bytes;
	struct mono_ns last_full; /* or the boot */
	bool had_full;
	uint64_t success_s; /* wall clock at the end of the last full pass; 0: none yet */

	struct { /* what the last pass found: SB3 */
		uint64_t pass;
		int rc;
		struct scrub_result sum;
	} ended;

	struct mono_ns bookmarked;
	uint64_t audit_blocks; /* corrupt ones that audits had found when the last pass began */
};

static void pass_next(struct conductor *c);
static void group_begin(struct conductor *c, const struct group *g, struct scrub_position from);
static void pass_end(struct conductor *c, int rc);

int scrubs_open(struct conductor *c)
{
	c->scrubs = calloc(1, sizeof(*c->scrubs));
	if (c->scrubs == NULL)
		return -ERR_NOMEM;
	c->scrubs->last_full = c->boot;
	c->scrubs->resume_at.v = c->boot.v + RESUME_NS;
	return 0;
}

bool scrubs_are_idle(const struct conductor *c)
{
	return !c->scrubs->running;
}

void conductor_scrub_status(const struct conductor *c, struct scrub_status *ret)
{
	struct store_audit_status audit;

	*ret = (struct scrub_status){.running = c->scrubs->running,
				     .last_success_s = c->scrubs->success_s};
	if (ret->running) {
		ret->done_bytes = c->scrubs->sum.bytes + c->scrubs->scrub.result.bytes;
		ret->total_bytes = c->scrubs->total_bytes;
	}
	store_audit_status(c->store, &audit);
	ret->audit_percent = audit.is_running ? (uint32_t)max_u64(audit.percent, 1) : 0;
	ret->audit_keeps_space = store_holds_space_back(c->store);
	LIST_FOR_EACH(n, &c->groups) {
		struct group *g = container_of(n, struct group, link);

		if (!loss_needs_repair(g, ret->repair_obstacle, sizeof(ret->repair_obstacle)))
			continue;
		ret->repairs++;
		ret->repair_bytes += loss_repair_bytes(g);
	}
}

static void result_add(struct scrub_result *sum, const struct scrub_result *n)
{
	sum->bytes += n->bytes;
	sum->bad += n->bad;
	sum->repaired += n->repaired;
	sum->unrepairable += n->unrepairable;
}

/* SB4 */
static void bookmark_update(struct conductor *c)
{
	struct scrubs *x = c->scrubs;
	struct scrub_bookmark b = {x->scrub.group, x->all, x->scrub.reached, x->sum};

	x->bookmarked = clock_now(c->env->clock);
	result_add(&b.result, &x->scrub.result_reached);
	if (x->bookmark_read)
		store_scrub_bookmark_set(c->store, &b);
}

/* --- a pass --- */

/* An estimate: the live volumes or the oldest snapshot.  The others add only their differences. */
static uint64_t pass_bytes(struct conductor *c, const struct uuid *only)
{
	struct replica_volume *volumes = calloc(VOLUMES_MAX, sizeof(*volumes));
	uint64_t bytes = 0;

	LIST_FOR_EACH(n, &c->groups) {
		const struct group *g = container_of(n, struct group, link);
		const struct replica *r = replica_find(c->store, &g->uuid);
		struct snapshot_info oldest;
		uint64_t live = 0;

		if (volumes == NULL || r == NULL || (only != NULL && !uuid_equal(only, &g->uuid)))
			continue;
		for (uint32_t i = replica_volumes(r, volumes, VOLUMES_MAX); i-- > 0;)
			live += volumes[i].deleted ? 0 : volumes[i].used_bytes;
		bytes += max_u64(live, replica_snapshot_at(r, 0, &oldest) ? oldest.used_bytes : 0);
	}
	free(volumes);
	return bytes;
}

/* `only` NULL: all groups. */
static void pass_init(struct conductor *c, const struct uuid *only)
{
	struct scrubs *x = c->scrubs;

	assert(!x->running);
	x->running = true;
	x->requested = x->interrupting = x->data_only = false;
	x->pass++;
	x->all = only == NULL;
	x->only = only != NULL ? *only : (struct uuid){{0}};
	x->group[0] = '\0';
	x->sum = (struct scrub_result){0};
	x->total_bytes = pass_bytes(c, only);
	x->bookmarked = clock_now(c->env->clock);
}

static void pass_begin(struct conductor *c, const struct uuid *only)
{
	pass_init(c, only);
	pass_next(c);
}

/* SB4.  If the bookmark's group is gone, its place in the order is unknown. */
static void pass_resume(struct conductor *c)
{
	struct scrubs *x = c->scrubs;
	struct scrub_bookmark b;
	const struct group *g;

	if (x->bookmark_read || x->running || c->stopping || c->store_failed)
		return;
	x->bookmark_read = true;
	if (!store_scrub_bookmark(c->store, &b))
		return;
	pass_init(c, b.all_groups ? NULL : &b.group);
	g = conductor_group(c, &b.group);
	if (g == NULL || b.result.bytes == 0) {
		pass_next(c);
		return;
	}
	x->sum = b.result;
	x->scrub.no_pages = true;
	group_begin(c, g, b.position);
}

static struct group *pass_group(struct conductor *c)
{
	struct scrubs *x = c->scrubs;

	LIST_FOR_EACH(n, &c->groups) {
		struct group *g = container_of(n, struct group, link);

		if (strcmp(g->name, x->group) > 0 && (x->all || uuid_equal(&g->uuid, &x->only)) &&
		    replica_find(c->store, &g->uuid) != NULL)
			return g;
	}
	return NULL;
}

static void pass_next(struct conductor *c)
{
	struct scrubs *x = c->scrubs;
	struct group *g = pass_group(c);

	if (g == NULL) {
		pass_end(c, 0);
		return;
	}
	x->scrub.no_pages = x->data_only || x->group[0] != '\0'; /* not the first of this pass */
	group_begin(c, g, (struct scrub_position){0});
}

static void group_begin(struct conductor *c, const struct group *g, struct scrub_position from)
{
	struct scrubs *x = c->scrubs;
	int rc;

	x->scrub.from = from;
	x->scrub.jobs = &c->sched.jobs;
	memcpy(x->group, g->name, sizeof(x->group));
	x->scrub.group = g->uuid;
	store_audit_pace(c->store, &c->sched.jobs, sched_check_cap(c->o.scrub_bytes_s, x->requested));
	completion_arm(&x->scrub.done, &c->op, W_SCRUB);
	rc = store_scrub_start(c->store, &x->scrub,
			       sched_check_cap(c->o.scrub_bytes_s, x->requested));
	if (rc < 0)
		completion_fire(&x->scrub.done, rc);
}

static void group_ended(struct conductor *c)
{
	struct scrubs *x = c->scrubs;
	const struct scrub_result *n = &x->scrub.result;

	result_add(&x->sum, n);
	if (n->bad > 0)
		conductor_event(
			c, EVENT_REPAIR, conductor_group(c, &x->scrub.group), "bad",
			n->unrepairable > 0 ? "bad" : "repaired", n->bad * BLOCK_BYTES, 0,
			"scrub found %llu corrupt block%s: %llu repaired, %llu unrecoverable",
			(unsigned long long)n->bad, plural(n->bad), (unsigned long long)n->repaired,
			(unsigned long long)n->unrepairable);
}

static void pass_end(struct conductor *c, int rc)
{
	struct scrubs *x = c->scrubs;

	store_audit_pace(c->store, &c->sched.jobs, sched_check_cap(c->o.scrub_bytes_s, false));
	x->running = false;
	x->ended.pass = x->pass;
	x->ended.rc = rc;
	x->ended.sum = x->sum;
	if (rc == 0 && x->bookmark_read)
		store_scrub_bookmark_set(c->store, NULL);
	if (rc == 0 && x->all) {
		x->had_full = true;
		x->last_full = clock_now(c->env->clock);
		x->success_s = clock_wall(c->env->clock).v / SEC_NS;
	}
	op_wake(&c->op);
}

/* The list of unreadable blocks may not hold all that an audit has found.  A scrub repairs the rest. */
static bool audit_has_found_blocks(struct conductor *c)
{
	struct store_audit_status audit;

	store_audit_status(c->store, &audit);
	if (audit.is_running || audit.corrupt_blocks < c->scrubs->audit_blocks + UNREADABLE_GROUP_RANGES_MAX)
		return false;
	c->scrubs->audit_blocks = audit.corrupt_blocks;
	return true;
}

void scrubs_progress(struct conductor *c)
{
	struct scrubs *x = c->scrubs;
	uint64_t now = clock_now(c->env->clock).v;
	int rc = x->scrub.done.rc;

	if (!x->running) {
		if (now < x->resume_at.v)
			return;
		pass_resume(c);
		if (!x->running && !c->stopping && !c->store_failed &&
		    (now - x->last_full.v >= (x->had_full ? SCRUB_EVERY_NS : SCRUB_FIRST_NS) ||
		     audit_has_found_blocks(c)))
			pass_begin(c, NULL);
		return;
	}
	if (completion_armed(&x->scrub.done)) {
		if (c->stopping || x->interrupting)
			store_scrub_stop(c->store);
		else if (now - x->bookmarked.v >= SEC_NS)
			bookmark_update(c);
		return;
	}
	if (x->interrupting && !c->stopping) {
		bookmark_update(c);
		x->bookmark_read = false;
		x->resume_at.v = now + RESUME_NS;
		rc = -ERR_CLOSED;
	}
	group_ended(c);
	if (rc == 0 || rc == -ERR_NOT_FOUND)
		rc = c->stopping ? -ERR_CLOSED : 0;
	if (rc == 0)
		pass_next(c);
	else
		pass_end(c, rc);
}

/* --- asked for --- */

void scrubs_suggest(struct group *g)
{
	pass_resume(g->c);
	if (!g->c->scrubs->running && !g->c->stopping && !g->c->store_failed)
		pass_begin(g->c, &g->uuid);
}

static int pass_answer(struct conductor_request *r)
{
	struct scrubs *x = r->c->scrubs;
	int rc = x->ended.rc;

	*scrub_totals(r) = (struct scrub_totals){.bytes = x->ended.sum.bytes,
						 .bad = x->ended.sum.bad,
						 .repaired = x->ended.sum.repaired,
						 .unrepairable = x->ended.sum.unrepairable};
	return rc < 0 ? request_fail(r, rc, "cannot complete the scrub: %s", err_text(rc)) : 0;
}

/* SB3.  `g` is NULL for all groups. */
static bool pass_covers(const struct scrubs *x, const struct group *g)
{
	if (!x->requested || g == NULL)
		return x->requested && x->all;
	return x->all ? strcmp(g->name, x->group) > 0 : uuid_equal(&x->only, &g->uuid);
}

/* It takes the place of an unfinished pass that it includes. */
static void pass_begin_requested(struct conductor *c, const struct group *g, bool data_only)
{
	struct scrubs *x = c->scrubs;
	struct scrub_bookmark b;

	x->bookmark_read |= g == NULL || !store_scrub_bookmark(c->store, &b) ||
			    (!b.all_groups && uuid_equal(&b.group, &g->uuid));
	pass_init(c, g != NULL ? &g->uuid : NULL);
	x->requested = true;
	x->data_only = data_only;
	pass_next(c);
}

static int request_scrub(struct conductor_request *r)
{
	struct request_state *s = request_state(r);
	struct conductor *c = r->c;
	struct scrubs *x = c->scrubs;
	const struct group *g = NULL;
	bool all = r->group[0] == '\0';

	if (s->phase == REQ_ASKED && x->ended.pass >= s->pass)
		return pass_answer(r);
	if (s->phase == REQ_ASKED) {
		snprintf(r->text, sizeof(r->text), "the scrub is still running: %llu MiB checked",
			 (unsigned long long)(x->sum.bytes + x->scrub.result.bytes) >> 20);
		return -ERR_AGAIN;
	}
	if (c->store_failed)
		return request_fail(r, -ERR_FAILED, "the store has failed");
	if (!all) {
		g = request_group(r);
		if (g == NULL || replica_find(c->store, &g->uuid) == NULL)
			return request_fail(r, -ERR_NOT_FOUND,
					    "no group named %s has data at this site", r->group);
	}
	if (x->running && (!pass_covers(x, g) || x->data_only != scrub_totals(r)->data_only)) {
		x->interrupting = !x->requested;
		if (x->interrupting)
			store_scrub_stop(c->store);
		snprintf(r->text, sizeof(r->text), "a scrub of another group is in progress");
		return -ERR_AGAIN; /* wait: one at a time */
	}
	if (!x->running)
		pass_begin_requested(c, g, scrub_totals(r)->data_only);
	s->pass = x->pass; /* SB3 */
	s->phase = REQ_ASKED;
	return x->running ? -ERR_AGAIN : pass_answer(r);
}

static void answer_scrubbed(struct conductor_request *r, struct reply *to)
{
	Adm__ScrubReply reply = ADM__SCRUB_REPLY__INIT;
	const struct scrub_totals *n = scrub_totals(r);

	reply.bytes = n->bytes;
	reply.bad = n->bad;
	reply.repaired = n->repaired;
	reply.unrepairable = n->unrepairable;
	to->send(to, ADM__RESPONSE__BODY_SCRUB, &reply.base);
}

REQUEST_KIND(REQUEST_SCRUB, "scrub_totals", request_scrub, .reply = answer_scrubbed,
	     .site_wide = true, .local = true);

bool command_scrub(struct conductor_request *r, const Adm__Scrub *m)
{
	r->kind = REQUEST_SCRUB;
	scrub_totals(r)->data_only = m->data_only && m->group[0] != '\0';
	return true;
}
