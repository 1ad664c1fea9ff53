/* SPDX-License-Identifier: Apache-2.0 */
/*
 * tests/sim/auth_link.c: the link between the two sites (see auth_sim.h).
 *
 * The product's link is a stream: in order, and nothing twice.  This one is worse, for no rule depends on that: a lease counts
 * from when its ping was sent, a stream has a session and its writes have numbers, a question has one, too.
 */
#include <stdlib.h>
#include <string.h>

#include "tests/sim/auth_sim.h"

static void mail_fire(struct wevent *ev)
{
	struct auth_mail *m = container_of(ev, struct auth_mail, event);
	struct auth_site *to = &m->sim->sites[m->to];

	list_remove(&m->link);
	if (!to->open) {
		free(m);
		return;
	}
	list_push_back(&to->inbox, &m->link);
	op_wake(&to->op);
}

static void mail_post(struct auth_site *x, const struct auth_mail *from, uint64_t delay)
{
	struct auth_mail *m = malloc(sizeof(*m));

	assert(m != NULL);
	*m = *from;
	list_link_init(&m->link);
	m->event = (struct wevent){
		.fire = mail_fire, .kind = WEV_SCRIPT, .node = x->sim->sites[m->to].n->node->id};
	list_push_back(&x->sim->mails, &m->link);
	world_plan(x->sim->c.world, &m->event, delay);
}

void auth_link_send(struct auth_site *x, const struct auth_mail *mail)
{
	struct auth_sim *s = x->sim;
	struct auth_mail m = *mail;
	struct world *w = s->c.world;
	const struct world_link *l = &w->links[x->index][1 - x->index];

	m.sim = s;
	m.from = x->index;
	m.to = 1 - x->index;
	m.incarnation = x->incarnation;
	if (l->cut || prng_ppm(&s->prng, s->loss_ppm))
		return;
	mail_post(x, &m, l->latency_ns + prng_below(&s->prng, l->jitter_ns + 1));
	if (prng_ppm(&s->prng, s->twice_ppm))
		mail_post(x, &m, l->latency_ns + prng_below(&s->prng, 50 * l->jitter_ns + 1));
}

void auth_link_drop(struct auth_sim *s, struct list *mails)
{
	for (struct list_link *n; (n = list_pop_front(mails)) != NULL;) {
		struct auth_mail *m = container_of(n, struct auth_mail, link);

		world_unplan(s->c.world, &m->event);
		free(m);
	}
}

/* --- the session with the other site --- */

static void peer_lost(struct auth_site *x)
{
	x->peer.up = false;
	x->peer.lost_at = x->peer.heard;
	for (uint32_t i = 0; i < AUTH_GROUPS; i++) {
		rules_session_lost(&x->g[i].rules, 2 - x->index, x->peer.gone);
		x->g[i].source = 0; /* J3 */
	}
}

/* false: of an earlier boot. */
static bool peer_heard(struct auth_site *x, const struct auth_mail *m)
{
	if (m->incarnation < x->peer.incarnation)
		return false;
	if (m->incarnation > x->peer.incarnation) {
		if (x->peer.up)
			peer_lost(x);
		x->peer.incarnation = m->incarnation;
		x->peer.gone = false;
	}
	x->peer.up = true;
	x->peer.heard = auth_site_now(x);
	return true;
}

/* --- leases --- */

static void ping_asked(struct auth_site *x, const struct auth_mail *m)
{
	struct auth_mail pong = {.kind = AUTH_PONG, .sent = m->sent};

	for (uint32_t i = 0; i < AUTH_GROUPS; i++) {
		struct auth_group *g = &x->g[i];
		struct rules_facts f;

		if (m->g[i].epoch == 0 || x->stopping)
			continue;
		auth_site_facts(x, i, &f);
		if (f.view == NULL)
			continue;
		if (g->follower != 0 && g->attached && m->g[i].epoch == g->follower_epoch &&
		    m->g[i].session != g->follower)
			g->attached = false; /* the primary has given that stream up */
		pong.g[i].epoch = m->g[i].epoch;
		pong.g[i].granted =
			rules_ping(&g->rules, &f, m->from + 1, m->g[i].epoch, x->sim->t.lease_ms,
				   x->durable.floor[i].promise_ms >= x->sim->t.grace_ms);
		if (pong.g[i].granted)
			auth_check_grant(x, i);
	}
	auth_link_send(x, &pong);
}

static void ping_answered(struct auth_site *x, const struct auth_mail *m)
{
	for (uint32_t i = 0; i < AUTH_GROUPS; i++)
		if (m->g[i].granted)
			rules_granted(&x->g[i].rules,
				      authority_view(x->n->authority, &x->sim->truth[i].vg), 2 - x->index,
				      m->g[i].epoch, (struct mono_ns){m->sent}, x->sim->t.lease_ms);
}

