/* SPDX-License-Identifier: Apache-2.0 */
/*
 * tests/sim/auth_site.c: what engine/shard/volume does with the rules of a group (group.c, group_io.c, group_repl.c), on a register.
 *
 * A site has one disk, which is written whole, one write after the other.  A write is acknowledged as in the product: durable
 * here and at everybody of the ack set.
 */
#include <string.h>

#include "tests/sim/auth_sim.h"

#define W_TIMER 1u
#define UNACKED_MAX 4u
#define AGAIN_NS (60 * MS_NS) /* what was not answered is said again */
#define POLL_NS (50 * MS_NS)

static void site_step(struct op *op);

uint64_t auth_site_now(const struct auth_site *x)
{
	return world_node_now(x->n->node);
}

static const struct auth_write *write_at(const struct auth_site *x, uint32_t i, uint32_t write)
{
	return &x->sim->truth[i].writes[write];
}

/* --- life --- */

void auth_site_boot(struct auth_site *x)
{
	struct auth_sim *s = x->sim;
	struct rules_opts o = {.self = x->id,
			       .incarnation = ++x->incarnation,
			       .disk = x->disk,
			       .boot = {auth_site_now(x)},
			       .drop_ms = s->t.drop_ms,
			       .lease_ms = s->t.lease_ms,
			       .grace_ms = s->t.grace_ms,
			       .hold_down_ms = s->t.hold_down_ms,
			       .mutant = s->rules_mutant};

	x->open = true;
	x->stopping = x->stopped = false;
	x->memory = x->durable;
	x->boot = o.boot.v;
	x->ping_next = 0;
	memset(&x->peer, 0, sizeof(x->peer));
	x->peer.heard = x->peer.lost_at = x->boot;
	memset(x->g, 0, sizeof(x->g));
	memset(&x->timer, 0, sizeof(x->timer));
	for (uint32_t i = 0; i < AUTH_GROUPS; i++) {
		o.old_promise_ms = x->durable.floor[i].promise_ms;
		x->g[i].boot_cfg = x->durable.floor[i].cfg;
		rules_init(&x->g[i].rules, &o);
	}
	op_init(&x->op, x->n->engine_env->env.ready, site_step);
	x->watch.op = &x->op;
	list_link_init(&x->watch.link);
	authority_watch_attach(x->n->authority, &x->watch);
	op_wake(&x->op);
}

static void disk_fire(struct wevent *ev)
{
	struct auth_site *x = container_of(ev, struct auth_site, disk_event);

	x->durable = x->writing;
	op_wake(&x->op);
}

void auth_site_crashed(struct auth_site *x, bool power)
{
	if (wevent_planned(&x->disk_event)) {
		world_unplan(x->sim->c.world, &x->disk_event);
		if (!power || prng_below(&x->sim->prng, 2) == 0)
			x->durable = x->writing;
	}
	auth_link_drop(x->sim, &x->inbox);
	x->open = false;
}

static void disk_progress(struct auth_site *x)
{
	struct prng *p = &x->sim->prng;

	if (wevent_planned(&x->disk_event) ||
	    memcmp(&x->memory, &x->durable, sizeof(x->memory)) == 0)
		return;
	x->writing = x->memory;
	x->disk_event.fire = disk_fire;
	x->disk_event.kind = WEV_DISK;
	x->disk_event.node = x->n->node->id;
	world_plan(x->sim->c.world, &x->disk_event, prng_range(p, 50000, 600000) * x->slow);
}

/* --- facts --- */

static void peer_facts(const struct auth_site *x, struct rules_facts *f)
{
	f->peers[0].site = 2 - x->index;
	f->peers[0].up = x->peer.up;
	f->peers[0].gone = x->peer.gone;
	f->peers[0].heard.v = x->peer.up ? x->peer.heard : x->peer.lost_at;
	f->peers[0].incarnation = x->peer.incarnation;
	f->peers[0].store = x->sim->sites[1 - x->index].disk;
}

