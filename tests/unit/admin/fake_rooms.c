/* SPDX-License-Identifier: Apache-2.0 */
/* tests/unit/admin/fake_rooms.c: see fake_rooms.h. */
#include "tests/unit/admin/fake_rooms.h"

#include <check.h>
#include <stdio.h>
#include <string.h>

#include "engine/base/err.h"
#include "engine/nbd/nbd_server.h"
#include "engine/shard/ops/service.h"
#include "engine/shard/ops/catalog.h"
#include "engine/shard/ops/clients.h"
#include "engine/shard/ops/relay.h"
#include "engine/shard/core/budgets.h"
#include "engine/shard/volume/room_warning.h"
#include "engine/store/admission.h"
#include "engine/store/labels.h"
#include "engine/shard/ops/snapshot_space.h"

void fake_rooms_init(struct fake_rooms *f)
{
	struct authority_status *q = &f->authority.status;

	memset((char *)f + FAKE_REAL_CONDUCTOR_BYTES, 0, sizeof(*f) - FAKE_REAL_CONDUCTOR_BYTES);
	fake_conductor_init(&f->conductor, &f->authority);
	f->conductor.replica = &f->replica;
	f->conductor.room_word = "ok";
	f->authority.weak_zone = "";
	f->store.status = (struct store_status){
		.bytes = 1 << 30, .used_bytes = 4096, .journal_bytes = 1 << 20};
	*q = (struct authority_status){.ready = true,
				       .has_quorum = true,
				       .self = 1,
				       .leader = 2,
				       .term = 7,
				       .member_count = 2};
	q->member[0] = (struct authority_member){.id = 1, .name = "east"};
	q->member[1] = (struct authority_member){.id = 2, .name = "west", .reachable = true};
	f->member.status = (struct member_status){
		.state = MEMBER_RUNNING, .self = 1, .leader = 2, .member_count = 2};
	memcpy(f->member.status.member, q->member, sizeof(q->member));
}

struct group_status *fake_group_add(struct fake_rooms *f, const char *name)
{
	struct group_status *g = &f->conductor.groups[f->conductor.group_count++];

	memset(g, 0, sizeof(*g));
	snprintf(g->name, sizeof(g->name), "%s", name);
	g->role = GROUP_ROLE_PRIMARY;
	g->state = GROUP_IN_SYNC;
	g->primary = 1;
	g->epoch = 3;
	g->in_sync = g->ack_sites = (struct site_set){2, {1, 2}};
	g->config.min_isr = 1;
	g->peer_count = 1;
	g->peers[0] = (struct group_peer_status){.site = 2,
						 .state = "streaming",
						 .resync_rung = "",
						 .rpo_word = "",
						 .durable_known = true};
	snprintf(g->guarantee, sizeof(g->guarantee),
		 "an acknowledged write is on stable storage at east and west");
	return g;
}

struct snapshot_info *fake_snapshot_add(struct fake_rooms *f, const char *name)
{
	struct snapshot_info *i = &f->replica.snapshots[f->replica.count++];

	memset(i, 0, sizeof(*i));
	i->uuid.b[0] = (uint8_t)f->replica.count;
	snprintf(i->name, sizeof(i->name), "%s", name);
	i->lsn.v = 4096ull * f->replica.count;
	i->time.v = 1700000000ull * SEC_NS;
	i->used_bytes = 1 << 20;
	i->volume_count = 1;
	i->pinned = true;
	return i;
}

struct replica *conductor_replica(struct conductor *c, const char *group)
{
	for (uint32_t i = 0; i < c->group_count; i++)
		if (strcmp(c->groups[i].name, group) == 0)
			return c->replica;
	return NULL;
}

bool conductor_attach(struct conductor *c)
{
	c->attached++;
	return true;
}

bool conductor_retain(struct conductor *c)
{
	return conductor_attach(c);
}

void conductor_detach(struct conductor *c)
{
	assert(c->attached > 0);
	c->attached--;
}

uint32_t replica_snapshots(const struct replica *r, struct snapshot_info *ret, uint32_t max)
{
	for (uint32_t i = 0; i < r->count && i < max; i++)
		ret[i] = r->snapshots[i];
	return r->count;
}

int replica_snapshot_by_name(const struct replica *r, const char *name, struct snapshot_info *ret)
{
	for (uint32_t i = 0; i < r->count; i++)
		if (strcmp(r->snapshots[i].name, name) == 0) {
			*ret = r->snapshots[i];
			return 0;
		}
	return -ERR_NOT_FOUND;
}

int replica_snapshot_by_uuid(const struct replica *r, const struct uuid *uuid,
			     struct snapshot_info *ret)
{
	for (uint32_t i = 0; i < r->count; i++)
		if (uuid_equal(&r->snapshots[i].uuid, uuid)) {
			*ret = r->snapshots[i];
			return 0;
		}
	return -ERR_NOT_FOUND;
}

