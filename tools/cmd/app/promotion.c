/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The storage half of a failover.
 *
 * The engine decides what is safe.  We choose the mildest request that can work: none if the quorum
 * has promoted the site, a switchover if the primary is alive, and otherwise a failover that carries
 * only what the user has accepted.
 */
#include "tools/cmd/app/promotion.h"

#define SWITCH_MS 60000u

static bool is_lossless(const struct app_group *g, const Adm__Group *status)
{
	return g->served || status->demoted || ts_group_has_in_sync(status, g->home->name);
}

json_t *promotion_loss(struct app_group *g)
{
	const Adm__Group *status = group_status(g, g->home);
	const char *snapshot = NULL;
	const Adm__Peer *primary;
	int64_t point_s;

	/* Only the promotion itself proves that a site which believes it is in sync really is. */
	if (status != NULL && !g->served && !status->demoted && is_lossless(g, status) &&
	    group_await(g, NULL, TAKEOVER_MS) < 0)
		status = group_status(g, g->home);
	if (status == NULL)
		return NULL;
	if (g->served || status->demoted)
		return PACK("{sb sn sn sn}", "possible", false, "recovery_point", "age_seconds",
			    "snapshot");
	primary = ts_group_peer_named(status, status->primary);
	point_s = (int64_t)(MAX(primary != NULL ? primary->recovery_time_ns : 0,
				status->newest_recoverable != NULL
					? status->newest_recoverable->time_ns
					: 0) /
			    SEC_NS);
	if (ts_group_mode(status) == TS_MODE_SNAPSHOT)
		snapshot = slots_newest_snapshot(g, g->home, true);
	if (snapshot != NULL)
		point_s = number_at(json_object_get(
					    group_list(g, g->home, ADM__OBJECT_KIND__SNAPSHOT),
					    snapshot),
				    "time_ns") /
			  (int64_t)SEC_NS;
	return PACK("{sb ss? so? ss?}", "possible", true, "recovery_point",
		    point_s != 0 ? time_of(point_s) : NULL, "age_seconds",
		    point_s != 0 ? json_integer(MAX(0, wall_s() - point_s)) : NULL, "snapshot",
		    snapshot);
}

const char *loss_text(const json_t *loss)
{
	const char *snapshot = text_at(loss, "snapshot");

	if (!json_is_true(at(loss, "possible")))
		return "none";
	if (!is_set(text_at(loss, "recovery_point")))
		return "unknown; the primary is unreachable";
	return format("all changes after %s (%lld s ago%s%s)", text_at(loss, "recovery_point"),
		      (long long)number_at(loss, "age_seconds"),
		      is_set(snapshot) ? ", snapshot " : "", snapshot);
}

static bool is_following(const Adm__Peer *peer)
{
	enum ts_peer_state state = ts_peer_state(peer);

	return state == TS_PEER_STREAMING || state == TS_PEER_WAITING ||
	       state == TS_PEER_CATCHING_UP || state == TS_PEER_RESYNCING;
}

int promotion_check_replica(struct app_group *g, const char *site)
{
	const Adm__Group *status = group_status(g, g->site);
	const Adm__Peer *peer = status != NULL ? ts_group_peer_named(status, site) : NULL;

	if (status == NULL)
		return -1;
	if (equal(status->primary, site) || ts_group_has_in_sync(status, site) ||
	    (peer != NULL && ts_peer_mode(peer) != TS_MODE_SYNC && is_following(peer)))
		return 0;
	return fail_hint(
		"busy",
		format("Wait until it has caught up, or leave the primary where it is with --site %s.",
		       status->primary),
		"cannot move group %s to site %s: that replica is %s", g->name, site,
		peer != NULL ? peer->state : "not configured");
}

int promotion_switch(struct app_group *g, const char *site, uint32_t wait_ms)
{
	struct backoff backoff = {deadline_after(wait_ms)};
	Adm__Request *request =
		REQUEST_OF(SWITCHOVER, switchover, .group = g->name, .site = (char *)site);

	request->timeout_ms = wait_ms;
	cluster_progress(g->cluster, format("making site %s the primary", site));
	/* The request of an interrupted command may still be running. */
	do {
		const Adm__Group *status = group_refresh(g) == 0 ? group_status(g, g->site) : NULL;
		struct storage_site *primary = g->site;

		if (status == NULL)
			return -1;
		for (size_t i = 0; i < g->cluster->site_count; i++)
			if (equal(g->cluster->sites[i].name, status->primary) &&
			    equal(g->cluster->sites[i].pool, g->site->pool))
				primary = &g->cluster->sites[i];
		if (equal(status->primary, site) || site_ask(primary, request) != NULL)
			return 0;
	} while (is_among(failure.code, "busy suspended not_primary") && backoff_wait(&backoff));
	return -1;
}

static int force(struct app_group *g, enum ts_promotion step, Adm__Failover *m)
{
	cluster_progress(g->cluster, format("promoting site %s", g->home->name));
	m->group = g->name;
	m->site = (char *)g->home->name;
	m->reason = format("failover of application %s to cluster %s",
			   group_label(g, APP_NAMESPACE), g->cluster->name);
	if ((step == TS_PROMOTION_PROMOTE &&
	     ASK(g->home, PROMOTE, promote, .group = g->name, .fenced = m->fenced,
		 .n_fenced = m->n_fenced) != NULL) ||
	    site_ask(g->home, REQUEST(FAILOVER, failover, m)) != NULL || failed_with("busy"))
		return 0;
	if (failed_with("permission"))
		COPY(failure.hint,
		     "Pass a certificate with the admin role in --admin-cert and --admin-key. The command then names the options that accept the loss.");
	return -1;
}

int promotion_run(struct app_group *g, Adm__Failover consent)
{
	struct storage_site *home = g->home;
	uint32_t wait_ms = MIN(SWITCH_MS, g->cluster->wait_ms);
	const Adm__Group *status = group_status(g, g->served ? g->site : home);
	enum ts_promotion step;

	if (status == NULL)
		return -1;
	step = ts_promotion_choose(status, g->served, home->name);
	if (step == TS_PROMOTION_NONE)
		return 0;
	if (step != TS_PROMOTION_SWITCHOVER)
		return force(g, step, &consent) < 0 ? -1 : group_await(g, home, wait_ms);
	if (promotion_check_replica(g, home->name) == 0 &&
	    promotion_switch(g, home->name, wait_ms) == 0)
		return group_await(g, home, wait_ms);
	/* The application can run with a distant primary, which is better than not at all. */
	ctl_note("the primary stays at site %s: %s", g->site->name, failure.message);
	return group_await(g, NULL, wait_ms);
}

int holders_revoke(struct app_group *g, bool local)
{
	SCOPE;
	json_t *volumes = group_list(g, g->site, ADM__OBJECT_KIND__VOLUME);

	if (volumes == NULL || group_confirm(g) < 0)
		return -1;
	FOR_KEYS(name, volumes) {
		json_t *holders = json_object_get(json_object_get(volumes, name), "holders");

		FOR_KEYS(node, holders) {
			if (equal(strchrnul(node, '@'), format("@%s", g->cluster->name)) == local &&
			    group_release(g, name, node) < 0)
				return -1;
		}
	}
	return 0;
}
