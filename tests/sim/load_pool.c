/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Clients that never pause, on up to four simulated sites.
 *
 * Each client has a group of its own, on the sites that the caller names.  The clocks of the sites
 * differ and drift, as those of machines do.  Whenever the world runs, every group must keep its primary
 * and its copies, except at a site that was made to fail.
 */
#include "tests/sim/load_pool.h"

#include <stdio.h>
#include <string.h>

#include "engine/base/saturate.h"
#include "engine/shard/volume/group_io.h"

#define CHECK_NS (20 * MS_NS)
#define STARVED_NS (2 * SEC_NS)
#define DRIFT_PPM 50

static const struct load_client shapes[] = {
	[LOAD_COPIER] = {.request_bytes = IO_BYTES_MAX, .depth = 8, .volume_bytes = 16u << 20},
	[LOAD_DATABASE] = {.request_bytes = BLOCK_BYTES, .depth = 1, .volume_bytes = 4u << 20},
	[LOAD_RANDOM] = {.request_bytes = BLOCK_BYTES,
			 .depth = 32,
			 .random = true,
			 .volume_bytes = 256u << 20},
};

void load_pool_open(struct load_pool *p, uint64_t seed, uint32_t site_count, uint64_t store_bytes)
{
	static const char *const zones[POOL_FIXED_MAX] = {"", "", "", ""};

	prng_init(&p->prng, seed, 67);
	pool_open(&p->pool, seed,
		  &(struct pool_spec){.site_count = site_count,
				      .zones = zones,
				      .groups_max = LOAD_USERS_MAX,
				      .large_bytes = store_bytes});
	p->report = (struct load_report){p->pool.w, &p->pool.failed, p->pool.what};
	for (uint32_t i = 0; i < site_count; i++)
		world_set_drift(p->pool.nodes[i].node,
				(int32_t)prng_below(&p->prng, 2ull * DRIFT_PPM) - DRIFT_PPM);
	(void)pool_run(&p->pool, 3 * SEC_NS);
}

void load_pool_close(struct load_pool *p)
{
	pool_close(&p->pool);
	for (uint32_t i = 0; i < p->user_count; i++)
		load_free(&p->users[i].client);
}

struct pool_node *load_node(struct load_pool *p, char site)
{
	return &p->pool.nodes[site - 'a'];
}

struct world_link *load_link(struct load_pool *p, char from, char to)
{
	return &p->pool.w->links[load_node(p, from)->node->id][load_node(p, to)->node->id];
}

static struct load_site site_of(struct load_pool *p, char site)
{
	struct pool_node *n = load_node(p, site);

	return (struct load_site){&p->report, &n->engine->env, n->site};
}

static const struct group *group_at(struct load_pool *p, const struct load_user *u, char site)
{
	struct conductor *c = pool_conductor(load_node(p, site));

	return c != NULL ? conductor_group_named(c, u->group, (uint32_t)strlen(u->group)) : NULL;
}

static bool is_intact(struct load_pool *p, const struct load_user *u, char excused)
{
	const struct group *g = group_at(p, u, u->sites[0]);

	if (g == NULL || g->view.primary != load_node(p, u->sites[0])->id)
		return false;
	for (const char *site = u->sites; *site != '\0'; site++)
		if (*site != excused && !vg_in_isr(&g->view, load_node(p, *site)->id))
			return false;
	return true;
}

static bool all_intact(struct load_pool *p)
{
	for (uint32_t i = 0; i < p->user_count; i++)
		if (!is_intact(p, &p->users[i], '\0'))
			return false;
	return true;
}

static void submit(struct load_pool *p, char site)
{
	for (uint32_t tries = 0; !p->pool.failed && pool_submit(load_node(p, site)) < 0; tries++)
		if (!pool_run(&p->pool, 200 * MS_NS) || tries == 20)
			load_fail(&p->report, "%s", p->pool.request.text);
}

struct load_user *load_user_add(struct load_pool *p, enum load_kind kind, const char *sites)
{
	struct load_user *u = &p->users[p->user_count++];
	struct conductor_request *q;

