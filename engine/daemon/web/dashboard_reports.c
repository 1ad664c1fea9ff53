/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The problems, volumes and writable space of all sites, for the web page.
 *
 * Each site writes the public part of its status into a JSON bulletin, which engine/shard/core/bulletin.c
 * carries to the others.  The page gets the problems of all of them, and the volumes of each group as
 * the site with its newest epoch lists them.  A connected site without a bulletin is named as unknown.
 * A group that no connected site lists keeps the volumes from the last bulletin of a site that is down.
 */
#include "engine/daemon/web/dashboard_reports.h"

#include <stdlib.h>
#include <string.h>

#include "engine/daemon/admin/shards.h"
#include "engine/daemon/admin/status.h"
#include "engine/daemon/web/event_json.h"
#include "engine/os/uring/call.h"
#include "engine/shard/core/bulletin.h"
#include "proto/admin/frame.h"

#define ROWS_MAX 200U
#define GROUPS_BYTES_MAX (BULLETIN_BYTES_MAX / 2) /* the problems take less than the other half */

struct writer {
	const struct admin_server *admin;
	bool wanted, failed, last, incomplete;
	char after[NAME_BYTES_MAX + 1];
	json_t *problems, *groups;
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

static void add_group(struct writer *w, const Adm__Group *g)
{
	json_t *volumes = json_array(), *entry;
	int64_t backup_s = 0;

	for (size_t i = 0; i < g->n_tasks; i++)
		if (strcmp(g->tasks[i]->kind, "backup") == 0 && g->tasks[i]->point_s > backup_s)
			backup_s = g->tasks[i]->point_s;
	for (size_t i = 0; i < g->n_volumes; i++)
		w->failed |= json_array_append_new(
				     volumes, json_pack("[oIIo]", text_to_json(g->volumes[i]->name),
							(json_int_t)g->volumes[i]->size,
							(json_int_t)g->volumes[i]->used,
							service_of(g, g->volumes[i]->name))) < 0;
	entry = json_pack("{sI ss sI so}", "rank", 2 * (json_int_t)g->epoch + !g->is_stale,
			  "primary", g->primary, "backup_s", (json_int_t)backup_s, "volumes",
			  volumes);
	w->group_bytes += strlen(g->name) + json_dumpb(entry, NULL, 0, JSON_COMPACT);
	w->incomplete |= w->group_bytes > GROUPS_BYTES_MAX;
	w->failed |= w->group_bytes <= GROUPS_BYTES_MAX &&
		     json_object_set(w->groups, g->name, entry) < 0;
	json_decref(entry);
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
		if (m->store != NULL)
			w->writable_bytes = m->store->free;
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

void dashboard_publish(const struct admin_server *admin, struct call_queue *engine,
		       uint32_t timeout_s)
{
	struct writer w = {admin};
	json_t *bulletin;

	if (call_queue_run(engine, offer, &w, timeout_s) < 0 || !w.wanted)
		return;
	w.problems = json_array();
	w.groups = json_object();
	while (!w.last && !w.failed)
		if (call_queue_run(engine, add_part, &w, timeout_s) < 0)
			w.failed = true;
	bulletin = json_pack("{so so sb sI}", "problems", w.problems, "groups", w.groups,
			     "incomplete", w.incomplete, "writable", (json_int_t)w.writable_bytes);
	w.text = bulletin != NULL && !w.failed ? json_dumps(bulletin, JSON_COMPACT) : NULL;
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
	json_t *writable; /* by site */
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

static void merge_bulletin(struct reader *r, const char *site, const json_t *text)
{
	json_t *bulletin = parse_bulletin(text);
	json_t *problems = json_object_get(bulletin, "problems"), *group;
	json_t *writable = json_object_get(bulletin, "writable");
	const char *name;

	if (bulletin == NULL)
		r->failed |= json_array_append_new(r->unknown, json_string(site)) < 0;
	if (json_is_integer(writable))
		r->failed |= json_object_set(r->writable, site, writable) < 0;
	r->incomplete |= json_is_true(json_object_get(bulletin, "incomplete"));
	for (size_t i = 0; i < json_array_size(problems); i++)
		r->failed |= json_object_set_new(json_array_get(problems, i), "seen_by",
						 json_string(site)) < 0 ||
			     json_array_append(r->problems, json_array_get(problems, i)) < 0;
	json_object_foreach(json_object_get(bulletin, "groups"), name, group)
	{
		const json_t *known = json_object_get(r->groups, name);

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

		if (known == NULL || (json_object_get(known, "stale") != NULL &&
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

/* One row more than the page shows tells it that the list goes on. */
static json_t *list_volumes(struct reader *r, const char *filter)
{
	json_t *rows = json_array(), *group;
	const char *name;

	json_object_foreach(r->groups, name, group)
	{
		const json_t *volumes = json_object_get(group, "volumes");

		for (size_t i = 0;
		     i < json_array_size(volumes) && strcasestr(name, filter) != NULL &&
		     (json_array_size(rows) <= ROWS_MAX || strcasecmp(name, filter) == 0);
		     i++) {
			const json_t *v = json_array_get(volumes, i);

			r->failed |=
				json_array_append_new(
					rows, json_pack("{sb ss sO? sO? sO? sO? sO? sI}", "stale",
							json_object_get(group, "stale") != NULL,
							"group", name, "name", json_array_get(v, 0),
							"size", json_array_get(v, 1), "used",
							json_array_get(v, 2), "service",
							json_array_get(v, 3), "primary",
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
			   json_object(), json_array(),	 json_object()};
	json_t *page = NULL, *text;
	const char *site;

	if (call_queue_run(engine, read_bulletins, &r, timeout_s) == 0 && r.found) {
		json_object_foreach(r.texts, site, text) merge_bulletin(&r, site, text);
		json_object_foreach(r.last_texts, site, text)
			merge_last_bulletin(&r, text, cluster);
		page = json_pack("{so sO so sb sO sO}", "unreported_groups",
				 list_unreported(&r, cluster, filter), "problems", r.problems,
				 "volumes", list_volumes(&r, filter), "incomplete", r.incomplete,
				 "unknown", r.unknown, "writable", r.writable);
	}
	json_decref(r.texts);
	json_decref(r.last_texts);
	json_decref(r.problems);
	json_decref(r.groups);
	json_decref(r.unknown);
	json_decref(r.writable);
	if (page != NULL && !r.failed)
		return page;
	json_decref(page);
	return json_null();
}
