/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Failover and relocation: moving an application with its group.
 *
 * A relocation is a failover after an orderly stop.  It freezes the capture, stops the source, and
 * hands over the primary role.  Until the owner changes, a failover at the source reverts it.  A release
 * is its first half alone, for clusters that have no credentials for each other; a failover completes it.
 */
#include "tools/cmd/app/archive.h"
#include "tools/cmd/app/pairing.h"
#include "tools/cmd/app/preflight.h"
#include "tools/cmd/app/status.h"
#include "tools/cmd/app/waiting.h"

/* Check what can be checked before the group is promoted. */
static int preview(struct recovery *r, struct app_group *g)
{
	struct storage_site *site = g->served ? g->site : g->home;
	const char *key = text_at(group_record(g, APP_CAPTURE), "key");
	json_t *capture = slots_read_newest(g, site, r->keys);

	if (capture != NULL)
		return recovery_plan(r, capture, group_list(g, site, ADM__OBJECT_KIND__VOLUME));
	/* A replica can lack the snapshot, for example just after a resync. */
	return !g->served && failed_with("not_found") && is_set(key) &&
			       key_with_id(r->keys, key) != NULL
		       ? 0
		       : -1;
}

static int take_over(struct recovery *r)
{
	struct app_group *g = r->plan.group;

	if (recovery_replan(r) < 0)
		return -1;
	/* Pods from an earlier stay must be gone before this cluster can publish again. */
	if (!(group_is_ours(g) && equal(group_label(g, APP_PHASE), PHASE_RESTORING)) &&
	    (workloads_stop(&r->plan) < 0 || holders_revoke(g, true) < 0 ||
	     recovery_claim(r, PHASE_RESTORING, PACK("{}")) < 0))
		return -1;
	if (g->was_paired)
		recovery_add_replicas(r);
	return recovery_complete(r);
}

/* Synchronous replication does not cover changes that the lost cluster had not captured. */
static void announce_capture_age(struct recovery *r)
{
	const struct app_group *g = r->plan.group;

	if (group_is_ours(g) || !has_key(g->labels, APP_CHECKED))
		return;
	set_text(r->report, "checked", time_of(group_number(g, APP_CHECKED)));
	ctl_note("%s: changes to objects after %s are not recovered", r->namespace,
		 text_at(r->report, "checked"));
	if (!has_key(g->labels, APP_ERROR))
		return;
	set_text(r->report, "capture_error", group_label(g, APP_ERROR));
	ctl_note("%s: its last capture failed: %s", r->namespace, group_label(g, APP_ERROR));
}

static void announce_obstacles(struct recovery *r)
{
	const struct app_group *g = r->plan.group;

	if (has_key(g->labels, APP_DELETED))
		ctl_note("%s: its namespace was deleted in cluster %s at %s", r->namespace,
			 group_label(g, OWNER), time_of(group_number(g, APP_DELETED)));
	if (!pairing_is_standby(g) || !has_key(g->labels, STANDBY_ERROR) || r->without_target)
		return;
	set_text(r->report, "standby_error", group_label(g, STANDBY_ERROR));
	ctl_note("%s: its standby is failing: %s; if the target is lost, add --without-target",
		 r->namespace, group_label(g, STANDBY_ERROR));
}

/* A dry run may use a lesser certificate than the failover will, so this is no error. */
static void announce_missing_role(struct recovery *r)
{
	Adm__Request *request = REQUEST_OF(PING, ping);

	request->require_admin = true;
	if (site_ask(r->plan.group->home, request) != NULL || !failed_with("permission"))
		return;
	set_at(r->report, "needs_admin", json_true());
	ctl_note("%s: accepting this loss needs a certificate with the admin role", r->namespace);
}

static json_t *expected_loss(struct app_group *g)
{
	return pairing_is_standby(g) ? pairing_loss(g) : promotion_loss(g);
}

