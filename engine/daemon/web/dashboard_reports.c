/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The problems, volumes, clients and stores of all sites, for the web page.
 *
 * Each site writes the public part of its status into a JSON bulletin, which engine/shard/core/bulletin.c
 * carries to the others.  The page gets the problems of all of them, and the volumes of each group as
 * the site with its newest epoch lists them.  A connected site without a bulletin is named as unknown.
 * A group that no connected site lists keeps the volumes from the last bulletin of a site that is down.
 * Any site can serve snapshots, so the clients and the readers of snapshots are taken from every bulletin.
 */
#include "engine/daemon/web/dashboard_reports.h"

#include <stdlib.h>
#include <string.h>

#include "engine/base/saturate.h"
#include "engine/daemon/admin/shards.h"
#include "engine/daemon/admin/status.h"
#include "engine/daemon/web/event_json.h"
#include "engine/os/uring/call.h"
#include "engine/port/clock.h"
#include "engine/shard/core/bulletin.h"
#include "engine/shard/ops/clients.h"
#include "engine/shard/ops/snapshot_space.h"
#include "proto/admin/frame.h"
#include "proto/cluster_group.h"
#include "proto/protect.h"

#define ROWS_MAX 200U
#define BUSY_ROWS_MAX 4096U
#define CLIENTS_PER_GROUP 64U
#define RANK_STORELESS (-1)
#define LOAD_SPAN_MAX_S 30
#define ENCODING (JSON_COMPACT | JSON_REAL_PRECISION(13))
#define GROUPS_BYTES_MAX (BULLETIN_BYTES_MAX / 2) /* the problems take less than the other half */

struct writer {
	const struct admin_server *admin;
	bool wanted, failed, last, incomplete;
	char after[NAME_BYTES_MAX + 1];
	json_t *problems, *groups, *failover, *usage, *stores;
	json_t *totals, *earlier_totals; /* by GROUP/VOLUME[@SNAPSHOT], with their time under "" */
	json_t *clients, *snapshots; /* by group: lists of those, and of the open VOLUME@SNAPSHOT */
	size_t group_bytes;
	uint64_t writable_bytes;
	char *text;
};

static void add_problems(struct writer *w, const char *group, size_t count,
			 Adm__Problem *const *list)
{
	for (size_t i = 0; i < count; i++)
		if (json_array_size(w->problems) < ROWS_MAX)
			w->failed |=
				json_array_append_new(w->problems,
						      dashboard_problem_json(group, list[i])) < 0;
		else
			w->incomplete = true;
}

/* The live data and the snapshots, as in `df`. */
static json_t *space_of(const Adm__Usage *u)
{
	return u == NULL ? json_null()
			 : json_pack("[Io]", (json_int_t)u->live,
				     u->snapshots_known ? json_integer((json_int_t)u->snapshots)
							: json_null());
}

/* Such as "running on east", or "" for a volume that no service has. */
static json_t *service_of(const Adm__Group *g, const char *volume)
{
	for (size_t i = 0; i < g->n_services; i++) {
		const Adm__Service *s = g->services[i];
		bool names_machine = s->machine[0] != '\0' && strcmp(s->state, "unknown") != 0;

		for (size_t k = 0; k < s->n_volumes; k++)
			if (strcmp(s->volumes[k], volume) == 0)
				return json_sprintf("%s%s%s", s->state, names_machine ? " on " : "",
						    names_machine ? s->machine : "");
	}
	return json_string("");
}

/* The list under a key, which is added if it is missing. */
static json_t *list_at(json_t *object, const char *key)
{
	if (json_object_get(object, key) == nullptr)
		(void)json_object_set_new(object, key, json_array());
	return json_object_get(object, key);
}

static void add_activity(void *arg, const struct volume_activity *v,
			 const struct client_activity *c)
{
	const struct io_totals *t = &v->totals;
	bool is_snapshot = v->snapshot[0] != '\0';
	char name[3 * NAME_BYTES_MAX + 3];
	struct writer *w = arg;

	if (c != NULL && json_array_size(list_at(w->clients, v->group)) <= CLIENTS_PER_GROUP)
		w->failed |= json_array_append_new(list_at(w->clients, v->group),
						   dashboard_client_json(v, c)) < 0;
	if (c != NULL || t->reads + t->writes == 0)
		return;
	snprintf(name, sizeof(name), "%s/%s%s%s", v->group, v->volume, is_snapshot ? "@" : "",
		 v->snapshot);
	if (is_snapshot && v->clients != 0)
		w->failed |= json_array_append_new(list_at(w->snapshots, v->group),
						   text_to_json(name + strlen(v->group) + 1)) < 0;
	json_object_set_new(w->totals, name,
			    json_pack("[fff]", (double)(t->reads + t->writes),
				      (double)(t->read_bytes + t->written_bytes),
				      (double)(v->read_ns + v->write_ns) / 1e9));
}

