/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Which site answers for a group.  Every client asks this file.
 *
 * Of several reports, that of the newest epoch counts, and a copy that has left its group counts last.
 * The search runs in rounds, each of which asks the sites that the best report so far points to.
 *
 * A primary's own word is not enough: after a forced failover behind a broken link, it does not know
 * that it is deposed.  We therefore also ask its replicas, except those in sync, which would refuse its
 * changes themselves.  The search widens to all sites if none serves the group, or if such a replica is
 * silent and the primary has no quorum.  Any site can then show the primary to be deposed.  Once a
 * primary has answered, a silent site costs one brief wait, because a change may be urgent.
 */
#include "tools/lib/client/router.h"

#include <string.h>

#include "engine/base/assert.h"
#include "tools/lib/client/request.h"

#define SITE_LIST_MS 1000U /* an older list of sites is fetched again if it leads nowhere */

struct search {
	struct tsi_sites *table;
	const Adm__Request *request;
	struct tsi_location found;
	bool asked[TSI_SITES_MAX], due[TSI_SITES_MAX]; /* in any round; in the next one */
	bool pending;				       /* the next round has a site to ask */
	bool astray; /* a site that a report names is unknown, or does not answer */
};

bool tsi_is_replica(const Adm__Group *g)
{
	return !g->orphan && g->mode[0] != '\0';
}

bool tsi_has_quorum(const struct ts_site *site)
{
	return site->response_count != 0 &&
	       site->responses[0]->body_case == ADM__RESPONSE__BODY_STATUS &&
	       ts_quorum_state(site->responses[0]->status->quorum) == TS_QUORUM_OK;
}

static bool serves(const Adm__Group *g)
{
	return g != NULL && ts_group_role(g) == TS_ROLE_PRIMARY && ts_group_is_available(g);
}

/* Groups that are local to a site can share a name. */
bool tsi_is_same_group(const struct ts_cluster_group *a, const struct ts_cluster_group *b)
{
	return strcmp(a->name, b->name) == 0 &&
	       (a->status == NULL || b->status == NULL || !tsi_is_replica(a->status) ||
		!tsi_is_replica(b->status) || strcmp(a->status->uuid, b->status->uuid) == 0);
}

bool tsi_is_better(const struct ts_cluster_group *a, const struct ts_cluster_group *b)
{
	if (a->status == NULL || b->status == NULL)
		return a->status != NULL;
	if (tsi_is_replica(a->status) != tsi_is_replica(b->status))
		return tsi_is_replica(a->status);
	if (!tsi_is_same_group(a, b) && serves(a->status) != serves(b->status))
		return serves(a->status); /* the epochs of two groups say nothing */
	return ts_group_is_newer(a->status, a->site->name, b->status, b->site->name);
}

size_t tsi_reports_of(struct ts_site *site, struct ts_cluster_group *ret, size_t capacity)
{
	size_t count = 0;

	for (size_t i = 0; i < site->response_count; i++) {
		const Adm__Response *r = site->responses[i];

		for (size_t k = 0;
		     r->body_case == ADM__RESPONSE__BODY_STATUS && k < r->status->n_groups;
		     k++, count++)
			if (count < capacity)
				ret[count] = (struct ts_cluster_group){r->status->groups[k]->name,
								       r->status->groups[k], site};
	}
	return count;
}

static void want(struct search *s, struct tsi_site *site)
{
	if (s->asked[site - s->table->sites])
		return;
	s->asked[site - s->table->sites] = s->due[site - s->table->sites] = s->pending = true;
}

/* A given address that has not been contacted yet may be the way to that site. */
static void want_named(struct search *s, const char *name)
{
	struct tsi_site *named = tsi_site_named(s->table, name);

	if (name[0] == '\0')
		return;
	if (named != NULL)
		want(s, named);
	if (named != NULL && !named->info.failed)
		return;
	s->astray = true;
	FOR_EACH_SITE(site, s->table)
		if (tsi_site_is_given(site) && site->listed.name[0] == '\0' &&
		    !s->table->whole_cluster)
			want(s, site);
}

/* Sites without a replica know the group from the quorum, and so may know of a later primary than `g`. */
static struct tsi_succession find_successor(const struct search *s, const Adm__Group *g)
{
	struct tsi_succession newest = {0};