int recovery_failover(struct recovery *r)
{
	struct app_group *g = recovery_find(r);
	int admitted = g != NULL ? recovery_admit(r, g, PHASE_RESTORING, group_is_ours(g)) : -1;
	json_t *loss = admitted > 0 ? expected_loss(g) : NULL;
	int complete = loss != NULL ? recovery_is_complete(g) : -1;

	if (complete < 0)
		return admitted == 0 ? 0 : -1;
	recovery_target(r, g);
	json_object_set(r->report, "loss", loss);
	if (complete)
		return recovery_confirm(r);
	if (preview(r, g) < 0 || (r->dry_run && preflight_space(r, g->home, 0) < 0))
		return -1;
	recovery_announce(r, loss);
	announce_capture_age(r);
	if (pairing_is_standby(g) && json_is_true(at(loss, "possible")))
		json_object_set(r->report, "fence", PACK("[s]", pairing_state(g).owner));
	announce_obstacles(r);
	if (r->dry_run && json_is_true(at(loss, "possible")))
		announce_missing_role(r);
	if (r->dry_run)
		return 0;
	if (survey_reserve(g->cluster, r->namespace, false) < 0)
		return -1;
	if (pairing_is_standby(g))
		return pairing_take_over(g, &r->consent, r->without_target) < 0 ? -1 : take_over(r);
	if (r->heartbeat == NULL && promotion_run(g, r->consent) < 0) {
		r->refusal = failure.detail != NULL ? failure.detail->loss : NULL;
		return -1;
	}
	return take_over(r);
}

static int pending_holders(struct plan *p, json_t *texts)
{
	json_t *volumes = group_list(p->group, p->group->site, ADM__OBJECT_KIND__VOLUME);

	FOR_KEYS(name, volumes) {
		const char *node = text_at(json_object_get(volumes, name), "holder");

		if (is_set(node) && !equal(name, SLOTS_VOLUME))
			append_text(texts, format("%s holds volume %s", node, name));
	}
	return volumes != NULL ? 0 : -1;
}

/* The commit point of a release. */
static int mark_stopping(const struct recovery *r, struct app_group *source)
{
	json_t *labels = PACK("{}");

	if (!is_set(group_label(source, APP_PHASE)))
		set_text(labels, APP_PHASE, PHASE_STOPPING);
	if (r->once.id != NULL && !once_is_recorded(source->labels, r->once.id) &&
	    recovery_record(r, group_label(source, APP_MOVE), labels) < 0)
		return -1;
	return json_object_size(labels) > 0 ? group_change(source, labels, APP_RUNS) : 0;
}

static int stop_source(struct recovery *r, struct app_group *source)
{
	SCOPE;
	struct plan p = plan_new(source);
	json_t *capture;

	if (mark_stopping(r, source) < 0)
		return -1;
	capture = slots_read(source, source->site, "", r->keys);
	if (capture == NULL || plan_load(&p, capture) < 0 || workloads_stop(&p) < 0 ||
	    plan_await(&p, "the volumes to be released",
		       "'twinshore app failover' fences the nodes instead.", pending_holders) < 0 ||
	    group_confirm(source) < 0 || capture_finalize(source) < 0)
		return group_report(source, APP_ERROR, -1);
	return group_change(source, PACK("{ss}", APP_PHASE, PHASE_STOPPED), "");
}

/* Its labels name this cluster until a standby applies the next owner's first backup. */
static bool was_left_by_us(const struct app_group *g)
{
	return equal(group_label(g, OWNER), g->cluster->name) &&
	       (!pairing_is_standby(g) || equal(group_label(g, APP_PHASE), PHASE_STOPPED));
}

/* In a paired cluster, only a pairing or a replica takes an application to the other one. */
static int check_destination(const struct recovery *r, const struct app_group *g)
{
	const char *copy;

	if (pairing_state(g).role != STANDBY_UNPAIRED || !is_set(pairing_default_target(g->site)))
		return 0;
	copy = status_copy(g);
	if (copy == NULL)
		return -1;
	return equal(copy, "replica")
		       ? 0
		       : fail_hint(
				 "refused",
				 "Add a schedule that backs it up to the target of the pairing, and wait for its standby.",
				 "cannot release %s: no other cluster has a standby or a replica of group %s",
				 r->namespace, g->name);
}

