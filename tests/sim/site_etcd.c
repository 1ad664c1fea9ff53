/* SPDX-License-Identifier: Apache-2.0 */
/* tests/sim/site_etcd.c: see site_etcd.h. */
#include "tests/sim/site_etcd.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "engine/base/err.h"
#include "engine/daemon/etcd/keeper.h"
#include "engine/port/clock.h"
#include "tests/unit/etcd/fake_etcd.h"

#define GIVE_UP_NS (5 * SEC_NS) /* what TCP repeats for so long may still arrive */
#define AGAIN_NS (200 * MS_NS)

/* A call that a keeper waits for. */
struct waiting {
	struct list_link link;
	struct line *line;
	struct http_call *call;
	uint64_t ticket;
	struct wevent timeout;
};

/* A site's thread. */
struct line {
	struct http_port port;
	struct sim_etcd *etcd;
	struct world_env *env;
	struct keeper *keeper;
	struct op op;
	struct wevent wake, notice;
	struct list waiting, done; /* done: of struct http_call */
};

/* Something on its way, whether anybody waits for it or not. */
struct travel {
	struct list_link link;
	struct sim_etcd *etcd;
	uint32_t site; /* the number of its node */
	uint64_t ticket, until;
	char *path, *body, *answer; /* answer: it is on its way back */
	struct wevent event;
};

struct sim_etcd {
	struct world *w;
	struct world_node *node;
	struct fake_etcd table;
	struct line *line[WORLD_NODES_MAX];
	struct list travels;
	struct prng prng;
	uint64_t tickets;
	bool reliable;
};

static struct world_link *link_of(struct sim_etcd *e, uint32_t site, bool back)
{
	return back ? &e->w->links[e->node->id][site] : &e->w->links[site][e->node->id];
}

static uint64_t delay_of(struct sim_etcd *e, const struct world_link *l)
{
	uint64_t ns = l->latency_ns + prng_below(&e->prng, l->jitter_ns + MS_NS);

	return !e->reliable && prng_below(&e->prng, 50) == 0 ? ns + prng_below(&e->prng, 2 * SEC_NS) : ns;
}

static void plan(struct sim_etcd *e, struct wevent *ev, uint32_t site, uint64_t ns,
		 void (*fire)(struct wevent *ev))
{
	ev->kind = WEV_NET;
	ev->node = site;
	ev->fire = fire;
	world_plan(e->w, ev, ns);
}

/* --- a site's side --- */

static void call_ends(struct waiting *q)
{
	world_unplan(q->line->etcd->w, &q->timeout);
	list_remove(&q->link);
	list_link_init(&q->call->link);
	list_push_back(&q->line->done, &q->call->link);
	op_wake(&q->line->op);
	free(q);
}

static void timeout_fire(struct wevent *ev)
{
	struct waiting *q = container_of(ev, struct waiting, timeout);

	fake_etcd_fail(q->call, -ERR_TIMEOUT);
	call_ends(q);
}

static void wake_fire(struct wevent *ev)
{
	op_wake(&container_of(ev, struct line, wake)->op);
}

static void take_done(struct line *l, struct mono_ns now)
{
	struct list_link *n;

	while ((n = list_pop_front(&l->done)) != NULL)
		keeper_answered(l->keeper, container_of(n, struct http_call, link), now);
}

static void line_step(struct op *op)
{
	struct line *l = container_of(op, struct line, op);
	struct mono_ns now = clock_now(l->env->env.clock), next;

	take_done(l, now);
	next = keeper_run(l->keeper, now);
	world_unplan(l->etcd->w, &l->wake);
	plan(l->etcd, &l->wake, l->env->node->id, (next.v > now.v ? next.v - now.v : 0) + MS_NS / 10,
	     wake_fire);
}

/* --- on the way --- */

static void travel_end(struct travel *t)
{
	list_remove(&t->link);
	free(t->path);
	free(t->body);
	free(t->answer);
	free(t);
}

static void notice_fire(struct wevent *ev)
{
	struct line *l = container_of(ev, struct line, notice);

	if (link_of(l->etcd, l->env->node->id, true)->cut)
		return;
	LIST_FOR_EACH(n, &l->waiting) {
		struct http_call *call = container_of(n, struct waiting, link)->call;

		call->news = call->news || call->stream;
	}
	op_wake(&l->op);
}

static void arrive(struct travel *t)
{
	struct line *l = t->etcd->line[t->site];

	LIST_FOR_EACH_SAFE(n, &l->waiting) {
		struct waiting *q = container_of(n, struct waiting, link);

		if (q->ticket != t->ticket)
			continue;
		if (!t->etcd->reliable && prng_below(&t->etcd->prng, 100) == 0) {
			fake_etcd_fail(q->call, -ERR_CLOSED); /* the connection broke just now */
		} else {
			q->call->answer = t->answer;
			q->call->answer_bytes = strlen(t->answer);
			q->call->status = 200;
			t->answer = NULL;
		}
		call_ends(q);
		return;
	}
}

