/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The steps that all recoveries share.
 *
 * A recovery keeps no state of its own.  The group's owner and phase say how far it has come, and
 * every step compares before it changes, so repeating a command continues it.  The commit point is
 * one compare-and-set of the owner label.  From then until the last object is applied, the phase
 * keeps agents from capturing a half-restored namespace.
 */
#include "tools/cmd/app/recovery.h"

#include "proto/labels.h"
#include "tools/cmd/app/class_replicas.h"
#include "tools/cmd/app/late_claims.h"
#include "tools/cmd/app/omission.h"
#include "tools/cmd/app/preflight.h"
#include "tools/lib/backup/site.h"

struct app_group *recovery_find(struct recovery *r)
{
	struct cluster *c = r->plan.cluster;
	struct app_group *g = group_find(c, r->namespace, r->group);

	if (g != NULL && g->home == NULL)
		return fail_null(
			"unreachable", "",
			"cannot use site %s: it is unreachable or has no replica of group %s",
			c->options.site, g->name);
	return g;
}

void recovery_target(struct recovery *r, struct app_group *g)
{
	r->plan.group = g;
	r->plan.mapping.group = g->name;
	set_text(r->report, "group", g->name);
	set_text(r->report, "site", g->home != NULL ? g->home->name : g->site->name);
}

int recovery_admit(struct recovery *r, struct app_group *g, const char *phases, bool ours)
{
	const json_t *labels = g != NULL ? g->labels : NULL;
	enum once_verdict verdict;
	int complete = 0;

	if (r->once.id == NULL)
		return 1;
	verdict = once_judge(labels, &r->once, phases, ours);
	if (verdict == ONCE_OUTDATED)
		return once_check_version(labels, &r->once);
	if (verdict == ONCE_NEW && wall_s() >= r->once.until_s)
		return fail("expired", "cannot start the request for %s: it expired at %s",
			    r->namespace, time_of(r->once.until_s));
	if (verdict == ONCE_NEW || g == NULL)
		return once_record(labels, &r->once, g != NULL ? group_next_move(g) : "1",
				   wall_s()) != NULL
			       ? 1
			       : -1;
	if (verdict == ONCE_UNFINISHED)
		return 1;
	recovery_target(r, g);
	if (verdict == ONCE_FINISHED)
		complete = group_await(g, NULL, TAKEOVER_MS) == 0 ? recovery_is_complete(g) : -1;
	if (complete != 0)
		return complete > 0 ? recovery_confirm(r) : -1;
	set_at(r->report, "superseded", json_true());
	return once_check_version(labels, &r->once);
}

int recovery_record(const struct recovery *r, const char *move, json_t *labels)
{
	const char *runs;

	if (r->once.id == NULL)
		return 0;
	runs = once_record(r->plan.group->labels, &r->once, move, wall_s());
	if (runs != NULL)
		set_text(labels, APP_RUNS, runs);
	return runs != NULL ? 0 : -1;
}

static void report_capture(struct recovery *r)
{
	set_text(r->report, "group", r->plan.mapping.group);
	set_at(r->report, "objects", json_integer((json_int_t)json_object_size(r->plan.wanted)));
	set_text(r->report, "captured", time_of(number_at(r->plan.capture, "time")));
}

int recovery_plan(struct recovery *r, json_t *capture, json_t *volumes)
{
	struct plan *p = &r->plan;

	if (capture == NULL || volumes == NULL)
		return -1;
	cluster_progress(p->cluster, "checking for conflicts");
	late_claims_add(capture, volumes, p->cluster->driver);
	if (plan_load(p, capture) < 0)
		return -1;
	/* What controllers add to a new namespace may conflict, so the plan is loaded again. */
	if (r->creates_namespace && plan_namespace(p) == NULL &&
	    (preflight_create_namespace(p) < 0 || plan_load(p, capture) < 0))
		return -1;
	plan_match_volumes(p, volumes);
	report_capture(r);
	if (capture_check(capture, "Pass --allow-partial to continue without these objects.") < 0) {
		if (!r->allow_partial)
			return -1;
		ctl_note("%s", failure.message);
	}
	if (plan_check(p) < 0)
		return -1;
	return r->dry_run && !p->replaces_claims ? preflight_objects(r) : 0;
}

