/* SPDX-License-Identifier: Apache-2.0 */
/*
 * `twinshore df`: where the space of this site's store is, in total and by group.
 *
 * The figures come from a status request.  Those of the store add up to its size.  A site measures its
 * groups' snapshots only on request, so we repeat the request for a moment while it does.
 */
#include <string.h>
#include <time.h>

#include "engine/base/size.h"
#include "proto/cluster_group.h"
#include "tools/cmd/ctl/cluster_listing.h"
#include "tools/cmd/ctl/commands.h"
#include "tools/cmd/ctl/deleted.h"
#include "tools/cmd/ctl/last_copies.h"
#include "tools/cmd/ctl/status_query.h"
#include "tools/lib/cli/json.h"

#define MEASURE_POLLS 20u
#define MEASURE_POLL_NS (100 * MS_NS)

static void print_size(uint64_t bytes, bool is_limit)
{
	printf(" %11s", is_limit && bytes == 0 ? "-" : SIZE_SHORT(bytes));
}

static void print_share(const char *label, uint64_t bytes, const Adm__Store *store)
{
	printf("%-16s", label);
	print_size(bytes, false);
	printf(" %5.1f%%\n", store->size != 0 ? 100.0 * (double)bytes / (double)store->size : 0);
}

static void print_stores(const Adm__StatusReply *h)
{
	if (h->n_stores > 0)
		printf("\n%-11s %6s %11s %11s %11s %11s  %s\n", "STATE", "GROUPS", "SIZE",
		       "PROVISIONED", "LIVE", "WRITABLE", "STORE");
	for (size_t i = 0; i < h->n_stores; i++) {
		const Adm__Store *store = h->stores[i];

		if (store->usage == NULL)
			continue;
		printf("%-11s %6u", store->state, store->groups);
		print_size(store->size, true);
		print_size(store->usage->provisioned, store->size == 0);
		print_size(store->usage->live, store->size == 0);
		print_size(store->usage->writable, false);
		printf("  %s\n", store->path);
	}
}

static void print_text(const struct snapshot *s)
{
	const Adm__Store *store = s->head->store;
	const Adm__Usage *u = store->usage;
	int width = 16;

	print_share("live data", u->live, store);
	print_share("snapshots", u->snapshots, store);
	print_share("journal", u->journal, store);
	print_share("metadata", u->metadata, store);
	print_share("reserved", u->reserved, store);
	print_share("writable", u->writable, store);
	print_share("size", store->size, store);
	putchar('\n');
	print_share("provisioned", u->provisioned, store);
	if (u->limit != 0)
		print_share("overcommit limit", u->limit, store);
	print_stores(s->head);
	for (size_t i = 0; i < s->group_count; i++)
		if ((int)strlen(s->groups[i]->name) > width)
			width = (int)strlen(s->groups[i]->name);
	if (s->group_count > 0)
		printf("\n%-*s %11s %11s %11s %11s %11s %11s %11s%s\n", width, "GROUP",
		       "PROVISIONED", "LIVE", "SNAPSHOTS", "JOURNAL", "RESERVED", "QUOTA",
		       "WRITABLE", s->head->n_stores > 0 ? "  STORE" : "");
	for (size_t i = 0; i < s->group_count; i++) {
		if ((u = s->groups[i]->usage) == NULL)
			continue;
		printf("%-*s", width, s->groups[i]->name);
		if (group_lacks_store(s->groups[i])) {
			puts(" unknown, because its store is out of service");
			continue;
		}
		print_size(u->provisioned, false);
		print_size(u->live, false);
		printf(" %11s", u->snapshots_known ? SIZE_SHORT(u->snapshots) : "unknown");
		print_size(u->journal, false);
		print_size(u->reserved, false);
		print_size(u->limit, true);
		print_size(u->writable, false);
		printf("%s%s\n", s->groups[i]->store[0] != '\0' ? "  " : "", s->groups[i]->store);
	}
	if (s->head->store->reclaimable != 0)
		printf("\nup to %s more can be freed by purging kept data when the space is needed\n",
		       SIZE_SHORT(s->head->store->reclaimable));
}

static void json_usage(struct json *j, const Adm__Usage *u, const char *limit_key)
{
	json_fields(j, &u->base, "live journal reserved writable provisioned");
	json_number_or_null(j, limit_key, u->limit != 0, u->limit);
}

static void json_store(struct json *j, const Adm__Store *store)
{
	json_number(j, "size", store->size);
	json_fields(j, &store->usage->base, "snapshots metadata");
	json_usage(j, store->usage, "overcommit_limit");
}

static void json_stores(struct json *j, const Adm__StatusReply *h)
{
	json_array(j, "stores");
	for (size_t i = 0; i < h->n_stores; i++) {
		json_object(j, NULL);
		json_fields(j, &h->stores[i]->base, "path state");
		if (h->stores[i]->usage != NULL)
			json_store(j, h->stores[i]);
		json_close_object(j);
	}
	json_close_array(j);
}

