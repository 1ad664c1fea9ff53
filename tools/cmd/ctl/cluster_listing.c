/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Listings of all sites, in the forms that the commands print for one.
 *
 * Every replica lists a group's objects, so we keep those of the site that answers for the group.
 * Each site numbers its own events.  To follow them, we poll each site from its last number, which
 * also picks up sites that return or join.
 */
#include "tools/cmd/ctl/cluster_listing.h"

#include <poll.h>
#include <stdlib.h>
#include <string.h>

#include "tools/lib/cli/problem_show.h"

#define FOLLOW_POLL_MS 500

int cluster_snapshot(const struct ctl *ctl, struct snapshot *ret)
{
	struct ts_cluster_groups groups;
	struct ts_cluster *cluster;
	int rc = cluster_list(ctl, &cluster, &groups);

	*ret = (struct snapshot){0};
	for (size_t i = 0; rc == 0 && i < groups.count; i++)
		rc = client_gather(ctl, &ret->groups, &ret->group_count, &groups.items[i].status,
				   groups.items[i].status != NULL);
	return rc;
}

int cluster_site_snapshot(const struct ctl *ctl, const struct ts_site *site, struct snapshot *ret)
{
	int rc = 0;

	*ret = (struct snapshot){0};
	for (size_t i = 0; rc == 0 && i < site->response_count; i++) {
		const Adm__Response *r = site->responses[i];

		if (r->body_case != ADM__RESPONSE__BODY_STATUS ||
		    (i == 0 && (r->status->store == NULL || r->status->quorum == NULL)))
			return client_invalid_response(ctl);
		if (i == 0)
			ret->head = r->status;
		rc = client_gather(ctl, &ret->groups, &ret->group_count, r->status->groups,
				   r->status->n_groups);
	}
	return rc;
}

static bool has_dead_store(const Adm__StatusReply *m)
{
	for (size_t i = 0; i < m->n_problems; i++)
		if (strcmp(m->problems[i]->cause, "store-out-of-service") == 0)
			return true;
	return false;
}

/* A site that does not list the group cannot speak for it, whatever is wrong with its disks. */
bool cluster_repeats_dead_disk(struct ts_cluster *cluster, const Adm__StatusReply *reporter,
			       const char *group, const Adm__Problem *p)
{
	bool is_of_peer = strcmp(p->cause, "peer-store-down") == 0, is_dead = false,
	     lists_group = false;
	const struct ts_site *site;

	if (!problem_is_of_disk(p))
		return false;
	if (cluster == NULL)
		return !is_of_peer && has_dead_store(reporter);
	site = ts_cluster_site_named(cluster, is_of_peer ? p->site : reporter->site);
	for (size_t i = 0; site != NULL && !site->failed && i < site->response_count; i++) {
		const Adm__StatusReply *m = site->responses[i]->status;

		if (site->responses[i]->body_case != ADM__RESPONSE__BODY_STATUS)
			continue;
		is_dead |= has_dead_store(m);
		for (size_t k = 0; k < m->n_groups; k++)
			lists_group |= strcmp(m->groups[k]->name, group) == 0;
	}
	return is_dead && lists_group;
}

static int add_objects(const struct ctl *ctl, const struct ts_cluster_group *g, struct objects *o)
{
	int rc = 0;

	for (size_t i = 0; i < g->site->response_count; i++) {
		const Adm__Response *r = g->site->responses[i];

		if (r->body_case != ADM__RESPONSE__BODY_OBJECTS)
			return client_invalid_response(ctl);
		for (size_t k = 0; rc == 0 && k < r->objects->n_objects; k++)
			if (strcmp(r->objects->objects[k]->group, g->name) == 0)
				rc = client_gather(ctl, &o->list, &o->count,
						   &r->objects->objects[k], 1);
	}
	return rc;
}

int cluster_objects(const struct ctl *ctl, Adm__ObjectList *query, struct objects *o)
{
	struct ts_cluster_groups groups;
	struct ts_cluster *cluster;
	int rc = cluster_list(ctl, &cluster, &groups);

	if (rc == 0)
		rc = cluster_ask(ctl, REQUEST(OBJECT_LIST, object_list, query), &cluster);
	for (size_t i = 0; rc == 0 && i < groups.count; i++) {
		struct ts_cluster_group *g = &groups.items[i];

		if (g->status != NULL && g->site->failed)
			g->status = NULL; /* it is now among the omitted groups */
		if (g->status != NULL)
			rc = add_objects(ctl, g, o);
	}
	cluster_report_storeless(ctl);
	return rc;
}