/* A snapshot that is open is its info. */
void replica_snapshot_open(struct replica *r, const struct uuid *uuid, struct snapshot **ret,
			   struct completion *done)
{
	for (uint32_t i = 0; i < r->count; i++)
		if (uuid_equal(&r->snapshots[i].uuid, uuid)) {
			*ret = (struct snapshot *)(void *)&r->snapshots[i];
			r->snapshots[i].readers++;
			completion_fire(done, 0);
			return;
		}
	completion_fire(done, -ERR_NOT_FOUND);
}

void replica_snapshot_close(struct snapshot **snap)
{
	struct snapshot_info *i = (struct snapshot_info *)(void *)*snap;

	assert(i->readers > 0);
	i->readers--;
	*snap = NULL;
}

uint32_t snapshot_volumes(const struct snapshot *snap, struct replica_volume *ret, uint32_t max)
{
	ret[0] = (struct replica_volume){.bytes = 8 * 4096 + 512, .block_bytes = 512};
	ret[0].uuid.b[0] = 9;
	snprintf(ret[0].name, sizeof(ret[0].name), "db");
	return 1;
}

void replica_snapshot_owned(struct replica *r, struct snapshot_owned *q)
{
	r->owned_deadline = q->deadline;
	q->bytes = 100ull * q->snapshot.b[0];
	completion_fire(&q->done, r->owned_rc);
}

void snapshot_delta(struct snapshot_delta *d)
{
	d->run_count = 1;
	d->end = d->block != 0;
	d->runs[0] = d->end ? (struct delta_run){8, 5, DELTA_ZERO}
			    : (struct delta_run){1, 2, DELTA_DATA};
	d->block = 8;
	completion_fire(&d->done, 0);
}

void fake_event_add(struct fake_rooms *f, const char *group)
{
	struct conductor *c = &f->conductor;
	struct event *e = &c->events[c->event_count++];

	memset(e, 0, sizeof(*e));
	e->seq = c->event_count;
	e->time.v = 1700000000ull * SEC_NS;
	e->kind = EVENT_ROLE;
	snprintf(e->group, sizeof(e->group), "%s", group);
	if (c->watcher != NULL)
		op_wake(c->watcher);
}

void fake_request_answer(struct fake_rooms *f, int rc, const char *text)
{
	struct conductor_request *r = f->conductor.request;

	f->conductor.request = NULL;
	snprintf(r->text, sizeof(r->text), "%s", text);
	completion_fire(&r->done, rc);
}

void conductor_submit(struct conductor *c, struct conductor_request *req)
{
	assert(c->request == NULL);
	c->request = req;
	c->submitted++;
}

const char *group_role_word(enum group_role r)
{
	return r == GROUP_ROLE_PRIMARY	   ? "primary"
	       : r == GROUP_ROLE_SECONDARY ? "secondary"
					   : "none";
}

int conductor_relay(struct conductor *c, const char *group, const struct relay_request *request)
{
	return -ERR_CLOSED;
}

void conductor_agent_event(struct conductor *c, const char *group, const char *subject, bool failed,
			   const char *text)
{
	conductor_audit(c, group, subject, failed ? "failed" : "done", text);
}

void conductor_audit(struct conductor *c, const char *group, const char *who, const char *result,
		     const char *request)
{
	c->audit_count++;
	snprintf(c->audit, sizeof(c->audit), "%s|%s|%s|%s", group, who, result, request);
}

const char *conductor_group_name(struct conductor *c, uint32_t index)
{
	return index < c->group_count ? c->groups[index].name : NULL;
}

uint32_t conductor_group_index(const struct conductor *c, const char *name)
{
	uint32_t i = 0;

	while (i < c->group_count && strcmp(c->groups[i].name, name) < 0)
		i++;
	return i;
}

bool conductor_group_status(struct conductor *c, uint32_t index, struct group_status *ret)
{
	if (index >= c->group_count)
		return false;
	*ret = c->groups[index];
	return true;
}

bool conductor_service_next(struct conductor *c, const char *group, uint32_t *cursor,
			    struct service_report *ret)
{
	return false;
}

bool conductor_volume_status(struct conductor *c, const char *group, uint32_t index,
			     struct volume_status *ret)
{
	if (index >= c->volume_count)
		return false;
	*ret = c->volumes[index];
	return true;
}

uint32_t conductor_snapshot_sites(struct conductor *c, const char *group,
				  const struct snapshot_info *i, uint32_t ret[SITES_MAX])
{
	(void)c;
	(void)group;
	(void)i;
	ret[0] = 1;
	return 1;
}

const char *conductor_site_name(const struct conductor *c, uint32_t site)
{
	return site == 1 ? "east" : site == 2 ? "west" : "?";
}

bool conductor_event_after(const struct conductor *c, uint64_t since, struct event *ret)
{
	if (since >= c->event_count)
		return false;
	*ret = c->events[since];
	return true;
}

void conductor_watch_events(struct conductor *c, struct op *op)
{
	c->watcher = op;
}

