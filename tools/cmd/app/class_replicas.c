/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Replicas for a restored group, or for a former standby.
 *
 * A backup is restored at one site and has no group options.  The group then gets what the driver would have given
 * a new one: placed copies among three or more synchronous sites, and otherwise named ones.  The other options come
 * last, because some of them suspend a group that has no peer.  For the same reason, min-isr is left alone if the
 * copies cannot be provided.  A standby keeps the copies that it has, even if the class asks for fewer.
 */
#include "tools/cmd/app/class_replicas.h"

#define SITES_TO_PLACE 3u

struct request {
	struct app_group *group;
	const struct storage_class *class;
	const Adm__ClusterReply *cluster;
	const Adm__Group *status;
	bool has_copies; /* the synchronous ones */
};

static void *provide(void *unused, size_t bytes)
{
	return scope_allocate(bytes);
}

static int change(const struct request *r, Adm__GroupSet set, uint64_t mask,
		  const struct group_options *options)
{
	set.name = r->group->name;
	if (!options_to_message(&group_option_table, mask, options, &set.base, provide, NULL))
		return fail("no_memory", "out of memory");
	if (site_ask(r->group->site, set.n_options != 0
					     ? REQUEST(GROUP_SET_OPTIONS, group_set_options, &set)
					     : REQUEST(GROUP_SET, group_set, &set)) == NULL)
		return -1;
	return group_await(r->group, NULL, TAKEOVER_MS);
}

static bool has_replica(const struct request *r, const char *site)
{
	return equal(site, r->status->primary) || ts_group_peer_named(r->status, site) != NULL;
}

static uint32_t count_peers(const struct request *r, bool synchronous)
{
	uint32_t count = 0;

	for (size_t i = 0; i < r->status->n_peers; i++)
		count += equal(r->status->peers[i]->mode, "sync") == synchronous;
	return count;
}

static bool is_placed(const struct request *r)
{
	for (size_t i = 0; i < r->cluster->n_groups; i++)
		if (equal(r->cluster->groups[i]->name, r->group->name))
			return r->cluster->groups[i]->copies != 0;
	return false;
}

static int add_async(struct request *r)
{
	Adm__GroupSet set = ADM__GROUP_SET__INIT;
	const Adm__ClusterSite *best = NULL;

	if (count_peers(r, false) > 0)
		return 0;
	for (size_t i = 0; i < r->cluster->n_sites; i++) {
		const Adm__ClusterSite *s = r->cluster->sites[i];

		if (!has_replica(r, s->name) &&
		    equal(s->name, or_else(r->class->async.text, s->name)) &&
		    !is_among(s->name, r->class->sync.text) &&
		    (best == NULL ||
		     (s->async != best->async ? s->async : s->writable > best->writable)))
			best = s;
	}
	if (best == NULL)
		return fail("not_found", "no site can take its asynchronous replica");
	set.async_site = best->name;
	set.mode_snapshot = r->class->mode.value != 0;
	if (change(r, set, 0, &r->class->group) < 0)
		return -1;
	r->status = group_status(r->group, r->group->site);
	return r->status != NULL ? 0 : -1;
}

/* The sites that the class names come first. */
static int add_named(const struct request *r, uint32_t copies)
{
	const char *named = format("%s,%s", r->class->primary.text, r->class->sync.text);
	Adm__GroupSet set = ADM__GROUP_SET__INIT;
	uint32_t count = 1;

	if (1 + count_peers(r, true) >= copies)
		return 0;
	for (size_t i = 0; i < r->status->n_peers; i++)
		if (equal(r->status->peers[i]->mode, "sync"))
			set.sync_site = format("%s%s%s", set.sync_site, count++ > 1 ? "," : "",
					       r->status->peers[i]->site);
	for (int others = 0; others < 2; others++)
		for (size_t i = 0; i < r->cluster->n_sites && count < copies; i++) {
			const Adm__ClusterSite *s = r->cluster->sites[i];

			if (!s->async && !has_replica(r, s->name) &&
			    is_among(s->name, named) != others)
				set.sync_site = format("%s%s%s", set.sync_site,
						       count++ > 1 ? "," : "", s->name);
		}
	if (count < copies)
		return fail("not_found", "the pool has too few sites for %u synchronous copies",
			    copies);
	return change(r, set, 0, &r->class->group);
}

