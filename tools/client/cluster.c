/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The sites of a cluster, and queries to all of them.
 *
 * The caller's addresses are tried briefly at first, so that a dead one costs little, and then with
 * more patience.  The first site that answers is the entry, unless it lacks a quorum and another has
 * one.  Its Hello lists the rest.  When the handle is refreshed, those can take the entry's place.
 */
#include "tools/client/cluster.h"

#include <stdlib.h>
#include <string.h>

#include "tools/client/request.h"

#define FIRST_TRY_MS 400U

static enum ts_quorum_state reported_quorum(const struct ts_site *site)
{
	return site->response_count != 0 &&
			       site->responses[0]->body_case == ADM__RESPONSE__BODY_QUORUM
		       ? ts_quorum_state(site->responses[0]->quorum->quorum)
		       : TS_QUORUM_UNKNOWN;
}

/* A site without a quorum may know an old state of the cluster, and cannot change it. */
static bool is_current(struct tsi_site *s)
{
	enum ts_quorum_state state = TS_QUORUM_UNKNOWN;

	if (tsi_site_ask(s, REQUEST_OF(QUORUM, quorum)))
		state = reported_quorum(&s->info);
	s->info.response_count = 0;
	return state == TS_QUORUM_OK || state == TS_QUORUM_ALONE;
}

/* Of the failures among the given addresses, the first that says more than "unreachable" is reported. */
static struct tsi_site *try_entries(struct tsi_sites *t, bool given, uint32_t wait_ms,
				    struct ts_error *error)
{
	struct tsi_site *first = NULL;

	t->connect_ms = wait_ms;
	FOR_EACH_SITE(s, t) {
		if (tsi_site_is_given(s) != given || s->info.admin[0] == '\0')
			continue;
		s->info.failed = false;
		if (tsi_site_reach(s) && ((given && t->given == 1) || is_current(s)))
			return s;
		if (!s->info.failed)
			first = first != NULL ? first : s;
		else if (given && (s == t->sites || ts_error_is(error, "unreachable")))
			*error = s->info.error;
	}
	return first;
}

static struct tsi_site *find_entry(struct tsi_sites *t, struct ts_error *error)
{
	bool has_others = t->count > 1;
	struct tsi_site *entry = has_others ? try_entries(t, true, FIRST_TRY_MS, error) : NULL;

	if (entry == NULL)
		entry = try_entries(t, true, has_others ? t->patience_ms : t->options.timeout_ms,
				    error);
	if (entry == NULL)
		entry = try_entries(t, false, t->patience_ms, error);
	t->connect_ms = t->patience_ms;
	return entry;
}

/* Whether a further address of the caller may lead to a site that is otherwise out of reach. */
static bool is_worth_trying(struct tsi_site *given)
{
	struct tsi_sites *t = given->table;
	bool lacks_address = t->count <= t->given + 1;

	FOR_EACH_SITE(s, t)
		lacks_address |= tsi_site_is_distinct(s) && s->listed.name[0] != '\0' &&
				 s->info.admin[0] == '\0';
	return given->listed.name[0] == '\0' && (lacks_address || given->link.address.is_unix);
}

static void add_member(struct ts_cluster *cluster, struct tsi_site *s)
{
	if (s != NULL && cluster->count < CLUSTER_SITES_MAX &&
	    ts_cluster_site_named(cluster, s->listed.name) == NULL)
		cluster->members[cluster->count++] = s;
}

int ts_cluster_refresh(struct ts_cluster *cluster, struct ts_error *error)
{
	struct tsi_sites *t = &cluster->table;
	struct tsi_site *entry;

	ts_cluster_forget(cluster);
	FOR_EACH_SITE(s, t) {
		tsi_disconnect(&s->link);
		if (tsi_site_is_given(s))
			s->listed = (struct site_endpoints){0};
	}
	cluster->count = 0;
	entry = find_entry(t, error);
	if (entry == NULL)
		return -1;
	cluster->entry_is_arbitrary = t->given > 1 || !tsi_site_is_given(entry);
	tsi_sites_learn(entry, true);
	FOR_EACH_SITE(s, t) {
		s->info.failed = false;
		if (tsi_site_is_given(s) && is_worth_trying(s))
			(void)tsi_site_reach(s);
		tsi_sites_learn(s, false);
	}
	add_member(cluster, tsi_site_named(t, entry->listed.name));
	for (uint32_t i = 0; i < t->count; i++) /* the listed sites first, in their order */
		add_member(cluster,
			   tsi_site_named(t, t->sites[(t->given + i) % t->count].listed.name));
	return 0;
}

int ts_cluster_open(const struct ts_options *options, struct ts_cluster **ret,
		    struct ts_error *error)
{
	struct ts_cluster *cluster = calloc(1, sizeof(*cluster));

	*ret = NULL;
	if (cluster == NULL)
		return tsi_fail(error, "no_memory", "", "cannot create a client: out of memory");
	cluster->table.follow = cluster->table.from_sockets = cluster->table.whole_cluster = true;
	if (tsi_sites_open(&cluster->table, options, error) < 0 ||
	    ts_cluster_refresh(cluster, error) < 0) {
		ts_cluster_close(cluster);
		return -1;
	}
	*ret = cluster;
	return 0;
}

