/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/shard/core/conductor.c
 * Purpose.     All groups of a site: follows the authority's views, routes the peers' messages.
 * Invariants.  C1 Every group the authority names this site in has a struct group, and every replica
 *                 in the store has one too (an orphan when the authority does not know it).
 * Ownership.   Groups are the conductor's; requests are their callers' until done.
 * Failure.     When the store fails the peers are told at once and every role ends.
 * Limits.      groups_max groups, CLUSTER_SITES_MAX sites, EVENTS_KEPT events.
 */
#include "engine/shard/core/conductor.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "engine/base/err.h"
#include "engine/base/log.h"
#include "engine/shard/core/private.h"
#include "engine/shard/core/settings_exchange.h"
#include "engine/shard/volume/silence.h"

#define W_FAILURE 2u

static void conductor_step(struct op *op);
static void conductor_links(struct conductor *c);
static void conductor_reap(struct conductor *c);
static void conductor_tell_all(struct conductor *c, enum link_kind kind);
static void conductor_last_head(struct group *g, struct link_msg *m);
static void conductor_wake_groups(struct conductor *c);
static void conductor_stop_progress(struct conductor *c);
static void conductor_stop_unstarted(struct conductor *c);
static void conductor_failure(struct conductor *c);

int conductor_open(struct env *env, const struct conductor_opts *opts, struct conductor **ret)
{
	struct conductor *c = calloc(1, sizeof(*c));
	struct store_status st;

	if (c == NULL)
		return -ERR_NOMEM;
	assert(opts->site_count >= 1 && opts->site_count <= CLUSTER_SITES_MAX);
	op_init(&c->op, env->ready, conductor_step);
	c->env = env;
	c->o = *opts;
	memcpy(c->site.sites, opts->sites, opts->site_count * sizeof(*opts->sites));
	c->o.sites = c->site.sites;
	c->site.events.env = env;
	snprintf(c->site.events.site, sizeof(c->site.events.site), "%s",
		 conductor_site_name(c, opts->site));
	c->store = opts->store;
	c->site.authority = opts->authority;
	store_status(c->store, &st);
	conductor_store_identity(c->store, &c->store_uuid);
	c->incarnation = st.incarnation;
	c->boot = clock_now(env->clock);
	list_init(&c->groups);
	for (uint32_t i = 0; i < UUID_BUCKETS; i++)
		list_init(&c->buckets[i]);
	list_init(&c->requests);
	list_init(&c->dropped);
	list_init(&c->changes.groups);
	list_init(&c->pings.groups);
	sched_store_init(&c->sched, env->counters);
	c->sched.jobs.site = opts->activity;
	list_link_init(&c->site.watch.link);
	c->site.watch.op = &c->op;
	for (uint32_t i = 0; i < opts->site_count; i++) {
		if (c->site.sites[i].id == opts->site)
			continue;
		links_init(c, c->peer_count++, c->site.sites[i].id);
	}
	c->by_name = calloc(opts->groups_max + 1, sizeof(struct group *));
	if (c->o.ops->jobs_open(c) < 0 || c->by_name == NULL || repairs_open(c) < 0) {
		free(c->by_name);
		c->o.ops->jobs_free(c);
		free(c);
		return -ERR_NOMEM;
	}
	*ret = c;
	return 0;
}

struct sched_store *conductor_sched(struct conductor *c)
{
	return &c->sched;
}

void conductor_set_auto_switchover(struct conductor *c, bool enabled)
{
	c->o.keep_sick_primary = !enabled;
}

bool conductor_disk_is_sick(const struct conductor *c)
{
	return c->health.disk.sick;
}

struct op *conductor_op(struct conductor *c)
{
	return &c->op;
}

void conductor_start(struct conductor *c, struct repl *repl)
{
	assert(!c->started);
	c->repl = repl;
	c->started = true;
	authority_watch_attach(c->site.authority, &c->site.watch);
	completion_arm(&c->failure, &c->op, W_FAILURE);
	store_watch_failure(c->store, &c->failure);
	op_wake(&c->op);
}

void conductor_stop(struct conductor *c, struct completion *done)
{
	assert(c->stop_done == NULL);
	c->stopping = true;
	c->stop_done = done;
	op_wake(&c->op);
}

bool conductor_attach(struct conductor *c)
{
	if (c->stopping || c->store_failed)
		return false;
	c->attached++;
	return true;
}

void conductor_detach(struct conductor *c)
{
	assert(c->attached > 0);
	c->attached--;
	op_wake(&c->op);
}

