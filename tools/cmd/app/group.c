/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Admin requests for an application's group.
 *
 * Each site has its own connection, because a recovery must learn what a replica has while no
 * primary answers.  The client library says which site has the newest epoch of a group.
 */
#include "tools/cmd/app/group.h"

#include "engine/base/utf8.h"
#include "proto/deleted.h"
#include "proto/protect.h"
#include "tools/lib/backup/standby.h"
#include "tools/lib/client/holder_list.h"

#define GUARDED OWNER " " APP_PHASE " " APP_MOVE
#define LIST_TIMEOUT_MS 10000u
#define ERROR_BYTES_MAX 700

static json_t *describe_storage(const Adm__Object *o)
{
	json_t *d = PACK("{ss sb}", "uuid", o->uuid, "cloned", o->origin != NULL);

	if (o->volume != NULL)
		json_object_update(d, PACK("{sI sI}", "bytes", (json_int_t)o->volume->size,
					   "block_bytes", (json_int_t)o->volume->block_size));
	if (o->deletion != NULL)
		json_object_update(d, PACK("{ss sI}", "former_name", o->deletion->name,
					   "deleted_ns", (json_int_t)o->deletion->time_ns));
	return d;
}

static json_t *describe(const Adm__Object *o)
{
	json_t *labels = PACK("{}"), *members = PACK("{}"), *holders = PACK("{}"),
	       *ids = PACK("{}");
	struct standby_state pairing;

	for (size_t i = 0; object_holder(o, i) != NULL; i++)
		json_object_set(holders, object_holder(o, i)->node, json_true());
	for (size_t i = 0; i < o->n_labels; i++)
		json_object_set_new(labels, o->labels[i]->key, json_string(o->labels[i]->value));
	pairing = standby_state_of(labels, o->uuid);
	if (pairing.role == STANDBY_UNPAIRED) {
		json_object_del(labels, STANDBY_STATE); /* they may have come with a backup */
		json_object_del(labels, STANDBY_LOCK);
	}
	for (size_t i = 0; i < o->n_members; i++) {
		json_object_set(members, o->members[i]->name, json_true());
		json_object_set(ids, o->members[i]->uuid, json_true());
	}
	return PACK("{sO sO sO sO ss* ss* sI sI sb sb sb sb}", "labels", labels, "members", members,
		    "member_ids", ids, "holders", holders, "holder",
		    o->holder != NULL ? o->holder->node : NULL, "token",
		    o->holder != NULL ? o->holder->token : NULL, "time_ns", (json_int_t)o->time_ns,
		    "lsn", (json_int_t)o->lsn, "ready", o->ready, "partial", o->partial, "current",
		    o->current, "was_paired", pairing.is_stored);
}

json_t *site_list(struct storage_site *site, Adm__ObjectKind kind, const char *group, bool deleted)
{
	Adm__Request *request = REQUEST_OF(OBJECT_LIST, object_list, .kind = kind,
					   .group = (char *)group, .deleted = deleted);
	json_t *objects = PACK("{}");

	request->timeout_ms = LIST_TIMEOUT_MS;
	do {
		const Adm__Response *r = site_ask(site, request);

		if (r == NULL)
			return NULL;
		if (r->body_case != ADM__RESPONSE__BODY_OBJECTS)
			return fail_null("protocol", "", "invalid response from site %s",
					 site->name);
		for (size_t i = 0; i < r->objects->n_objects; i++) {
			const Adm__Object *o = r->objects->objects[i];
			json_t *description = describe(o);

			json_object_update(description, describe_storage(o));
			json_object_set(objects, o->name, description);
		}
		request->object_list->after = r->objects->next;
	} while (is_set(request->object_list->after));
	return objects;
}

json_t *group_list(const struct app_group *g, struct storage_site *site, Adm__ObjectKind kind)
{
	return site_list(site, kind, g->name, false);
}

const struct site_snapshots *group_history(const struct app_group *g, struct storage_site *site)
{
	struct site_snapshots *list = scope_allocate(sizeof(*list));
	int rc = site_snapshots(site->bulk, g->name, list, &failure);

	ts_disconnect(site->bulk); /* it would be idle for long */
	if (list->items != NULL)
		scope_own(list->items, free);
	return rc == 0 ? list : NULL;
}

