/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/shard/ops/request.c
 * Purpose.     What the desk asks: groups through the authority, volumes through the journal.
 * Invariants.  J9 A request is answered when its record is committed, or its view applied.
 *              R8 The same compare-and-set is proposed again until cfg moves or the deadline.
 *              Q1 One VOLUME, SNAP, RESTORE or CLONE record of a group is in flight at a time, so
 *                 slots and names are never shared.
 * States.      REQ_NEW -> REQ_ASKED -> done.  A request is looked at whenever the conductor steps.
 * Ownership.   Requests are the callers'.
 * Limits.      Bounded by the desk.
 */
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "engine/base/err.h"
#include "engine/shard/ops/deleted.h"
#include "engine/shard/group/group.h"
#include "engine/shard/ops/kept_limit.h"
#include "engine/shard/ops/redundancy.h"
#include "engine/shard/ops/request.h"
#include "engine/shard/ops/request_group.h"
#include "engine/shard/ops/request_store.h"
#include "engine/shard/ops/standby_admit.h"
#include "engine/port/random.h"
#include "engine/quorum/fsm/fsm.h"

/* Its caller must not take a group that has gone to another store for a deleted one. */
static bool group_has_left(struct conductor_request *r)
{
	const struct uuid *group = &request_state(r)->group;

	return !uuid_is_nil(group) && !shard_may_act(r->c, group);
}

static void request_step(struct op *op);

void conductor_submit(struct conductor *c, struct conductor_request *r)
{
	struct request_state *s = request_state(r);

	memset(s, 0, sizeof(*s));
	s->group = r->group_uuid;
	r->c = c;
	r->text[0] = '\0';
	r->unchanged = false;
	op_init(&r->op, c->env->ready, request_step);
	s->began = clock_now(c->env->clock);
	s->deadline.v = s->began.v + (r->deadline_ms != 0 ? r->deadline_ms : 30000) * MS_NS;
	list_link_init(&r->link);
	list_push_back(&c->requests, &r->link);
	op_wake(&r->op);
}

void conductor_wake_requests(struct conductor *c)
{
	LIST_FOR_EACH(n, &c->requests)
		op_wake(&container_of(n, struct conductor_request, link)->op);
}

int request_fail(struct conductor_request *r, int rc, const char *fmt, ...)
{
	va_list ap;

	va_start(ap, fmt);
	vsnprintf(r->text, sizeof(r->text), fmt, ap);
	va_end(ap);
	return rc;
}

static void follow_rename(struct conductor_request *r)
{
	struct request_state *s = request_state(r);
	const struct group *g =
		uuid_is_nil(&s->group) ? request_group(r) : conductor_group(r->c, &s->group);

	if (g == NULL || !g->known.view_seen || g->known.dropped || r->kind == REQUEST_GROUP_CREATE)
		return;
	s->group = g->uuid;
	if (strcmp(g->name, r->group) != 0 && request_group(r) != g)
		memcpy(r->group, g->name, sizeof(r->group));
}

static void request_step(struct op *op)
{
	struct conductor_request *r = container_of(op, struct conductor_request, op);
	struct request_state *s = request_state(r);
	int rc;

	if (!list_linked(&r->link) || op->waits != 0)
		return; /* answered already; wait: a snapshot that is being opened */
	follow_rename(r);
	if (r->c->stopping)
		rc = request_fail(r, -ERR_CLOSED, "the daemon is stopping");
	else if (group_has_left(r))
		rc = request_fail(r, -ERR_SUSPENDED,
				  "group %s has just moved to another store; repeat the command",
				  r->group);
	else
		rc = !r->kind->local && conductor_is_starting(r->c) ? -ERR_AGAIN : r->kind->run(r);
	if (rc == -ERR_AGAIN && op->waits != 0)
		return; /* wait: what it has begun is in its memory, also when its time is over */
	if (rc == -ERR_AGAIN && clock_now(r->c->env->clock).v >= s->deadline.v) {
		rc = s->phase == REQ_NEW && !r->kind->local &&
				     !authority_has_quorum(r->c->site.authority)
			     ? -ERR_NO_QUORUM
			     : -ERR_TIMEOUT;
		if (r->text[0] == '\0')
			snprintf(r->text, sizeof(r->text), "%s",
				 rc == -ERR_NO_QUORUM
					 ? "cannot make the change: no quorum"
					 : "timed out waiting for the change to commit");
	}
	if (rc == -ERR_AGAIN)
		return; /* wait: authority, commit, or the deadline (the conductor's ping wakes us) */
	if (rc == 0)
		r->text[0] = '\0';
	r->unchanged |= s->phase == REQ_NEW && !s->forced && !r->kind->always_changes;
	assert(op->waits == 0);
	if (s->held != NULL)
		replica_snapshot_close(&s->held);
	if (r->kind->end != NULL)
		r->kind->end(r);
	list_remove(&r->link);
	completion_fire(&r->done, rc); /* last: r is the caller's again */
}

