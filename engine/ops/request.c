/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/ops/request.c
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
#include <stdlib.h>
#include <string.h>

#include "engine/base/err.h"
#include "engine/base/plural.h"
#include "engine/ops/adopt.h"
#include "engine/ops/lost_group.h"
#include "engine/ops/redundancy.h"
#include "engine/ops/request.h"
#include "engine/ops/request_object.h"
#include "engine/port/random.h"
#include "engine/quorum/fsm.h"
#include "engine/store/snapshot.h"

#define SHIP_EVERY_S 900u
#define VOLUME_BYTES_MAX (1ull << 60) /* proto/record.h */

static void request_step(struct op *op);
static int request_run(struct conductor_request *r);
static int request_group_create(struct conductor_request *r);
static int request_group_change(struct conductor_request *r);
static int request_volume(struct conductor_request *r);
static int request_store_grow(struct conductor_request *r);

/* The operator's reason is recorded first, whichever path the failover takes. */
static void record_reason(const struct conductor_request *r)
{
	const char *name = r->group.name;

	conductor_event(r->c, EVENT_ROLE, conductor_group_named(r->c, name, (uint32_t)strlen(name)),
			"failover", "requested", 0, 0, "%s requested a failover to %s: %s",
			r->failover.who[0] != '\0' ? r->failover.who : "an operator", r->site,
			r->failover.reason);
}