struct event_cursor {
	char site[SITE_NAME_BYTES_MAX + 1];
	Adm__EventsRequest query;
	Adm__Request request;
};

struct event_feed {
	struct event_cursor cursors[CLUSTER_SITES_MAX];
	uint64_t since_ns;
	bool follow;
	struct site_event {
		const char *site;
		const Adm__Event *event;
	} * events;
	size_t count;
};

/* A new site takes the place of one that has left the cluster, or an unused one. */
static struct event_cursor *cursor_of(struct event_feed *feed, struct ts_cluster *cluster,
				      const char *site)
{
	struct event_cursor *spare = feed->cursors;

	for (struct event_cursor *c = feed->cursors; c < feed->cursors + CLUSTER_SITES_MAX; c++) {
		if (c->request.events != NULL && strcmp(c->site, site) == 0)
			return c;
		if (ts_cluster_site_named(cluster, c->site) == NULL)
			spare = c;
	}
	snprintf(spare->site, sizeof(spare->site), "%s", site);
	adm__events_request__init(&spare->query);
	spare->request = *REQUEST(EVENTS, events, &spare->query);
	return spare;
}

static int add_events(const struct ctl *ctl, struct event_feed *feed, struct event_cursor *cursor,
		      const Adm__Response *r)
{
	struct site_event *events;

	if (r->body_case != ADM__RESPONSE__BODY_EVENTS)
		return 0;
	events = reallocarray(feed->events, feed->count + r->events->n_events + 1, sizeof(*events));
	if (events == NULL)
		return ctl_fail(ctl, CTL_FAILED, "no_memory", "", "out of memory");
	feed->events = events;
	for (size_t i = 0; i < r->events->n_events; i++) {
		const Adm__Event *e = r->events->events[i];

		cursor->query.since = e->seq;
		if (e->time_ns >= feed->since_ns)
			events[feed->count++] = (struct site_event){cursor->site, e};
	}
	return 0;
}

static int fetch_events(const struct ctl *ctl, struct event_feed *feed)
{
	struct ts_error error;
	struct ts_cluster *cluster = cluster_handle(ctl, &error);
	struct ts_site *site;
	int rc;

	feed->count = 0;
	if (cluster == NULL)
		return client_report(ctl, &error);
	for (size_t i = 0; (site = ts_cluster_site(cluster, i)) != NULL; i++)
		site->request = &cursor_of(feed, cluster, site->name)->request;
	rc = cluster_ask(ctl, NULL, &cluster);
	for (size_t i = 0; rc == 0 && (site = ts_cluster_site(cluster, i)) != NULL; i++)
		for (size_t k = 0; rc == 0 && k < site->response_count; k++)
			rc = add_events(ctl, feed, cursor_of(feed, cluster, site->name),
					site->responses[k]);
	return rc;
}

static int compare_events(const void *a, const void *b)
{
	const Adm__Event *x = ((const struct site_event *)a)->event;
	const Adm__Event *y = ((const struct site_event *)b)->event;

	if (x->time_ns != y->time_ns)
		return x->time_ns < y->time_ns ? -1 : 1;
	return (x->seq > y->seq) - (x->seq < y->seq);
}

static void print_events(const struct ctl *ctl, const struct event_feed *feed)
{
	struct json j;

	if (feed->count != 0)
		qsort(feed->events, feed->count, sizeof(*feed->events), compare_events);
	if (ctl->json && !feed->follow) {
		json_document(&j, stdout);
		json_array(&j, "events");
	}
	for (size_t i = 0; i < feed->count; i++) {
		const struct site_event *e = &feed->events[i];

		if (!ctl->json) {
			printf("%s:", e->site);
			show_event(stdout, e->event);
			continue;
		}
		if (feed->follow)
			json_begin(&j, stdout);
		json_object(&j, NULL);
		json_text(&j, "recorded_by", e->site);
		show_event_members(&j, e->event);
		json_close_object(&j);
		if (feed->follow)
			json_end(&j);
	}
	if (ctl->json && !feed->follow)
		json_end(&j);
}

int cluster_events(const struct ctl *ctl, uint64_t since_ns, bool follow)
{
	struct event_feed feed = {.since_ns = since_ns, .follow = follow};
	int rc;

	while ((rc = fetch_events(ctl, &feed)) == 0) {
		print_events(ctl, &feed);
		if (!follow || fflush(stdout) != 0)
			break;
		client_forget();
		poll(NULL, 0, FOLLOW_POLL_MS);
	}
	free(feed.events);
	return rc;
}