bool conductor_volume_times(struct conductor *c, uint32_t group, uint32_t index,
			    struct volume_times *ret)
{
	*ret = (struct volume_times){.group = "pg", .volume = "db"};
	ret->hist[IO_OP_WRITE][IO_STAGE_TOTAL] = &c->hist;
	return group == 0 && index == 0;
}

bool conductor_disk_is_sick(const struct conductor *c)
{
	return false;
}

void snapshot_space_want(struct conductor *c, bool at_once)
{
}

uint64_t conductor_reclaimable_bytes(const struct conductor *c)
{
	return 0;
}

bool room_warns_of_full(const struct conductor *c)
{
	return false;
}

void conductor_scrub_status(const struct conductor *c, struct scrub_status *ret)
{
	*ret = (struct scrub_status){0};
}

const char *conductor_room_word(const struct conductor *c)
{
	return c->room_word;
}

void store_usage(const struct store *s, struct store_usage *ret)
{
	struct store_status st;

	store_status(s, &st);
	*ret = (struct store_usage){.bytes = st.bytes, .writable_bytes = st.free_bytes};
}

enum snapshot_limit store_snapshot_limit(const struct store *s, uint32_t listed, uint32_t volumes,
					 enum snapshot_taker taker)
{
	return SNAPSHOT_LIMIT_NONE;
}

const char *snapshot_limit_text(enum snapshot_limit limit)
{
	return "";
}

uint32_t store_snapshot_volumes(const struct store *s)
{
	return 0;
}

enum store_room room_warning_level(const struct conductor *c)
{
	return STORE_ROOM_OK;
}

void store_growth(const struct store *s, struct store_growth *ret)
{
	*ret = (struct store_growth){0};
}

void store_status(const struct store *s, struct store_status *ret)
{
	*ret = s->status;
}

const char *replica_label(const struct replica *r, const struct uuid *owner, const char *key)
{
	return NULL;
}

bool store_is_failed(const struct store *s)
{
	return s->status.failed;
}

const struct authority_status *authority_status(const struct authority *a)
{
	return &a->status;
}

uint64_t authority_flushes(const struct authority *a)
{
	return a->status.flushes;
}

int authority_members(struct authority *a, const struct members_ask *ask, uint64_t *ret_ticket)
{
	a->asked = *ask;
	a->status.change = (struct members_answer){.ticket = ++a->asked.ticket};
	*ret_ticket = a->asked.ticket;
	return a->status.alone ? -ERR_UNSUPPORTED : 0;
}

void authority_watch_attach(struct authority *a, struct authority_watch *w)
{
	a->watch = w;
}

void authority_watch_detach(struct authority *a, struct authority_watch *w)
{
	assert(a->watch == w);
	a->watch = NULL;
}

void fake_members_answer(struct fake_rooms *f, int rc, const char *text)
{
	struct authority *a = &f->authority;

	a->status.change.rc = rc;
	a->status.change.done = true;
	snprintf(a->status.change.text, sizeof(a->status.change.text), "%s", text);
	op_wake(a->watch->op);
}

const char *authority_weak_zone(const struct authority *a)
{
	return a->weak_zone;
}

const struct roster *authority_roster(const struct authority *a)
{
	return NULL;
}

bool authority_has_quorum(const struct authority *a)
{
	return a->status.has_quorum;
}

void member_status(const struct member *m, struct member_status *ret)
{
	*ret = m->status;
}

void nbd_server_status(const struct nbd_server *server, struct nbd_server_status *ret)
{
	memset(ret, 0, sizeof(*ret));
}

/* Listings of objects find no groups here; tests/process/admin/test_labels.py covers them. */
void conductor_catalog_seek(struct conductor *c, struct group_catalog *catalog, const char *name)
{
}

bool conductor_catalog_next(struct conductor *c, struct group_catalog *catalog)
{
	return false;
}

bool conductor_catalog_is_complete(const struct conductor *c)
{
	return true;
}

bool catalog_holder_silence(const struct group_catalog *catalog, const struct uuid *volume,
			    const char *token, uint64_t *ret_ns)
{
	return false;
}

int catalog_volumes(const struct group_catalog *catalog, struct volume_status *ret)
{
	return 0;
}

const struct label_set *replica_labels(const struct replica *r)
{
	static const struct label_set none;

	return &none;
}

uint32_t replica_snapshot_volumes(const struct replica *r, const struct uuid *uuid,
				  struct replica_volume *ret, uint32_t max)
{
	return snapshot_volumes(NULL, ret, max);
}

struct background_limits conductor_visit_budgets(const struct conductor *c, sched_visitor *visit,
						 void *arg)
{
	return (struct background_limits){0};
}

void conductor_activity(struct conductor *c, const char *group, activity_visitor *visit, void *arg)
{
	const struct volume_activity v = {"pg", "db", "", .clients = 1};

	if (visit == NULL)
		return;
	visit(arg, &v, NULL);
	visit(arg, &v, &(struct client_activity){1, "10.0.0.7:40022", "db1"});
}

const struct vg_view *authority_resolve_name(const struct authority *a, const char *name)
{
	return NULL;
}