	assert(p->user_count <= LOAD_USERS_MAX && strlen(sites) >= 2);
	*u = (struct load_user){.kind = kind, .client = shapes[kind]};
	(void)snprintf(u->sites, sizeof(u->sites), "%s", sites);
	(void)snprintf(u->group, sizeof(u->group), "%.3s%u", sites, p->user_count % 100);
	(void)snprintf(u->client.export, sizeof(u->client.export), "%.3s%u/v", sites,
		       p->user_count % 100);
	u->client.kind = VOLUME_WRITE;
	q = pool_request(&p->pool, REQUEST_GROUP_CREATE, u->group);
	group_args(q)->sync_site[0] = sites[1];
	group_args(q)->second_sync_site[0] = sites[2];
	submit(p, sites[0]);
	q = pool_request(&p->pool, REQUEST_VOLUME_CREATE, u->group);
	q->name[0] = 'v';
	*volume_args(q) = (struct volume_args){u->client.volume_bytes, BLOCK_BYTES};
	submit(p, sites[0]);
	for (uint64_t end = p->pool.w->now + 10 * SEC_NS; !p->pool.failed && !all_intact(p);)
		if (pool_run(&p->pool, CHECK_NS) && p->pool.w->now > end)
			load_fail(&p->report, "%s is not in sync", u->group);
	if (kind == LOAD_RANDOM) /* only overwrites are destaged one by one */
		load_fill(&u->client, site_of(p, sites[0]));
	return u;
}

void load_user_start(struct load_pool *p, struct load_user *u)
{
	u->started = true;
	load_start(&u->client, site_of(p, u->sites[0]));
}

void load_pool_run(struct load_pool *p, uint64_t ns)
{
	for (uint64_t end = p->pool.w->now + ns;
	     p->pool.w->now < end && pool_run(&p->pool, CHECK_NS);)
		for (const struct load_user *u = p->users; u < p->users + p->user_count; u++)
			if (!is_intact(p, u, p->faulty))
				load_fail(&p->report, "%s has lost a copy without a fault",
					  u->group);
}

void load_pool_measure(struct load_pool *p, uint64_t ns)
{
	for (struct load_user *u = p->users; u < p->users + p->user_count; u++) {
		u->client.done_bytes = 0;
		hist_init(&u->client.latency);
	}
	load_pool_run(p, ns);
	for (const struct load_user *u = p->users; u < p->users + p->user_count; u++) {
		if (!u->started)
			continue;
		load_say(&p->report, "%s wrote %.2f MB/s, with a median of %.2f ms", u->group,
			 (double)u->client.done_bytes * 1e3 / (double)ns,
			 (double)hist_quantile_ns(&u->client.latency, 500000) / 1e6);
		if (p->pool.w->now > u->client.done_at + STARVED_NS)
			load_fail(&p->report, "%s is starved", u->group);
	}
}

void load_pool_restart(struct load_pool *p, char site, uint64_t down_ns, uint64_t within_ns)
{
	uint64_t began = p->pool.w->now;

	p->faulty = site;
	pool_crash(load_node(p, site), WORLD_CRASH_POWER, down_ns);
	load_pool_run(p, down_ns + SEC_NS / 2);
	while (!p->pool.failed && !all_intact(p)) {
		load_pool_run(p, CHECK_NS);
		if (p->pool.w->now > began + down_ns + within_ns)
			load_fail(&p->report, "%c has not rejoined under load within %.1f s", site,
				  (double)within_ns / SEC_NS);
	}
	load_say(&p->report, "%c has rejoined", site);
	p->faulty = '\0';
}

void load_pool_fail_over(struct load_pool *p, char site)
{
	for (struct load_user *u = p->users; u < p->users + p->user_count; u++)
		u->client.stopped = u->sites[0] != site;
	pool_crash(load_node(p, site), WORLD_CRASH_POWER, 0);
	(void)pool_run(&p->pool, 5 * SEC_NS);
	for (const struct load_user *u = p->users; u < p->users + p->user_count; u++) {
		const struct group *g = group_at(p, u, u->sites[u->sites[0] == site ? 1 : 0]);

		if (g == NULL || g->view.primary == load_node(p, site)->id)
			load_fail(&p->report, "%s has no primary", u->group);
		else if (u->started)
			load_check(&u->client, site_of(p, (char)('a' + g->view.primary - 1)), NULL);
	}
}