static void source_facts(const struct auth_site *x, uint32_t i, struct rules_facts *f)
{
	const struct auth_group *g = &x->g[i];
	uint32_t has = g->source_ready ? g->source_has : 0;

	f->peers[0].source_ready = g->source != 0 && g->source_ready;
	f->peers[0].source_durable.v = write_at(x, i, has)->lsn;
	f->peers[0].source_short = g->source != 0 && !g->source_ready &&
			  !auth_includes(&x->sim->truth[i], g->source_told, g->commit);
	if (!site_set_has_other(&g->eff.ack_sites, x->id))
		return;
	for (uint32_t w = x->memory.head[i]; write_at(x, i, w)->lsn > f->peers[0].source_durable.v;
	     w = write_at(x, i, w)->parent) {
		if (write_at(x, i, w)->epoch != g->open_epoch ||
		    write_at(x, i, w)->lsn <= write_at(x, i, g->commit)->lsn)
			break;
		f->peers[0].unacked_since.v = write_at(x, i, w)->at;
	}
}

void auth_site_facts(struct auth_site *x, uint32_t i, struct rules_facts *f)
{
	struct auth_group *g = &x->g[i];
	const struct vg_view *v = authority_view(x->n->authority, &x->sim->truth[i].vg);
	const struct auth_floor *floor = &x->durable.floor[i];
	uint32_t head = x->memory.head[i];

	memset(f, 0, sizeof(*f));
	f->now.v = auth_site_now(x);
	if (v != NULL) {
		g->view = *v;
		f->view = &g->view;
	}
	f->floor_epoch = floor->epoch;
	f->floor_cfg = floor->cfg;
	f->boot_cfg = g->boot_cfg;
	f->has_replica = x->durable.head[i] != 0;
	f->store_failed = x->stopping;
	f->take_over = f->now.v < g->take_over_until;
	if (f->take_over && g->follower != 0 && g->attached && g->follower_epoch == g->view.epoch)
		g->tail = RULES_TAIL_DONE; /* J3 */
	f->peers[0].tail = g->tail;
	f->switch_to = f->now.v < g->switch_until ? 3 - x->id : 0;
	f->opened = g->phase == AUTH_OPEN && v != NULL && g->open_epoch == v->epoch;
	f->local_io = g->follower != 0 || head != x->durable.head[i];
	f->opened_epoch = write_at(x, i, head)->site == x->id ? write_at(x, i, head)->epoch : 0;
	f->newest_epoch = write_at(x, i, head)->epoch;
	f->commit.v = write_at(x, i, g->commit)->lsn;
	f->drained = g->commit == head;
	peer_facts(x, f);
	source_facts(x, i, f);
}

bool auth_site_serves(const struct auth_site *x, uint32_t i)
{
	const struct auth_group *g = &x->g[i];

	return x->open && !x->n->node->paused && g->phase == AUTH_OPEN && g->eff.may_read &&
	       auth_site_now(x) < g->eff.lease_until.v;
}

/* --- effects --- */

void auth_site_unfollow(struct auth_group *g)
{
	g->follower = 0;
	g->attached = false;
	g->got_lsn = 0;
	g->told = 0;
}

static void group_shut(struct auth_group *g)
{
	g->phase = AUTH_SHUT;
	g->open_epoch = 0;
	g->source = 0;
	g->switch_until = 0;
}

static uint32_t write_new(struct auth_site *x, uint32_t i)
{
	struct auth_truth *t = &x->sim->truth[i];
	uint32_t parent = x->memory.head[i];

	if (t->write_count == AUTH_WRITES_MAX) {
		auth_fail(x->sim, "too long a run");
		return parent;
	}
	t->writes[t->write_count] = (struct auth_write){.epoch = x->g[i].view.epoch,
							.lsn = t->writes[parent].lsn + 1,
							.at = auth_site_now(x),
							.parent = parent,
							.site = x->id};
	x->memory.head[i] = t->write_count;
	return t->write_count++;
}

/* J5, J10 */
static void group_opening(struct auth_site *x, uint32_t i)
{
	struct auth_group *g = &x->g[i];
	const struct auth_floor *floor = &x->durable.floor[i];

	if (floor->epoch < g->view.epoch || floor->cfg < g->view.cfg || g->follower != 0 ||
	    x->memory.head[i] != x->durable.head[i])
		return; /* wait: the disk */
	if (g->phase == AUTH_SHUT) {
		g->commit = x->memory.head[i];
		g->open_epoch = g->view.epoch;
		(void)write_new(x, i); /* the EPOCH record */
		g->phase = AUTH_RECORD;
		return; /* wait: the disk */
	}
	g->phase = AUTH_OPEN;
	g->take_over_until = 0;
	auth_check_open(x, i);
	op_wake(&x->op);
}