static void conductor_free_group(struct group *g)
{
	if (list_linked(&g->changed))
		list_remove(&g->changed);
	free(g->gossip);
	free(g->ops);
	free(g->services);
	free(g->cluster);
	group_free(g);
}

void conductor_abandon(struct conductor **cp)
{
	struct conductor *c = *cp;
	struct list_link *n;

	*cp = NULL;
	while ((n = list_pop_front(&c->groups)) != NULL)
		conductor_free_group(container_of(n, struct group, link));
	op_unqueue(&c->op);
	free(c->by_name);
	free(c->repairs);
	settings_exchange_free(c);
	c->o.ops->jobs_free(c);
	free(c);
}

void conductor_close(struct conductor **cp)
{
	struct conductor *c = *cp;

	assert(c->stopping || !c->started);
	repairs_close(c);
	if (timer_armed(&c->pings.ping))
		clock_timer_disarm(c->env->clock, &c->pings.ping);
	if (timer_armed(&c->batch.gather))
		clock_timer_disarm(c->env->clock, &c->batch.gather);
	LIST_FOR_EACH(n, &c->groups) {
		struct group *g = container_of(n, struct group, link);
		struct replica *r = replica_find(c->store, &g->uuid);

		if (r != NULL)
			replica_watch(r, NULL);
		group_disarm(g);
	}
	if (c->started) {
		authority_watch_detach(c->site.authority, &c->site.watch);
		store_watch_failure(c->store, NULL);
	}
	conductor_abandon(cp);
}

/* During a rolling upgrade, a site that has crashed must still be able to return to the previous release. */
static void upgrade_store(struct conductor *c)
{
	for (const struct peer_site *s = c->peers; s < c->peers + c->peer_count; s++)
		if (!level_at_least(s->level, LEVEL_LIMITS))
			return;
	store_upgrade(c->store);
}

static void conductor_step(struct op *op)
{
	struct conductor *c = container_of(op, struct conductor, op);

	if (!c->started) {
		conductor_stop_unstarted(c);
		return; /* wait: start */
	}
	silence_poll(c);
	conductor_failure(c);
	repairs_tell(c);
	older_progress(c);
	branches_progress(c);
	sched_jobs_tick(&c->sched.jobs, c->o.disk != NULL ? c->o.disk->writes.submitted : 0,
			clock_now(c->env->clock));
	c->o.ops->jobs_progress(c);
	if (c->repl != NULL) {
		links_progress(c);
		conductor_links(c);
		demand_poll(c);
	}
	upgrade_store(c);
	conductor_reap(c);
	changes_progress(c);
	routes_progress(c);
	currency_progress(c);
	unfinished_progress(c);
	tenure_progress(c);
	views_ask(c);
	views_tell(c);
	heard_tell(c);
	taken_progress(c);
	endpoints_progress(c);
	settings_exchange_progress(c);
	pings_send(c);
	session_progress(c);
	c->o.ops->wake_requests(c);
	conductor_propose_all(c);
	if (c->stopping)
		conductor_stop_progress(c);
}

/* Stopped before it was started, because a room after it could not be opened. */
static void conductor_stop_unstarted(struct conductor *c)
{
	struct completion *done = c->stop_done;

	c->stop_done = NULL;
	if (done != NULL)
		completion_fire(done, 0);
}

/* R2: the peers may claim without waiting, so they hear of it only when nothing is served any more. */
static void conductor_failure(struct conductor *c)
{
	bool open = false;

	if (!c->store_failed && store_is_failed(c->store)) {
		c->store_failed = true;
		conductor_event(c, EVENT_STORE, NULL, "ok", "failed", 0, 0,
				"a write or flush to the store failed; this site stops serving and "
				"replicating%s",
				c->o.map != NULL ? " its groups" : "");
		conductor_wake_groups(c);
	}
	if (!c->store_failed || c->failure_told)
		return;
	LIST_FOR_EACH(n, &c->groups)
		open = open || container_of(n, struct group, link)->open_epoch != 0;
	if (open) {
		op_wake(&c->op); /* after the groups' steps */
		return;
	}
	c->failure_told = true;
	heard_last_words(c);
	conductor_tell_all(c, LINK_FAILED);
}

