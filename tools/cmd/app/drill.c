/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A drill restores a copy under another namespace, checks it and removes it.
 *
 * The copy is an unreplicated clone at the recovery site, so it shows what that site really has.
 * Its group's name depends only on the cluster and the namespace, and every drill starts by removing
 * what an interrupted or kept one has left.  Only objects with that group's mark are deleted.
 */
#include "tools/cmd/app/check_job.h"
#include "tools/cmd/app/pairing.h"
#include "tools/cmd/app/recovery.h"
#include "tools/lib/backup/site.h"
#include "tools/lib/common/child.h"
#include "tools/lib/common/rehearsal.h"

#define ARRIVAL_MS 60000u
#define ATTEMPTS_MAX 5 /* to clone a standby's snapshot before the next one replaces it */

struct drill {
	struct rehearsal steps; /* whose errors are in `failure` */
	struct recovery *request;
	const char *check;
	bool keep, may_repeat, has_origin, repeats;
	struct origin origin;
	const char *standby_snapshot; /* the origin, if it is a standby's current snapshot */
};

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
	return ASK(g->site, GROUP_DELETE, group_delete, .name = g->name, .force = true,
		   .purge = true) != NULL ||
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

/* A standby is drilled at its recovery point, which is older than the snapshot that holds it. */
static int origin_of_standby(struct drill *d, struct app_group *g)
{
	struct standby_state state = pairing_state(g);
	const char *name = d->request->snapshot;
	struct origin *ret = &d->origin;

	if (name == NULL)
		name = d->standby_snapshot = format("%s", state.snapshot);
	if (origin_of_snapshot(g, g->home, name, ret) < 0)
		return -1;
	if (equal(ret->point, state.snapshot))
		ret->time_s = state.point_s;
	return 0;
}

/* A streaming replica gets a fresh snapshot.  Any other is drilled with the newest that it has. */
static int choose_origin(struct rehearsal *steps, struct ts_error *error)
{
	struct drill *d = container_of(steps, struct drill, steps);
	struct recovery *r = d->request;
	struct origin *ret = &d->origin;
	struct backoff backoff = {deadline_after(ARRIVAL_MS)};
	struct app_group *g = recovery_find(r);
	const Adm__Group *status = g != NULL ? group_status(g, g->home) : NULL;
	const char *name = r->snapshot;
	struct origin taken;

	if (status == NULL)
		return -1;
	if (pairing_is_standby(g))
		return origin_of_standby(d, g);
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
	backoff = (struct backoff){deadline_after(ARRIVAL_MS)}; /* the hooks can take longer */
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

static int recover(struct rehearsal *steps, struct ts_error *error)
{
	struct drill *d = container_of(steps, struct drill, steps);
	struct recovery *r = d->request;

	r->begun_ns = monotonic_ns();
	if (r->backup.location != NULL && origin_of_backup(r, &d->origin) < 0)
		return -1;
	d->has_origin = true;
	steps->point_s = d->origin.time_s;
	return copy_run(r, &d->origin, copy_name(r, d->origin.site, "drill"));
}

static int run_check(struct rehearsal *steps, struct ts_error *error)
{
	const struct drill *d = container_of(steps, struct drill, steps);
	const struct recovery *r = d->request;
	const struct cluster *c = r->plan.cluster;
	json_t *environment =
		PACK("{ss ss ss so*}", "TWINSHORE_NAMESPACE", r->plan.mapping.namespace,
		     "TWINSHORE_CLONE", r->plan.mapping.group, "TWINSHORE_CONTEXT",
		     or_else(c->options.context, ""), "KUBECONFIG",
		     json_string_nocheck(c->options.kubeconfig));

	if (r->check_job != NULL && check_job_run(d->request, r->check_job) < 0)
		return fail_hint(failure.code, failure.hint, "the drill of %s failed: %s",
				 r->namespace, failure.message);
	if (d->check == NULL || r->dry_run)
		return 0;
	cluster_progress(c, "running the check");
	return child_run_check(d->check, environment, c->wait_ms, error) == 0
		       ? 0
		       : fail("failed", "the drill of %s failed: %s", r->namespace, error->message);
}

static int read_copy(struct rehearsal *steps, struct ts_error *error)
{
	const struct recovery *r = container_of(steps, struct drill, steps)->request;

	if (r->dry_run)
		return 0;
	cluster_progress(r->plan.cluster, "reading the copy");
	return site_read_copy(r->plan.group->site->client, r->plan.group->name, error) == 0
		       ? 0
		       : fail_hint(error->code, error->hint, "the drill of %s failed: %s",
				   r->namespace, error->message);
}

static void record(struct recovery *r, bool passed, const struct rehearsal *steps)
{
	struct app_group *g = group_find(r->plan.cluster, r->namespace, r->group);
	json_t *result = PACK("{sb sI sI}", "passed", passed, "rpo_seconds",
			      (json_int_t)(steps->rpo_ms / 1000), "rto_seconds",
			      (json_int_t)(steps->rto_ms / 1000 + 1));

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

/* A standby deletes its snapshot when it has applied the next backup, unless the clone exists by then. */
static bool has_lost_origin(const struct drill *d, const struct ts_error *cause)
{
	const struct app_group *g;

	if (d->standby_snapshot == NULL || d->request->plan.group != NULL ||
	    is_among(cause->code, "conflict permission"))
		return false;
	g = recovery_find(d->request);
	return g != NULL && pairing_is_standby(g) &&
	       !equal(format("%s", pairing_state(g).snapshot), d->standby_snapshot);
}

static int finish(struct rehearsal *steps, const struct ts_error *cause, struct ts_error *error)
{
	struct drill *d = container_of(steps, struct drill, steps);

	d->repeats = cause != NULL && d->may_repeat && has_lost_origin(d, cause);
	if (d->repeats || d->request->dry_run || !d->has_origin)
		return 0;
	record(d->request, cause == NULL, steps);
	if (!d->keep)
		return recovery_drill_cleanup(d->request);
	ctl_note("namespace %s is kept; to remove it, repeat the command with --cleanup",
		 d->request->plan.mapping.namespace);
	return 0;
}

int recovery_drill(struct recovery *r, const char *check, bool keep)
{
	const struct rehearsal steps = {r->backup.location == NULL ? choose_origin : NULL, recover,
					run_check, read_copy, finish};

	r->plan.mapping.drill = true;
	for (int attempt = 1;; attempt++) {
		struct drill d = {steps, r, check, keep, attempt < ATTEMPTS_MAX};
		int rc;

		if ((!r->dry_run && recovery_drill_cleanup(r) < 0) || check_namespace(r) < 0)
			return -1;
		rc = rehearsal_run(&d.steps, &failure);
		if (!d.repeats)
			return rc;
		ctl_note("%s: its standby has a newer recovery point; starting again",
			 r->namespace);
	}
}