/* R4 */
static void group_follow(struct auth_site *x, uint32_t i)
{
	struct auth_group *g = &x->g[i];
	uint64_t now = auth_site_now(x);
	struct auth_mail m = {.kind = AUTH_ATTACH, .group = i, .epoch = g->view.epoch};

	if (g->attached || now < g->attach_next || x->memory.head[i] != x->durable.head[i])
		return;
	auth_site_unfollow(g);
	g->follower = x->incarnation << 32 | ++x->sessions;
	g->follower_epoch = g->view.epoch;
	g->before = x->durable.head[i];
	g->attach_next = now + AGAIN_NS;
	m.session = g->follower;
	m.write = g->before;
	auth_link_send(x, &m);
}

/* J4 */
static void group_ask_tail(struct auth_site *x, uint32_t i)
{
	struct auth_group *g = &x->g[i];
	uint64_t now = auth_site_now(x), drop = x->sim->t.drop_ms * MS_NS;
	struct auth_mail m = {.kind = AUTH_TAIL_ASK, .group = i};

	if (g->fetching)
		return;
	if (!x->peer.up) {
		g->tail = now >= x->peer.lost_at + drop || x->peer.gone ? RULES_TAIL_SILENT
									: RULES_TAIL_WAITING;
		g->tail_asked = 0;
		return;
	}
	if (g->tail_asked == 0)
		g->tail_asked = now;
	if (now >= g->tail_asked + drop) {
		g->tail = RULES_TAIL_SILENT;
		return;
	}
	g->tail = RULES_TAIL_WAITING;
	if (now < g->tail_next)
		return;
	g->tail_next = now + POLL_NS;
	m.session = g->question = x->incarnation << 32 | ++x->sessions;
	auth_link_send(x, &m);
}

static void group_propose(struct auth_site *x, uint32_t i, const struct vg_cmd *cmd)
{
	auth_check_proposal(x, i, cmd);
	(void)authority_propose(x->n->authority, cmd, 1); /* R8: asked again */
}

static void group_apply(struct auth_site *x, uint32_t i, const struct rules_facts *f)
{
	struct auth_group *g = &x->g[i];
	const struct rules_effects *e = &g->eff;
	bool mine = e->role == RULES_OPENING || e->role == RULES_PRIMARY;

	if (g->phase != AUTH_SHUT && (!mine || g->open_epoch != g->view.epoch))
		group_shut(g);
	if (e->quiesce) {
		g->source = 0;
		auth_site_unfollow(g);
	}
	if (f->view == NULL || x->stopping)
		return;
	if (e->set_floor)
		x->memory.floor[i] =
			(struct auth_floor){g->view.epoch, g->view.cfg, x->sim->t.grace_ms};
	if (g->follower != 0 && g->follower_epoch != g->view.epoch)
		auth_site_unfollow(g);
	if (e->follow)
		group_follow(x, i);
	else if (e->role != RULES_SECONDARY)
		auth_site_unfollow(g);
	if (e->role != RULES_CLAIMANT) {
		g->tail = RULES_TAIL_NONE;
		g->tail_asked = 0;
		g->fetching = false;
	}
	if (e->ask_tail)
		group_ask_tail(x, i);
	if (e->propose)
		group_propose(x, i, &e->cmd);
	if (e->role == RULES_OPENING)
		group_opening(x, i);
}

/* --- writes --- */

/* J2, R1 */
static void group_commit(struct auth_site *x, uint32_t i)
{
	struct auth_group *g = &x->g[i];
	uint32_t to = x->durable.head[i], others = site_set_has_other(&g->eff.ack_sites, x->id);

	if (x->sim->rules_mutant == RULES_MUTANT_COMMIT_ALONE)
		others = 0;
	if (others != 0 && (g->source == 0 || !g->source_ready))
		return;
	if (others != 0 && write_at(x, i, g->source_has)->lsn < write_at(x, i, to)->lsn)
		to = g->source_has;
	if (write_at(x, i, to)->lsn <= write_at(x, i, g->commit)->lsn)
		return;
	g->commit = to;
	auth_check_ack(x, i, to);
	op_wake(&x->op);
}

