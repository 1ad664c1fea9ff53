/* SPDX-License-Identifier: Apache-2.0 */
/*
 * --cluster and --on for the commands.
 *
 * The library does the routing.  A process shares one cluster handle, so that a command of several
 * requests waits for a dead site only once; a command that loops refreshes it every few seconds.
 * What an answer lacks is printed on standard error and added to the command's JSON document.
 */
#include "tools/lib/cli/cluster_mode.h"

#include <stdlib.h>
#include <string.h>

#include "engine/base/plural.h"
#include "proto/cluster_group.h"
#include "tools/lib/cli/client_config.h"
#include "tools/lib/cli/json.h"
#include "tools/lib/common/site_cache.h"

#define HANDLE_LIFE_MS 5000U

static struct {
	struct ts_cluster *handle;
	bool stale; /* it needs a refresh */
	struct site_cache cache;
	uint64_t opened_ms;
	struct ts_cluster_groups listed;
	char warned[CLUSTER_SITES_MAX][SITE_NAME_BYTES_MAX + 1];
	size_t warned_omissions, warned_storeless;
} shared;

/* Every request of these commands must go to one site, which the caller chooses. */
static bool acts_on_one_site(const char *command)
{
	static const char *const names[] = {"drill",	      "group adopt", "promote",
					    "resync",	      "store drain", "store grow",
					    "snapshot import"};

	for (size_t i = 0; i < ARRAY_COUNT(names); i++)
		if (strcmp(command, names[i]) == 0)
			return true;
	return false;
}

int cluster_mode_settle(struct ctl *ctl, const char *config_path)
{
	const char *variable = getenv("TWINSHORE_ADMIN");
	char *site;
	int at = 0;

	if (ctl->cluster_given && ctl->no_cluster)
		return ctl_usage(ctl, "specify either --cluster or --no-cluster");
	ctl->config = client_config_load(ctl->ignores_config ? "" : config_path);
	if (ctl->config->addresses != NULL && ctl_next(ctl, "--admin", &at) == NULL &&
	    (variable == NULL || variable[0] == '\0'))
		ctl->admin = ctl->config->addresses;
	ctl->cluster = (ctl->cluster_given || ctl->config->cluster) && !ctl->no_cluster &&
		       !ctl->no_follow && ctl->on == NULL && !acts_on_one_site(ctl->command->name);
	return ctl_site(ctl, ctl->on, &site);
}

void cluster_mode_widen(struct ctl *ctl)
{
	ctl->widened |= !ctl->cluster && strchr(ctl->admin, ',') != NULL && !ctl->no_cluster &&
			!ctl->no_follow && ctl->on == NULL;
	ctl->cluster |= ctl->widened;
}

bool cluster_entry_is_arbitrary(const struct ctl *ctl)
{
	struct ts_error ignored;

	return ctl->cluster &&
	       (strchr(ctl->admin, ',') != NULL || (cluster_handle(ctl, &ignored) != NULL &&
						    ts_cluster_entry_is_arbitrary(shared.handle)));
}

/* With --admin, the addresses may be those of another cluster, which must not take over the cache. */
static bool uses_configuration(const struct ctl *ctl)
{
	return ctl->config != NULL &&
	       (ctl->admin == ctl->config->addresses || strcmp(ctl->admin, ADMIN_DEFAULT) == 0);
}

static size_t recall(const struct ctl *ctl, struct ts_known_site ret[CLUSTER_SITES_MAX])
{
	const struct ts_options options = client_options(ctl);

	if (ctl->config == NULL || ctl->no_follow)
		return 0;
	if (uses_configuration(ctl))
		site_cache_upgrade(ctl->config->path, &options);
	site_cache_load(ctl->config->path, ctl->admin, false, &shared.cache);
	return site_cache_list(&shared.cache, ret);
}

static bool remembers(const struct ctl *ctl)
{
	return uses_configuration(ctl) && !ctl->no_follow;
}

static void remember_members(const struct ctl *ctl)
{
	if (!remembers(ctl))
		return;
	site_cache_load(ctl->config->path, ctl->admin, false, &shared.cache);
	site_cache_add_cluster(&shared.cache, shared.handle);
	site_cache_save(&shared.cache, ctl->config->path, ctl->admin);
}

