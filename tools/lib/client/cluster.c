/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The sites of a cluster, and queries to all of them.
 *
 * The caller's addresses are tried briefly at first, so that a dead one costs little.  The first site
 * that has a quorum is the entry, and its Hello lists the members.  If there is none, a survey of all
 * known sites finds the entry.  A query to all sites, and any request that must not reach a former
 * member, begins with a survey too, which may replace the entry.
 */
#include "tools/lib/client/cluster.h"

#include <stdlib.h>
#include <string.h>

#include "tools/lib/client/request.h"
#include "tools/lib/client/survey.h"

#define FIRST_TRY_MS 400U

static enum ts_quorum_state reported_quorum(const struct ts_site *site)
{
	return site->response_count != 0 &&
			       site->responses[0]->body_case == ADM__RESPONSE__BODY_QUORUM
		       ? ts_quorum_state(site->responses[0]->quorum->quorum)
		       : TS_QUORUM_UNKNOWN;
}

/* Of the failures among the given addresses, the first that says more than "unreachable" is reported. */
static int fail_no_entry(const struct tsi_sites *t, struct ts_error *error)
{
	for (uint32_t i = 0; i < t->given; i++)
		if (i == 0 || ts_error_is(error, "unreachable"))
			*error = t->sites[i].info.error;
	return -1;
}

static bool is_only_given(const struct tsi_site *s)
{
	return s->table->given == 1 && tsi_site_is_given(s);
}

static bool is_own_socket(const struct tsi_site *s)
{
	return is_only_given(s) && s->link.address.is_unix;
}

/* A site without a quorum may know an old state of the cluster, and cannot change it. */
static struct tsi_site *try_given(struct ts_cluster *cluster)
{
	struct tsi_sites *t = &cluster->table;
	bool has_others = t->given > 1 || (t->count > 1 && !cluster->keep_entry);
	struct tsi_site *entry = NULL;

	t->connect_ms = has_others ? FIRST_TRY_MS : t->options.timeout_ms;
	for (struct tsi_site *s = t->sites; entry == NULL && s < t->sites + t->given; s++) {
		if (tsi_survey_site(s))
			entry = s->has_quorum || is_own_socket(s) ? s : NULL;
		else if (has_others)
			s->info.failed = false; /* it may just be slow */
	}
	t->connect_ms = t->patience_ms;
	return entry;
}

/* 0: it cannot be the entry.  The caller's only address is kept unless a quorum has removed its site. */
static int entry_rank(const struct tsi_site *s)
{
	const struct tsi_site *disowner;

	if (!tsi_site_has_answered(s))
		return 0;
	disowner = tsi_site_disowner(s);
	if (is_own_socket(s) ||
	    (is_only_given(s) && (s->table->pinned || disowner == NULL || !disowner->has_quorum)))
		return 5;
	return 1 + s->has_quorum + 2 * (disowner == NULL);
}

static struct tsi_site *best_entry(struct ts_cluster *cluster)
{
	struct tsi_site *best = cluster->count != 0 ? cluster->members[0] : cluster->table.sites;
	int best_rank = entry_rank(best);

	FOR_EACH_SITE(s, &cluster->table) {
		int rank = entry_rank(s);

		if (rank > best_rank) {
			best = s;
			best_rank = rank;
		}
	}
	return best_rank != 0 ? best : NULL;
}

/* Whether a further address of the caller may lead to a site that is otherwise out of reach. */
static bool is_worth_trying(struct tsi_site *given, const struct tsi_site *entry)
{
	bool lacks_address = entry->link.hello->n_sites <= 1;

	FOR_EACH_SITE(s, given->table)
		lacks_address |= tsi_site_is_distinct(s) && s->listed.name[0] != '\0' &&
				 s->info.admin[0] == '\0';
	return lacks_address || given->link.address.is_unix;
}

/* A given site that the entry does not list stays if it is on this machine, or is unrelated to the entry. */
static bool is_outsider(const struct tsi_site *given, const struct tsi_site *entry)
{
	const Adm__Hello *hello = entry->link.hello;

	if (given == entry || hello->n_sites == 0 || tsi_hello_lists(hello, given->listed.name))
		return false;
	return !tsi_site_has_answered(given) ||
	       (!given->link.address.is_unix &&
		(tsi_hello_lists(given->link.hello, entry->link.site) ||
		 (hello->n_sites > 1 && entry->has_quorum)));
}

