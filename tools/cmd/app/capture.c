/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Making and storing captures.
 *
 * A capture's id is a hash of its portable objects, so changes of status alone write nothing.  The
 * stored capture must never be replaced by the remains of an application: nothing is captured from
 * a namespace that is being deleted, was recreated or has been stopped, and a kind that has become
 * unreadable keeps its earlier objects.
 */
#include "tools/cmd/app/capture.h"

#include "engine/base/utf8.h"
#include "tools/cmd/app/archive.h"
#include "tools/cmd/app/omission.h"

#define ID_DIGITS 32
#define WARNING_BYTES 700
#define UPDATE_ATTEMPTS 5

json_t *uids_of(json_t *objects)
{
	json_t *uids = PACK("{}");

	FOR_KEYS(key, objects)
		json_object_set(uids, text_at(json_object_get(objects, key), "metadata.uid"),
				json_true());
	return uids;
}

/* Add the definitions of the chosen kinds and the ClusterRoles of the chosen bindings. */
static int add_dependencies(struct inventory *v, const struct selection *s, json_t *chosen)
{
	json_t *keys = PACK("[]");

	FOR_KEYS(key, chosen) {
		SCOPE;
		const json_t *role = at(json_object_get(chosen, key), "roleRef");
		const json_t *kind = json_object_get(v->kube->kinds, key_kind(key));
		const char *needed = NULL;

		if (equal(text_at(role, "kind"), "ClusterRole"))
			needed = format(CLUSTER_ROLE "/%s", text_at(role, "name"));
		else if (key_stage(key) == STAGE_CUSTOM)
			needed = format(DEFINITION "/%s.%s", text_at(kind, "resource"),
					text_at(kind, "group"));
		if (needed != NULL && !has_item(keys, PACK("s", needed)) &&
		    !selection_excludes(s, needed))
			append_text(keys, needed);
	}
	if (inventory_fetch(v, keys) < 0) {
		if (!failed_with("permission"))
			return -1;
		append_text(s->problems, failure.message);
	}
	FOR_ITEMS(key, keys) {
		json_t *object = inventory_get(v, text_of(key));

		if (!has_key(at(object, "metadata.labels"), "kubernetes.io/bootstrapping"))
			json_object_set(chosen, text_of(key), object);
	}
	return 0;
}

static void note_gap(const struct selection *s, json_t *gaps, const char *what, const char *text)
{
	append_text(s->problems, text);
	json_object_set(gaps, what, json_array_get(s->problems, json_array_size(s->problems) - 1));
}

static void note_unreadable(const struct inventory *v, const struct selection *s, json_t *gaps)
{
	FOR_KEYS(kind, v->unreadable)
		if (!selection_excludes(s, kind))
			note_gap(s, gaps, kind,
				 format("cannot list %s: %s", kind,
					member_text(v->unreadable, kind)));
	FOR_KEYS(group, v->kube->unserved)
		if (!is_among(group, s->exclude))
			note_gap(s, gaps, group,
				 format("cannot list the kinds of %s: %s", group,
					member_text(v->kube->unserved, group)));
}

/* An object that this cluster has refused stays in the capture until it exists or is excluded. */
static void note_refused(const struct app_group *g, const struct selection *s, json_t *capture)
{
	for (char *rest = format("%s", group_label(g, APP_REFUSED)), *key;
	     is_set(key = strsep(&rest, " "));)
		if (!has_key(s->objects, key) && !selection_excludes(s, key))
			json_object_set(at(capture, "gaps"), key, json_true());
}

static int scan(struct inventory *v, const json_t *namespace, const char *selector,
		struct selection *s)
{
	struct inventory matching = inventory_new(v->kube, v->namespace);
	const json_t *now;

	if (is_set(selector) && inventory_scan(&matching, selector) < 0)
		return -1;
	if (inventory_scan(v, "") < 0)
		return -1;
	json_object_update_missing(v->unreadable, matching.unreadable);
	s->matching = is_set(selector) ? matching.objects : NULL;
	now = inventory_get(v, key_of(namespace));
	if (is_terminating(now) ||
	    !json_equal(at(now, "metadata.uid"), at(namespace, "metadata.uid")))
		return fail("not_found", "cannot capture %s: the namespace is being deleted",
			    v->namespace);
	if (has_key(v->unreadable, VOLUME) || has_key(v->unreadable, CLAIM))
		return fail("partial", "cannot capture %s: %s", v->namespace,
			    or_else(member_text(v->unreadable, VOLUME),
				    member_text(v->unreadable, CLAIM)));
	return 0;
}

