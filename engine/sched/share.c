/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Fair shares between the budgets of a site.
 *
 * Each store has its own budgets, and a session with each store of a peer.  They may compete for one
 * disk or one link, which would divide itself without regard to the number of volumes.  So a budget that
 * holds requests back publishes a report with the rate that each of its volumes gets.
 *
 * Nobody knows which stores share a disk.  A budget whose volumes are faster than a report therefore only
 * aims at a shorter queue.  If the queue is common, the slower budget keeps it long, and the faster
 * window shrinks.  If it is not, the shorter queue still keeps the path busy.
 *
 * The sessions with one site certainly share a link, but TCP gives each a queue of its own.  A session
 * therefore yields outright while it is faster than one that waits for that link.
 */
#include "engine/sched/share.h"

#include "engine/sched/budget.h"

#define AVERAGED_INTERVALS ((uint32_t)(SCHED_ACTIVE_NS / SCHED_INTERVAL_NS))

/* Remove the reports of this store or budget, and those that have expired. */
static void withdraw(struct sched_reports *c, const void *owner, struct mono_ns now)
{
	for (uint32_t i = c->count; i-- > 0;) {
		const struct sched_report *e = &c->entries[i];

		if (e->store == owner || e->budget == owner || now.v >= e->until.v)
			c->entries[i] = c->entries[--c->count];
	}
}

static void publish(struct sched_reports *c, const struct sched_report *report)
{
	struct sched_report *fastest = c->entries;

	if (c->count < SCHED_REPORTS_MAX) {
		c->entries[c->count++] = *report;
		return;
	}
	for (uint32_t i = 1; i < c->count; i++)
		if (c->entries[i].bytes_per_ns > fastest->bytes_per_ns)
			fastest = &c->entries[i];
	if (report->bytes_per_ns < fastest->bytes_per_ns)
		*fastest = *report;
}

void sched_report_delayed_replies(struct sched_reports *store, struct mono_ns now)
{
	store->replies_delayed_at = now;
}

void sched_reports_exchange(struct sched_reports *site, struct sched_reports *store,
			    struct mono_ns now)
{
	withdraw(site, store, now);
	for (uint32_t i = 0; i < store->count; i++)
		if (store->entries[i].store == store && now.v < store->entries[i].until.v)
			publish(site, &store->entries[i]);
	if (store->replies_delayed_at.v > site->replies_delayed_at.v)
		site->replies_delayed_at = store->replies_delayed_at;
	*store = *site;
}

void sched_share_count(struct sched_flow *f, uint64_t cost_bytes)
{
	struct sched_share *s = &f->budget->share;

	s->flows += f->counted_in.v != s->began.v;
	f->counted_in = s->began;
	s->cost_bytes += cost_bytes;
}

/* Whether a condition has held in most of the recent intervals. */
static bool persists(uint32_t *intervals, bool holds)
{
	if (holds)
		*intervals += *intervals < 2 * AVERAGED_INTERVALS;
	else
		*intervals -= *intervals > 0;
	return *intervals >= AVERAGED_INTERVALS;
}

static void yield_to_slower(struct sched_budget *b, double volumes, struct mono_ns now)
{
	struct sched_share *s = &b->share;

	for (uint32_t i = 0; i < s->reports->count; i++) {
		const struct sched_report *c = &s->reports->entries[i];
		double *fair = &b->window.fair_bytes_per_ns;

		if (c->path != b->window.path ||
		    s->bytes_per_ns <= c->bytes_per_ns * SCHED_RATE_TOLERANCE)
			continue;
		if (*fair == 0 || c->bytes_per_ns * volumes < *fair)
			*fair = c->bytes_per_ns * volumes;
		if (c->link_site != 0 && c->link_site == s->site)
			s->yields_until.v = now.v + SCHED_REPORT_NS;
	}
}

static void end_busy_interval(struct sched_budget *b, struct mono_ns now)
{
	struct sched_share *s = &b->share;
	double volume_bytes = (double)s->cost_bytes / s->flows;
	double rate = volume_bytes / (double)(now.v - s->began.v);
	bool link = persists(&s->link_intervals, s->saturated && s->link_is_slow);

	s->bytes_per_ns +=
		(rate - s->bytes_per_ns) / (s->bytes_per_ns > 0 ? AVERAGED_INTERVALS : 1);
	if (volume_bytes > 0)
		yield_to_slower(
			b, (double)(b->delivered_bytes - s->delivered_before) / volume_bytes, now);
	if (persists(&s->saturated_intervals, s->saturated) && s->bytes_per_ns > 0)
		publish(s->reports, &(struct sched_report){.store = s->reports,
							   .budget = b,
							   .path = b->window.path,
							   .link_site = link ? s->site : 0,
							   .bytes_per_ns = s->bytes_per_ns,
							   .until = {now.v + SCHED_REPORT_NS}});
}

void sched_share_update(struct sched_budget *b, struct mono_ns now)
{
	struct sched_share *s = &b->share;

	if (s->reports == NULL || now.v < s->began.v + SCHED_INTERVAL_NS)
		return;
	LIST_FOR_EACH(link, &b->classes[SCHED_CLIENT].queue.entries)
		sched_share_count(container_of(link, struct sched_flow, entry.link), 0);
	withdraw(s->reports, b, now);
	b->window.fair_bytes_per_ns = 0;
	s->yields_until.v = 0;
	if (s->flows > 0 && now.v < s->began.v + 2 * SCHED_REPORT_NS) {
		end_busy_interval(b, now);
	} else {
		s->bytes_per_ns = 0;
		s->saturated_intervals = s->link_intervals = 0;
	}
	s->began = now;
	s->delivered_before = b->delivered_bytes;
	s->cost_bytes = s->flows = 0;
	s->saturated = false;
}