static void group_io(struct auth_site *x, uint32_t i)
{
	struct auth_group *g = &x->g[i];
	uint64_t now = auth_site_now(x);
	struct auth_mail m = {.kind = AUTH_DATA, .group = i};

	if (g->phase != AUTH_OPEN || g->eff.role != RULES_PRIMARY)
		return;
	group_commit(x, i);
	if (g->eff.admit && now >= g->write_next &&
	    write_at(x, i, x->memory.head[i])->lsn < write_at(x, i, g->commit)->lsn + UNACKED_MAX) {
		(void)write_new(x, i);
		g->write_next = now + prng_below(&x->sim->prng, 2 * x->sim->t.write_ms) * MS_NS;
		g->send_next = 0;
	}
	if (g->source == 0 || now < g->send_next ||
	    (g->source_ready && g->source_has == x->memory.head[i]))
		return;
	g->send_next = now + AGAIN_NS;
	m.session = g->source;
	m.epoch = g->open_epoch;
	m.write = x->memory.head[i];
	m.commit = g->commit;
	auth_link_send(x, &m);
}

/* As follower: what became durable is told, of this primary's history only. */
static void group_tell(struct auth_site *x, uint32_t i)
{
	struct auth_group *g = &x->g[i];
	struct auth_mail m = {.kind = AUTH_DURABLE, .group = i, .session = g->follower};

	m.write = x->durable.head[i];
	if (g->follower == 0 || !g->attached || (m.write == g->told && !g->asked) ||
	    (m.write == g->before && x->memory.head[i] != g->before))
		return;
	g->told = m.write;
	g->asked = false;
	auth_link_send(x, &m);
}

/* --- the step --- */

static void site_arm(struct auth_site *x)
{
	uint64_t now = auth_site_now(x), next = x->ping_next;
	struct clock *clock = x->n->engine_env->env.clock;

	for (uint32_t i = 0; i < AUTH_GROUPS; i++) {
		struct auth_group *g = &x->g[i];

		if (g->eff.next.v < next)
			next = g->eff.next.v;
		if (g->phase == AUTH_OPEN && g->write_next > now && g->write_next < next)
			next = g->write_next;
	}
	if (next <= now)
		next = now + MS_NS;
	if (timer_armed(&x->timer)) {
		if (x->timer.deadline.v <= next)
			return;
		clock_timer_disarm(clock, &x->timer);
	}
	completion_arm(&x->timer.done, &x->op, W_TIMER);
	x->timer.deadline.v = next;
	clock_timer_arm(clock, &x->timer);
}

/* All that could be served is over: the other one need not wait (LINK_GOODBYE). */
static void site_stop(struct auth_site *x)
{
	const struct auth_mail m = {.kind = AUTH_GONE};

	for (uint32_t i = 0; i < AUTH_GROUPS; i++)
		if (x->g[i].phase != AUTH_SHUT)
			return;
	x->stopped = true;
	auth_link_send(x, &m);
}

static void site_step(struct op *op)
{
	struct auth_site *x = container_of(op, struct auth_site, op);

	x->sim->site_ran = true;
	auth_link_look(x);
	for (uint32_t i = 0; i < AUTH_GROUPS; i++) {
		struct auth_group *g = &x->g[i];
		struct rules_facts f;

		if (g->fetching && x->memory.head[i] == x->durable.head[i]) {
			g->fetching = false;
			g->tail = RULES_TAIL_DONE;
		}
		auth_site_facts(x, i, &f);
		rules_step(&g->rules, &f, &g->eff);
		group_apply(x, i, &f);
		group_io(x, i);
		group_tell(x, i);
	}
	if (x->stopping && !x->stopped)
		site_stop(x);
	auth_link_pings(x);
	disk_progress(x);
	site_arm(x);
	/* wait: the timer, the disk, messages, the authority */
}