void conductor_submit(struct conductor *c, struct conductor_request *r)
{
	struct request_state *s = request_state(r);

	memset(s, 0, sizeof(*s));
	r->c = c;
	r->text[0] = '\0';
	op_init(&r->op, c->env->ready, request_step);
	s->deadline.v =
		clock_now(c->env->clock).v + (r->deadline_ms != 0 ? r->deadline_ms : 30000) * MS_NS;
	list_link_init(&r->link);
	list_push_back(&c->requests, &r->link);
	if (r->kind == REQUEST_FAILOVER && r->failover.reason[0] != '\0')
		record_reason(r);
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

static void request_step(struct op *op)
{
	struct conductor_request *r = container_of(op, struct conductor_request, op);
	struct request_state *s = request_state(r);
	int rc;

	if (!list_linked(&r->link) || op->waits != 0)
		return; /* answered already; wait: a snapshot that is being opened */
	rc = r->c->stopping ? request_fail(r, -ERR_CLOSED, "the daemon is stopping")
			    : request_run(r);
	if (rc == -ERR_AGAIN && op->waits != 0)
		return; /* wait: what it has begun is in its memory, also when its time is over */
	if (rc == -ERR_AGAIN && clock_now(r->c->env->clock).v >= s->deadline.v) {
		rc = s->phase == REQ_NEW && r->kind != REQUEST_STORE_GROW &&
				     r->kind != REQUEST_SCRUB &&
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
	assert(op->waits == 0);
	request_snap_end(r);
	list_remove(&r->link);
	completion_fire(&r->done, rc); /* last: r is the caller's again */
}

/* Of a group, or of the copy that is here of one without this site. */
static int request_group_delete(struct conductor_request *r)
{
	struct group *g =
		conductor_group_named(r->c, r->group.name, (uint32_t)strlen(r->group.name));

	if (g != NULL && !uuid_is_nil(&r->only_group) && !uuid_equal(&r->only_group, &g->uuid))
		return request_fail(r, -ERR_NOT_FOUND, "group %s has another UUID", g->name);
	if (request_check_holds(r, g, NULL) < 0)
		return -ERR_IN_USE;
	if (request_state(r)->phase == REQ_NEW && g != NULL &&
	    (group_is_orphan(g) || (g->open_epoch == 0 && group_is_forgotten(g))))
		return request_orphan_delete(r, g);
	if (g != NULL && lost_group_is_unserved(g))
		return lost_group_delete(r, g);
	return request_group_change(r);
}

static int request_run(struct conductor_request *r)
{
	if (r->kind != REQUEST_STORE_GROW && r->kind != REQUEST_SCRUB && currency_is_pending(r->c))
		return -ERR_AGAIN;
	switch (r->kind) {
	case REQUEST_GROUP_CREATE:
		return request_group_create(r);
	case REQUEST_GROUP_DELETE:
		return request_group_delete(r);
	case REQUEST_GROUP_SET:
		return request_group_change(r);
	case REQUEST_VOLUME_CREATE:
	case REQUEST_VOLUME_RESIZE:
	case REQUEST_VOLUME_DELETE:
		return request_volume(r);
	case REQUEST_VOLUME_SET:
		return request_volume_set(r);
	case REQUEST_STORE_GROW:
		return request_store_grow(r);
	case REQUEST_SNAPSHOT_CREATE:
	case REQUEST_SNAPSHOT_DELETE:
		return request_snapshot(r);
	case REQUEST_ROLLBACK:
		return request_rollback(r);
	case REQUEST_CLONE:
		return request_clone(r);
	case REQUEST_SWITCHOVER:
		return request_switchover(r);
	case REQUEST_FAILOVER:
		return request_failover(r);
	case REQUEST_PAUSE:
	case REQUEST_RESUME:
		return request_pause(r);
	case REQUEST_RESYNC:
	case REQUEST_RESYNC_IN_PLACE:
		return request_resync(r);
	case REQUEST_SCRUB:
		return request_scrub(r);
	case REQUEST_VERIFY:
		return request_verify(r);
	case REQUEST_DEMOTE:
		return request_demote(r);
	case REQUEST_PROMOTE:
		return request_promote(r);
	case REQUEST_ADOPT:
		return request_adopt(r);
	case REQUEST_LABEL:
	case REQUEST_HOLDER:
	case REQUEST_HOLD:
	case REQUEST_QUOTA:
		return request_object(r);
	}
	UNREACHABLE("request kind");
}

uint32_t request_site_named(const struct conductor *c, const char *name)
{
	for (uint32_t i = 0; i < c->o.site_count; i++)
		if (strcmp(c->site.sites[i].name, name) == 0)
			return c->site.sites[i].id;
	return 0;
}

int request_older(struct conductor_request *r, const struct vg_cmd *cmd)
{
	if (authority_is_held(r->c->site.authority, &cmd->vg) &&
	    fsm_batch_version(cmd, 1) <= VG_LARGE_VERSION)
		return 0; /* no member applies it, and they may all be lost */
	return request_needs(r, fsm_batch_version(cmd, 1));
}

int request_needs(struct conductor_request *r, uint32_t version)
{
	const struct authority_member *m = authority_older(r->c->site.authority, version);
	const char *who =
		authority_status(r->c->site.authority)->foreign ? "site" : "quorum member";

	if (m == NULL)
		return 0;
	if (m->fsm_version == 0)
		return request_fail(r, -ERR_AGAIN, /* wait: it may be heard yet */
				    "cannot check the version of %s %s: it has not been seen "
				    "since this site started",
				    who, m->name);
	return request_fail(
		r, -ERR_VERSION,
		"%s %s runs an older version that does not support this; upgrade it first", who,
		m->name);
}

/* Fill CREATE; 0 or the refusal. */
static int request_create_cmd(struct conductor_request *r, struct vg_cmd *cmd)
{
	struct conductor *c = r->c;
	const struct group_create_spec *g = &r->group;

	memset(cmd, 0, sizeof(*cmd));
	cmd->kind = VG_CREATE;
	cmd->vg = request_state(r)->uuid;
	cmd->from = c->o.site;
	memcpy(cmd->name, g->name, sizeof(cmd->name));
	cmd->config.on_peer_loss = g->on_peer_loss_stop ? VG_PEER_LOSS_STOP : VG_PEER_LOSS_CONTINUE;
	cmd->config.min_isr = g->min_isr == 2 ? 2 : 1;
	cmd->config.ack = g->ack_received ? VG_ACK_RECEIVED : VG_ACK_JOURNALED;
	cmd->config.on_full = g->on_full_stop ? VG_FULL_STOP : VG_FULL_ENOSPC;
	cmd->config.strict_reads = g->strict_reads;
	memcpy(cmd->config.allow, g->allow, sizeof(cmd->config.allow));
	cmd->config.solo = g->solo_lease ? VG_SOLO_LEASE : VG_SOLO_QUORUM_FREE;
	cmd->config.suspend_max_ms = (uint32_t)c->o.timers.suspend_max_ms;
	if (g->mode_snapshot) {
		cmd->config.ship_every_s = g->every_s != 0 ? g->every_s : SHIP_EVERY_S;
		cmd->config.ship_keep = g->ship_keep;
	}
	cmd->config.rpo_s = g->rpo_s;
	return request_create_sites(r, cmd);
}

/* Does the group that exists have what was asked for? */
static bool request_same_group(const struct vg_view *v, const struct vg_cmd *cmd)
{
	return v->config.min_isr == cmd->config.min_isr && v->config.ack == cmd->config.ack &&
	       v->config.on_peer_loss == cmd->config.on_peer_loss &&
	       v->config.on_full == cmd->config.on_full &&
	       (cmd->config.allow[0] == '\0' || strcmp(v->config.allow, cmd->config.allow) == 0) &&
	       v->config.ship_every_s == cmd->config.ship_every_s && request_same_sites(v, cmd);
}

static int request_group_create(struct conductor_request *r)
{
	struct conductor *c = r->c;
	struct request_state *s = request_state(r);
	const struct vg_view *v = authority_view_by_name(c->site.authority, r->group.name);
	struct vg_cmd cmd;
	uint64_t now = clock_now(c->env->clock).v;
	int rc;

	if (s->phase == REQ_NEW && uuid_is_nil(&s->uuid)) {
		uint8_t random[16];

		c->env->random->fill(c->env->random, random, sizeof(random));
		uuid_from_random(&s->uuid, random);
	}
	rc = request_create_cmd(r, &cmd);
	if (rc < 0)
		return rc;
	if (v != NULL) {
		struct group *g = conductor_group(c, &v->vg);

		if (!request_same_group(v, &cmd))
			return request_fail(r, -ERR_EXISTS,
					    "group %s already exists with different parameters",
					    r->group.name);
		if (!shard_may_act(c, &v->vg))
			return request_fail(
				r, -ERR_BUSY,
				"group %s was just created on another store; repeat the command",
				r->group.name);
		if (v->primary == c->o.site && (g == NULL || g->open_phase != OPEN_DONE))
			return -ERR_AGAIN; /* wait: it is served */
		return request_group_labels(r, g);
	}
	if (!authority_status(c->site.authority)->ready)
		return -ERR_AGAIN;
	rc = s->phase == REQ_NEW ? room_check_new_group(r) : 0;
	if (rc == 0)
		rc = request_older(r, &cmd);
	if (rc == 0 && s->phase == REQ_NEW)
		rc = request_settle_stores(r, &cmd);
	if (rc < 0)
		return rc;
	if (now >= s->again.v) {
		rc = authority_check(c->site.authority, &cmd);
		if (rc == -ERR_INVALID || rc == -ERR_FULL)
			return request_fail(r, rc, "the quorum rejected the change to group %s: %s",
					    r->group.name, err_text(rc));
		s->again.v = now + REQUEST_AGAIN_MS * MS_NS;
		if (authority_propose(c->site.authority, &cmd, 1) == 0)
			s->phase = REQ_ASKED;
	}
	return -ERR_AGAIN;
}

int request_group_refusal(struct conductor_request *r, const struct group *g, const char *name)
{
	if (g != NULL && !g->known.view_seen && !g->known.dropped && group_is_orphan(g))
		return request_fail(r, -ERR_NOT_FOUND,
				    "group %s is in this store but is not registered; to serve it, "
				    "run 'twinshore group adopt %s'",
				    name, name);
	if (g == NULL || !g->known.view_seen || g->known.dropped)
		return request_fail(r, -ERR_NOT_FOUND, "no group named %s", name);
	if (g->open_epoch == 0 && g->view.primary != g->c->o.site)
		return request_fail(r, -ERR_NOT_PRIMARY,
				    "cannot %s group %s on a secondary; its primary is %s",
				    r->kind == REQUEST_VERIFY ? "verify" : "change", name,
				    conductor_site_name(g->c, g->view.primary));
	if (vg_is_demoted(&g->view) && r->kind != REQUEST_DEMOTE && r->kind != REQUEST_RESUME &&
	    (r->kind != REQUEST_GROUP_DELETE || handover_is_running(g)))
		return request_refuse_demoted(r, g);
	return g->open_phase == OPEN_DONE ? redundancy_admit(r, g) : -ERR_AGAIN;
}

static int request_group_is_empty(struct conductor_request *r, struct group *g)
{
	struct replica *replica = replica_find(g->c->store, &g->uuid);
	uint32_t snapshots = replica != NULL ? replica_snapshots(replica, NULL, 0) : 0;
	uint32_t clients = 0;
	struct snapshot_info info;

	for (uint32_t i = 0; snapshots > 0 && replica_snapshot_at(replica, i, &info) &&
			     info.deferred && !snapshot_is_needed(&info);
	     i++)
		snapshots--; /* it is about to be deleted anyway */
	if (g->catalog.volume_count == 0 && snapshots == 0)
		return 0;
	LIST_FOR_EACH(n, &g->catalog.volumes) {
		struct volume *v = container_of(n, struct volume, link);

		LIST_FOR_EACH(m, &v->clients)
			clients++;
	}
	return request_fail(r, -ERR_IN_USE,
			    "cannot delete group %s: it has %u volume%s, %u snapshot%s and %u "
			    "connected client%s; use --force to disconnect any clients and delete "
			    "the data of every replica, at all sites",
			    g->name, g->catalog.volume_count, plural(g->catalog.volume_count),
			    snapshots, plural(snapshots), clients, plural(clients));
}

/* J12: whoever believes the new configuration may forget its memory. */
static bool request_is_journaled(struct conductor_request *r, struct group *g)
{
	struct replica *replica = replica_find(g->c->store, &g->uuid);
	struct replica_status st;

	g->wish.journaled_until.v = request_state(r)->deadline.v +
				    10 * SEC_NS; /* what was proposed may still be on its way */
	op_wake(&g->op);
	if (replica == NULL || g->eff.from_memory)
		return false;
	replica_status(replica, &st);
	return st.visible.v == st.commit.v;
}

/* What is kept of the past, and snapshots for a distant site: a group that has one makes them, every SHIP_EVERY_S
 * unless it is told. */
static void config_set_kept(const struct conductor_request *r, struct vg_config *want)
{
	if (r->set_history) {
		want->history_s = r->group.history_s;
		want->history_bytes = r->group.history_bytes;
	}
	if (r->set_branch_keep)
		want->branch_keep_h = r->group.branch_keep_h;
	if (r->set_every)
		want->ship_every_s = r->group.every_s;
	else if (r->group.mode_snapshot && want->ship_every_s == 0)
		want->ship_every_s = SHIP_EVERY_S;
	if (r->set_rpo)
		want->rpo_s = r->group.rpo_s;
	if (r->set_ship_keep)
		want->ship_keep = r->group.ship_keep;
}

static int config_wanted(struct conductor_request *r, struct vg_config *want)
{
	if (r->set_on_peer_loss)
		want->on_peer_loss =
			r->group.on_peer_loss_stop ? VG_PEER_LOSS_STOP : VG_PEER_LOSS_CONTINUE;
	if (r->set_min_isr && r->group.min_isr != 1 && r->group.min_isr != 2)
		return request_fail(r, -ERR_INVALID, "--min-isr must be 1 or 2");
	if (r->set_min_isr)
		want->min_isr = (uint8_t)r->group.min_isr;
	if (r->set_strict_reads)
		want->strict_reads = r->group.strict_reads;
	if (r->set_solo)
		want->solo = r->group.solo_lease ? VG_SOLO_LEASE : VG_SOLO_QUORUM_FREE;
	if (r->set_on_full)
		want->on_full = r->group.on_full_stop ? VG_FULL_STOP : VG_FULL_ENOSPC;
	if (r->set_ack)
		want->ack = r->group.ack_received ? VG_ACK_RECEIVED : VG_ACK_JOURNALED;
	if (r->set_allow)
		memcpy(want->allow, r->group.allow, sizeof(want->allow));
	if (r->set_bandwidth) {
		want->bandwidth_bytes_s = r->group.bandwidth.bytes_s;
		want->bandwidth_from_min = r->group.bandwidth.from_min;
		want->bandwidth_to_min = r->group.bandwidth.to_min;
	}
	config_set_kept(r, want);
	return 0;
}

static bool config_same(const struct vg_config *a, const struct vg_config *b)
{
	return a->on_peer_loss == b->on_peer_loss && a->on_full == b->on_full &&
	       a->strict_reads == b->strict_reads && a->solo == b->solo &&
	       a->min_isr == b->min_isr && a->ack == b->ack && a->history_s == b->history_s &&
	       a->history_bytes == b->history_bytes && a->branch_keep_h == b->branch_keep_h &&
	       strcmp(a->allow, b->allow) == 0 && a->bandwidth_bytes_s == b->bandwidth_bytes_s &&
	       a->bandwidth_from_min == b->bandwidth_from_min &&
	       a->bandwidth_to_min == b->bandwidth_to_min && a->ship_every_s == b->ship_every_s &&
	       a->rpo_s == b->rpo_s && a->ship_keep == b->ship_keep;
}

static int request_group_change(struct conductor_request *r)
{
	struct conductor *c = r->c;
	struct request_state *s = request_state(r);
	struct group *g = conductor_group_named(c, r->group.name, (uint32_t)strlen(r->group.name));
	struct vg_cmd cmd = {.from = c->o.site};
	uint64_t now = clock_now(c->env->clock).v;
	int rc;

	if (s->phase == REQ_ASKED && r->kind == REQUEST_GROUP_DELETE &&
	    (s->alone || authority_view(c->site.authority, &s->uuid) == NULL))
		return conductor_group(c, &s->uuid) == NULL ||
				       (s->alone && !conductor_group(c, &s->uuid)->known.dropped)
			       ? 0
			       : -ERR_AGAIN; /* wait: its replica is gone too */
	rc = request_group_refusal(r, g, r->group.name);
	if (rc < 0)
		return rc;
	if (r->kind == REQUEST_GROUP_DELETE && !r->force) {
		rc = request_group_is_empty(r, g);
		if (rc < 0)
			return rc;
	}
	s->uuid = g->uuid;
	if (r->kind == REQUEST_GROUP_SET) {
		struct vg_config want = g->view.config;

		rc = config_wanted(r, &want);
		if (rc < 0)
			return rc;
		rc = request_set_sites(r, g, &cmd);
		if (rc < 0)
			return rc;
		if (request_same_sites(&g->view, &cmd) && config_same(&want, &g->view.config))
			return remember_view(g) ? 0 : -ERR_AGAIN;
		cmd.config = want;
		if (want.ack == VG_ACK_JOURNALED && g->view.config.ack == VG_ACK_RECEIVED &&
		    !request_is_journaled(r, g))
			return -ERR_AGAIN; /* wait: all that was acknowledged is durable at both */
	}
	if (now >= s->again.v) {
		s->again.v = now + REQUEST_AGAIN_MS * MS_NS;
		cmd.kind = r->kind == REQUEST_GROUP_SET ? VG_CONFIG : VG_DELETE;
		cmd.vg = g->uuid;
		cmd.cfg = g->view.cfg;
		rc = request_older(r, &cmd);
		if (rc < 0)
			return rc;
		if (cmd.kind == VG_CONFIG && cmd.config.solo != g->view.config.solo &&
		    !authority_may_decide(c->site.authority, &g->uuid)) {
			request_fail(r, -ERR_AGAIN, "cannot change --solo of group %s: no quorum",
				     g->name);
			return -ERR_AGAIN; /* wait: a primary that is alone would stop at once (R11) */
		}
		if (cmd.kind == VG_CONFIG && cmd.config.solo == VG_SOLO_LEASE) {
			g->wish.solo_asked = cmd.cfg; /* R11: before anybody can believe it */
			op_wake(&g->op);
		}
		if (authority_propose(c->site.authority, &cmd, 1) == 0)
			s->phase = REQ_ASKED;
	}
	return -ERR_AGAIN;
}

static const struct replica_volume *volume_in(const struct replica_volume *list, uint32_t n,
					      const char *name)
{
	for (uint32_t i = 0; i < n; i++)
		if (!list[i].deleted && strcmp(list[i].name, name) == 0)
			return &list[i];
	return NULL;
}

/* What record does the request need?  0: none, it is so already; 1: rec is filled; else the refusal. */
static int request_volume_record(struct conductor_request *r, struct group *g,
				 const struct replica_volume *list, uint32_t n,
				 struct record_volume *rec)
{
	const struct volume_create_spec *w = &r->volume;
	const struct replica_volume *v = volume_in(list, n, w->name);
	uint8_t random[16];
	uint32_t block =
		v != NULL && r->kind != REQUEST_VOLUME_CREATE ? v->block_bytes : w->block_bytes;

	memset(rec, 0, sizeof(*rec));
	if (r->kind != REQUEST_VOLUME_DELETE &&
	    ((block != 512 && block != 4096) || w->bytes == 0 || w->bytes % block != 0 ||
	     w->bytes > VOLUME_BYTES_MAX))
		return request_fail(
			r, -ERR_INVALID,
			"invalid volume size: it must be a multiple of the block size (512 or "
			"4096) and at most 1 EiB");
	if (r->kind == REQUEST_VOLUME_CREATE) {
		if (v != NULL)
			return v->bytes == w->bytes && v->block_bytes == w->block_bytes &&
					       (v->options.reserve ||
						!r->volume_set.options.reserve)
				       ? provision_same_volume(r, g, &v->uuid)
				       : request_fail(
						 r, -ERR_EXISTS,
						 "volume %s/%s already exists with different parameters",
						 g->name, w->name);
		rec->op = RECORD_VOLUME_CREATE;
		rec->bytes = w->bytes;
		rec->block_bytes = w->block_bytes;
		g->c->env->random->fill(g->c->env->random, random, sizeof(random));
		uuid_from_random(&rec->uuid, random);
		memcpy(rec->name, w->name, sizeof(rec->name));
		return 1;
	}
	if (v == NULL)
		return request_fail(r, -ERR_NOT_FOUND, "group %s has no volume %s", g->name,
				    w->name);
	rec->op = r->kind == REQUEST_VOLUME_RESIZE ? RECORD_VOLUME_RESIZE : RECORD_VOLUME_DELETE;
	rec->slot = v->slot;
	rec->uuid = v->uuid;
	rec->bytes = r->kind == REQUEST_VOLUME_RESIZE ? w->bytes : v->bytes;
	rec->block_bytes = v->block_bytes;
	memcpy(rec->name, v->name, sizeof(rec->name));
	if (r->kind == REQUEST_VOLUME_RESIZE && w->bytes == v->bytes)
		return 0;
	if (r->kind == REQUEST_VOLUME_RESIZE && w->bytes < v->bytes)
		return request_fail(r, -ERR_INVALID,
				    "cannot shrink volume %s/%s: volumes only grow", g->name,
				    w->name);
	return 1;
}

static bool volume_has_clients(struct group *g, uint32_t slot)
{
	LIST_FOR_EACH(n, &g->catalog.volumes) {
		struct volume *v = container_of(n, struct volume, link);

		if (v->slot == slot && !v->gone)
			return !list_empty(&v->clients);
	}
	return false;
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

static int request_volume(struct conductor_request *r)
{
	struct request_state *s = request_state(r);
	struct group *g =
		conductor_group_named(r->c, r->volume.group, (uint32_t)strlen(r->volume.group));
	struct replica_volume *list;
	struct record_volume rec;
	struct holder holder;
	uint8_t body[RECORD_BODY_BYTES_MAX];
	int rc = request_group_refusal(r, g, r->volume.group);

	if (s->phase == REQ_ASKED)
		return request_committed(r, g, "twinshore volume list");
	if (rc < 0)
		return rc;
	if (g->catalog.volumes_at.v != UINT64_MAX)
		return -ERR_AGAIN; /* Q1 */
	rc = provision_prepare(r, g);
	if (rc < 0)
		return rc;
	list = calloc(VOLUMES_MAX, sizeof(*list));
	if (list == NULL)
		return -ERR_NOMEM;
	rc = request_volume_record(
		r, g, list, replica_volumes(replica_find(r->c->store, &g->uuid), list, VOLUMES_MAX),
		&rec);
	free(list);
	if (rc != 1)
		return rc;
	rc = rec.op == RECORD_VOLUME_DELETE ? 0 : room_check_volume(r, g);
	if (rc < 0)
		return rc;
	if (rec.op == RECORD_VOLUME_CREATE)
		return provision_volume(r, g, &rec);
	if (rec.op == RECORD_VOLUME_DELETE &&
	    holder_get(replica_labels(group_replica(g)), &rec.uuid, &holder) &&
	    strcmp(holder.node, r->object.holder.node) != 0)
		return request_fail(
			r, -ERR_IN_USE,
			"cannot delete volume %s/%s: it is held by %s; release it first", g->name,
			rec.name, holder.node);
	if (rec.op == RECORD_VOLUME_DELETE && volume_has_clients(g, rec.slot) && !r->force)
		return request_fail(r, -ERR_IN_USE,
				    "cannot delete volume %s/%s: it has clients attached", g->name,
				    rec.name);
	rc = group_append_control(g, RECORD_VOLUME, body, record_volume_encode(&rec, body),
				  &s->end);
	if (rc == 0) {
		s->phase = REQ_ASKED;
		s->epoch = g->open_epoch;
	}
	op_wake(&g->op);
	return rc == 0 ? -ERR_AGAIN : rc;
}

/* What a person can do about it. */
static int grow_fail(struct conductor_request *r, int rc, uint64_t now)
{
	if (rc == -ERR_INVALID && r->bytes < now)
		return request_fail(r, rc,
				    "cannot shrink the store below its %llu bytes: a store "
				    "only grows",
				    (unsigned long long)now);
	if (rc == -ERR_INVALID)
		return request_fail(r, rc, "the size of a store must be a multiple of 4 KiB");
	if (rc == -ERR_BUSY)
		return request_fail(r, rc, "the store is already growing to a different size");
	if (rc == -ERR_RANGE)
		return request_fail(
			r, -ERR_INVALID,
			r->bytes == 0
				? "cannot grow the store: it already fills its file or device; "
				  "pass --size or extend the device first"
				: "cannot grow the store by less than one segment");
	if (rc == -ERR_FULL)
		return request_fail(r, rc,
				    "cannot grow the store: its filesystem has too little "
				    "free space");
	if (rc == -ERR_UNSUPPORTED)
		return request_fail(
			r, -ERR_INVALID,
			"cannot grow the store beyond the size of its device; extend the device first");
	return request_fail(r, rc, "cannot grow the store: %s", err_text(rc));
}

/* It goes on in the store, whoever waits for it. */
static int request_store_grow(struct conductor_request *r)
{
	struct request_state *s = request_state(r);
	struct store_growth growth;
	struct store_status st;
	int rc;

	store_status(r->c->store, &st);
	if (s->phase == REQ_NEW) {
		rc = store_grow(r->c->store, r->bytes);
		if (rc < 0)
			return grow_fail(r, rc, st.bytes);
		s->phase = REQ_ASKED;
	}
	store_growth(r->c->store, &growth);
	if (!growth.busy)
		return growth.rc < 0 ? grow_fail(r, growth.rc, st.bytes) : 0;
	snprintf(r->text, sizeof(r->text), "the store is still growing: %llu of %llu MiB written",
		 (unsigned long long)(growth.written >> 20),
		 (unsigned long long)((growth.to - growth.from) >> 20));
	return -ERR_AGAIN;
}
