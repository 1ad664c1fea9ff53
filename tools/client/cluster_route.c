/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Which site answers for a group, and where a request runs.
 *
 * The entry usually names the primary, so a lookup contacts two sites.  All sites are asked if that
 * primary does not serve the group, or if the entry has never heard of it, as with a local clone.
 * Of several reports the newest counts, and a copy that has left its group counts last.
 */
#include <poll.h>
#include <stdlib.h>
#include <string.h>

#include "engine/admin/command_table.h"
#include "tools/client/cluster.h"
#include "tools/client/request.h"

#define OPENING_POLL_MS 50

static bool is_replica(const Adm__Group *g)
{
	return !g->orphan && g->mode[0] != '\0';
}

static bool is_better(const struct ts_cluster_group *a, const struct ts_cluster_group *b)
{
	if (a->status == NULL || b->status == NULL)
		return a->status != NULL;
	if (is_replica(a->status) != is_replica(b->status))
		return is_replica(a->status);
	return ts_group_is_newer(a->status, a->site->name, b->status, b->site->name);
}

/* Returns the number of groups in the site's responses.  `ret` may be NULL. */
static size_t reports_of(struct ts_site *site, struct ts_cluster_group *ret, size_t capacity)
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

static int compare_groups(const void *a, const void *b)
{
	const struct ts_cluster_group *x = a, *y = b;
	int order = strcmp(x->name, y->name);

	if (order != 0 || x->status == NULL || y->status == NULL)
		return order != 0 ? order : (x->status == NULL) - (y->status == NULL);
	return strcmp(x->status->uuid, y->status->uuid);
}

/* Groups that are local to a site can share a name, and are then listed separately. */
static bool is_same_group(const struct ts_cluster_group *a, const struct ts_cluster_group *b)
{
	return strcmp(a->name, b->name) == 0 &&
	       (a->status == NULL || b->status == NULL || !is_replica(a->status) ||
		!is_replica(b->status) || strcmp(a->status->uuid, b->status->uuid) == 0);
}

/* The quorum's records, or NULL.  The site's responses and state stay as they are. */
static const Adm__ClusterReply *registered_groups(struct tsi_member *m)
{
	const struct ts_site before = m->site;
	size_t first = m->count - before.response_count;
	const Adm__ClusterReply *reply = NULL;

	if (before.response_count == 0)
		return NULL;
	if (tsi_member_ask(m, REQUEST_OF(CLUSTER, cluster, .no_wait = true)) &&
	    m->site.response_count == 1 &&
	    m->site.responses[0]->body_case == ADM__RESPONSE__BODY_CLUSTER)
		reply = m->site.responses[0]->cluster;
	m->site = before;
	m->site.responses = m->all + first;
	return reply;
}

static bool has_quorum(const struct ts_site *site)
{
	return site->response_count != 0 &&
	       site->responses[0]->body_case == ADM__RESPONSE__BODY_STATUS &&
	       ts_quorum_state(site->responses[0]->status->quorum) == TS_QUORUM_OK;
}

int ts_cluster_list(struct ts_cluster *cluster, struct ts_cluster_groups *ret,
		    struct ts_error *error)
{
	size_t failed = ts_cluster_ask(cluster, REQUEST_OF(STATUS, status)), total = 0, count = 0;
	struct tsi_member *informed = &cluster->members[0];
	const Adm__ClusterReply *registered;
	struct tsi_group_list *list;

