/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The storage half of a move between paired clusters.
 *
 * Each cluster has its own pool and its own group (proto/standby.md).  A standby has the owner's labels and
 * captured objects, so once it is writable, the recovery continues as after the promotion of a replica.
 * The sites do the work, and we need no access to the bucket.
 */
#include "tools/app/pairing.h"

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

json_t *pairing_loss(const struct app_group *g)
{
	struct standby s = open_standby(g);

	return PACK("{sb ss sI ss}", "possible", !equal(s.state.owner, s.state.cluster),
		    "recovery_point", time_of(s.state.point_s), "age_seconds",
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

int pairing_take_over(struct app_group *g, const Adm__Failover *consent)
{
	struct standby_request request = {STANDBY_FAILOVER};
	struct standby s = open_standby(g);

	for (size_t i = 0; consent->accept_unknown && i < consent->n_fenced; i++)
		if (equal(consent->fenced[i], s.state.owner))
			COPY(request.fenced, s.state.owner);
	if (is_set(request.fenced))
		return ask(g, request, "taking over the standby group");
	if (pairing_run(g, STANDBY_PROMOTE, "promoting the standby group") == 0)
		return 0;
	return failed_with("refused") ? standby_demand_consent(&s, &failure) : -1;
}