/* Objects that exist but are left out.  A move must not delete their originals in another cluster. */
static void note_ignored(const struct selection *s, const json_t *chosen, json_t *capture)
{
	FOR_KEYS(key, s->objects) {
		const json_t *o = json_object_get(s->objects, key);
		bool unselected = s->matching != NULL && !has_key(s->matching, key) &&
				  !has_key(chosen, key) && equal(annotation(o, MARK), s->group);

		if (!key_is(key, "Pod " VOLUME " " CLUSTER_BINDING) &&
		    (unselected || annotation_is_true(o, ANNOTATION "exclude")))
			json_object_set(object_at(capture, "ignored"), key, json_true());
	}
}

static int collect(struct app_group *g, const json_t *namespace, json_t *capture)
{
	SCOPE;
	struct inventory v = inventory_new(g->cluster->kube, text_at(namespace, "metadata.name"));
	struct selection s = {
		v.objects, NULL, v.kube->kinds,		 v.namespace, g->cluster->driver,
		g->name,   "",	 at(capture, "problems")};
	struct settings settings = settings_read(namespace);
	json_t *chosen;

	if (scan(&v, namespace, settings.selector, &s) < 0)
		return -1;
	s.exclude = settings.exclude;
	chosen = selection_choose(&s);
	note_unreadable(&v, &s, object_at(capture, "gaps"));
	note_refused(g, &s, capture);
	note_ignored(&s, chosen, capture);
	if (json_object_size(v.forbidden) > 0)
		json_object_set(capture, "forbidden", v.forbidden);
	if (add_dependencies(&v, &s, chosen) < 0)
		return -1;
	json_object_set(chosen, key_of(namespace), (json_t *)namespace);
	FOR_KEYS(key, chosen)
		json_object_set(at(capture, "objects"), key,
				object_portable(json_object_get(chosen, key)));
	set_at(capture, "consistent", json_boolean(v.consistent));
	return 0;
}

json_t *capture_collect(struct app_group *g, const json_t *namespace)
{
	const Adm__Group *status = group_status(g, g->site);
	json_t *volumes = status != NULL ? group_list(g, g->site, ADM__OBJECT_KIND__VOLUME) : NULL;
	json_t *capture;

	if (volumes == NULL)
		return NULL;
	capture = PACK("{ss ss ss ss ss s{} s[]}", "namespace", text_at(namespace, "metadata.name"),
		       "cluster", g->cluster->name, "group", g->name, "allow", status->allow,
		       "class", group_label(g, "csi/class"), "objects", "problems");
	set_at(capture, "volumes", json_array());
	FOR_KEYS(name, volumes)
		if (!equal(name, SLOTS_VOLUME))
			append_text(at(capture, "volumes"), name);
	if (collect(g, namespace, capture) < 0)
		return NULL;
	set_text(capture, "id", digest_of(serialize(capture), ID_DIGITS));
	set_at(capture, "time", json_integer(wall_s()));
	return capture;
}

int capture_check(const json_t *capture, const char *hint)
{
	if (json_array_size(at(capture, "problems")) == 0)
		return 0;
	return fail_hint("partial", hint, "the capture of %s is partial: %s",
			 text_at(capture, "namespace"), summarize(at(capture, "problems")));
}

static int store(struct app_group *g, const json_t *capture, const json_t *keys)
{
	json_t *summary =
		PACK("{sO sO sI sb ss}", "id", at(capture, "id"), "time", at(capture, "time"),
		     "objects", (json_int_t)json_object_size(at(capture, "objects")), "partial",
		     json_array_size(at(capture, "problems")) > 0, "key",
		     key_id(json_array_get(keys, 0)));

	return slots_write(g, capture, keys, serialize(summary));
}