	if (failed == cluster->count) {
		*error = informed->site.error;
		return -1;
	}
	for (struct tsi_member *m = cluster->members; m < cluster->members + cluster->count; m++) {
		total += reports_of(&m->site, NULL, 0);
		if (!has_quorum(&informed->site) && has_quorum(&m->site))
			informed = m;
	}
	registered = failed != 0 ? registered_groups(informed) : NULL;
	total += registered != NULL ? registered->n_groups : 0;
	list = calloc(1, sizeof(*list) + total * sizeof(list->items[0]));
	if (list == NULL)
		return tsi_fail(error, "no_memory", "", "cannot list the groups: out of memory");
	list->next = cluster->lists;
	cluster->lists = list;
	for (size_t i = 0; i < cluster->count; i++)
		count += reports_of(&cluster->members[i].site, list->items + count, total - count);
	for (size_t i = 0; registered != NULL && i < registered->n_groups; i++)
		list->items[count++].name = registered->groups[i]->name;
	qsort(list->items, count, sizeof(list->items[0]), compare_groups);
	*ret = (struct ts_cluster_groups){
		list->items, 0, failed == 0 || (registered != NULL && has_quorum(&informed->site))};
	for (const struct ts_cluster_group *g = list->items; g < list->items + count; g++) {
		if (ret->count == 0 || !is_same_group(&ret->items[ret->count - 1], g))
			ret->items[ret->count++] = *g;
		else if (is_better(g, &ret->items[ret->count - 1]) && is_replica(g->status))
			ret->items[ret->count - 1] = *g;
		else if (g->status == NULL && ret->items[ret->count - 1].status != NULL &&
			 ret->items[ret->count - 1].status->orphan)
			ret->items[ret->count - 1].status = NULL; /* only a former copy was found */
	}
	return 0;
}

struct ts_site *ts_cluster_select(struct ts_cluster *cluster, const char *name,
				  struct ts_error *error)
{
	struct ts_site *site = ts_cluster_site_named(cluster, name);

	if (site == NULL) {
		tsi_fail(error, "not_found", "'twinshore status --cluster' lists the sites.",
			 "the cluster has no site %s", name);
		return NULL;
	}
	if (tsi_member_connect((struct tsi_member *)site))
		return site;
	tsi_fail(error, site->error.code,
		 site->error.hint[0] != '\0'
			 ? site->error.hint
			 : "If that site is running, run the same command on its machine.",
		 "cannot reach site %s: %s", name, site->error.message);
	return NULL;
}

struct search {
	struct ts_cluster_group best;
	struct ts_site *primary;      /* as far as the answers tell */
	struct ts_site *namesakes[2]; /* that each serve a group of this name */
};

static bool serves(const Adm__Group *g)
{
	return ts_group_role(g) == TS_ROLE_PRIMARY && ts_group_is_available(g);
}

/* Takes a site's answer into account.  True if that site serves the group. */
static bool consider(struct search *s, struct tsi_member *m)
{
	struct ts_cluster_group report = {0};

	reports_of(&m->site, &report, 1);
	if (report.status == NULL) {
		if (m->primary[0] != '\0' &&
		    (s->best.status == NULL || !is_replica(s->best.status)))
			s->primary = ts_cluster_site_named(m->cluster, m->primary);
		return false;
	}
	if (s->best.status != NULL && serves(s->best.status) && serves(report.status) &&
	    !is_same_group(&report, &s->best)) {
		s->namesakes[0] = s->best.site;
		s->namesakes[1] = report.site;
	}
	if (!is_better(&report, &s->best))
		return false;
	s->best = report;
	if (is_replica(report.status))
		s->primary = ts_cluster_site_named(m->cluster, report.status->primary);
	return serves(report.status);
}

static struct search search(struct ts_cluster *cluster, const char *group)
{
	const Adm__Request *request = REQUEST_OF(STATUS, status, .group = (char *)group);
	struct tsi_member *m = &cluster->members[0];
	struct search s = {0};

	for (int hop = 0; hop < 2 && m != NULL && tsi_member_ask(m, request); hop++) {
		if (consider(&s, m))
			return s;
		m = (struct tsi_member *)s.primary;
	}
	ts_cluster_ask(cluster, request);
	s.best.status = NULL;
	for (size_t i = 0; i < cluster->count; i++)
		consider(&s, &cluster->members[i]);
	return s;
}