	FOR_EACH_SITE(site, s->table) {
		struct tsi_succession known = {0};
		struct ts_cluster_group report = {0};

		if (!s->asked[site - s->table->sites])
			continue;
		if (site->refusal != NULL && strcmp(site->refusal->group_uuid, g->uuid) == 0)
			known = (struct tsi_succession){site->refusal->primary,
							site->refusal->epoch};
		if (tsi_reports_of(&site->info, &report, 1) != 0 &&
		    strcmp(report.status->uuid, g->uuid) == 0)
			known = (struct tsi_succession){report.status->primary,
							report.status->epoch};
		if (known.epoch > g->epoch && known.epoch > newest.epoch &&
		    known.primary[0] != '\0')
			newest = known;
	}
	return newest.primary != NULL && strcmp(newest.primary, g->primary) != 0
		       ? newest
		       : (struct tsi_succession){0};
}

/* Returns the name of the primary, or "". */
static const char *weigh_answers(struct search *s)
{
	struct tsi_location *l = &s->found;
	const char *primary = "";

	*l = (struct tsi_location){0};
	FOR_EACH_SITE(site, s->table) {
		struct ts_cluster_group report = {0};

		if (!s->asked[site - s->table->sites])
			continue;
		if (site->info.failed)
			l->silent = site;
		if (site->refusal != NULL && site->refusal->primary[0] != '\0')
			primary = site->refusal->primary;
		if (tsi_reports_of(&site->info, &report, 1) == 0)
			continue;
		if (serves(l->best.status) && serves(report.status) &&
		    !tsi_is_same_group(&report, &l->best)) {
			l->namesakes[0] = l->best.site;
			l->namesakes[1] = report.site;
		}
		if (tsi_is_better(&report, &l->best))
			l->best = report;
	}
	if (l->best.status != NULL && tsi_is_replica(l->best.status))
		primary = l->best.status->primary;
	if (serves(l->best.status))
		l->successor = find_successor(s, l->best.status);
	if (l->successor.primary != NULL)
		primary = l->successor.primary;
	l->primary = tsi_site_named(s->table, primary);
	return primary;
}

static struct tsi_site *answering_site(const struct search *s)
{
	FOR_EACH_SITE(site, s->table)
		if (s->asked[site - s->table->sites] && !site->info.failed)
			return site;
	return NULL;
}

/* A handle does not wait for listed sites just to learn that a group does not exist. */
static void widen(struct search *s, bool exists)
{
	bool listed = s->table->whole_cluster || exists;

	FOR_EACH_SITE(site, s->table)
		if (tsi_site_is_given(site) &&
		    (!s->table->whole_cluster || site->listed.name[0] != '\0'))
			want(s, site);
	if (!listed && (s->pending || answering_site(s) != NULL))
		return;
	FOR_EACH_SITE(site, s->table)
		if (!tsi_site_is_given(site) && tsi_site_is_distinct(site))
			want(s, site);
}

static void plan_round(struct search *s)
{
	const char *primary = weigh_answers(s);
	const Adm__Group *g = s->found.best.status;

	s->astray = false;
	if (!serves(g) || s->found.successor.primary != NULL) {
		want_named(s, primary);
		if (!s->pending)
			widen(s, g != NULL || primary[0] != '\0');
		return;
	}
	for (size_t i = 0; i < g->n_peers; i++)
		if (!ts_group_has_in_sync(g, g->peers[i]->site) ||
		    ts_peer_state(g->peers[i]) != TS_PEER_STREAMING)
			want_named(s, g->peers[i]->site);
	if (s->astray && !s->pending && !tsi_has_quorum(s->found.best.site))
		widen(s, true);
}

/* A site may have joined or moved since the connections were opened.  True if the list is new. */
static bool renew_list(struct search *s)
{
	struct tsi_sites *t = s->table;
	struct tsi_site *site = answering_site(s);

	if (!s->astray || t->whole_cluster || site == NULL || !site->link.wants_sites ||
	    tsi_now_ms() < t->learned_ms + SITE_LIST_MS)
		return false;
	tsi_disconnect(&site->link);
	if (tsi_site_reach(site))
		tsi_sites_learn(site, true);
	FOR_EACH_SITE(moved, t)
		if (moved->info.failed && moved->retry_ms == 0)
			s->asked[moved - t->sites] = false;
	return true;
}