void ts_cluster_forget(struct ts_cluster *cluster)
{
	tsi_sites_forget(&cluster->table);
	while (cluster->lists != NULL) {
		struct tsi_group_list *list = cluster->lists;

		cluster->lists = list->next;
		free(list);
	}
}

void ts_cluster_close(struct ts_cluster *cluster)
{
	if (cluster == NULL)
		return;
	ts_cluster_forget(cluster);
	tsi_sites_close(&cluster->table);
	free(cluster);
}

struct ts_site *ts_cluster_site(struct ts_cluster *cluster, size_t index)
{
	return index < cluster->count ? &cluster->members[index]->info : NULL;
}

struct ts_site *ts_cluster_site_named(struct ts_cluster *cluster, const char *name)
{
	for (size_t i = 0; i < cluster->count; i++)
		if (strcmp(cluster->members[i]->listed.name, name) == 0)
			return &cluster->members[i]->info;
	return NULL;
}

size_t ts_cluster_ask(struct ts_cluster *cluster, const Adm__Request *request)
{
	size_t failed = 0;

	for (size_t i = 0; i < cluster->count; i++)
		if (cluster->members[i]->info.request == NULL)
			cluster->members[i]->info.request = request;
	tsi_sites_ask(&cluster->table);
	for (size_t i = 0; i < cluster->count; i++)
		failed += cluster->members[i]->info.failed;
	return failed;
}

/* A site that was just cut off or removed still reports a quorum, so find_entry can have chosen it. */
bool ts_cluster_replace_entry(struct ts_cluster *cluster, const char *name)
{
	if (!cluster->entry_is_arbitrary)
		return false;
	ts_cluster_ask(cluster, REQUEST_OF(QUORUM, quorum));
	for (size_t i = 0; i < cluster->count; i++) {
		struct tsi_site *m = cluster->members[i];

		if (m->info.failed || strcmp(m->listed.name, name) == 0 ||
		    reported_quorum(&m->info) != TS_QUORUM_OK)
			continue;
		cluster->members[i] = cluster->members[0];
		cluster->members[0] = m;
		return true;
	}
	return false;
}

static int compare_groups(const void *a, const void *b)
{
	const struct ts_cluster_group *x = a, *y = b;
	int order = strcmp(x->name, y->name);

	if (order != 0 || x->status == NULL || y->status == NULL)
		return order != 0 ? order : (x->status == NULL) - (y->status == NULL);
	return strcmp(x->status->uuid, y->status->uuid);
}

/* The quorum's records, or NULL.  The site's responses and state stay as they are. */
static const Adm__ClusterReply *registered_groups(struct tsi_site *m)
{
	const struct ts_site before = m->info;
	size_t first = m->count - before.response_count;
	const Adm__ClusterReply *reply = NULL;

	if (before.response_count == 0)
		return NULL;
	if (tsi_site_ask(m, REQUEST_OF(CLUSTER, cluster, .no_wait = true)) &&
	    m->info.response_count == 1 &&
	    m->info.responses[0]->body_case == ADM__RESPONSE__BODY_CLUSTER)
		reply = m->info.responses[0]->cluster;
	m->info = before;
	m->info.responses = m->all + first;
	return reply;
}

int ts_cluster_list(struct ts_cluster *cluster, struct ts_cluster_groups *ret,
		    struct ts_error *error)
{
	size_t failed = ts_cluster_ask(cluster, REQUEST_OF(STATUS, status)), total = 0, count = 0;
	struct tsi_site *informed = cluster->members[0];
	const Adm__ClusterReply *registered;
	struct tsi_group_list *list;

	if (failed == cluster->count) {
		*error = informed->info.error;
		return -1;
	}
	for (size_t i = 0; i < cluster->count; i++) {
		struct tsi_site *m = cluster->members[i];

		total += tsi_reports_of(&m->info, NULL, 0);
		if (!tsi_has_quorum(&informed->info) && tsi_has_quorum(&m->info))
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
		count += tsi_reports_of(&cluster->members[i]->info, list->items + count,
					total - count);
	for (size_t i = 0; registered != NULL && i < registered->n_groups; i++)
		list->items[count++].name = registered->groups[i]->name;
	qsort(list->items, count, sizeof(list->items[0]), compare_groups);
	*ret = (struct ts_cluster_groups){
		list->items, 0,
		failed == 0 || (registered != NULL && tsi_has_quorum(&informed->info))};
	for (const struct ts_cluster_group *g = list->items; g < list->items + count; g++) {
		if (ret->count == 0 || !tsi_is_same_group(&ret->items[ret->count - 1], g))
			ret->items[ret->count++] = *g;
		else if (tsi_is_better(g, &ret->items[ret->count - 1]) && tsi_is_replica(g->status))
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
	if (tsi_site_reach((struct tsi_site *)site)) {
		tsi_sites_learn((struct tsi_site *)site, false);
		return site;
	}
	tsi_fail(error, site->error.code,
		 site->error.hint[0] != '\0'
			 ? site->error.hint
			 : "If that site is running, run the same command on its machine.",
		 "cannot reach site %s: %s", name, site->error.message);
	return NULL;
}

int ts_cluster_connect(const struct ts_cluster *cluster, const struct ts_site *site,
		       struct ts_client **ret, struct ts_error *error)
{
	struct ts_options options = cluster->table.options;

	options.addresses = site->admin;
	if (ts_open(&options, ret, error) < 0)
		return -1;
	tsi_client_start_routed(*ret, &cluster->table);
	return 0;
}