static void announce_omissions(struct recovery *r, FILE *out)
{
	const struct plan *p = &r->plan;
	json_t *omitted = keys_of(p->omitted, NULL), *kinds = custom_kinds(p->wanted);

	if (p->capture == NULL)
		return;
	json_object_set(r->report, "omitted", omitted);
	if (json_array_size(omitted) > 0)
		fprintf(out, "left out     %s\n", summarize(omitted));
	if (equal(text_at(p->capture, "group"), p->mapping.group))
		return;
	json_object_set(r->report, "custom_kinds", kinds);
	FOR_ITEMS(kind, kinds)
		fprintf(out, "custom kind  %s is copied; its controller will act on the copy\n",
			text_of(kind));
}

int recovery_replan(struct recovery *r)
{
	struct app_group *g = r->plan.group;
	json_t *capture = slots_read(g, g->site, "", r->keys);

	if (capture == NULL)
		return -1;
	if (json_equal(at(capture, "id"), at(r->plan.capture, "id")))
		return json_object_clear(capture);
	if (recovery_plan(r, capture, group_list(g, g->site, ADM__OBJECT_KIND__VOLUME)) < 0)
		return -1;
	if (!has_key(r->report, "omitted")) /* the objects of a backup could not be read earlier */
		announce_omissions(r, g->cluster->ctl->json ? stderr : stdout);
	return 0;
}

void recovery_announce(struct recovery *r, json_t *loss)
{
	const struct plan *p = &r->plan;
	FILE *out = p->cluster->ctl->json ? stderr : stdout;
	json_t *changes = p->capture != NULL ? plan_summary(p) : NULL;

	fprintf(out, "application  %s in cluster %s\n", p->mapping.namespace, p->cluster->name);
	fprintf(out, "storage      group %s at site %s\n", p->mapping.group,
		text_at(r->report, "site"));
	if (has_key(r->report, "source"))
		fprintf(out, "source       %s of %s\n", text_at(r->report, "source"),
			text_at(r->report, "recovery_point"));
	if (loss != NULL)
		fprintf(out, "data loss    %s\n", loss_text(loss));
	if (changes == NULL)
		fputs("objects      not checked; they cannot be read before the data is available\n",
		      out);
	else
		fprintf(out,
			"objects      %zu, captured in cluster %s at %s: %zu to create, %zu to update, %zu to delete\n",
			json_object_size(p->wanted), text_at(p->capture, "cluster"),
			text_at(r->report, "captured"), json_array_size(at(changes, "create")),
			json_array_size(at(changes, "update")),
			json_array_size(at(changes, "delete")));
	announce_omissions(r, out);
	FOR_ITEMS(text, at(r->report, "unchecked"))
		fprintf(out, "not checked  %s\n", text_of(text));
	if (changes == NULL && r->dry_run)
		preflight_note(r, "the objects, which cannot be read before the data is available");
	fflush(out);
	json_object_set(r->report, "loss", loss);
	if (r->dry_run)
		json_object_set(r->report, "changes", changes);
}

int recovery_claim(struct recovery *r, const char *phase, json_t *labels)
{
	struct app_group *g = r->plan.group;

	if (r->heartbeat != NULL && !equal(r->heartbeat, group_label(g, APP_HEARTBEAT)))
		return fail("stale", "cannot take over %s: cluster %s is responding again",
			    r->namespace, group_label(g, OWNER));
	if (recovery_record(r, group_next_move(g), labels) < 0)
		return -1;
	cluster_progress(g->cluster, "taking ownership");
	if (!group_is_ours(g))
		set_text(labels, APP_PREVIOUS, group_label(g, OWNER));
	json_object_update(labels, PACK("{ss ss ss ss}", OWNER, g->cluster->name, APP_PHASE, phase,
					APP_MOVE, group_next_move(g), APP_AUTOMATIC,
					r->heartbeat != NULL ? "true" : ""));
	json_object_update(labels, PACK("{ss ss ss ss ss ss ss}", APP_HEARTBEAT, "", APP_HOOKS, "",
					APP_ERROR, "", APP_SNAPSHOT_ERROR, "", APP_STANDBY_ERROR,
					"", TS_LABEL_RELEASED, "", "csi/added-replica", ""));
	set_text(labels, APP_DELETED, "");
	return group_change(g, labels, r->heartbeat != NULL ? APP_HEARTBEAT : "");
}