void auth_link_pings(struct auth_site *x)
{
	struct auth_mail m = {.kind = AUTH_PING, .sent = auth_site_now(x)};
	bool any = false;

	if (m.sent < x->ping_next)
		return;
	x->ping_next = m.sent + x->sim->t.ping_ms * MS_NS;
	for (uint32_t i = 0; i < AUTH_GROUPS; i++) {
		if (!x->g[i].eff.ping)
			continue;
		any = true;
		m.g[i].epoch = x->g[i].view.epoch;
		m.g[i].session = x->g[i].source;
	}
	if (any || !x->stopping) /* a secondary is heard, too */
		auth_link_send(x, &m);
}

/* --- streams and tails --- */

static void attach_asked(struct auth_site *x, const struct auth_mail *m)
{
	struct auth_group *g = &x->g[m->group];

	if (g->phase != AUTH_OPEN || g->open_epoch != m->epoch || x->stopping ||
	    m->session <= g->source_last)
		return; /* it asks again */
	g->source = g->source_last = m->session;
	g->source_ready = false;
	g->source_has = 0;
	g->source_told = m->write;
	g->send_next = 0;
}

static void data_came(struct auth_site *x, const struct auth_mail *m)
{
	struct auth_group *g = &x->g[m->group];
	const struct auth_write *w = &x->sim->truth[m->group].writes[m->write];

	if (g->follower == 0 || m->session != g->follower || m->epoch != g->follower_epoch ||
	    !g->eff.follow)
		return; /* R4 */
	auth_check_frame(x, m->group);
	g->attached = g->asked = true;
	if (w->lsn <= g->got_lsn)
		return;
	g->got_lsn = w->lsn;
	x->memory.head[m->group] = m->write;
	g->commit = m->commit;
}

static void durable_told(struct auth_site *x, const struct auth_mail *m)
{
	struct auth_group *g = &x->g[m->group];
	const struct auth_write *w = x->sim->truth[m->group].writes;

	if (g->source == 0 || m->session != g->source)
		return;
	g->source_ready = true;
	if (w[m->write].lsn > w[g->source_has].lsn)
		g->source_has = m->write;
}

static void tail_asked(struct auth_site *x, const struct auth_mail *m)
{
	const struct auth_mail told = {
		.kind = AUTH_TAIL_TOLD,
		.group = m->group,
		.session = m->session,
		.write = x->durable.head[m->group],
		.commit = x->g[m->group].commit,
		.known = x->durable.head[m->group] != 0,
		.busy = x->durable.head[m->group] != x->memory.head[m->group],
		.epoch = x->g[m->group].open_epoch, /* who serves gives nothing away */
	};

	auth_link_send(x, &told);
}

/* J4: what the other one has more of the same history is fetched: here it came along. */
static void tail_told(struct auth_site *x, const struct auth_mail *m)
{
	struct auth_group *g = &x->g[m->group];
	const struct auth_write *w = x->sim->truth[m->group].writes;
	uint32_t mine = x->memory.head[m->group];

	if (m->session != g->question || g->tail != RULES_TAIL_WAITING || g->fetching)
		return;
	if (m->busy) {
		g->tail_asked = auth_site_now(x);
		return;
	}
	if (mine != 0 && m->known && w[m->write].lsn > w[mine].lsn &&
	    w[m->write].epoch != w[mine].epoch && w[m->commit].lsn > w[mine].lsn) {
		g->tail = RULES_TAIL_OTHER; /* it has what was acknowledged, and cannot give it */
		g->tail_asked = auth_site_now(x);
		return;
	}
	if (!m->known || w[m->write].lsn <= w[mine].lsn ||
	    (mine != 0 && w[m->write].epoch != w[mine].epoch)) {
		g->tail = RULES_TAIL_DONE;
		return;
	}
	if (m->epoch != 0)
		return; /* refused: asked again */
	auth_site_unfollow(g);
	x->memory.head[m->group] = m->write;
	g->fetching = true; /* until it is durable */
}

static void gone_told(struct auth_site *x, const struct auth_mail *m)
{
	x->peer.gone = true;
	for (uint32_t i = 0; i < AUTH_GROUPS; i++) {
		if (x->g[i].view.primary != m->from + 1)
			continue;
		rules_released(&x->g[i].rules);
		x->g[i].released = true;
	}
}

static void take(struct auth_site *x, const struct auth_mail *m)
{
	switch (m->kind) {
	case AUTH_PING:
		ping_asked(x, m);
		break;
	case AUTH_PONG:
		ping_answered(x, m);
		break;
	case AUTH_GONE:
		gone_told(x, m);
		break;
	case AUTH_ATTACH:
		attach_asked(x, m);
		break;
	case AUTH_DATA:
		data_came(x, m);
		break;
	case AUTH_DURABLE:
		durable_told(x, m);
		break;
	case AUTH_TAIL_ASK:
		tail_asked(x, m);
		break;
	case AUTH_TAIL_TOLD:
		tail_told(x, m);
		break;
	}
}

void auth_link_look(struct auth_site *x)
{
	for (struct list_link *n; (n = list_pop_front(&x->inbox)) != NULL;) {
		struct auth_mail *m = container_of(n, struct auth_mail, link);

		if (peer_heard(x, m))
			take(x, m);
		free(m);
	}
	if (x->peer.up && auth_site_now(x) > x->peer.heard + x->sim->t.drop_ms * MS_NS)
		peer_lost(x);
}