static void conductor_gone(struct conductor *c, const struct link_msg *m)
{
	uint32_t site = m->site;
	struct conductor_peer *p = link_of(c, site, m->shard);

	if (p == NULL || m->session != p->session)
		return; /* said in an older session: it is back */
	p->gone = true;
	for (uint32_t i = 0; i < m->group_count; i++) {
		const struct link_group *lg = &m->groups[i];
		struct group *g = route_group(c, m, &lg->group);

		if (g == NULL || g->view.primary != site || g->view.epoch != lg->epoch)
			continue;
		heard_ping(g, lg, true);
	}
	LIST_FOR_EACH(n, &c->groups) {
		struct group *g = container_of(n, struct group, link);

		if (g->view.primary == site && group_peer(g, site) == p)
			group_primary_left(g);
		op_wake(&g->op);
	}
}

static void conductor_attaches(struct conductor *c)
{
	struct repl_attach a;

	while (repl_attach_take(c->repl, &a)) {
		struct group *g = conductor_group(c, &a.group);

		if (g != NULL && route_offer(g, a.site, a.shard))
			group_attach(g, &a);
		else
			repl_attach_refuse(c->repl, &a,
					   "the group does not exist at this site yet");
	}
}

static void tail_told(struct group *g, const struct link_msg *m)
{
	if (g == NULL)
		return;
	survey_told(g, m);
	tail_query_told(g, m);
}

static void conductor_links(struct conductor *c)
{
	struct link_msg *m = calloc(1, sizeof(*m));

	if (m == NULL)
		return; /* messages stay queued, bounded by repl */
	while (repl_link_take(c->repl, m)) {
		struct group *g = m->tail != NULL ? route_group(c, m, &m->tail->group) : NULL;

		switch (m->kind) {
		case LINK_PING:
			ping_asked(c, m);
			break;
		case LINK_PONG:
			ping_answered(c, m);
			break;
		case LINK_TAIL_ASK:
			if (g != NULL)
				tail_query_asked(g, m);
			break;
		case LINK_TAIL_TOLD:
			tail_told(g, m);
			break;
		case LINK_FAILED:
		case LINK_GOODBYE:
			conductor_gone(c, m);
			break;
		case LINK_VIEW:
			views_told(c, m);
			break;
		case LINK_VIEW_ASK:
			views_asked(c, m);
			break;
		case LINK_TAKEN:
			taken_told(c, m);
			break;
		case LINK_ROOM:
		case LINK_ROOM_NEEDED:
			shortage_told(c, m);
			break;
		case LINK_SNAPS_ASK:
		case LINK_SNAPS_TOLD:
		case LINK_SNAPS_DELETED:
			earlier_link(c, m);
			break;
		case LINK_TOMBSTONES:
			tombstone_sync_receive(c, m);
			break;
		case LINK_ENDPOINTS:
			endpoints_told(c, m);
			break;
		case LINK_SETTINGS:
			settings_exchange_receive(c, m);
			break;
		case LINK_ROUTES:
			routes_told(c, m);
			break;
		case LINK_RELAY:
		case LINK_CLUSTER:
		case LINK_VERIFY_ASK:
		case LINK_VERIFY_TOLD:
			c->o.ops->receive(c, m);
			break;
		}
	}
	free(m);
	conductor_attaches(c);
}

struct group *conductor_add_group(struct conductor *c, const struct uuid *uuid, const char *name)
{
	struct group *g = conductor_group(c, uuid);

	if (g != NULL || c->group_count >= c->o.groups_max || !shard_owns(c, uuid))
		return g;
	g = group_open(c, uuid);
	if (g == NULL)
		return NULL;
	memcpy(g->name, name, strnlen(name, NAME_BYTES_MAX));
	g->gossip = calloc(1, sizeof(*g->gossip));
	g->ops = calloc(1, c->o.ops->group_state_bytes);
	g->cluster = calloc(1, c->o.ops->cluster_state_bytes);
	if (g->gossip == NULL || g->ops == NULL || g->cluster == NULL) {
		conductor_free_group(g);
		return NULL;
	}
	list_push_back(&c->buckets[uuid_bucket(uuid)], &g->bucket);
	group_name_insert(g);
	return g;
}