bool history_has_discarded(const struct site_snapshots *history, const char *name)
{
	const struct site_snapshot *s = site_snapshot_find(history, name);

	return s != NULL && s->discarded;
}

const Adm__Group *group_status(const struct app_group *g, struct storage_site *site)
{
	const Adm__Response *r;

	r = ASK(site, STATUS, status, .group = g->name);
	if (r != NULL && (r->body_case != ADM__RESPONSE__BODY_STATUS || r->status->n_groups != 1))
		return fail_null("protocol", "", "invalid response from site %s", site->name);
	return r != NULL ? r->status->groups[0] : NULL;
}

static void take_labels(struct app_group *g, const json_t *description)
{
	json_object_clear(g->labels);
	json_object_update(g->labels, at(description, "labels"));
}

/* --site, or the first of the cluster's sites that has the group. */
static struct storage_site *find_home(const struct app_group *g)
{
	const struct cluster *c = g->cluster;

	for (struct storage_site *site = c->sites; site < c->sites + c->site_count; site++)
		if (equal(site->name, or_else(c->options.site, site->name)) &&
		    (site == g->site ||
		     has_key(group_list(g, site, ADM__OBJECT_KIND__GROUP), g->name)))
			return site;
	return NULL;
}

static struct app_group *group_new(struct cluster *c, const char *name)
{
	struct app_group *g = scope_allocate(sizeof(*g));

	*g = (struct app_group){c, format("%s", name), .labels = PACK("{}")};
	return g;
}

/* A group that was restored under another name still has the labels of the original. */
static bool is_application(const json_t *labels, const char *group, const char *namespace)
{
	return equal(member_text(labels, APP_GROUP), group) &&
	       (namespace == NULL || equal(member_text(labels, APP_NAMESPACE), namespace));
}

static int no_site_answers(const struct cluster *c)
{
	return fail_hint("unreachable", failure.hint, "cannot reach any site: %s",
			 or_else(cluster_outage(c), failure.message));
}

struct survey {
	struct cluster *cluster;
	const char *namespace;
	struct app_group *first;
	json_t *listed; /* the descriptions of all groups, by name */
	json_t *silent; /* by pool: why one of its sites has not listed its groups */
};

static void survey_add(struct survey *s, struct storage_site *site, const char *name, json_t *group)
{
	struct app_group **link = &s->first;

	if (!has_key(s->listed, name) || json_is_true(at(group, "current")))
		json_object_set(s->listed, name, group);
	if (!is_application(at(group, "labels"), name, s->namespace))
		return;
	while (*link != NULL && !equal((*link)->name, name))
		link = &(*link)->next;
	if (*link == NULL)
		*link = group_new(s->cluster, name);
	else if (!json_is_true(at(group, "current")))
		return;
	(*link)->site = site;
	take_labels(*link, group);
}

static bool survey_site(struct survey *s, struct storage_site *site)
{
	json_t *groups = site_list(site, ADM__OBJECT_KIND__GROUP, "", false);

	if (groups == NULL)
		json_object_set(s->silent, site->pool, PACK("s", failure.message));
	FOR_KEYS(name, groups)
		survey_add(s, site, name, json_object_get(groups, name));
	return groups != NULL;
}

/* Whether a listed group is still an application.  A failed lookup is no proof that it is not. */
static bool survey_locate(const struct survey *s, struct app_group *g)
{
	const char *cause;

	if (group_refresh(g) == 0)
		return is_application(g->labels, g->name, s->namespace);
	if (failed_with("not_found") && !failure.incomplete)
		return false;
	cause = failed_with("not_found") ? "a site that has it does not answer" : failure.message;
	g->lookup_error = format("cannot locate group %s: %s", g->name, cause);
	return group_list(g, g->site, ADM__OBJECT_KIND__GROUP) != NULL || !failed_with("not_found");
}

static void add_gap(json_t *gaps, const char *group, bool unreadable, const char *message)
{
	json_array_append(gaps, PACK("{ss* ss sb}", "group", group, "message", message,
				     "unreadable", unreadable));
}