static double growth(const struct writer *w, const char *name, size_t index)
{
	return json_real_value(json_array_get(json_object_get(w->totals, name), index)) -
	       json_real_value(json_array_get(json_object_get(w->earlier_totals, name), index));
}

/* Requests and bytes a second, and the mean latency, since the last bulletin.  Null: not known. */
static json_t *load_of(const struct writer *w, const char *group, const char *volume)
{
	double seconds = growth(w, "", 0), requests;
	char name[3 * NAME_BYTES_MAX + 3];

	snprintf(name, sizeof(name), "%s/%s", group, volume);
	requests = growth(w, name, 0);
	if (w->earlier_totals == NULL || seconds <= 0 || seconds > LOAD_SPAN_MAX_S || requests < 0)
		return json_null();
	return requests == 0 ? json_array()
			     : json_pack("[fff]", requests / seconds, growth(w, name, 1) / seconds,
					 growth(w, name, 2) / requests);
}

static json_t *readers_of(const struct writer *w, const char *group)
{
	json_t *snapshots = json_object_get(w->snapshots, group), *name;
	json_t *readers = snapshots != nullptr ? json_array() : nullptr;
	size_t i;

	json_array_foreach(snapshots, i, name)(void) json_array_append_new(
		readers, json_pack("[Oo]", name, load_of(w, group, json_string_value(name))));
	return readers;
}

/* A synchronous secondary is told the state by its primary, and leaves it when that falls silent. */
static bool is_served(const Adm__Group *g)
{
	return (!g->is_stale || strcmp(g->mode, "sync") == 0) && group_state_serves(g->state);
}

/* A copy without its store ranks below every other, even one in the last bulletin of a site that is down. */
static void add_group(struct writer *w, const Adm__Group *g)
{
	bool storeless = group_lacks_store(g);
	json_t *volumes = json_array(), *entry;
	int64_t backup_s = 0;

	for (size_t i = 0; i < g->n_tasks; i++)
		if (strcmp(g->tasks[i]->kind, "backup") == 0 && g->tasks[i]->point_s > backup_s)
			backup_s = g->tasks[i]->point_s;
	for (size_t i = 0; i < g->n_volumes; i++)
		w->failed |= json_array_append_new(
				     volumes,
				     json_pack("[oIIooi]", text_to_json(g->volumes[i]->name),
					       (json_int_t)g->volumes[i]->size,
					       (json_int_t)g->volumes[i]->used,
					       service_of(g, g->volumes[i]->name),
					       load_of(w, g->name, g->volumes[i]->name),
					       g->volumes[i]->waiting_for_space[0] != '\0')) < 0;
	entry = json_pack("{so sI ss sI so sb so*}", "space",
			  space_of(storeless ? nullptr : g->usage), "rank",
			  storeless ? RANK_STORELESS : 2 * (json_int_t)g->epoch + !g->is_stale,
			  "primary", g->primary, "backup_s", (json_int_t)backup_s, "volumes",
			  volumes, "served", is_served(g), "readers", readers_of(w, g->name));
	w->group_bytes += strlen(g->name) + json_dumpb(entry, NULL, 0, ENCODING);
	w->incomplete |= w->group_bytes > GROUPS_BYTES_MAX;
	w->failed |= w->group_bytes <= GROUPS_BYTES_MAX &&
		     json_object_set(w->groups, g->name, entry) < 0;
	json_decref(entry);
}

/* Clients get the space that the groups have left.  A group whose clients are not all listed has a null. */
static void trim_clients(struct writer *w)
{
	const char *group;
	json_t *list;

	json_object_foreach(w->clients, group, list)
	{
		size_t bytes = strlen(group) + json_dumpb(list, nullptr, 0, ENCODING);

		if (json_array_size(list) > CLIENTS_PER_GROUP)
			w->failed |= json_array_set_new(list, CLIENTS_PER_GROUP, json_null()) < 0;
		if (w->group_bytes + bytes <= GROUPS_BYTES_MAX)
			w->group_bytes += bytes;
		else
			w->failed |= json_array_clear(list) < 0 ||
				     json_array_append_new(list, json_null()) < 0;
	}
}