static uint32_t count_near_sites(const struct request *r)
{
	uint32_t near = 0;

	for (size_t i = 0; i < r->cluster->n_sites; i++)
		near += !r->cluster->sites[i]->async;
	return near;
}

static int add_sync(const struct request *r)
{
	const struct storage_class *class = r->class;
	uint32_t copies = storage_class_copies(class), near = count_near_sites(r);
	struct group_options placed = {.config.copies = (uint8_t)copies};

	if (count_peers(r, true) > 0 && 1 + count_peers(r, true) >= copies)
		return 0;
	if (!is_placed(r) &&
	    (near < SITES_TO_PLACE || is_set(class->primary.text) || is_set(class->sync.text)))
		return add_named(r, copies);
	if (near < copies)
		return fail("not_found", "the pool has too few sites for %u synchronous copies",
			    copies);
	return change(r, (Adm__GroupSet)ADM__GROUP_SET__INIT, OPTION_BIT(GROUP_OPTION_COPIES),
		      &placed);
}

static int add_replicas(struct request *r)
{
	int rc = 0;

	if (storage_class_is_automatic(r->class) && count_near_sites(r) < 2)
		return r->cluster->n_sites > 1 ? add_async(r) : 0;
	/* Where the sites do not suffice for both kinds, the synchronous copies take precedence. */
	if (storage_class_needs_async(r->class) && count_peers(r, false) == 0)
		rc = r->cluster->n_sites > storage_class_copies(r->class)
			     ? add_async(r)
			     : fail("not_found", "no site can take its asynchronous replica");
	r->has_copies = r->status != NULL && add_sync(r) == 0;
	return r->has_copies ? rc : -1;
}

static int set_options(const struct request *r, uint64_t except)
{
	const struct group_options *options = &r->class->group;
	uint64_t mask =
		options_differing(&group_option_table, options, NULL) &
		~(except | OPTION_BIT(GROUP_OPTION_COPIES) | OPTION_BIT(GROUP_OPTION_QUOTA));

	if (mask != 0 && change(r, (Adm__GroupSet)ADM__GROUP_SET__INIT, mask, options) < 0)
		return -1;
	if (options->quota_bytes != 0 &&
	    ASK(r->group->site, GROUP_QUOTA, group_quota, .group = r->group->name,
		.bytes = options->quota_bytes) == NULL)
		return -1;
	return 0;
}

int class_replicas_provide(struct app_group *g, const struct storage_class *class)
{
	const Adm__Response *response = ASK(g->site, CLUSTER, cluster);
	struct request r = {g, class};
	struct ts_error cause;

	if (response == NULL || (r.status = group_status(g, g->site)) == NULL)
		return -1;
	if (response->body_case != ADM__RESPONSE__BODY_CLUSTER)
		return fail("protocol", "invalid response from site %s", g->site->name);
	r.cluster = response->cluster;
	if (add_replicas(&r) == 0)
		return set_options(&r, 0);
	cause = failure;
	if (set_options(&r, r.has_copies ? 0 : OPTION_BIT(GROUP_OPTION_MIN_ISR)) < 0)
		ctl_note("cannot give group %s the options of its class: %s", g->name,
			 failure.message);
	return fail_hint(cause.code, cause.hint, "%s", cause.message);
}

int class_parse(json_t *parameters, struct storage_class *ret)
{
	const struct class_reader r = {ret, &scope_region, &failure};

	storage_class_begin(ret);
	FOR_KEYS(key, parameters)
		if (storage_class_add(&r, key, member_text(parameters, key), false) < 0)
			return -1;
	return storage_class_end(&r);
}