static void reach_site(struct tsi_site *s, void *arg)
{
	(void)tsi_site_reach(s);
}

static void add_member(struct ts_cluster *cluster, struct tsi_site *s)
{
	if (s != NULL && cluster->count < CLUSTER_SITES_MAX &&
	    ts_cluster_site_named(cluster, s->listed.name) == NULL)
		cluster->members[cluster->count++] = s;
}

static void list_members(struct ts_cluster *cluster, struct tsi_site *entry)
{
	struct tsi_sites *t = &cluster->table;
	bool worth_trying[TSI_SITES_MAX] = {false};

	cluster->count = 0;
	cluster->entry_is_arbitrary = t->given > 1 || !tsi_site_is_given(entry);
	for (struct tsi_site *s = t->sites; s < t->sites + t->given; s++)
		if (tsi_site_has_answered(s))
			memcpy(s->listed.name, s->link.site, sizeof(s->listed.name));
	entry->link.hello_is_learned = false;
	tsi_sites_learn(entry, true);
	for (uint32_t i = 0; i < t->given; i++)
		worth_trying[i] =
			t->sites[i].listed.name[0] == '\0' && is_worth_trying(&t->sites[i], entry);
	tsi_sites_run(t, worth_trying, TSI_BRIEF_MS, reach_site, NULL);
	for (struct tsi_site *s = t->sites; s < t->sites + t->given; s++) {
		if (is_outsider(s, entry)) {
			s->listed = (struct site_endpoints){0};
			s->link.hello_is_learned = s->link.hello != NULL;
		} else if (!tsi_hello_lists(entry->link.hello, s->listed.name)) {
			s->link.hello_is_learned =
				false; /* it knows of sites that the entry does not */
		}
		tsi_sites_learn(s, false);
	}
	add_member(cluster, entry);
	for (uint32_t i = 0; i < t->count; i++) /* the listed sites first, in their order */
		add_member(cluster,
			   tsi_site_named(t, t->sites[(t->given + i) % t->count].listed.name));
}

int ts_cluster_refresh(struct ts_cluster *cluster, struct ts_error *error)
{
	struct tsi_sites *t = &cluster->table;
	struct tsi_site *entry;

	ts_cluster_forget(cluster);
	tsi_revocations_load(&t->revocations, t->options.tls_ca);
	FOR_EACH_SITE(s, t) {
		tsi_disconnect(&s->link);
		s->info.failed = s->surveyed = s->has_quorum = false;
		if (tsi_site_is_given(s))
			s->listed = (struct site_endpoints){0};
	}
	cluster->count = 0;
	cluster->surveyed = false;
	entry = try_given(cluster);
	if (entry == NULL && !(t->given == 1 && t->sites[0].info.failed)) {
		tsi_survey(t, TSI_SURVEY_BRIEF);
		entry = best_entry(cluster);
	}
	for (uint32_t i = 0; cluster->keep_entry && !tsi_site_has_answered(&t->sites[i]); i++)
		if (i + 1 == t->given)
			return fail_no_entry(t, error);
	if (entry == NULL)
		return fail_no_entry(t, error);
	cluster->keep_entry = false; /* a running program outlives its first sites */
	list_members(cluster, entry);
	return 0;
}

static void survey_members(struct ts_cluster *cluster, enum tsi_survey_wait wait)
{
	struct tsi_site *entry;

	tsi_survey(&cluster->table, wait);
	entry = best_entry(cluster);
	if (entry != NULL && !is_own_socket(cluster->members[0]))
		list_members(cluster, entry);
}

int ts_cluster_open_with(const struct ts_options *options, const struct ts_cluster_hints *hints,
			 struct ts_cluster **ret, struct ts_error *error)
{
	struct ts_cluster *cluster = calloc(1, sizeof(*cluster));
	int rc;