static void json_site(struct json *j, const struct snapshot *s)
{
	json_text(j, "site", s->head->site);
	json_store(j, s->head->store);
	json_number(j, "reclaimable_bytes", s->head->store->reclaimable);
	if (s->head->n_stores > 0)
		json_stores(j, s->head);
	json_array(j, "groups");
	for (size_t i = 0; i < s->group_count; i++) {
		if (s->groups[i]->usage == NULL)
			continue;
		json_object(j, NULL);
		json_text(j, "name", s->groups[i]->name);
		if (s->head->n_stores > 0)
			json_text(j, "store", s->groups[i]->store);
		json_usage(j, s->groups[i]->usage, "quota");
		json_number_or_null(j, "snapshots", s->groups[i]->usage->snapshots_known,
				    s->groups[i]->usage->snapshots);
		json_close_object(j);
	}
	json_close_array(j);
}

static void print_site(const struct ctl *ctl, const char *group, const struct snapshot *s)
{
	struct json j;

	if (!ctl->json) {
		print_text(s);
		last_copies_show(ctl, group, NULL);
		deleted_show_space(ctl, group, NULL);
		return;
	}
	json_document(&j, stdout);
	json_site(&j, s);
	last_copies_show(ctl, group, &j);
	deleted_show_space(ctl, group, &j);
	json_end(&j);
}

static bool is_measuring(const struct snapshot *s)
{
	for (size_t i = 0; i < s->group_count; i++)
		if (s->groups[i]->usage != NULL && s->groups[i]->usage->snapshots_pending)
			return true;
	return false;
}

static void pause_and_forget(void)
{
	(void)nanosleep(&(struct timespec){0, MEASURE_POLL_NS}, NULL);
	client_forget();
}

static int ask_cluster(const struct ctl *ctl, struct ts_cluster **ret)
{
	for (uint32_t poll = 0;; poll++, pause_and_forget()) {
		int rc = cluster_ask(
			ctl, REQUEST_OF(STATUS, status, .measure_snapshots = poll == 0), ret);
		const struct ts_site *site;
		bool again = false;
		struct snapshot s;

		for (size_t i = 0; rc == 0 && (site = ts_cluster_site(*ret, i)) != NULL; i++) {
			rc = cluster_site_snapshot(ctl, site, &s);
			again |= is_measuring(&s);
		}
		if (rc != 0 || !again || poll == MEASURE_POLLS)
			return rc;
	}
}

static int ask_site(const struct ctl *ctl, const char *group, struct snapshot *ret)
{
	for (uint32_t poll = 0;; poll++, pause_and_forget()) {
		int rc = status_request(ctl,
					REQUEST_OF(STATUS, status, .group = (char *)group,
						   .measure_snapshots = poll == 0),
					ret);

		if (rc != 0 || !is_measuring(ret) || poll == MEASURE_POLLS)
			return rc;
	}
}

static int print_cluster(const struct ctl *ctl)
{
	struct ts_cluster *cluster;
	const struct ts_site *site;
	struct snapshot s;
	struct json j;
	int rc = ask_cluster(ctl, &cluster);

	if (rc == 0 && ctl->json) {
		json_document(&j, stdout);
		json_array(&j, "sites");
	}
	for (size_t i = 0; rc == 0 && (site = ts_cluster_site(cluster, i)) != NULL; i++) {
		rc = cluster_site_snapshot(ctl, site, &s);
		if (rc != 0 || s.head == NULL)
			continue;
		if (s.head->store->usage == NULL) {
			ctl_note("left out site %s: it reports no space usage", site->name);
		} else if (ctl->json) {
			json_object(&j, NULL);
			json_site(&j, &s);
			json_close_object(&j);
		} else {
			printf("%ssite %s\n", i != 0 ? "\n" : "", site->name);
			print_text(&s);
		}
	}
	if (rc == 0 && ctl->json)
		json_close_array(&j);
	if (rc == 0)
		deleted_show_space(ctl, "", ctl->json ? &j : NULL);
	if (rc == 0 && ctl->json)
		json_end(&j);
	return rc;
}

int cmd_df(struct ctl *ctl, int argc, char **argv)
{
	const char *group = NULL;
	struct snapshot s;
	int rc = ctl_parse(ctl, argc, argv, NULL, 0, 1, &group);

	if (rc != 0 || (group != NULL && (rc = ctl_name(ctl, "group", group)) != 0))
		return rc;
	if (ctl->cluster && group == NULL)
		return print_cluster(ctl);
	rc = ask_site(ctl, group != NULL ? group : "", &s);
	if (rc == 0)
		print_site(ctl, group != NULL ? group : "", &s);
	return rc;
}