/* Deleted groups whose replica is gone. */
static void conductor_reap(struct conductor *c)
{
	LIST_FOR_EACH_SAFE(n, &c->dropped) {
		struct group *g = container_of(n, struct group, known.dropped_link);
		struct uuid uuid = g->uuid;

		if (group_replica(g) != NULL && !g->known.departed)
			continue;
		if (!g->known.departed)
			group_refresh_volumes(g); /* none is left: they go with their last clients */
		group_reap_volumes(g);
		if (!group_is_idle(g) || !list_empty(&g->catalog.volumes))
			continue;
		group_disarm(g);
		if (!group_is_imported(g) && !c->stopping)
			(void)replica_stage_drop(c->store, &uuid);
		group_name_remove(g);
		list_remove(&g->bucket);
		c->routing.due = true;
		if (!g->known.departed)
			currency_forget_floor(c, &uuid);
		else if (group_replica(g) != NULL)
			replica_watch(group_replica(g), NULL);
		conductor_free_group(g);
		changes_group_freed(c, &uuid); /* C1: it may have got this site again meanwhile */
	}
}

/* Where the history ends of a group that this site was primary of: so that a loss can be stated before it happens. */
static void conductor_last_head(struct group *g, struct link_msg *m)
{
	struct replica *r = replica_find(g->c->store, &g->uuid);
	struct replica_status st;

	if (r == NULL || !vg_is_primary(&g->view, g->c->o.site, g->c->incarnation))
		return;
	replica_status(r, &st);
	m->groups[m->group_count++] = (struct link_group){.group = g->uuid,
							  .epoch = g->view.epoch,
							  .cfg = g->view.cfg,
							  .head = st.tail,
							  .commit = st.commit};
}

static void conductor_tell_all(struct conductor *c, enum link_kind kind)
{
	FOR_EACH_LINK(p, c) {
		if (!p->up)
			continue;
		memset(&c->msg, 0, sizeof(c->msg));
		c->msg.kind = kind;
		LIST_FOR_EACH(n, &c->groups) {
			struct group *g = container_of(n, struct group, link);

			if (c->msg.group_count == LINK_GROUPS_MAX) {
				(void)!repl_link_send(c->repl, p->link, &c->msg);
				c->msg.group_count = 0;
			}
			if (vg_site_index(&g->view, p->site) >= 0)
				conductor_last_head(g, &c->msg);
		}
		(void)!repl_link_send(c->repl, p->link, &c->msg);
	}
}

static void conductor_wake_groups(struct conductor *c)
{
	LIST_FOR_EACH(n, &c->groups)
		op_wake(&container_of(n, struct group, link)->op);
}

/* Groups see `stopping` as a failed store: they close everything.  Only when no group serves any
 * more may the peers be told that they can take over. */
static void conductor_stop_progress(struct conductor *c)
{
	bool open = false;
	bool busy = c->attached != 0 || !list_empty(&c->requests) || !c->o.ops->jobs_are_idle(c) ||
		    (c->stale.older && completion_armed(&c->stale.older_done)) ||
		    completion_armed(&c->currency.floors_written) ||
		    completion_armed(&c->expiry.branch_gone) ||
		    completion_armed(&c->expiry.jump_noted);

	LIST_FOR_EACH(n, &c->groups) {
		struct group *g = container_of(n, struct group, link);

		open = open || g->open_epoch != 0;
		busy = busy || !group_is_idle(g);
		op_wake(&g->op);
	}
	if (c->stop_done == NULL || open)
		return;
	if (c->stop_done->op != NULL && !busy) {
		struct completion *done = c->stop_done;

		heard_last_words(c);
		conductor_tell_all(c, LINK_GOODBYE);
		c->stop_done = NULL;
		completion_fire(done, 0);
	}
}

bool conductor_store_is_full(const struct conductor *c)
{
	return room_is_full(c);
}

bool conductor_group_probe(struct conductor *c, const struct uuid *group, struct group_probe *ret)
{
	struct group *g = conductor_group(c, group);
	struct replica *r = replica_find(c->store, group);
	struct replica_status st;

	if (g == NULL || r == NULL || g->known.departed)
		return false;
	replica_status(r, &st);
	ret->is_open = g->open_phase == OPEN_DONE;
	ret->demoted = vg_is_demoted(&g->view);
	ret->has_lease = !ret->demoted && g->eff.may_read &&
			 clock_now(c->env->clock).v < g->eff.lease_until.v;
	ret->epoch = g->open_epoch;
	ret->incarnation = c->incarnation;
	ret->ack_sites = g->eff.ack_sites;
	ret->commit = st.commit;
	ret->acknowledged = g->io.acknowledged;
	ret->durable = st.durable;
	ret->tail = st.tail;
	return true;
}

bool conductor_store_is_older(const struct conductor *c)
{
	return c->stale.older_told;
}

void conductor_store_identity(const struct store *s, struct uuid *ret)
{
	older_store_identity(s, ret);
}