/* Take from the stored capture the objects of unreadable kinds, and the UIDs in other clusters. */
static void inherit(const struct app_group *g, json_t *capture, const json_t *old)
{
	json_t *objects = at(old, "objects");
	json_t *former = object_at(capture, "former"), *gaps = at(capture, "gaps");

	if (!equal(text_at(old, "group"), g->name))
		return;
	json_object_update(former, at(old, "former"));
	json_object_set(former, text_at(old, "cluster"), uids_of(objects));
	json_object_del(former, g->cluster->name);
	omission_inherit(capture, old, g->cluster->kube->kinds, group_label(g, APP_EXCLUDED));
	FOR_KEYS(key, objects) {
		json_t *object = json_object_get(objects, key);

		if (!has_key(at(capture, "objects"), key) &&
		    (json_object_size(gaps) > 0 || has_key(capture, "excluded")) &&
		    (has_key(gaps, key) || has_key(gaps, key_kind(key)) ||
		     has_key(gaps, key_kind(text_at(object, "apiVersion"))) ||
		     key_is(key, DEFINITION " " CLUSTER_ROLE)))
			json_object_set(at(capture, "objects"), key, object);
	}
}

static bool has_object_of(const json_t *capture, const char *kind)
{
	FOR_KEYS(key, at(capture, "objects"))
		if (key_is(key, kind))
			return true;
	return false;
}

/* A gap is only a warning if the stored capture knows what is in it.  A lack of permission does not
 * end by itself, so it stays a problem for a kind that the application uses. */
static void excuse_gaps(const struct app_group *g, json_t *capture, const json_t *old)
{
	json_t *problems = at(capture, "problems"), *gaps = at(capture, "gaps");

	set_at(capture, "warnings", json_array());
	FOR_KEYS(what, gaps) {
		json_t *text = json_object_get(gaps, what);

		if (!json_is_string(text) || !equal(text_at(old, "group"), g->name) ||
		    has_item(at(old, "problems"), json_object_get(at(old, "gaps"), what)) ||
		    (has_key(at(capture, "forbidden"), what) && has_object_of(old, what)))
			continue;
		json_array_append(at(capture, "warnings"), text);
		for (size_t i = json_array_size(problems); i-- > 0;)
			if (json_equal(json_array_get(problems, i), text))
				json_array_remove(problems, i);
	}
}

/* The summary alone is no proof, because the volume may have been rolled back or overwritten. */
static int store_if_changed(struct app_group *g, json_t *capture, const json_t *keys)
{
	SCOPE;
	json_t *old = slots_read(g, g->site, "", keys), *summary = group_record(g, APP_CAPTURE);

	if (old == NULL && !is_among(failure.code, "not_found corrupt"))
		return -1;
	excuse_gaps(g, capture, old);
	if (json_equal(at(old, "id"), at(capture, "id")) &&
	    json_equal(at(summary, "id"), at(capture, "id")) && !has_key(summary, "writer") &&
	    equal(text_at(summary, "key"), key_id(json_array_get(keys, 0))))
		return 0;
	inherit(g, capture, old);
	json_object_clear(old);
	return store(g, capture, keys);
}

json_t *capture_preview(struct app_group *g, const json_t *namespace)
{
	json_t *capture = capture_collect(g, namespace);
	json_t *keys = json_object_size(at(capture, "gaps")) > 0 ? cluster_keys(g->cluster) : NULL;

	if (keys != NULL)
		excuse_gaps(g, capture, slots_read(g, g->site, "", keys));
	return capture;
}

/* The refused objects that are still missing, and the capture's warnings. */
static void describe_gaps(const json_t *capture, json_t *labels)
{
	const char *refused = "";
	char warning[WARNING_BYTES];

	FOR_KEYS(key, at(capture, "gaps"))
		if (is_set(key_name(key)))
			refused = format("%s%s%s", refused, is_set(refused) ? " " : "", key);
	utf8_escape(summarize(at(capture, "warnings")), warning, sizeof(warning));
	json_object_update(labels, PACK("{ss ss}", APP_REFUSED, refused, APP_WARNING, warning));
}

static int confirm(struct app_group *g, const json_t *capture, const struct settings *settings)
{
	json_t *labels = PACK("{ss ss ss ss}", APP_ALLOW, text_at(capture, "allow"), APP_CHECKED,
			      format("%lld", (long long)number_at(capture, "time")), APP_STANDBY,
			      settings->standby, APP_AUTO_FAILOVER, "");
	json_t *changes = PACK("{}");

	describe_gaps(capture, labels);
	set_text(labels, APP_DELETED, "");
	if (settings->auto_failover_s != 0)
		set_text(labels, APP_AUTO_FAILOVER, format("%d", (int)settings->auto_failover_s));
	else
		set_text(labels, APP_HEARTBEAT, "");
	if (!is_set(settings->standby))
		set_text(labels, APP_STANDBY_ERROR, "");
	if (settings->snapshot_every_s == 0)
		set_text(labels, APP_SNAPSHOT_ERROR, "");
	/* This request is frequent and audited, so it names only what changes. */
	FOR_KEYS(key, labels)
		if (equal(key, APP_CHECKED) ||
		    !equal(member_text(labels, key), group_label(g, key)))
			json_object_set(changes, key, json_object_get(labels, key));
	return group_change(g, changes, "");
}

