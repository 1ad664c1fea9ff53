/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Requests from a replica to the primary.
 *
 * Only the primary writes a group's journal, but a drill runs at a secondary: it needs a fresh
 * snapshot, and its result should be visible at every site.  A request is one link message without
 * a reply.  It is idempotent, the primary drops it if it cannot apply it at once, and the requester
 * repeats it until the effect is replicated back.  A site can change only names that contain its own.
 */
#include "engine/shard/ops/relay.h"

#include <stdio.h>

#include "engine/base/err.h"
#include "engine/base/log.h"
#include "engine/base/size.h"
#include "engine/shard/ops/request_object.h"
#include "proto/protect.h"

#define RESULTS_PER_SITE_MAX 32u

static bool draft_result(const struct group *g, const char *site, const struct relay_request *r,
			 struct record_draft *d)
{
	const struct label_set *set = replica_labels(group_replica(g));
	char key[LABEL_KEY_BYTES_MAX + 2];
	size_t used = (size_t)snprintf(key, sizeof(key), PROTECT_SITE "%.32s/", site);
	struct label_range results = label_set_range(set, NULL, key);
	const char *old;

	snprintf(key + used, sizeof(key) - used, "%s", r->name);
	if (!label_key_is_valid(key) || !label_value_is_valid(r->value))
		return false;
	old = label_set_get(set, NULL, key);
	if (strcmp(old != NULL ? old : "", r->value) == 0 ||
	    (old == NULL && results.end - results.begin >= RESULTS_PER_SITE_MAX))
		return false;
	draft_begin(d, RECORD_LABEL, OBJECT_GROUP, NULL);
	draft_label(d, key, r->value[0] != '\0' ? r->value : NULL);
	return true;
}

static bool draft_snapshot(const struct group *g, const char *site, const struct relay_request *r,
			   struct record_draft *d)
{
	struct record_snap rec = {.op = RECORD_SNAP_DELETE};
	char name[NAME_BYTES_MAX + 2];
	struct snapshot_info info;

	if (snprintf(name, sizeof(name), "drill-%s-%s", site, r->name) < 0 || !name_is_valid(name))
		return false;
	if (r->action == RELAY_SNAPSHOT_CREATE) {
		if (conductor_store_is_full(g->c))
			return false;
		rec.op = RECORD_SNAP_CREATE;
		memcpy(rec.name, name, strlen(name));
		uuid_draw(g->c, &rec.uuid);
	} else {
		if (replica_snapshot_by_name(group_replica(g), name, &info) < 0 ||
		    snapshot_is_needed(&info) || ships_need(g, &info))
			return false;
		rec.uuid = info.uuid;
	}
	draft_begin(d, RECORD_SNAP, OBJECT_SNAPSHOT, &rec.uuid);
	d->body_bytes = record_snap_encode(&rec, d->body);
	return true;
}

static void apply(struct group *g, uint32_t from, const struct relay_request *r)
{
	const char *site = conductor_site_name(g->c, from);
	struct record_draft d;
	struct lsn end;

	if (g->open_phase != OPEN_DONE || !g->eff.admit || g->catalog.volumes_at.v != UINT64_MAX ||
	    group_is_rolling_back(g) || vg_is_demoted(&g->view) ||
	    vg_site_index(&g->view, from) < 0 || group_replica(g) == NULL)
		return;
	if ((r->action == RELAY_RESULT ? draft_result : draft_snapshot)(g, site, r, &d) &&
	    draft_append(NULL, g, &d, &end) == 0)
		op_wake(&g->op);
}

int conductor_relay(struct conductor *c, const char *group, const struct relay_request *r)
{
	struct group *g = conductor_group_named(c, group, (uint32_t)strlen(group));
	struct link_msg *m = &c->msg;
	struct cursor out;

	if (g == NULL || !g->known.view_seen)
		return -ERR_NOT_FOUND;
	if ((uint32_t)r->action > RELAY_SNAPSHOT_DELETE ||
	    strlen(r->name) + strlen(r->value) > PROTECT_RELAY_BYTES_MAX)
		return -ERR_INVALID;
	if (g->view.primary == c->o.site) {
		apply(g, c->o.site, r);
		return 0;
	}
	memset(m, 0, sizeof(*m));
	m->kind = LINK_RELAY;
	cursor_init(&out, m->view, LINK_VIEW_BYTES_MAX);
	put_bytes(&out, g->uuid.b, sizeof(g->uuid.b));
	put_u32(&out, r->action);
	put_bytes(&out, r->name, strlen(r->name) + 1);
	put_bytes(&out, r->value, strlen(r->value) + 1);
	m->view_bytes = (uint32_t)(out.at - m->view);
	return c->repl != NULL ? group_send(g, g->view.primary, m) : -ERR_CLOSED;
}

static const char *get_string(struct cursor *in)
{
	return (const char *)cursor_skip(in, strnlen((const char *)in->at, cursor_left(in)) + 1);
}

void relay_receive(struct conductor *c, const struct link_msg *m)
{
	struct relay_request r;
	struct uuid uuid;
	struct cursor in;
	struct group *g;

	cursor_init_read(&in, m->view, m->view_bytes);
	get_bytes(&in, uuid.b, sizeof(uuid.b));
	r.action = (enum relay_action)get_u32(&in);
	r.name = get_string(&in);
	r.value = get_string(&in);
	g = route_group(c, m, &uuid);
	if (g != NULL && r.name != NULL && r.value != NULL &&
	    (uint32_t)r.action <= RELAY_SNAPSHOT_DELETE)
		apply(g, m->site, &r);
}

void conductor_agent_event(struct conductor *c, const char *group, const char *subject, bool failed,
			   const char *text)
{
	conductor_event(c, EVENT_POLICY, conductor_group_named(c, group, (uint32_t)strlen(group)),
			subject, failed ? "failed" : "done", 0, 0, "%s", text);
	if (failed)
		log_error(c->env->log, "agent", "group %s: %s failed: %s", group, subject, text);
}