static void add_part(void *arg)
{
	struct writer *w = arg;
	char after[sizeof(w->after)];
	const Adm__StatusReply *m;
	struct arena arena;

	memcpy(after, w->after, sizeof(after));
	arena_init(&arena, FRAME_ARENA_BYTES);
	m = status_part(&arena, w->admin, "", after, w->after);
	w->failed |= m == NULL;
	if (m != NULL) {
		w->last = m->last;
		if (m->store != NULL && w->usage == NULL) {
			w->writable_bytes = m->store->free;
			w->usage =
				dashboard_message_json((const ProtobufCMessage *)m->store->usage);
			for (size_t i = 0; i < max_u64(m->n_stores, 1); i++)
				w->failed |=
					json_array_append_new(
						w->stores,
						dashboard_message_json(
							m->n_stores != 0 ? &m->stores[i]->base
									 : &m->store->base)) < 0;
		}
		add_problems(w, "", m->n_problems, m->problems);
	}
	for (size_t i = 0; m != NULL && i < m->n_groups; i++) {
		add_problems(w, m->groups[i]->name, m->groups[i]->n_problems,
			     m->groups[i]->problems);
		if (!m->groups[i]->orphan)
			add_group(w, m->groups[i]);
	}
	arena_fini(&arena);
}

static void offer_to_shard(const struct admin_server *shard, void *arg)
{
	struct conductor *c = admin_options(shard)->conductor;
	struct writer *w = arg;

	w->wanted |= bulletin_is_wanted(c);
	if (w->text != NULL)
		bulletin_publish(c, w->text, (uint32_t)strlen(w->text));
}

static void offer(void *writer)
{
	admin_visit_all(((struct writer *)writer)->admin, offer_to_shard, writer);
}

static void sample_shard(const struct admin_server *shard, void *writer)
{
	snapshot_space_want(admin_options(shard)->conductor, false);
	conductor_activity(admin_options(shard)->conductor, "", add_activity, writer);
}

static void sample(void *arg)
{
	struct writer *w = arg;

	w->totals = json_pack("{s[f]}", "", (double)clock_now(admin_clock(w->admin)).v / 1e9);
	w->failover = dashboard_failover_json(w->admin);
	admin_visit_all(w->admin, sample_shard, w);
}

void dashboard_publish(const struct admin_server *admin, struct call_queue *engine,
		       uint32_t timeout_s, json_t **totals)
{
	struct writer w = {admin};
	json_t *bulletin;

	if (call_queue_run(engine, offer, &w, timeout_s) < 0 || !w.wanted)
		return;
	w.clients = json_object();
	w.snapshots = json_object();
	w.stores = json_array();
	if (call_queue_run(engine, sample, &w, timeout_s) < 0)
		w.failed = true;
	w.earlier_totals = *totals;
	w.problems = json_array();
	w.groups = json_object();
	while (!w.last && !w.failed)
		if (call_queue_run(engine, add_part, &w, timeout_s) < 0)
			w.failed = true;
	json_decref(*totals);
	*totals = w.totals;
	json_decref(w.snapshots);
	trim_clients(&w);
	bulletin = json_pack("{so so so? so? so so sb sI}", "stores", w.stores, "clients",
			     w.clients, "failover", w.failover, "usage", w.usage, "problems",
			     w.problems, "groups", w.groups, "incomplete", w.incomplete, "writable",
			     (json_int_t)w.writable_bytes);
	w.text = bulletin != NULL && !w.failed ? json_dumps(bulletin, ENCODING) : NULL;
	if (w.text != NULL)
		(void)!call_queue_run(engine, offer, &w, timeout_s);
	free(w.text);
	json_decref(bulletin);
}

struct reader {
	const struct admin_server *admin;
	json_t *texts;	    /* by site; null if it has sent none */
	json_t *last_texts; /* by site that is down */
	json_t *problems, *groups, *unknown;
	json_t *sites;	/* by name: its writable space, usage, stores and latest failover */
	json_t *served; /* by group: false if no connected site vouches for it */
	json_t *readers, *clients;
	json_t *client_sites; /* that have listed all clients of the group that the filter names */
	const char *filter;
	bool found, failed, incomplete;
};

static void copy_bulletin(void *arg, const char *site, bool connected, const void *data,
			  uint32_t bytes)
{
	struct reader *r = arg;

	r->failed |= json_object_set_new(connected ? r->texts : r->last_texts, site,
					 data != NULL ? json_stringn_nocheck(data, bytes)
						      : json_null()) < 0;
}

static void read_shard(const struct admin_server *shard, void *arg)
{
	struct reader *r = arg;

	r->found = r->found || bulletin_read_all(admin_options(shard)->conductor, copy_bulletin, r);
}