static void travel_fire(struct wevent *ev)
{
	struct travel *t = container_of(ev, struct travel, event);
	struct sim_etcd *e = t->etcd;
	bool back = t->answer != NULL;
	const struct world_node *there = e->node;
	const struct world_link *link = link_of(e, t->site, back);
	uint64_t revision = e->table.revision;

	if (link->cut || (!back && there->paused) ||
	    (link->backs_off && prng_ppm(&e->prng, link->loss_ppm))) {
		if (e->w->now < t->until)
			plan(e, ev, t->site, AGAIN_NS, travel_fire);
		else
			travel_end(t);
		return;
	}
	if (back || !there->up) {
		if (back && e->line[t->site] != NULL)
			arrive(t);
		travel_end(t);
		return;
	}
	t->answer = fake_etcd_do(&e->table, t->path, t->body);
	plan(e, ev, t->site, delay_of(e, link_of(e, t->site, true)), travel_fire);
	for (uint32_t i = 0; i < e->w->node_count && e->table.revision != revision; i++)
		if (e->line[i] != NULL && !wevent_planned(&e->line[i]->notice))
			plan(e, &e->line[i]->notice, i, delay_of(e, link_of(e, i, true)),
			     notice_fire);
}

static void line_start(struct http_port *port, struct http_call *call)
{
	struct line *l = container_of(port, struct line, port);
	struct sim_etcd *e = l->etcd;
	struct waiting *q = calloc(1, sizeof(*q));
	struct travel *t;

	assert(q != NULL);
	q->line = l;
	q->call = call;
	q->ticket = ++e->tickets;
	list_link_init(&q->link);
	list_push_back(&l->waiting, &q->link);
	plan(e, &q->timeout, l->env->node->id, call->timeout_ms * MS_NS, timeout_fire);
	if (call->stream)
		return; /* notice_fire */
	t = calloc(1, sizeof(*t));
	assert(t != NULL);
	t->etcd = e;
	t->site = l->env->node->id;
	t->ticket = q->ticket;
	t->until = e->w->now + GIVE_UP_NS;
	t->path = strdup(call->path);
	t->body = strdup(call->body);
	list_link_init(&t->link);
	list_push_back(&e->travels, &t->link);
	plan(e, &t->event, t->site, delay_of(e, link_of(e, t->site, false)), travel_fire);
}

/* --- life --- */

struct sim_etcd *sim_etcd_new(struct world_node *node, uint64_t seed)
{
	struct sim_etcd *e = calloc(1, sizeof(*e));

	assert(e != NULL);
	e->w = node->world;
	e->node = node;
	list_init(&e->travels);
	prng_init(&e->prng, seed, 77);
	fake_etcd_init(&e->table);
	return e;
}

void sim_etcd_set_reliable(struct sim_etcd *e, bool reliable)
{
	e->reliable = reliable;
}

void sim_etcd_free(struct sim_etcd **ep)
{
	struct sim_etcd *e = *ep;

	LIST_FOR_EACH_SAFE(n, &e->travels) {
		struct travel *t = container_of(n, struct travel, link);

		world_unplan(e->w, &t->event);
		travel_end(t);
	}
	fake_etcd_fini(&e->table);
	free(e);
	*ep = NULL;
}

void sim_etcd_boot(struct sim_etcd *e, struct world_env *env, const struct keeper_opts *given)
{
	struct line *l = calloc(1, sizeof(*l));
	struct keeper_opts o = *given;
	int rc;

	assert(l != NULL);
	o.prefix = "/s/";
	o.endpoint[0] = "w1";
	o.endpoint[1] = "w2";
	o.endpoint[2] = "w3";
	o.endpoint_count = 3;
	o.user = o.password = "";
	o.try_ms = 500;
	o.log = env->env.log;
	l->etcd = e;
	l->env = env;
	l->port.start = line_start;
	list_init(&l->waiting);
	list_init(&l->done);
	op_init(&l->op, env->env.ready, line_step);
	o.http = &l->port;
	rc = keeper_open(&o, &l->keeper);
	assert(rc == 0);
	o.inbox->receiver = &l->op;
	e->line[env->node->id] = l;
	op_wake(&l->op);
}

void sim_etcd_crashed(struct sim_etcd *e, const struct world_node *node)
{
	struct line *l = e->line[node->id];

	if (l == NULL)
		return;
	LIST_FOR_EACH_SAFE(n, &l->waiting) {
		struct waiting *q = container_of(n, struct waiting, link);

		fake_etcd_fail(q->call, -ERR_CANCELED);
		call_ends(q);
	}
	take_done(l, clock_now(l->env->env.clock));
	world_unplan(e->w, &l->wake);
	world_unplan(e->w, &l->notice);
	op_unqueue(&l->op);
	keeper_close(&l->keeper);
	e->line[node->id] = NULL;
	free(l);
}