/* The StorageClass that a PersistentVolume has in this cluster. */
static int read_class_of(const struct plan *p, const json_t *volume, struct storage_class *ret)
{
	const char *name = text_at(volume, "spec.storageClassName");
	const json_t *class =
		inventory_get(&p->existing, format("StorageClass.storage.k8s.io/%s", name));

	if (!equal(text_at(class, "provisioner"), p->cluster->driver))
		return fail("not_found", "its volumes have no StorageClass of this driver");
	return class_parse(at(class, "parameters"), ret);
}

/* The volumes' classes agree in what concerns the group. */
static int read_class(const struct plan *p, struct storage_class *ret)
{
	json_t *volumes = keys_of(p->wanted, VOLUME);

	return read_class_of(p, json_object_get(p->wanted, text_of(json_array_get(volumes, 0))),
			     ret);
}

/* The class wins where it sets a value, unless a VolumeAttributesClass may have overridden that. */
static void apply_volume_classes(const struct plan *p)
{
	json_t *keys = keys_of(p->wanted, VOLUME);

	FOR_ITEMS(key, keys) {
		const json_t *volume = json_object_get(p->wanted, text_of(key));
		bool has_attributes = is_set(text_at(volume, "spec.volumeAttributesClassName"));
		struct storage_class class;

		if (read_class_of(p, volume, &class) < 0)
			continue;
		for (uint32_t i = 0; i < volume_option_table.count; i++) {
			const struct option_row *o = &volume_option_table.rows[i];

			if ((class.volume_given & OPTION_BIT(i)) != 0 &&
			    !(has_attributes && (o->flags & OPTION_MUTABLE) != 0) &&
			    site_volume_set(p->group->site->bulk, p->group->name,
					    volume_name(volume), OPTION_BIT(i), &class.volume,
					    &failure) < 0)
				ctl_note("cannot give %s the option %s of its class: %s",
					 text_of(key), o->name, failure.message);
		}
	}
}

/* Label the group as this cluster's driver would have, so that new claims join it. */
static int adopt_class(const struct plan *p)
{
	json_t *labels = PACK("{ss ss}", "csi/class", text_at(p->capture, "class"), "csi/namespace",
			      p->mapping.namespace);
	struct storage_class class;

	if (!is_set(text_at(p->capture, "class")))
		return 0;
	if (read_class(p, &class) == 0) {
		set_text(labels, "csi/class", class.key);
		if (is_set(class.schedule.text) && !p->mapping.drill)
			set_text(labels, LABEL_SCHEDULE, class.schedule.text);
	}
	return group_change(p->group, labels, "");
}

void recovery_add_replicas(struct recovery *r)
{
	struct app_group *g = r->plan.group;
	struct storage_class class;

	apply_volume_classes(&r->plan);
	cluster_progress(g->cluster, "adding the replicas of the StorageClass");
	if (read_class(&r->plan, &class) == 0 && class_replicas_provide(g, &class) == 0)
		return;
	set_text(r->report, "replicas_error", failure.message);
	ctl_note(
		"cannot give group %s the replicas and options of its class: %s; add them with 'twinshore group set %s'",
		g->name, failure.message, g->name);
}

static void report_time(struct recovery *r, const char *key)
{
	uint64_t ms = (monotonic_ns() - r->begun_ns) / MS_NS;

	set_at(r->report, key, json_real((double)ms / 1000));
}

static void capture_again(struct app_group *g)
{
	SCOPE;

	if (!is_set(group_label(g, APP_DRILL)) && capture_update(g) == NULL)
		ctl_note("%s", failure.message);
}