void cluster_recall_sites(const struct ctl *ctl, struct ts_client *client)
{
	struct ts_known_site sites[CLUSTER_SITES_MAX];

	if (strchr(ctl->admin, ':') != NULL) /* a request on a socket stays at that site */
		ts_recall_sites(client, sites, recall(ctl, sites));
}

void cluster_remember_sites(const struct ctl *ctl, struct ts_client *client)
{
	struct ts_known_site site;

	if (!remembers(ctl) || strchr(ctl->admin, ':') == NULL)
		return;
	for (uint32_t i = 0; ts_listed_site(client, i, &site.name, &site.admin); i++) {
		site.nbd = ts_listed_nbd(client, site.name);
		site_cache_add(&shared.cache, &site);
	}
	site_cache_save(&shared.cache, ctl->config->path, ctl->admin);
}

static int open_handle(const struct ctl *ctl, struct ts_error *error)
{
	const struct ts_options options = client_options(ctl);
	struct ts_known_site sites[CLUSTER_SITES_MAX];
	const struct ts_cluster_hints hints = {.sites = sites,
					       .count = recall(ctl, sites),
					       .keep_entry = ctl->config == NULL ||
							     ctl->admin != ctl->config->addresses,
					       .given_only = ctl->no_follow && ctl->on == NULL};

	return ts_cluster_open_with(&options, &hints, &shared.handle, error);
}

struct ts_cluster *cluster_handle(const struct ctl *ctl, struct ts_error *error)
{
	if ((shared.handle != NULL && !shared.stale) || client_check_config(ctl, error) < 0)
		return shared.stale ? NULL : shared.handle;
	shared.opened_ms = ctl_now_ms();
	if (shared.handle != NULL)
		shared.stale = ts_cluster_refresh(shared.handle, error) < 0;
	else if (open_handle(ctl, error) < 0)
		return NULL;
	if (shared.stale)
		return NULL;
	remember_members(ctl);
	return shared.handle;
}

int cluster_confirm(const struct ctl *ctl, const char *crl, const char **ret_site,
		    struct ts_error *error)
{
	struct ts_cluster *cluster;
	const struct ts_site *site;

	*ret_site = NULL;
	if (ctl->on == NULL && strpbrk(ctl->admin, ",:") == NULL)
		return 0;
	cluster = cluster_handle(ctl, error);
	site = cluster != NULL ? ts_cluster_confirm(cluster, ctl->on, crl, error) : NULL;
	if (site == NULL)
		return -1;
	remember_members(ctl);
	*ret_site = site->name;
	return 0;
}

void cluster_forget(void)
{
	shared.listed = (struct ts_cluster_groups){0};
	if (shared.handle == NULL)
		return;
	ts_cluster_forget(shared.handle);
	shared.stale = shared.stale || ctl_now_ms() - shared.opened_ms >= HANDLE_LIFE_MS ||
		       ts_cluster_site(shared.handle, 0)->failed;
}

void cluster_expire(void)
{
	shared.stale = shared.handle != NULL;
}

const struct ts_site *cluster_failed_site(size_t index)
{
	const struct ts_site *site = NULL;

	for (size_t i = 0; shared.handle != NULL && !shared.stale &&
			   (site = ts_cluster_site(shared.handle, i)) != NULL;
	     i++)
		if (site->failed && index-- == 0)
			break;
	return site;
}

const char *cluster_omitted_group(size_t index)
{
	for (size_t i = 0; i < shared.listed.count; i++)
		if (shared.listed.items[i].status == NULL && index-- == 0)
			return shared.listed.items[i].name;
	return NULL;
}

const char *cluster_unread_group(size_t index)
{
	for (size_t i = 0; i < shared.listed.count; i++) {
		const struct ts_cluster_group *g = &shared.listed.items[i];

		if ((g->status == nullptr || group_lacks_store(g->status)) && index-- == 0)
			return g->name;
	}
	return nullptr;
}

void cluster_report_storeless(const struct ctl *ctl)
{
	struct name_list names = {};

	for (size_t i = 0; i < shared.listed.count; i++)
		if (shared.listed.items[i].status != nullptr &&
		    group_lacks_store(shared.listed.items[i].status))
			name_list_add(&names, shared.listed.items[i].name);
	if (!ctl->quiet && names.count > shared.warned_storeless) {
		ctl_note("left out %zu group%s whose store is out of service: %s", names.count,
			 plural(names.count), names.text);
		shared.warned_storeless = names.count;
	}
}