static int check_release(struct recovery *r, struct app_group *g)
{
	json_t *capture;

	if (!was_left_by_us(g))
		return fail_hint("not_owner", "Select that cluster with --context.",
				 "cannot release %s from cluster %s: it belongs to cluster %s",
				 r->namespace, g->cluster->name,
				 pairing_is_standby(g) ? pairing_state(g).owner
						       : group_label(g, OWNER));
	if (is_among(group_label(g, APP_PHASE), PHASE_RESTORING " " PHASE_REVERTING))
		return fail_hint("busy", "Repeat the interrupted command first.",
				 "cannot release %s: it is still being restored", r->namespace);
	if (has_key(g->labels, APP_PHASE))
		return 0;
	if (has_key(g->labels, APP_DELETED))
		return fail_hint("not_found", "Recover it with 'twinshore app undelete' first.",
				 "cannot release %s: the protected namespace was deleted",
				 r->namespace);
	/* The application must not stop for a handover that cannot follow. */
	if (check_destination(r, g) < 0)
		return -1;
	if (pairing_exists(g) && r->dry_run && has_key(g->labels, STANDBY_ERROR))
		return fail("failed", "cannot release %s: its pairing is failing: %s", r->namespace,
			    group_label(g, STANDBY_ERROR));
	if (pairing_exists(g) && !r->dry_run &&
	    pairing_run(g, STANDBY_SYNC, "checking the pairing") < 0)
		return -1;
	if (!r->dry_run && capture_update(g) == NULL)
		return -1;
	capture = slots_read(g, g->site, "", r->keys);
	if (capture == NULL)
		return -1;
	return r->allow_partial
		       ? 0
		       : capture_check(capture,
				       "Pass --allow-partial to continue without these objects.");
}

int recovery_release(struct recovery *r)
{
	struct app_group *g = recovery_find(r);
	int admitted = g != NULL && group_await(g, NULL, TAKEOVER_MS) == 0
			       ? recovery_admit(r, g, PHASE_STOPPING " " PHASE_STOPPED,
						was_left_by_us(g) && has_key(g->labels, APP_PHASE))
			       : -1;
	bool stopped;

	if (admitted <= 0)
		return admitted;
	recovery_target(r, g);
	if (check_release(r, g) < 0)
		return -1;
	json_object_set(r->report, "loss", PACK("{sb}", "possible", false));
	if (r->dry_run)
		return 0;
	stopped = equal(group_label(g, APP_PHASE), PHASE_STOPPED);
	if ((stopped ? mark_stopping(r, g) : stop_source(r, g)) == 0 &&
	    (!pairing_exists(g) || !equal(pairing_state(g).owner, pairing_state(g).cluster) ||
	     pairing_run(g, STANDBY_RELEASE, "shipping the final backup") == 0))
		return 0;
	ctl_note(
		"%s may be stopped: repeat this command, or restart it with 'twinshore app failover'",
		r->namespace);
	return -1;
}

static struct app_group *open_source(struct recovery *r, const struct cluster_options *options)
{
	struct cluster *c = cluster_open(r->plan.cluster->ctl, options);
	struct app_group *g = c != NULL ? group_open(c, r->plan.group->name) : NULL;

	if (g == NULL && failed_with("unreachable"))
		COPY(failure.hint, "If the source cluster is lost, run 'twinshore app failover'.");
	if (g != NULL && !group_is_ours(g) && !pairing_is_standby(g))
		return fail_null("not_owner", "Check --from-context and --from-config.",
				 "cannot relocate %s from cluster %s: it runs in cluster %s",
				 r->namespace, c->name, group_label(g, OWNER));
	if (g != NULL && is_among(group_label(g, APP_PHASE), PHASE_RESTORING " " PHASE_REVERTING))
		return fail_null(
			"busy",
			"Repeat the interrupted command first, or run 'twinshore app failover'.",
			"cannot relocate %s: it is still being restored in cluster %s",
			r->namespace, c->name);
	return g;
}