static void ask_site(struct tsi_site *site, void *search)
{
	const struct search *s = search;
	struct ts_cluster_group report = {0};

	tsi_site_ask(site, s->request);
	if (tsi_reports_of(&site->info, &report, 1) != 0 && serves(report.status) &&
	    s->found.successor.primary == NULL)
		tsi_sites_hurry(s->table, TSI_BRIEF_MS);
}

static void run_rounds(struct search *s)
{
	struct tsi_sites *t = s->table;

	while (s->pending) {
		bool is_served = serves(s->found.best.status) && s->found.successor.primary == NULL;

		tsi_sites_run(t, s->due, is_served ? TSI_BRIEF_MS : 0, ask_site, s);
		FOR_EACH_SITE(site, t)
			tsi_sites_learn(site, !t->whole_cluster);
		memset(s->due, 0, sizeof(s->due));
		s->pending = false;
		plan_round(s);
	}
}

struct tsi_location tsi_locate(struct tsi_sites *t, const char *group, struct tsi_site *first)
{
	struct search s = {t, REQUEST_OF(STATUS, status, .group = (char *)group)};

	FOR_EACH_SITE(site, t)
		if (first != NULL ? site == first : tsi_site_is_given(site))
			want(&s, site);
	run_rounds(&s);
	if (renew_list(&s)) {
		plan_round(&s);
		run_rounds(&s);
	}
	return s.found; /* NOLINT(clang-analyzer-core.StackAddressEscape): it holds no request */
}

struct tsi_site *tsi_location_site(const struct tsi_location *l)
{
	if (l->best.status != NULL && l->successor.primary == NULL &&
	    (l->primary == NULL || tsi_is_replica(l->best.status)))
		return (struct tsi_site *)l->best.site;
	return l->primary != NULL && !l->primary->info.failed ? l->primary : NULL;
}

int tsi_fail_primary(const struct tsi_location *l, const char *group, struct ts_error *error)
{
	const struct ts_site *primary = l->primary != NULL ? &l->primary->info : NULL;

	if (l->successor.primary != NULL)
		return tsi_fail(
			error, primary != NULL ? primary->error.code : "unreachable",
			"To act on the deposed copy, name its site with --on.",
			"cannot reach %s, the primary of group %s since epoch %llu, and %s is deposed: %s",
			l->successor.primary, group, (unsigned long long)l->successor.epoch,
			l->best.site->name,
			primary != NULL ? primary->error.message : "its address is not known");
	assert(primary != NULL);
	return tsi_fail(error, primary->error.code, primary->error.hint,
			"cannot reach %s, the primary of group %s: %s", primary->name, group,
			primary->error.message);
}

static bool is_readable(const Adm__Group *g)
{
	return g != NULL && g->mode[0] != '\0';
}

int ts_status_lookup(struct ts_client *client, const char *group, ts_status **ret,
		     struct ts_error *error)
{
	struct tsi_sites *t = tsi_client_sites(client);
	struct tsi_location l = tsi_locate(t, group, NULL);

	*ret = NULL;
	if (is_readable(l.best.status)) {
		Adm__Response *response = l.best.site->responses[0];

		*ret = response->status;
		response->body_case = ADM__RESPONSE__BODY__NOT_SET;
		response->status = NULL;
		return 0;
	}
	if (l.best.status != NULL && ts_group_state(l.best.status) == TS_GROUP_FAILED)
		return tsi_fail(error, "unavailable", "", "cannot read group %s at site %s: %s",
				group, l.best.site->name, l.best.status->reason);
	if (l.primary != NULL && l.primary->info.failed)
		return tsi_fail_primary(&l, group, error);
	if (l.silent == NULL)
		return tsi_fail(error, "not_found", "", "cannot find group %s at any site", group);
	*error = l.silent->info.error;
	FOR_EACH_SITE(site, t)
		error->incomplete |= site->count != 0 && !site->info.failed;
	return -1;
}