/* The quorum also knows the groups of silent sites, and of sites that the driver does not list. */
static void survey_quorum(struct survey *s, const struct storage_pool *pool, json_t *gaps)
{
	struct cluster *c = s->cluster;
	const char *name = pool->template.pool;
	const Adm__Response *r = NULL;

	for (size_t i = 0; r == NULL && i < c->site_count; i++) {
		r = c->sites[i].pool == name ? ASK(&c->sites[i], CLUSTER, cluster) : NULL;
		r = r != NULL && r->body_case == ADM__RESPONSE__BODY_CLUSTER ? r : NULL;
	}
	if (has_key(s->silent, name) && (r == NULL || !r->cluster->confirmed))
		add_gap(gaps, NULL, true,
			format("the list of pool %s may be incomplete: %s", name,
			       member_text(s->silent, name)));
	for (size_t i = 0; r != NULL && i < r->cluster->n_groups; i++) {
		const Adm__ClusterGroup *known = r->cluster->groups[i];
		struct storage_site *primary;

		if (has_key(s->listed, known->name))
			continue;
		primary = cluster_site(c, pool, known->primary);
		if (strstr(known->name, DELETED_MARK "-") != NULL)
			continue; /* its site is now known, for an undelete */
		if (primary == NULL || !survey_site(s, primary))
			add_gap(gaps, known->name, true,
				format("cannot tell whether group %s holds an application: %s",
				       known->name, failure.message));
	}
}

static void survey_standbys(const struct survey *s, json_t *gaps)
{
	FOR_KEYS(name, s->listed) {
		const json_t *labels = at(json_object_get(s->listed, name), "labels");

		if (has_key(labels, STANDBY_LOCK) && !is_application(labels, name, NULL))
			add_gap(gaps, name, false,
				format("standby group %s has applied no backup with captured objects",
				       name));
	}
}

int groups_survey_all(struct cluster *c, const char *namespace, struct app_group **ret,
		      json_t *gaps)
{
	struct survey s = {c, namespace, NULL, PACK("{}"), PACK("{}")};
	bool answered = false;

	*ret = NULL;
	for (size_t i = 0; i < c->site_count; i++)
		answered |= survey_site(&s, &c->sites[i]);
	if (!answered)
		return no_site_answers(c);
	for (size_t i = 0; gaps != NULL && i < c->pool_count; i++)
		survey_quorum(&s, &c->pools[i], gaps);
	if (gaps != NULL)
		survey_standbys(&s, gaps);
	for (struct app_group **link = &s.first; *link != NULL;) {
		if (survey_locate(&s, *link))
			link = &(*link)->next;
		else
			*link = (*link)->next;
	}
	*ret = s.first;
	return 0;
}

int groups_survey(struct cluster *c, const char *namespace, struct app_group **ret)
{
	return groups_survey_all(c, namespace, ret, NULL);
}

int group_check_located(const struct app_group *g)
{
	return g->lookup_error == NULL
		       ? 0
		       : fail_hint(
				 "unreachable",
				 format("Repeat the command, or run 'twinshore explain %s' at a site.",
					g->name),
				 "%s", g->lookup_error);
}

/* One lookup that times out at a busy site must not end a recovery. */
static int await_location(struct app_group *g)
{
	struct backoff backoff = {deadline_after(TAKEOVER_MS)};

	while (g->lookup_error != NULL && backoff_wait(&backoff))
		if (group_refresh(g) == 0 && !is_application(g->labels, g->name, NULL))
			return fail("not_found", "group %s no longer holds an application",
				    g->name);
	return group_check_located(g);
}

struct app_group *group_find(struct cluster *c, const char *namespace, const char *name)
{
	struct app_group *all, *found = NULL;
	json_t *matches = PACK("[]");

	/* Asking the quorum takes time if it is lost, so that is the second attempt. */
	if (groups_survey(c, namespace, &all) < 0 ||
	    (all == NULL && groups_survey_all(c, namespace, &all, PACK("[]")) < 0))
		return NULL;
	for (struct app_group *g = all; g != NULL; g = g->next) {
		if (name != NULL && !equal(g->name, name))
			continue;
		found = g;
		append_text(matches, format("%s of cluster %s", g->name, group_label(g, OWNER)));
	}
	if (found == NULL && cluster_outage(c) != NULL)
		return fail_null("unreachable", "", "cannot find application %s: %s", namespace,
				 cluster_outage(c));
	if (found == NULL)
		return fail_null(
			"not_found", "'twinshore app status' lists the protected applications.",
			"cannot find application %s: no reachable site has a capture of it%s",
			namespace, name != NULL ? " in that group" : "");
	if (json_array_size(matches) > 1)
		return fail_null("ambiguous", "Select one with --group.",
				 "cannot choose among the groups of %s: %s", namespace,
				 summarize(matches));
	return await_location(found) == 0 ? found : NULL;
}