static int plan_relocation(struct recovery *r, struct app_group *source)
{
	json_t *capture = slots_read(source, source->site, "", r->keys);

	if (capture == NULL)
		return -1;
	return recovery_plan(r, capture,
			     group_list(source, source->site, ADM__OBJECT_KIND__VOLUME));
}

static int check_relocation(struct recovery *r, struct app_group *source)
{
	if (group_await(source, NULL, TAKEOVER_MS) < 0 ||
	    (!pairing_is_standby(r->plan.group) &&
	     promotion_check_replica(source, r->plan.group->home->name) < 0))
		return -1;
	if (!r->dry_run && group_is_ours(source) && !is_set(group_label(source, APP_PHASE)) &&
	    capture_update(source) == NULL)
		return -1;
	if (plan_relocation(r, source) < 0)
		return -1;
	/* What controllers add to a new namespace may conflict, so the plan is made again. */
	if (!r->dry_run && plan_namespace(&r->plan) == NULL &&
	    (preflight_create_namespace(&r->plan) < 0 || plan_relocation(r, source) < 0))
		return -1;
	/* The application must not stop for a cluster that refuses it.  A dry run has just asked. */
	if (!r->dry_run && preflight_objects(r) < 0)
		return -1;
	return preflight_space(r, r->plan.group->home, 0);
}

static int hand_over(struct app_group *source, struct app_group *g)
{
	struct storage_site *home = g->home;

	if (pairing_is_standby(g))
		return pairing_run(source, STANDBY_RELEASE, "shipping the final backup") < 0
			       ? -1
			       : pairing_run(g, STANDBY_PROMOTE, "applying the final backup");
	return promotion_switch(source, home->name, g->cluster->wait_ms) < 0
		       ? -1
		       : group_await(g, home, g->cluster->wait_ms);
}

static bool has_arrived(const struct app_group *g)
{
	return g->served && !pairing_is_standby(g) &&
	       (group_is_ours(g) || ((g->site == g->home || pairing_exists(g)) &&
				     equal(group_label(g, APP_PHASE), PHASE_STOPPED)));
}

int recovery_relocate(struct recovery *r, const struct cluster_options *options)
{
	struct app_group *g = recovery_find(r), *source;
	struct storage_site *home;
	bool stopped;

	if (g == NULL)
		return -1;
	/* This shortens the outage, and proves that the standby works before the source is stopped. */
	if (pairing_exists(g) && !r->dry_run &&
	    pairing_run(g, STANDBY_SYNC, "applying the newest backup") < 0)
		return -1;
	if (has_arrived(g))
		return recovery_failover(r);
	home = g->home;
	if (!home->local && !pairing_is_standby(g) && g->cluster->options.site == NULL)
		return fail_hint(
			"unreachable",
			format("To use the data remotely, pass --site %s.", home->name),
			"cannot relocate %s: the local site of cluster %s is unreachable or has no replica",
			r->namespace, g->cluster->name);
	recovery_target(r, g);
	source = open_source(r, options);
	if (source == NULL)
		return -1;
	stopped = equal(group_label(source, APP_PHASE), PHASE_STOPPED);
	if ((!stopped || source->served) && check_relocation(r, source) < 0)
		return -1;
	recovery_announce(r, PACK("{sb}", "possible", false));
	if (r->dry_run)
		return 0;
	if ((!stopped && stop_source(r, source) < 0) || hand_over(source, g) < 0) {
		ctl_note(
			"%s may be stopped: repeat this command, or restart it with 'twinshore app failover' in cluster %s",
			r->namespace, source->cluster->name);
		return -1;
	}
	if (!equal(group_label(g, APP_PHASE), PHASE_STOPPED))
		return fail("stale", "cannot relocate %s: another command has restarted it",
			    r->namespace);
	return take_over(r);
}
