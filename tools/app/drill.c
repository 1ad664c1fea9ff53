/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A drill restores a copy under another namespace, checks it and removes it.
 *
 * The copy is an unreplicated clone at the recovery site, so it shows what that site really has.
 * Its group's name depends only on the cluster and the namespace, and every drill starts by removing
 * what an interrupted or kept one has left.  Only objects with that group's mark are deleted.
 */
#include "tools/app/recovery.h"
#include "tools/common/child.h"

#define ARRIVAL_MS 60000u

static const char *snapshot_name(const struct recovery *r)
{
	return format(
		"app-drill-%s",
		digest_of(format("%s/%s", r->plan.cluster->name, r->plan.mapping.namespace), 12));
}

static json_t *remains(const struct plan *p, const char *kinds)
{
	json_t *keys = PACK("[]");

	FOR_KEYS(key, p->existing.objects) {
		const json_t *o = inventory_get(&p->existing, key);

		if (key_is(key, kinds) &&
		    (equal(annotation(o, MARK), p->mapping.group) || plan_has_volume(p, o)))
			append_text(keys, key);
	}
	return keys;
}

static int pending_removal(struct plan *p, json_t *texts)
{
	json_t *keys;

	if (inventory_list(&p->existing, VOLUME " " CLUSTER_BINDING) < 0 ||
	    inventory_fetch(&p->existing, PACK("[s+]", "Namespace/", p->mapping.namespace)) < 0)
		return -1;
	keys = remains(p, "Namespace " VOLUME " " CLUSTER_BINDING);
	FOR_ITEMS(key, keys)
		append_text(texts, format("%s still exists", text_of(key)));
	return plan_run(p, keys, plan_delete);
}

static int remove_copy(struct recovery *r, struct app_group *g)
{
	struct plan p = plan_new(g);

	p.mapping.namespace = r->plan.mapping.namespace;
	p.existing = inventory_new(g->cluster->kube, p.mapping.namespace);
	p.refused = PACK("{}");
	if (plan_await(&p, "the copy to be removed", "Repeat the command with --cleanup.",
		       pending_removal) < 0)
		return -1;
	return ASK(g->site, GROUP_DELETE, group_delete, .name = g->name, .force = true) != NULL ||
			       failed_with("not_found")
		       ? 0
		       : -1;
}

int recovery_drill_cleanup(struct recovery *r)
{
	struct cluster *c = r->plan.cluster;
	struct app_group *g;

	for (size_t i = 0; i < c->site_count; i++) {
		g = group_open(c, copy_name(r, &c->sites[i], "drill"));
		if (g != NULL ? remove_copy(r, g) < 0 : !failed_with("not_found"))
			return -1;
	}
	g = group_find(c, r->namespace, r->group);
	return g != NULL && g->served ? group_delete_snapshot(g, snapshot_name(r)) : 0;
}

/* A streaming replica gets a fresh snapshot.  Any other is drilled with the newest that it has. */
static int choose_origin(struct recovery *r, struct origin *ret)
{
	struct backoff backoff = {deadline_after(ARRIVAL_MS)};
	struct app_group *g = recovery_find(r);
	const Adm__Group *status = g != NULL ? group_status(g, g->home) : NULL;
	const char *name = r->snapshot;
	struct origin taken;

	if (status == NULL)
		return -1;
	if (!g->home->local && g->cluster->options.site == NULL)
		return fail_hint(
			"unreachable",
			format("To drill another replica, pass --site %s.", g->home->name),
			"cannot drill %s: the local site of cluster %s is unreachable or has no replica",
			r->namespace, g->cluster->name);
	if (name != NULL || !g->served ||
	    (g->home != g->site && ts_group_mode(status) == TS_MODE_SNAPSHOT)) {
		name = name != NULL ? name : slots_newest_snapshot(g, g->home, true);
		return name != NULL ? origin_of_snapshot(g, g->home, name, ret) : -1;
	}
	if (r->dry_run) {
		*ret = (struct origin){g->name,	 "",
				       wall_s(), g->site,
				       g,	 group_list(g, g->site, ADM__OBJECT_KIND__VOLUME)};
		return 0;
	}
	name = snapshot_name(r);
	while (group_snapshot(g, name, NULL, NULL) < 0)
		if (!is_among(failure.code, "exists busy") || !backoff_wait(&backoff))
			return -1;
	while (origin_of_snapshot(g, g->site, name, &taken) < 0 ||
	       origin_of_snapshot(g, g->home, name, ret) < 0 || ret->time_s != taken.time_s)
		if (!backoff_wait(&backoff))
			return fail("timeout", "cannot drill %s: site %s is not receiving new data",
				    r->namespace, g->home->name);
	/* A disaster would not have waited for the snapshot to arrive. */
	for (size_t i = 0; i < status->n_peers; i++)
		if (equal(status->peers[i]->recovery_site, g->home->name))
			ret->time_s -= (int64_t)status->peers[i]->recovery_age_seconds;
	return 0;
}