/* The value of APP_REFUSED: what could not be created, which later captures must not drop. */
static const char *missing_keys(const struct plan *p)
{
	const char *keys = "";

	FOR_KEYS(key, p->refused)
		if (inventory_get(&p->existing, key) == NULL &&
		    strlen(keys) <= LABEL_VALUE_BYTES_MAX)
			keys = format("%s%s%s", keys, is_set(keys) ? " " : "", key);
	return keys;
}

/* The value of APP_EXCLUDED.  In doubt, the next capture keeps too much. */
static const char *excluded_rules(const struct plan *p)
{
	const char *rules = or_else(p->mapping.exclude, "");

	return strlen(rules) <= LABEL_VALUE_BYTES_MAX && strchr(rules, '\n') == NULL
		       ? rules
		       : EXCLUDED_ANYTHING;
}

static int finish(struct recovery *r)
{
	report_time(r, "applied_seconds");
	set_text(r->report, "site", r->plan.group->site->name);
	/* Free what the capture below would otherwise hold twice. */
	json_object_clear(r->plan.existing.objects);
	json_object_del(r->plan.capture, "objects");
	capture_again(r->plan.group);
	if (plan_check_refusals(&r->plan) < 0)
		return fail_hint("rejected", failure.hint,
				 "%s; everything else was restored and is protected",
				 failure.message);
	if (r->no_wait)
		return 0;
	if (workloads_await_ready(&r->plan) < 0)
		return -1;
	report_time(r, "ready_seconds");
	return 0;
}

int recovery_complete(struct recovery *r)
{
	struct plan *p = &r->plan;
	struct app_group *g = p->group;

	cluster_progress(p->cluster, "fencing the nodes of other clusters");
	/* The second revocation catches a publish call that had already passed its check of the owner. */
	if (holders_revoke(g, false) < 0 || recovery_replan(r) < 0 || adopt_class(p) < 0 ||
	    plan_prepare(p, false) < 0 || holders_revoke(g, false) < 0 || plan_start(p) < 0)
		return group_report(g, APP_ERROR, -1);
	if (strlen(missing_keys(p)) > LABEL_VALUE_BYTES_MAX)
		return group_report(g, APP_ERROR, plan_check_refusals(p));
	if (group_change(g,
			 PACK("{ss ss ss ss ss ss ss}", APP_REFUSED, missing_keys(p), APP_EXCLUDED,
			      excluded_rules(p), APP_PHASE, "", APP_REVERTED, "", APP_AUTOMATIC, "",
			      APP_ERROR, "", APP_INSTANCE,
			      text_at(plan_namespace(p), "metadata.uid")),
			 "") < 0)
		return -1;
	return finish(r);
}

int recovery_is_complete(struct app_group *g)
{
	json_t *namespace = cluster_namespace(g->cluster, group_label(g, APP_NAMESPACE));

	if (namespace == NULL)
		return -1;
	return g->served && group_runs_in(g, namespace) && !is_set(group_label(g, APP_PHASE));
}

int recovery_confirm(struct recovery *r)
{
	struct app_group *g = r->plan.group;
	json_t *capture = slots_read(g, g->site, "", r->keys), *labels = PACK("{}");

	if (capture == NULL || plan_load(&r->plan, capture) < 0)
		return -1;
	report_capture(r);
	set_at(r->report, "unchanged", json_boolean(!has_key(g->labels, APP_REFUSED)));
	if (r->dry_run)
		return 0;
	/* A request that found nothing to do must not act later either. */
	if (r->once.id != NULL && !once_is_recorded(g->labels, r->once.id) &&
	    (recovery_record(r, group_label(g, APP_MOVE), labels) < 0 ||
	     group_change(g, labels, APP_RUNS) < 0))
		return -1;
	if (has_key(g->labels, APP_REFUSED) &&
	    (plan_create_missing(&r->plan, group_label(g, APP_REFUSED)) < 0 ||
	     group_change(g,
			  PACK("{ss ss}", APP_REFUSED, missing_keys(&r->plan), APP_EXCLUDED,
			       excluded_rules(&r->plan)),
			  "") < 0))
		return -1;
	return finish(r);
}