/* The quorum names a primary a moment before that site has opened the group. */
static bool is_opening(const struct search *s)
{
	return s->primary != NULL && !s->primary->failed &&
	       (s->best.status == NULL || s->best.site != s->primary ||
		ts_group_state(s->best.status) == TS_GROUP_STARTING);
}

struct ts_site *ts_cluster_locate(struct ts_cluster *cluster, const char *group,
				  struct ts_error *error)
{
	uint64_t deadline_ms = tsi_now_ms() + cluster->patience_ms;
	struct search s = search(cluster, group);

	while (is_opening(&s) && tsi_now_ms() < deadline_ms) {
		poll(NULL, 0, OPENING_POLL_MS);
		s = search(cluster, group);
	}
	if (s.namesakes[0] != NULL) {
		tsi_fail(error, "invalid", "Name the site with --on.",
			 "cannot choose a group: %s and %s each have one named %s",
			 s.namesakes[0]->name, s.namesakes[1]->name, group);
		return NULL;
	}
	if (s.best.status != NULL && (s.primary == NULL || is_replica(s.best.status)))
		return s.best.site;
	if (s.primary == NULL)
		tsi_fail(error, "not_found", "", "cannot find group %s at any site", group);
	else if (!s.primary->failed)
		return s.primary;
	else
		tsi_fail(error, s.primary->error.code, s.primary->error.hint,
			 "cannot reach %s, the primary of group %s: %s", s.primary->name, group,
			 s.primary->error.message);
	return NULL;
}

static const Adm__GroupCreate *creation_of(const Adm__Request *request)
{
	return admin_command_arguments(request)->descriptor == &adm__group_create__descriptor
		       ? request->group_create
		       : NULL;
}

/* The site that the request itself names as the place to run, or "". */
static const char *named_site(const Adm__Request *request)
{
	if (request->command_case == ADM__REQUEST__COMMAND_FAILOVER)
		return request->failover->site;
	if (request->command_case == ADM__REQUEST__COMMAND_SITE_MODE)
		return request->site_mode->site;
	return creation_of(request) != NULL ? creation_of(request)->primary_site : "";
}

/* Whether the request would make the site both the primary and its own replica. */
static bool names_as_replica(const Adm__GroupCreate *m, const struct ts_site *site)
{
	return m != NULL && m->near[0] == '\0' &&
	       (strcmp(m->sync_site, site->name) == 0 || strcmp(m->async_site, site->name) == 0);
}

/* These go through the quorum, and must work while the group's sites are down. */
static bool runs_anywhere(const Adm__Request *request)
{
	return request->command_case == ADM__REQUEST__COMMAND_GROUP_MOVE ||
	       request->command_case == ADM__REQUEST__COMMAND_GROUP_ABSENT ||
	       request->command_case == ADM__REQUEST__COMMAND_GROUP_DELETE_LOST;
}

static bool entry_has_group(struct ts_cluster *cluster, const char *group)
{
	return tsi_member_ask(&cluster->members[0],
			      REQUEST_OF(STATUS, status, .group = (char *)group)) &&
	       cluster->members[0].site.response_count != 0;
}

/* A site cannot take itself out of the cluster or the quorum. */
static bool is_about(const Adm__Request *request, const struct ts_site *site)
{
	if (request->command_case == ADM__REQUEST__COMMAND_SITE_REMOVE)
		return strcmp(request->site_remove->name, site->name) == 0;
	return request->command_case == ADM__REQUEST__COMMAND_QUORUM_CHANGE &&
	       strcmp(request->quorum_change->name, site->name) == 0;
}

static bool needs_voter(const Adm__Request *request)
{
	return request->command_case == ADM__REQUEST__COMMAND_QUORUM_CHANGE &&
	       strcmp(request->quorum_change->what, "recover") != 0;
}