/* Other clusters cannot see the Namespace, and must not start the application again by themselves. */
static int note_deletion(struct app_group *g, const char *name)
{
	if (!has_key(g->labels, APP_DELETED) &&
	    group_change(g, PACK("{ss}", APP_DELETED, format("%lld", (long long)wall_s())), "") < 0)
		return -1;
	return fail_hint(
		"not_found",
		"Recover it with 'twinshore app undelete' or 'restore', or discard the capture with 'unprotect'.",
		"cannot capture %s: the protected namespace was deleted", name);
}

static int check_running(struct app_group *g, const json_t *namespace)
{
	const char *name = group_label(g, APP_NAMESPACE);

	if (!group_is_ours(g))
		return fail_hint("not_owner", "Select that cluster with --context.",
				 "cannot capture %s: it runs in cluster %s", name,
				 group_label(g, OWNER));
	if (is_set(group_label(g, APP_PHASE)))
		return fail_hint("busy", "If a command was interrupted, repeat it.",
				 "cannot capture %s: it is %s", name, group_label(g, APP_PHASE));
	if (has_key(g->labels, APP_INSTANCE) &&
	    (is_terminating(namespace) ||
	     !equal(group_label(g, APP_INSTANCE), text_at(namespace, "metadata.uid"))))
		return note_deletion(g, name);
	if (!group_runs_in(g, namespace))
		return fail_hint(
			"not_found",
			"Recover it with 'twinshore app restore' or 'failover', or discard the capture with 'unprotect'.",
			"cannot capture %s: the protected namespace was deleted or stopped", name);
	return 0;
}

static json_t *update_once(struct app_group *g, const json_t *keys)
{
	json_t *namespace = cluster_namespace(g->cluster, group_label(g, APP_NAMESPACE));
	json_t *capture;
	struct settings settings;

	if (namespace == NULL || check_running(g, namespace) < 0)
		return NULL;
	settings = settings_read(namespace);
	capture = capture_collect(g, namespace);
	if (capture == NULL || store_if_changed(g, capture, keys) < 0 ||
	    settings_fit(&settings, g) < 0 || confirm(g, capture, &settings) < 0)
		return NULL;
	group_report(g, APP_SETTINGS_ERROR, settings_check(&settings));
	return capture;
}

json_t *capture_update(struct app_group *g)
{
	struct backoff backoff = {deadline_after(g->cluster->wait_ms)};
	json_t *keys = cluster_keys(g->cluster), *capture = NULL;

	cluster_progress(g->cluster, "capturing the objects");
	for (int attempt = 0; keys != NULL && attempt < UPDATE_ATTEMPTS; attempt++) {
		capture = group_await(g, NULL, TAKEOVER_MS) == 0 ? update_once(g, keys) : NULL;
		if (capture != NULL || !is_among(failure.code, "stale io not_primary") ||
		    !backoff_wait(&backoff))
			break;
	}
	if (group_is_ours(g) && !is_set(group_label(g, APP_PHASE)))
		group_report(g, APP_ERROR, capture != NULL ? capture_check(capture, "") : -1);
	return capture;
}

int capture_finalize(struct app_group *g)
{
	SCOPE;
	json_t *keys = cluster_keys(g->cluster),
	       *frozen = keys != NULL ? slots_read(g, g->site, "", keys) : NULL;
	json_t *namespace =
		frozen != NULL ? cluster_namespace(g->cluster, text_at(frozen, "namespace")) : NULL;
	json_t *fresh = namespace != NULL ? capture_collect(g, namespace) : NULL,
	       *objects = at(frozen, "objects");

	if (fresh == NULL)
		return -1;
	/* Workloads, volumes and custom resources may show how they were stopped. */
	FOR_KEYS(key, at(fresh, "objects"))
		if (!has_key(objects, key) || key_is(key, "Secret ConfigMap " CLAIM))
			json_object_set(objects, key, json_object_get(at(fresh, "objects"), key));
	set_text(frozen, "id", digest_of(serialize(objects), ID_DIGITS));
	return store(g, frozen, keys);
}