	*ret = NULL;
	if (cluster == NULL)
		return tsi_fail(error, "no_memory", "", "cannot create a client: out of memory");
	cluster->table.follow = cluster->table.from_sockets = cluster->table.whole_cluster = true;
	cluster->table.given_only = hints->given_only;
	cluster->keep_entry = cluster->table.pinned = hints->keep_entry;
	rc = tsi_sites_open(&cluster->table, options, error);
	if (rc == 0)
		tsi_sites_recall(&cluster->table, hints->sites, hints->count);
	if (rc < 0 || ts_cluster_refresh(cluster, error) < 0) {
		ts_cluster_close(cluster);
		return -1;
	}
	*ret = cluster;
	return 0;
}

int ts_cluster_open(const struct ts_options *options, struct ts_cluster **ret,
		    struct ts_error *error)
{
	return ts_cluster_open_with(options, &(struct ts_cluster_hints){0}, ret, error);
}

bool ts_cluster_entry_is_arbitrary(const struct ts_cluster *cluster)
{
	return cluster->entry_is_arbitrary;
}

bool ts_cluster_entry_has_quorum(const struct ts_cluster *cluster)
{
	return cluster->members[0]->has_quorum;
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

	if (!cluster->surveyed)
		survey_members(cluster, TSI_SURVEY_LISTING);
	cluster->surveyed = true;
	FOR_EACH_SITE(s, &cluster->table)
		s->hurried = false; /* the query does not wait for a silent site again */
	for (size_t i = 0; i < cluster->count; i++)
		if (cluster->members[i]->info.request == NULL)
			cluster->members[i]->info.request = request;
	tsi_sites_ask(&cluster->table);
	for (size_t i = 0; i < cluster->count; i++)
		failed += cluster->members[i]->info.failed;
	return failed;
}

/* A site that was just cut off or removed still reports a quorum, so it can be the entry. */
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

static int check_member(const struct tsi_site *s, const char *crl, struct ts_error *error)
{
	const struct tsi_site *disowner = tsi_site_disowner(s);

	if (disowner != NULL)
		return tsi_fail(
			error, "permission",
			"If it was removed, stop its daemon and use another site. If it is new, repeat the command when 'twinshore settings list' shows it.",
			"cannot trust site %s: according to %s, it is not a member of the cluster",
			s->listed.name, disowner->link.site);
	if (crl != NULL && tsi_is_revoked_by(&s->link, (struct pem_text){(char *)crl, strlen(crl)}))
		return tsi_fail(error, "invalid",
				"Replace that certificate first, or use another site.",
				"cannot use site %s: the list revokes the certificate of %s itself",
				s->listed.name, s->listed.name);
	return 0;
}

struct ts_site *ts_cluster_confirm(struct ts_cluster *cluster, const char *name, const char *crl,
				   struct ts_error *error)
{
	struct ts_error ignored;
	struct ts_site *site;
	size_t best = 0;

	survey_members(cluster, TSI_SURVEY_QUORUM);
	if (name == NULL && cluster->table.pinned && is_only_given(cluster->members[0]))
		name = cluster->members[0]->listed.name;
	for (size_t i = 0, best_rank = 0; name == NULL && i < cluster->count; i++) {
		const struct tsi_site *m = cluster->members[i];
		size_t rank = (size_t)entry_rank(m);

		if (rank > best_rank && check_member(m, crl, &ignored) == 0) {
			best = i;
			best_rank = rank;
		}
	}
	site = ts_cluster_select(cluster, name != NULL ? name : cluster->members[best]->listed.name,
				 error);
	if (site == NULL || check_member((struct tsi_site *)site, crl, error) < 0)
		return NULL;
	if (best != 0) {
		cluster->members[best] = cluster->members[0];
		cluster->members[0] = (struct tsi_site *)site;
		cluster->entry_is_arbitrary = true;
	}
	return site;
}

void ts_cluster_rebind(const struct ts_cluster *cluster, struct ts_client *client)
{
	tsi_client_start_routed(client, &cluster->table);
}

int ts_cluster_connect(const struct ts_cluster *cluster, const struct ts_site *site,
		       struct ts_client **ret, struct ts_error *error)
{
	struct ts_options options = cluster->table.options;

	options.addresses = site->admin;
	if (ts_open(&options, ret, error) < 0)
		return -1;
	ts_cluster_rebind(cluster, *ret);
	return 0;
}