static bool has_vote(const struct ts_site *site)
{
	const Adm__Quorum *quorum = site->responses[0]->status->quorum;

	for (size_t i = 0; i < quorum->n_members; i++)
		if (strcmp(quorum->members[i]->name, site->name) == 0)
			return true;
	return false;
}

/* A site with a quorum that the request is not about, preferably a voter; otherwise the entry. */
static struct ts_site *site_for_membership(struct ts_cluster *cluster, const Adm__Request *request)
{
	struct ts_site *site, *found = NULL;

	ts_cluster_ask(cluster, REQUEST_OF(STATUS, status));
	for (size_t i = 0; (site = ts_cluster_site(cluster, i)) != NULL; i++)
		if (has_quorum(site) && !is_about(request, site) &&
		    (found == NULL || (!has_vote(found) && has_vote(site))))
			found = site;
	return found != NULL ? found : &cluster->members[0].site;
}

/* An entry that was chosen freely gives way when it has failed. */
static struct ts_site *usable_entry(struct ts_cluster *cluster)
{
	for (size_t i = 0; cluster->several_addresses && i < cluster->count; i++)
		if (tsi_member_connect(&cluster->members[i]))
			return &cluster->members[i].site;
	return &cluster->members[0].site;
}

bool ts_cluster_reroute(struct ts_cluster *cluster, const char *address,
			const Adm__Request *request, const struct ts_error *error)
{
	const struct admin_command *command = admin_command_find(request);
	struct ts_site *site;

	if (!cluster->several_addresses || command == NULL || command->role != ADMIN_ROLE_VIEWER ||
	    !(ts_error_is(error, "canceled") || ts_error_is(error, "closed") ||
	      ts_error_is(error, "unreachable")))
		return false;
	for (size_t i = 0; (site = ts_cluster_site(cluster, i)) != NULL; i++) {
		if (site->failed || strcmp(site->admin, address) != 0)
			continue;
		site->failed = true;
		site->error = *error;
		site->error.detail = NULL;
		return true;
	}
	return false;
}

struct ts_site *ts_cluster_route(struct ts_cluster *cluster, const Adm__Request *request,
				 struct ts_error *error)
{
	const struct admin_command *command = admin_command_find(request);
	struct ts_site *entry = usable_entry(cluster), *site;
	const char *group;

	if (command == NULL || runs_anywhere(request))
		return entry;
	if (is_about(request, entry) || needs_voter(request))
		return site_for_membership(cluster, request);
	if (named_site(request)[0] != '\0')
		return ts_cluster_select(cluster, named_site(request), error);
	if (cluster->several_addresses && names_as_replica(creation_of(request), entry)) {
		tsi_fail(error, "usage", "Name it with --primary, or use --copies.",
			 "cannot choose the primary of group %s", request->group_create->name);
		return NULL;
	}
	group = creation_of(request) != NULL ? creation_of(request)->near
					     : admin_command_group(command, request);
	if (request->command_case == ADM__REQUEST__COMMAND_SCRUB && group[0] != '\0') {
		if (!cluster->several_addresses && entry_has_group(cluster, group))
			return entry;
	} else if (admin_command_is_local(command, request)) {
		if (!cluster->several_addresses)
			return entry;
		tsi_fail_ambiguous(error, command->name);
		return NULL;
	}
	if (group[0] == '\0')
		return entry;
	site = ts_cluster_locate(cluster, group, error);
	for (size_t i = 0; site == NULL && i < cluster->count; i++)
		if (request->command_case == ADM__REQUEST__COMMAND_EXPLAIN &&
		    reports_of(&cluster->members[i].site, NULL, 0) != 0)
			entry = &cluster->members[i].site; /* it has a former copy */
	/* The daemon words the error for an unknown group, and explains one that is out of reach. */
	return site == NULL && (ts_error_is(error, "not_found") ||
				request->command_case == ADM__REQUEST__COMMAND_EXPLAIN)
		       ? entry
		       : site;
}