static void add_omissions(struct json *j)
{
	const struct ts_site *site;
	const char *(*group_at)(size_t) =
		shared.warned_storeless != 0 ? cluster_unread_group : cluster_omitted_group;
	const char *group;

	if (cluster_failed_site(0) == NULL && group_at(0) == NULL)
		return;
	json_array(j, "omitted_sites");
	for (size_t i = 0; (site = cluster_failed_site(i)) != NULL; i++) {
		json_object(j, NULL);
		json_text(j, "site", site->name);
		json_text(j, "code", site->error.code);
		json_text(j, "message", site->error.message);
		json_close_object(j);
	}
	json_close_array(j);
	json_array(j, "omitted_groups");
	for (size_t i = 0; (group = group_at(i)) != NULL; i++)
		json_text(j, NULL, group);
	json_close_array(j);
}

void cluster_report_failures(const struct ctl *ctl)
{
	char failed[CLUSTER_SITES_MAX][SITE_NAME_BYTES_MAX + 1] = {""};
	const struct ts_site *site;

	if (ctl->quiet)
		return;
	json_set_trailer(add_omissions);
	for (size_t i = 0; (site = cluster_failed_site(i)) != NULL; i++) {
		bool known = false;

		for (size_t k = 0; k < CLUSTER_SITES_MAX; k++)
			known |= strcmp(shared.warned[k], site->name) == 0;
		if (!known)
			ctl_note("left out site %s: %s", site->name, site->error.message);
		snprintf(failed[i], sizeof(failed[i]), "%s", site->name);
	}
	memcpy(shared.warned, failed, sizeof(failed));
}

int cluster_ask(const struct ctl *ctl, const Adm__Request *request, struct ts_cluster **ret)
{
	struct ts_error error;

	*ret = cluster_handle(ctl, &error);
	if (*ret == NULL)
		return client_report(ctl, &error);
	if (ts_cluster_site(*ret, ts_cluster_ask(*ret, request)) == NULL) /* all have failed */
		return client_report(ctl, &ts_cluster_site(*ret, 0)->error);
	cluster_report_failures(ctl);
	return 0;
}

int cluster_list(const struct ctl *ctl, struct ts_cluster **ret_cluster,
		 struct ts_cluster_groups *ret)
{
	struct name_list omitted = {0};
	struct ts_error error;

	*ret = (struct ts_cluster_groups){0};
	*ret_cluster = cluster_handle(ctl, &error);
	if (*ret_cluster == NULL || ts_cluster_list(*ret_cluster, ret, &error) < 0)
		return client_report(ctl, &error);
	shared.listed = *ret;
	cluster_report_failures(ctl);
	for (size_t i = 0; i < ret->count; i++)
		if (ret->items[i].status == NULL)
			name_list_add(&omitted, ret->items[i].name);
	if (!ctl->quiet && omitted.count > shared.warned_omissions) {
		ctl_note("left out %zu group%s of which no site has answered: %s", omitted.count,
			 plural(omitted.count), omitted.text);
		shared.warned_omissions = omitted.count;
	}
	return 0;
}

static bool has_group(const ts_status *status, const char *name)
{
	for (size_t i = 0; i < status->n_groups; i++)
		if (strcmp(status->groups[i]->name, name) == 0)
			return !group_lacks_store(status->groups[i]);
	return false;
}

void cluster_groups_elsewhere(const struct ctl *ctl, struct name_list *ret)
{
	const Adm__Response *r = NULL;
	ts_status *status = NULL;
	struct ctl quiet = *ctl;
	struct ts_error ignored;
	struct client c;

	quiet.quiet = true;
	if (ctl->cluster || ctl->no_cluster || ctl->on != NULL || client_open(&c, &quiet) != 0)
		return;
	if (ts_status_get(c.handle, NULL, &status, &ignored) == 0)
		r = client_try(&c, REQUEST_OF(CLUSTER, cluster, .no_wait = true),
			       ADM__RESPONSE__BODY_CLUSTER);
	for (size_t i = 0; r != NULL && i < r->cluster->n_groups; i++)
		if (!has_group(status, r->cluster->groups[i]->name))
			name_list_add(ret, r->cluster->groups[i]->name);
	ts_status_free(status);
	client_close(&c);
}