int request_no_site(struct conductor_request *r, const char *name)
{
	return request_fail(r, -ERR_NOT_FOUND, "no site named %s in this site's configuration",
			    name);
}

uint32_t request_site_named(const struct conductor *c, const char *name)
{
	for (uint32_t i = 0; i < c->o.site_count; i++)
		if (strcmp(c->site.sites[i].name, name) == 0)
			return c->site.sites[i].id;
	return 0;
}

int request_too_many_groups(struct conductor_request *r, const char *name)
{
	const struct authority *a = r->c->site.authority;

	if (authority_roster(a) == NULL && !authority_status(a)->alone && authority_has_quorum(a))
		return -ERR_AGAIN; /* wait: the roster is recorded */
	if (kept_limit_yield(r, KEPT_LIMIT_GROUPS, NULL, 1))
		return -ERR_AGAIN;
	r->hint = "Delete a group, or put several volumes in one.";
	return request_fail(
		r, -ERR_FULL,
		"cannot create group %s: the cluster has reached its limit on groups, %u", name,
		authority_view_count(a));
}

int request_group_refusal(struct conductor_request *r, const struct group *g, const char *name)
{
	int rc;

	if (g != NULL && !g->known.view_seen && !g->known.dropped && group_is_orphan(g))
		return request_fail(r, -ERR_NOT_FOUND,
				    "group %s is in this store but is not registered; to serve it, "
				    "run 'twinshore group adopt %s --on %s'",
				    name, name, conductor_site_name(r->c, r->c->o.site));
	if (g == NULL || !g->known.view_seen || g->known.dropped)
		return request_fail(r, -ERR_NOT_FOUND, "no group named %s", name);
	if (g->open_epoch == 0 && g->view.primary != g->c->o.site)
		return request_fail(r, -ERR_NOT_PRIMARY,
				    "cannot %s group %s on a secondary; its primary is %s",
				    r->kind == REQUEST_VERIFY ? "verify" : "change", name,
				    conductor_site_name(g->c, g->view.primary));
	if (vg_is_demoted(&g->view) && !r->kind->while_demoted &&
	    (r->kind != REQUEST_GROUP_DELETE || handover_is_running(g)))
		return request_refuse_demoted(r, g);
	if (g->open_phase == OPEN_NOT && damage_in_journal(g))
		return request_fail(r, -ERR_CORRUPT,
				    "cannot use group %s: its journal at this site is corrupt; see "
				    "'twinshore explain %s --on %s'",
				    g->name, g->name, conductor_site_name(r->c, r->c->o.site));
	rc = g->open_phase == OPEN_DONE ? standby_admit(r, g) : -ERR_AGAIN;
	if (rc == 0)
		rc = deleted_admit(r, g);
	return rc < 0 ? rc : redundancy_admit(r, g);
}

/* J9.  What is not committed when the role ends may or may not come to be. */
int request_committed(struct conductor_request *r, struct group *g, const char *see)
{
	struct request_state *s = request_state(r);
	struct replica *replica = g != NULL ? replica_find(r->c->store, &g->uuid) : NULL;
	struct replica_status st;

	if (replica == NULL || g->open_epoch != s->epoch)
		return request_fail(r, -ERR_TIMEOUT,
				    "the group's role changed during the operation; check "
				    "the result with '%s'",
				    see);
	replica_status(replica, &st);
	if (st.commit.v < s->end.v)
		return -ERR_AGAIN;
	return g->io.acknowledged.v >= s->end.v ? 0 : redundancy_await(r, g);
}

void uuid_draw(struct conductor *c, struct uuid *ret)
{
	uint8_t random[16];

	c->env->random->fill(c->env->random, random, sizeof(random));
	uuid_from_random(ret, random);
}

int request_write(struct conductor_request *r, struct group *g, enum record_type type,
		  const uint8_t *body, uint32_t body_bytes, enum request_phase phase)
{
	int rc = group_append_control(g, type, body, body_bytes, &request_state(r)->end);

	op_wake(&g->op);
	if (rc < 0)
		return rc;
	request_state(r)->phase = phase;
	request_state(r)->epoch = g->open_epoch;
	return -ERR_AGAIN;
}
