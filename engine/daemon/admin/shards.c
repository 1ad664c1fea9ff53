/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Reading the state of a site, whether it has one store or several.
 *
 * Status, metrics and listings are written for one store, as visitors.  A visitor runs in each shard's thread
 * in turn, while the site's thread waits.  On the view of one shard it is simply called.
 */
#include "engine/daemon/admin/shards.h"

#include <string.h>

#include "engine/daemon/admin/server_state.h"
#include "engine/daemon/admin/settings.h"
#include "engine/nbd/nbd_server.h"
#include "engine/shard/ops/clients.h"

struct visit {
	const struct admin_server *server;
	uint32_t shard;
	admin_visitor *visitor;
	void *arg;
	bool done;
};

void admin_view(const struct admin_server *s, uint32_t shard, const struct shard_view *v,
		struct admin_server *ret)
{
	struct shard_summary summary;

	(void)s->o.shards->describe(s->o.shards, shard, &summary);
	ret->env = v->env;
	ret->o = (struct admin_server_opts){.program = s->o.program,
					    .version = s->o.version,
					    .site = s->o.site,
					    .is_shard = *s->o.shards->sharded,
					    .store_path = summary.path,
					    .conductor = v->conductor,
					    .store = v->store,
					    .authority = v->authority,
					    .nbd = v->nbd,
					    .keep_deleted_s = settings_keep_deleted_s(s)};
}

static void visit_here(struct shard_view *v, void *arg)
{
	struct visit *visit = arg;
	struct admin_server shard = {.protect = visit->server->protect};

	if (v->conductor == NULL)
		return;
	admin_view(visit->server, visit->shard, v, &shard);
	visit->visitor(&shard, visit->arg);
	visit->done = true;
}

bool admin_visit(const struct admin_server *s, uint32_t shard, admin_visitor *visit, void *arg)
{
	struct visit v = {s, shard, visit, arg, false};
	struct shard_directory *d = s->o.shards;
	struct shard_summary summary;

	if (d == NULL && shard == 0) {
		visit(s, arg);
		return true;
	}
	return d != NULL && d->describe(d, shard, &summary) && summary.answers &&
	       d->call(d, shard, visit_here, &v) == 0 && v.done;
}

bool admin_visit_group(const struct admin_server *s, const char *group, admin_visitor *visit,
		       void *arg)
{
	int shard = s->o.shards != NULL ? s->o.shards->find(s->o.shards, NULL, group) : 0;

	return shard >= 0 && admin_visit(s, (uint32_t)shard, visit, arg);
}

void admin_visit_all(const struct admin_server *s, admin_visitor *visit, void *arg)
{
	for (uint32_t shard = 0; shard < SHARDS_MAX; shard++)
		(void)admin_visit(s, shard, visit, arg);
}

struct census {
	struct site_report *report;
	const struct counters *counted[SHARDS_MAX + 1]; /* shards can share a thread */
	uint32_t thread_count;
};

static void count_activity(const struct admin_server *s, struct census *c)
{
	const struct nbd_server *server = s->o.shards != NULL ? *s->o.shards->front : s->o.nbd;
	struct nbd_server_status nbd = {0};

	if (server != NULL)
		nbd_server_status(server, &nbd);
	c->report->nbd_connections += nbd.connections;
	for (uint32_t i = 0; i < c->thread_count; i++)
		if (c->counted[i] == s->env->counters)
			return;
	c->counted[c->thread_count++] = s->env->counters;
	for (uint32_t i = 0; i < CTR_COUNT; i++)
		c->report->counters.v[i] += s->env->counters->v[i];
	if (s->env->counters->longest_step_ns > c->report->counters.longest_step_ns)
		c->report->counters.longest_step_ns = s->env->counters->longest_step_ns;
	if (s->env->counters->starved_percent > c->report->counters.starved_percent)
		c->report->counters.starved_percent = s->env->counters->starved_percent;
}

static void count_shard(const struct admin_server *shard, void *arg)
{
	struct census *c = arg;
	struct store_report *r = &c->report->stores[c->report->store_count].figures;

	conductor_activity(shard->o.conductor, "", NULL, NULL); /* updates the counters */
	store_report_read(shard->o.conductor, shard->o.store, r);
	if (r->failed && shard->o.is_shard) { /* its space must not attract new volumes */
		r->usage.reserved += r->usage.writable;
		r->usage.writable = 0;
	}
	store_report_add(&c->report->total, r);
	count_activity(shard, c);
}

void admin_site_report(const struct admin_server *s, struct site_report *ret)
{
	struct census census = {.report = ret};

	memset(ret, 0, sizeof(*ret));
	if (s->env != NULL)
		count_activity(s, &census);
	if (s->o.shards == NULL) {
		store_report_read(s->o.conductor, s->o.store, &ret->total);
		return;
	}
	for (uint32_t shard = 0; shard < SHARDS_MAX; shard++) {
		(void)admin_visit(s, shard, count_shard, &census);
		if (s->o.shards->describe(s->o.shards, shard,
					  &ret->stores[ret->store_count].summary))
			ret->healthy_count +=
				strcmp(ret->stores[ret->store_count++].summary.state, "ok") == 0;
	}
	ret->total.failed |= ret->healthy_count < ret->store_count;
	if (!*s->o.shards->sharded)
		ret->store_count = ret->healthy_count = 0;
}

const struct admin_server_opts *admin_options(const struct admin_server *s)
{
	return &s->o;
}

struct clock *admin_clock(const struct admin_server *s)
{
	return s->env->clock;
}

bool admin_is_site(const struct admin_server_opts *o)
{
	return o->conductor != NULL || o->shards != NULL;
}

bool admin_stranded(const struct admin_server *s, uint32_t *cursor, struct group_status *ret)
{
	return s->o.shards != NULL && s->o.shards->stranded(s->o.shards, cursor, ret);
}

const char *admin_site_name(const struct admin_server *s, uint32_t site)
{
	return s->o.shards != NULL ? s->o.shards->site_name(s->o.shards, site)
				   : conductor_site_name(s->o.conductor, site);
}

bool admin_event_after(const struct admin_server *s, uint64_t since, struct event *ret)
{
	return s->o.shards != NULL ? event_log_after(s->o.shards->events, since, ret)
				   : conductor_event_after(s->o.conductor, since, ret);
}

void admin_watch_events(const struct admin_server *s, struct op *op)
{
	if (s->o.shards != NULL)
		s->o.shards->events->watcher = op;
	else if (s->o.conductor != NULL)
		conductor_watch_events(s->o.conductor, op);
}
