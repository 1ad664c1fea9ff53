/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The samples of the scheduler's windows and queues.
 *
 * Each store is visited once.  A budget or a class that has never been used has no samples, so a site
 * with many stores and peers exports only the pairs that replicate.
 */
#include "engine/daemon/admin/budget_metrics.h"

#include <stdio.h>

#include "engine/daemon/admin/shards.h"
#include "engine/port/clock.h"
#include "engine/shard/core/budgets.h"

struct collection {
	const char *const *names;
	struct text *texts;
	uint32_t shard;
	struct mono_ns now;
};

static void write_budget(void *arg, const struct sched_budget *b, const char *peer,
			 uint32_t peer_shard)
{
	static const char *const paths[] = {[SCHED_PEER] = "link",
					    [SCHED_DISK_WRITE] = "write",
					    [SCHED_DISK_READ] = "read",
					    [SCHED_DISK_BACKGROUND] = "destage"};
	static const char *const classes[SCHED_CLASSES] = {"sparse", "client", "replay", "copy"};
	const struct collection *c = arg;
	char labels[176], link[128] = "";

	if (b->progress_at.v == 0)
		return;
	if (peer[0] != '\0')
		(void)snprintf(link, sizeof(link), ",peer=\"%s\",peer_shard=\"%u\"", peer,
			       peer_shard);
	(void)snprintf(labels, sizeof(labels), "shard=\"%u\",budget=\"%s\"%s", c->shard,
		       paths[b->window.path], link);
	text_add(&c->texts[BUDGET_WINDOW], "%s{%s} %llu\n", c->names[BUDGET_WINDOW], labels,
		 (unsigned long long)sched_window_limit_bytes(&b->window,
							      sched_is_contended(b, c->now)));
	text_add(&c->texts[BUDGET_BASE_LATENCY], "%s{%s} %.6f\n", c->names[BUDGET_BASE_LATENCY],
		 labels, (double)b->window.base_ns / 1e9);
	text_add(&c->texts[BUDGET_LATENCY], "%s{%s} %.6f\n", c->names[BUDGET_LATENCY], labels,
		 (double)b->window.latency_ns / 1e9);
	for (uint32_t i = 0; i < SCHED_CLASSES; i++) {
		uint32_t waiting = 0;

		if (b->classes[i].progress_at.v == 0)
			continue;
		LIST_FOR_EACH(entry, &b->classes[i].queue.entries)
			waiting++;
		text_add(&c->texts[BUDGET_IN_FLIGHT], "%s{%s,class=\"%s\"} %llu\n",
			 c->names[BUDGET_IN_FLIGHT], labels, classes[i],
			 (unsigned long long)b->classes[i].in_flight_bytes);
		text_add(&c->texts[BUDGET_WAITING], "%s{%s,class=\"%s\"} %u\n",
			 c->names[BUDGET_WAITING], labels, classes[i], waiting);
	}
}

static void write_limit(const struct collection *c, const char *work, uint64_t bytes_s)
{
	text_add(&c->texts[BUDGET_RATE_LIMIT], "%s{shard=\"%u\",work=\"%s\"} %llu\n",
		 c->names[BUDGET_RATE_LIMIT], c->shard, work, (unsigned long long)bytes_s);
}

static void write_store(const struct admin_server *shard, void *arg)
{
	struct collection *c = arg;
	struct background_limits limits;

	c->now = clock_now(admin_clock(shard));
	limits = conductor_visit_budgets(admin_options(shard)->conductor, write_budget, c);
	write_limit(c, "jobs", limits.jobs_bytes_s);
	write_limit(c, "destage", limits.destage_bytes_s);
}

void budget_samples(const struct admin_server *s, const char *const names[BUDGET_METRIC_COUNT],
		    struct text texts[BUDGET_METRIC_COUNT])
{
	struct collection c = {names, texts};

	for (; c.shard < SHARDS_MAX; c.shard++)
		(void)admin_visit(s, c.shard, write_store, &c);
}