int group_refresh(struct app_group *g)
{
	SCOPE;
	struct storage_site *site = cluster_locate(g->cluster, g->name);
	json_t *groups = site != NULL ? group_list(g, site, ADM__OBJECT_KIND__GROUP) : NULL;

	if (groups == NULL)
		return -1;
	if (!has_key(groups, g->name))
		return fail("not_found", "cannot find group %s at any reachable site", g->name);
	g->site = site;
	g->served = json_is_true(at(json_object_get(groups, g->name), "current"));
	g->was_paired = json_is_true(at(json_object_get(groups, g->name), "was_paired"));
	g->lookup_error = NULL;
	g->home = find_home(g);
	take_labels(g, json_object_get(groups, g->name));
	return 0;
}

struct app_group *group_open(struct cluster *c, const char *name)
{
	struct app_group *g = group_new(c, name);

	return group_refresh(g) == 0 ? g : NULL;
}

int group_await(struct app_group *g, const struct storage_site *site, uint32_t wait_ms)
{
	struct backoff backoff = {deadline_after(wait_ms)};

	while (group_refresh(g) < 0 || !g->served || (site != NULL && g->site != site))
		if (!backoff_wait(&backoff))
			return fail_hint("unreachable",
					 format("Run 'twinshore explain %s' at a site.", g->name),
					 "cannot use group %s: %s", g->name,
					 site != NULL
						 ? format("site %s does not serve it", site->name)
						 : "no reachable site serves it");
	return 0;
}

const char *group_label(const struct app_group *g, const char *key)
{
	return format("%s", member_text(g->labels, key));
}

int64_t group_number(const struct app_group *g, const char *key)
{
	return strtoll(member_text(g->labels, key), NULL, 10);
}

json_t *group_record(const struct app_group *g, const char *key)
{
	return scoped(json_loads(member_text(g->labels, key), 0, NULL));
}

const char *group_next_move(const struct app_group *g)
{
	return format("%llu", (unsigned long long)group_number(g, APP_MOVE) + 1);
}

bool group_is_ours(const struct app_group *g)
{
	enum ts_ownership ownership =
		ts_ownership_of(member_text(g->labels, OWNER),
				member_text(g->labels, TS_LABEL_RELEASED), g->cluster->name);

	if (has_key(g->labels, STANDBY_LOCK))
		return false;
	/* Our objects stay ours until another cluster takes the group. */
	return ownership == TS_OWNED_BY_US || ownership == TS_RELEASED_BY_US;
}

bool group_runs_in(const struct app_group *g, const json_t *namespace)
{
	return group_is_ours(g) && !is_terminating(namespace) &&
	       !is_set(annotation(namespace, STATE)) && has_key(g->labels, APP_INSTANCE) &&
	       equal(group_label(g, APP_INSTANCE), text_at(namespace, "metadata.uid"));
}

const char *group_standby(const struct app_group *g)
{
	const char *standby = group_label(g, APP_STANDBY);

	/* After a move to the standby, the two clusters have swapped roles. */
	return equal(standby, group_label(g, OWNER)) ? group_label(g, APP_PREVIOUS) : standby;
}

/* The labels that have a value. */
static Adm__Label **encode_labels(json_t *labels, size_t *count)
{
	Adm__Label **list = scope_allocate(json_object_size(labels) * sizeof(*list));

	FOR_KEYS(key, labels) {
		Adm__Label *label = scope_allocate(sizeof(*label));

		*label = *LABEL_OF(key, member_text(labels, key));
		if (is_set(label->value))
			list[(*count)++] = label;
	}
	return list;
}