static void read_bulletins(void *reader)
{
	admin_visit_all(((struct reader *)reader)->admin, read_shard, reader);
}

static json_int_t number_of(const json_t *object, const char *key)
{
	return json_integer_value(json_object_get(object, key));
}

static json_t *parse_bulletin(const json_t *text)
{
	return json_is_string(text)
		       ? json_loadb(json_string_value(text), json_string_length(text), 0, NULL)
		       : NULL;
}

static void merge_clients(struct reader *r, const char *site, const json_t *by_group)
{
	bool complete = by_group != nullptr;
	json_t *client;
	size_t i;

	json_array_foreach(json_object_get(by_group, r->filter), i, client)
	{
		if (json_object_set_new(client, "site", json_string(site)) == 0)
			r->failed |= json_array_append(r->clients, client) < 0;
		else
			complete = false;
	}
	if (complete)
		r->failed |= json_array_append_new(r->client_sites, json_string(site)) < 0;
}

static void merge_readers(struct reader *r, const char *site, const char *group, const json_t *list)
{
	json_t *reader;
	size_t i;

	json_array_foreach(list, i, reader)
	{
		if (json_array_size(r->readers) < BUSY_ROWS_MAX)
			r->failed |= json_array_append_new(
					     r->readers,
					     json_pack("{ss ss sO? sO?}", "read_at", site, "group",
						       group, "name", json_array_get(reader, 0),
						       "load", json_array_get(reader, 1))) < 0;
	}
}

static void merge_bulletin(struct reader *r, const char *site, const json_t *text)
{
	json_t *bulletin = parse_bulletin(text);
	json_t *problems = json_object_get(bulletin, "problems"), *group;
	const char *name;

	if (bulletin == NULL)
		r->failed |= json_array_append_new(r->unknown, json_string(site)) < 0;
	else
		r->failed |= json_object_set_new(
				     r->sites, site,
				     json_pack("{sO* sO* sO* sO*}", "stores",
					       json_object_get(bulletin, "stores"), "writable",
					       json_object_get(bulletin, "writable"), "usage",
					       json_object_get(bulletin, "usage"), "failover",
					       json_object_get(bulletin, "failover"))) < 0;
	r->incomplete |= json_is_true(json_object_get(bulletin, "incomplete"));
	for (size_t i = 0; i < json_array_size(problems); i++)
		r->failed |= json_object_set_new(json_array_get(problems, i), "seen_by",
						 json_string(site)) < 0 ||
			     json_array_append(r->problems, json_array_get(problems, i)) < 0;
	merge_clients(r, site, json_object_get(bulletin, "clients"));
	json_object_foreach(json_object_get(bulletin, "groups"), name, group)
	{
		const json_t *known = json_object_get(r->groups, name);
		bool served = !json_is_false(json_object_get(group, "served"));

		merge_readers(r, site, name, json_object_get(group, "readers"));
		if (!json_is_true(json_object_get(r->served, name)))
			r->failed |= json_object_set_new(r->served, name, json_boolean(served)) < 0;
		if (known == NULL || number_of(group, "rank") > number_of(known, "rank"))
			r->failed |= json_object_set(r->groups, name, group) < 0;
	}
	json_decref(bulletin);
}

/* Groups that the quorum no longer has are left out.  A distant site cannot tell, and keeps them all. */
static void merge_last_bulletin(struct reader *r, const json_t *text,
				const Adm__ClusterReply *cluster)
{
	json_t *bulletin = parse_bulletin(text), *groups = json_object_get(bulletin, "groups");
	json_t *existing = cluster != NULL ? json_object() : json_incref(groups), *group;
	const char *name;

	for (size_t i = 0; cluster != NULL && groups != NULL && i < cluster->n_groups; i++)
		if ((group = json_object_get(groups, cluster->groups[i]->name)) != NULL)
			r->failed |= json_object_set(existing, cluster->groups[i]->name, group) < 0;
	json_object_foreach(existing, name, group)
	{
		const json_t *known = json_object_get(r->groups, name);

		if (known == NULL || ((json_object_get(known, "stale") != NULL ||
				       number_of(known, "rank") == RANK_STORELESS) &&
				      number_of(group, "rank") > number_of(known, "rank")))
			r->failed |= json_object_set_new(group, "stale", json_true()) < 0 ||
				     json_object_set(r->groups, name, group) < 0;
	}
	json_decref(existing);
	json_decref(bulletin);
}

