/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The storage half of a move between paired clusters.
 *
 * Each cluster has its own pool and its own group (proto/standby.md).  A standby has the owner's labels and
 * captured objects, so once it is writable, the recovery continues as after the promotion of a replica.
 * The sites do the work, and we need no access to the bucket.
 */
#include "tools/cmd/app/pairing.h"

static struct standby open_standby(const struct app_group *g)
{
	return (struct standby){
		g->site->bulk, g->name,
		standby_state_of(g->labels, text_at(group_record(g, STANDBY_STATE), "id")),
		copy_of(g->labels)};
}

bool pairing_exists(const struct app_group *g)
{
	return has_key(g->labels, STANDBY_STATE);
}

bool pairing_is_standby(const struct app_group *g)
{
	return has_key(g->labels, STANDBY_LOCK);
}

struct standby_state pairing_state(const struct app_group *g)
{
	return open_standby(g).state;
}

const char *pairing_default_target(struct storage_site *site)
{
	const Adm__Response *r =
		ASK(site, SETTING_LIST, setting_list, .name = (char *)STANDBY_SETTING);

	for (size_t i = 0; r != NULL && r->body_case == ADM__RESPONSE__BODY_SETTINGS &&
			   i < r->settings->n_settings;
	     i++)
		if (r->settings->settings[i]->n_fields != 0)
			return r->settings->settings[i]->name + strlen(STANDBY_SETTING);
	return "";
}

json_t *pairing_loss(const struct app_group *g)
{
	struct standby s = open_standby(g);
	/* The owner of this cluster's name is then the lost one, and has released nothing. */
	bool is_rebuilt = has_key(g->labels, STANDBY_FOLLOW) && !is_set(s.state.kept);

	return PACK("{sb ss sI ss}", "possible",
		    !equal(s.state.owner, s.state.cluster) || is_rebuilt, "recovery_point",
		    time_of(s.state.point_s), "age_seconds",
		    (json_int_t)MAX(0, wall_s() - s.state.point_s), "snapshot", s.state.snapshot);
}

static int ask(struct app_group *g, struct standby_request request, const char *step)
{
	struct standby s;

	cluster_progress(g->cluster, step);
	if (group_await(g, NULL, TAKEOVER_MS) < 0)
		return -1;
	s = open_standby(g);
	if (standby_ask(&s, request, g->cluster->wait_ms, &failure) == 0)
		return group_await(g, NULL, TAKEOVER_MS);
	if (failed_with("permission") && failure.detail != NULL)
		COPY(failure.hint,
		     "Pass a certificate with the admin role in --admin-cert and --admin-key.");
	return fail_hint(failure.code, failure.hint, "cannot move group %s: in cluster %s, %s",
			 g->name, g->cluster->name, failure.message);
}

int pairing_run(struct app_group *g, enum standby_action action, const char *step)
{
	return ask(g, (struct standby_request){action}, step);
}

/* The sites report a lost target with the codes of its storage, so only other causes can be ruled out. */
static int advise_without_target(const struct standby_state *state)
{
	if (is_among(failure.code, "refused stale") ||
	    (failed_with("permission") && is_set(failure.hint)))
		return -1;
	return fail_hint(
		failure.code,
		format("If target %s is lost, make sure that no client can write in cluster %s, then repeat the command with --without-target --fenced %s --accept-loss unknown.",
		       state->target, state->owner, state->owner),
		"%s", failure.message);
}

static int unpair(struct app_group *g, struct standby *s, struct standby_request request)
{
	/* Ending the pairing would delete the unfinished first copy. */
	if (s->state.role == STANDBY_FOLLOWER && !is_set(s->state.snapshot))
		return fail("refused", "cannot take over %s: it has not applied a backup yet",
			    g->name);
	if (!is_set(request.fenced))
		return standby_demand_consent(s, &failure);
	request.action = STANDBY_DISABLE;
	if (ask(g, request, "unpairing the standby group") < 0)
		return -1;
	ctl_note(
		"group %s is no longer paired, so nothing stops cluster %s from writing; keep it fenced",
		g->name, s->state.owner);
	return 0;
}

int pairing_take_over(struct app_group *g, const Adm__Failover *consent, bool without_target)
{
	struct standby_request request = {STANDBY_FAILOVER};
	struct standby s = open_standby(g);

	for (size_t i = 0; consent->accept_unknown && i < consent->n_fenced; i++)
		if (equal(consent->fenced[i], s.state.owner))
			COPY(request.fenced, s.state.owner);
	if (without_target)
		return unpair(g, &s, request);
	if (is_set(request.fenced))
		return ask(g, request, "taking over the standby group") == 0
			       ? 0
			       : advise_without_target(&s.state);
	if (pairing_run(g, STANDBY_PROMOTE, "promoting the standby group") == 0)
		return 0;
	return failed_with("refused") ? standby_demand_consent(&s, &failure)
				      : advise_without_target(&s.state);
}