static void encode_change(json_t *labels, Adm__LabelChange *m)
{
	m->set = encode_labels(labels, &m->n_set);
	m->remove = scope_allocate(json_object_size(labels) * sizeof(*m->remove));
	FOR_KEYS(key, labels)
		if (!is_set(member_text(labels, key)))
			m->remove[m->n_remove++] = (char *)key;
}

static int moved(const struct app_group *g)
{
	return fail_hint("stale", "Check 'twinshore app status', then repeat the command.",
			 "cannot continue: another command or agent has changed group %s", g->name);
}

int group_change(struct app_group *g, json_t *labels, const char *unchanged)
{
	SCOPE;
	Adm__LabelChange m = ADM__LABEL_CHANGE__INIT;
	char *rest = format(GUARDED " %s", unchanged);
	const Adm__Response *r;

	m.group = g->name;
	encode_change(labels, &m);
	m.expect = scope_allocate(strlen(rest) * sizeof(*m.expect));
	for (char *key; is_set(key = strsep(&rest, " "));) {
		Adm__LabelMatch *match = m.expect[m.n_expect++] = scope_allocate(sizeof(*match));

		adm__label_match__init(match);
		match->key = key;
		match->value = (char *)group_label(g, key);
		match->test = has_key(g->labels, key) ? ADM__LABEL_MATCH__TEST__EQUAL
						      : ADM__LABEL_MATCH__TEST__ABSENT;
	}
	r = site_ask(g->site, REQUEST(LABEL_CHANGE, label_change, &m));
	if (r == NULL)
		return failed_with("stale") ? moved(g) : -1;
	/* Not from the response, which may already show someone else's later change. */
	json_object_update(g->labels, labels);
	for (size_t i = 0; i < m.n_remove; i++)
		json_object_del(g->labels, m.remove[i]);
	return 0;
}

int group_confirm(struct app_group *g)
{
	SCOPE;
	json_t *before = copy_of(g->labels), *changes;

	if (group_refresh(g) < 0)
		return -1;
	changes = merge_patch(before, g->labels);
	FOR_KEYS(key, changes) {
		if (is_among(key, GUARDED)) {
			/* Keep the old view, so that the caller's later changes fail too. */
			take_labels(g, PACK("{sO}", "labels", before));
			return moved(g);
		}
	}
	return 0;
}

int group_report(struct app_group *g, const char *key, int rc)
{
	struct ts_error cause = failure;
	char text[ERROR_BYTES_MAX];

	utf8_escape(rc < 0 ? cause.message : "", text, sizeof(text));
	if (g->served && !equal(text, group_label(g, key)) && !(rc < 0 && failed_with("stale")))
		(void)!group_change(g, PACK("{ss}", key, text), APP_GROUP);
	failure = cause;
	failure.detail = NULL;
	return rc;
}

int volume_label(struct app_group *g, const char *volume, json_t *labels)
{
	Adm__LabelChange m = ADM__LABEL_CHANGE__INIT;

	m.group = g->name;
	m.volume = (char *)volume;
	encode_change(labels, &m);
	return site_ask(g->site, REQUEST(LABEL_CHANGE, label_change, &m)) != NULL ? 0 : -1;
}

int group_snapshot(struct app_group *g, const char *name, const char *volume, json_t *labels)
{
	Adm__SnapshotCreate m = ADM__SNAPSHOT_CREATE__INIT;

	m.group = g->name;
	m.name = (char *)name;
	m.labels = encode_labels(labels, &m.n_labels);
	m.volumes = (char **)&volume;
	m.n_volumes = volume != NULL;
	m.must_be_new = true;
	m.scheduled = has_key(labels, PROTECT_OWNER);
	return site_ask(g->site, REQUEST(SNAPSHOT_ENSURE, snapshot_ensure, &m)) != NULL ? 0 : -1;
}

int group_delete_snapshot(struct app_group *g, const char *name)
{
	return ASK(g->site, SNAPSHOT_DELETE_DEFERRED, snapshot_delete_deferred, .group = g->name,
		   .name = (char *)name) != NULL ||
			       failed_with("not_found")
		       ? 0
		       : -1;
}

int group_release(struct app_group *g, const char *volume, const char *node)
{
	return ASK(g->site, HOLDER_CHANGE, holder_change, .group = g->name,
		   .volume = (char *)volume, .node = (char *)node, .release = true) != NULL
		       ? 0
		       : -1;
}