/* The groups that are not served, and whose volumes no bulletin lists. */
static json_t *list_unreported(struct reader *r, const Adm__ClusterReply *cluster,
			       const char *filter)
{
	json_t *names = json_array();

	for (size_t i = 0; cluster != NULL && i < cluster->n_groups; i++) {
		const Adm__ClusterGroup *g = cluster->groups[i];

		if (g->unavailable && json_object_get(r->groups, g->name) == NULL &&
		    strcasestr(g->name, filter) != NULL && json_array_size(names) <= ROWS_MAX)
			r->failed |= json_array_append_new(names, text_to_json(g->name)) < 0;
	}
	return names;
}

static json_t *list_storeless(struct reader *r)
{
	json_t *names = json_array(), *group;
	const char *name;

	json_object_foreach(r->groups, name, group)
	{
		if (number_of(group, "rank") == RANK_STORELESS)
			r->failed |= json_array_append_new(names, json_string(name)) < 0;
	}
	return names;
}

static json_t *list_unserved(struct reader *r)
{
	json_t *names = json_array(), *served;
	const char *name;

	json_object_foreach(r->served, name, served)
	{
		if (json_is_false(served))
			r->failed |= json_array_append_new(names, json_string(name)) < 0;
	}
	return names;
}

static json_t *list_space(struct reader *r)
{
	json_t *space = json_object(), *group;
	const char *name;

	json_object_foreach(r->groups, name, group)(void)
		json_object_set(space, name, json_object_get(group, "space"));
	return space;
}

/* One row more than the page shows tells it that the list goes on.  Busy and waiting volumes have rows of their own. */
static json_t *list_volumes(struct reader *r, const char *filter)
{
	json_t *rows = json_array(), *group, *v;
	size_t counts[2] = {0}, i;
	const char *name;

	json_object_foreach(r->groups, name, group)
	{
		json_array_foreach(json_object_get(group, "volumes"), i, v)
		{
			bool waits = json_integer_value(json_array_get(v, 5)) != 0;
			bool is_busy = waits || json_array_size(json_array_get(v, 4)) != 0;
			const char *volume = json_string_value(json_array_get(v, 0));
			char path[2 * NAME_BYTES_MAX + 2];

			snprintf(path, sizeof(path), "%s/%s", name, volume != NULL ? volume : "");
			if (strcasestr(path, filter) == NULL ||
			    (counts[is_busy]++ > (is_busy ? BUSY_ROWS_MAX : ROWS_MAX) &&
			     strcasecmp(name, filter) != 0))
				continue;
			r->failed |=
				json_array_append_new(
					rows, json_pack("{sb sb ss sO? sO? sO? sO? sO? sO? sI}",
							"waiting", waits, "stale",
							json_object_get(group, "stale") != NULL,
							"group", name, "name", json_array_get(v, 0),
							"size", json_array_get(v, 1), "used",
							json_array_get(v, 2), "service",
							json_array_get(v, 3), "load",
							json_array_get(v, 4), "primary",
							json_object_get(group, "primary"),
							"last_backup_s",
							number_of(group, "backup_s"))) < 0;
		}
	}
	return rows;
}

json_t *dashboard_reports_json(const struct admin_server *admin, struct call_queue *engine,
			       uint32_t timeout_s, const Adm__ClusterReply *cluster,
			       const char *filter)
{
	struct reader r = {admin,	  json_object(), json_object(), json_array(),
			   json_object(), json_array(),	 json_object(), json_object(),
			   json_array(),  json_array(),	 json_array(),	filter};
	json_t *page = NULL, *text;
	const char *site;

	if (call_queue_run(engine, read_bulletins, &r, timeout_s) == 0 && r.found) {
		json_object_foreach(r.texts, site, text) merge_bulletin(&r, site, text);
		json_object_foreach(r.last_texts, site, text)
			merge_last_bulletin(&r, text, cluster);
		page = json_pack("{so so sO sO sO so sO so sb sO sO so}", "storeless_groups",
				 list_storeless(&r), "unserved", list_unserved(&r), "readers",
				 r.readers, "clients", r.clients, "client_sites", r.client_sites,
				 "unreported_groups", list_unreported(&r, cluster, filter),
				 "problems", r.problems, "volumes", list_volumes(&r, filter),
				 "incomplete", r.incomplete, "unknown", r.unknown, "sites", r.sites,
				 "space", list_space(&r));
	}
	json_decref(r.texts);
	json_decref(r.last_texts);
	json_decref(r.problems);
	json_decref(r.groups);
	json_decref(r.unknown);
	json_decref(r.sites);
	json_decref(r.served);
	json_decref(r.readers);
	json_decref(r.clients);
	json_decref(r.client_sites);
	if (page != NULL && !r.failed)
		return page;
	json_decref(page);
	return json_null();
}