static int run_check(const struct recovery *r, const char *command)
{
	const struct cluster *c = r->plan.cluster;
	json_t *environment =
		PACK("{ss ss ss so*}", "TWINSHORE_NAMESPACE", r->plan.mapping.namespace,
		     "TWINSHORE_CLONE", r->plan.mapping.group, "TWINSHORE_CONTEXT",
		     or_else(c->options.context, ""), "KUBECONFIG",
		     json_string_nocheck(c->options.kubeconfig));

	cluster_progress(c, "running the check");
	return child_run_check(command, environment, c->wait_ms, &failure) == 0
		       ? 0
		       : fail("failed", "the drill of %s failed: %s", r->namespace,
			      failure.message);
}

static void record(struct recovery *r, bool passed, int64_t rpo_s)
{
	struct app_group *g = group_find(r->plan.cluster, r->namespace, r->group);
	json_t *result =
		PACK("{sb sI sI}", "passed", passed, "rpo_seconds", (json_int_t)MAX(0, rpo_s),
		     "rto_seconds", (json_int_t)((monotonic_ns() - r->begun_ns) / SEC_NS + 1));

	json_object_update(r->report, result);
	json_object_update(result, PACK("{ss ss}", "time", time_of(wall_s()), "cluster",
					r->plan.cluster->name));
	if (g != NULL && g->served &&
	    group_change(g, PACK("{ss}", APP_LAST_DRILL, serialize(result)), "") < 0)
		ctl_note("cannot record the drill: %s", failure.message);
}

/* The drill deletes its namespace, so it must have created it. */
static int check_namespace(const struct recovery *r)
{
	json_t *namespace = cluster_namespace(r->plan.cluster, r->plan.mapping.namespace);

	/* A dry run has not removed the previous copy.  Its plan checks the mark. */
	if (has_key(namespace, "metadata") && !(r->dry_run && is_set(annotation(namespace, MARK))))
		return fail_hint("conflict", "Choose another name with --as.",
				 "cannot drill %s: Namespace/%s exists", r->namespace,
				 r->plan.mapping.namespace);
	return namespace != NULL ? 0 : -1;
}

int recovery_drill(struct recovery *r, const char *check, bool keep)
{
	struct ts_error cause;
	int64_t disaster_s;
	struct origin o;
	int rc;

	if ((!r->dry_run && recovery_drill_cleanup(r) < 0) || check_namespace(r) < 0)
		return -1;
	r->plan.mapping.drill = true;
	r->begun_ns = monotonic_ns();
	disaster_s = wall_s();
	if ((r->backup.location != NULL ? origin_of_backup(r, &o) : choose_origin(r, &o)) < 0)
		return -1;
	rc = copy_run(r, &o, copy_name(r, o.site, "drill"));
	if (r->dry_run)
		return rc;
	if (rc == 0 && check != NULL)
		rc = run_check(r, check);
	cause = failure;
	record(r, rc == 0, disaster_s - o.time_s);
	if (keep)
		ctl_note("namespace %s is kept; to remove it, repeat the command with --cleanup",
			 r->plan.mapping.namespace);
	else if (recovery_drill_cleanup(r) < 0 && rc == 0)
		return -1;
	return rc == 0 ? 0 : fail_hint(cause.code, cause.hint, "%s", cause.message);
}
