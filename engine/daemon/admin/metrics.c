/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/daemon/admin/metrics.c
 * Purpose.     Prometheus text (exposition format 0.0.4) of everything that has a number.
 * Invariants.  M1  All samples of a metric stand together behind its one HELP and TYPE.
 * Limits.      The text's bound; what does not fit fails as a whole.
 */
#include "engine/daemon/admin/metrics.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "engine/daemon/admin/budget_metrics.h"
#include "engine/daemon/admin/problems.h"
#include "engine/daemon/admin/protect.h"
#include "engine/daemon/admin/server_state.h"
#include "engine/daemon/admin/shards.h"
#include "engine/daemon/admin/status.h"
#include "engine/base/assert.h"
#include "engine/base/counters.h"
#include "engine/base/err.h"
#include "engine/base/hist.h"
#include "engine/nbd/nbd_server.h"
#include "engine/shard/ops/command.h"
#include "engine/shard/ops/service.h"
#include "engine/quorum/authority/authority.h"
#include "engine/quorum/member/member.h"
#include "proto/protect.h"

enum metric_id {
#define METRIC(id, name, type, labels, help) METRIC_##id,
#include "engine/daemon/admin/metrics.tbl"
#undef METRIC
	METRIC_COUNT
};

struct metric {
	const char *name, *type, *labels, *help;
};

static const struct metric metrics[METRIC_COUNT] = {
#define METRIC(id, name, type, labels, help) [METRIC_##id] = {name, type, labels, help},
#include "engine/daemon/admin/metrics.tbl"
#undef METRIC
};

static const char *const op_words[IO_OP_COUNT] = {"read", "write", "flush", "trim"};
static const char *const stage_words[IO_STAGE_COUNT] = {"total", "journal", "remote", "network"};

#define STEP_VOLUMES 32u
#define STEP_GROUPS 16u

struct io_sample {
	char labels[256];
	uint64_t cumulative[HIST_EXPORT_COUNT], count, sum_ns;
};

struct metrics_scrape {
	enum { SCRAPE_SITE, SCRAPE_VOLUMES, SCRAPE_GROUPS, SCRAPE_DONE } phase;
	uint32_t group,
		volume; /* the next to read; a deletion meanwhile makes the scrape skip one */
	uint32_t shard;
	bool shard_done;
	struct text site;
	struct text groups[METRIC_RESYNC_LEFT + 1]; /* the samples of each group metric: M1 */
	char bounds[HIST_EXPORT_COUNT][24];
	uint32_t sample_count;
	struct io_sample samples[STEP_VOLUMES * IO_OP_COUNT * IO_STAGE_COUNT];
};

static void metric_head(struct text *t, enum metric_id id)
{
	text_add(t, "# HELP %s %s\n# TYPE %s %s\n", metrics[id].name, metrics[id].help,
		 metrics[id].name, metrics[id].type);
}

static void metric_number(struct text *t, enum metric_id id, uint64_t value)
{
	metric_head(t, id);
	text_add(t, "%s %llu\n", metrics[id].name, (unsigned long long)value);
}

static void io_sample_write(struct text *t, const struct metrics_scrape *m,
			    const struct io_sample *s)
{
	const char *name = metrics[METRIC_IO_SECONDS].name;

	for (uint32_t i = 0; i < HIST_EXPORT_COUNT; i++)
		text_add(t, "%s_bucket{%s,le=\"%s\"} %llu\n", name, s->labels, m->bounds[i],
			 (unsigned long long)s->cumulative[i]);
	text_add(t, "%s_bucket{%s,le=\"+Inf\"} %llu\n", name, s->labels,
		 (unsigned long long)s->count);
	text_add(t, "%s_sum{%s} %.9g\n", name, s->labels, (double)s->sum_ns / 1e9);
	text_add(t, "%s_count{%s} %llu\n", name, s->labels, (unsigned long long)s->count);
}

/* What has no sample yet is left out: there may be many volumes. */
static void volume_collect(struct metrics_scrape *m, const struct volume_times *v)
{
	if (v->waiting_bytes != 0)
		text_add(&m->groups[METRIC_VOLUME_WAITING],
			 "%s{group=\"%s\",volume=\"%s\",full_site=\"%s\"} %llu\n",
			 metrics[METRIC_VOLUME_WAITING].name, v->group, v->volume, v->full_site,
			 (unsigned long long)v->waiting_bytes);
	for (uint32_t op = 0; op < IO_OP_COUNT; op++) {
		for (uint32_t stage = 0; stage < IO_STAGE_COUNT; stage++) {
			const struct hist *h = v->hist[op][stage];
			struct io_sample *s;

			if (h == NULL || h->count == 0)
				continue;
			s = &m->samples[m->sample_count++];
			snprintf(s->labels, sizeof(s->labels),
				 "group=\"%s\",volume=\"%s\",op=\"%s\",stage=\"%s\"", v->group,
				 v->volume, op_words[op], stage_words[stage]);
			hist_export(h, s->cumulative);
			s->count = h->count;
			s->sum_ns = h->sum_ns;
		}
	}
}

static void volumes_collect(const struct admin_server *s, void *arg)
{
	struct conductor *c = s->o.conductor;
	struct metrics_scrape *m = arg;
	struct volume_times v;

	for (uint32_t i = 0; i < STEP_VOLUMES && !m->shard_done; i++) {
		if (conductor_group_name(c, m->group) == NULL) {
			m->shard_done = true;
		} else if (conductor_volume_times(c, m->group, m->volume++, &v)) {
			volume_collect(m, &v);
		} else {
			m->group++;
			m->volume = 0;
		}
	}
}

static void recovery_samples(struct text *t, struct conductor *c, const struct group_status *g,
			     enum metric_id id)
{
	for (uint32_t i = 0; i < g->peer_count; i++) {
		const struct group_peer_status *p = &g->peers[i];
		uint32_t site = id == METRIC_PEER_CONNECTED ? p->site : p->recovery_site;
		double value = id == METRIC_PEER_CONNECTED ? p->connected : p->recovery_age_seconds;

		if (id == METRIC_SHIP_INTERVAL) {
			site = p->recovery_site != 0 ? p->site : 0;
			value = p->ship_every_s;
		}
		if (site == 0 || (id == METRIC_RECOVERY_AGE && p->recovery_time.v == 0) ||
		    (id == METRIC_RPO_OK && g->config.rpo_s == 0))
			continue;
		if (id == METRIC_RPO_OK)
			value = p->recovery_time.v != 0 &&
				p->recovery_age_seconds <= g->config.rpo_s;
		text_add(t, "%s{group=\"%s\",site=\"%s\"} %.15g\n", metrics[id].name, g->name,
			 conductor_site_name(c, site), value);
	}
}

static void relocation_samples(struct text *t, const char *name, const struct group_status *g)
{
	static const char *const states[] = {[GROUP_RELOCATION_WAITING] = "waiting",
					     [GROUP_RELOCATION_COPYING] = "copying",
					     [GROUP_RELOCATION_BLOCKED] = "blocked"};

	if (g->role != GROUP_ROLE_PRIMARY ||
	    (g->config.copies == 0 && g->relocation == GROUP_RELOCATION_NONE))
		return;
	for (uint32_t s = GROUP_RELOCATION_WAITING; s <= GROUP_RELOCATION_BLOCKED; s++)
		text_add(t, "%s{group=\"%s\",state=\"%s\"} %d\n", name, g->name, states[s],
			 g->relocation == (enum group_relocation)s);
}

static void service_samples(struct text *t, struct conductor *c, const struct group_status *g,
			    enum metric_id id)
{
	struct service_report report;
	const Adm__Service *s = &report.message;

	for (uint32_t at = 0;
	     g->role == GROUP_ROLE_PRIMARY && conductor_service_next(c, g->name, &at, &report);) {
		if (id != METRIC_SERVICE_RUNNING)
			text_add(t, "%s{group=\"%s\",service=\"%s\"} %u\n", metrics[id].name, g->name,
				 s->name, id == METRIC_SERVICE_STANDBYS ? s->standbys : s->failures);
		for (size_t i = 0; id == METRIC_SERVICE_RUNNING && i < s->n_machines; i++)
			text_add(t, "%s{group=\"%s\",service=\"%s\",machine=\"%s\"} %d\n",
				 metrics[id].name, g->name, s->name, s->machines[i]->name,
				 strcmp(s->machines[i]->state, "running") == 0);
	}
}

/* The samples of one metric for one group. */
static void group_samples(struct text *t, struct conductor *c, const struct group_status *g,
			  enum metric_id id)
{
	const char *name = metrics[id].name;

	if (id == METRIC_GROUP_ROLE) {
		for (uint32_t r = GROUP_ROLE_NONE; r <= GROUP_ROLE_SECONDARY; r++)
			text_add(t, "%s{group=\"%s\",role=\"%s\"} %d\n", name, g->name,
				 group_role_word((enum group_role)r),
				 g->role == (enum group_role)r);
	} else if (id == METRIC_GROUP_STATE) {
		for (uint32_t s = GROUP_STARTING; s <= GROUP_REMOVED; s++)
			text_add(t, "%s{group=\"%s\",state=\"%s\"} %d\n", name, g->name,
				 group_state_word((enum group_state)s),
				 g->state == (enum group_state)s);
	} else if (id == METRIC_GROUP_DAMAGED) {
		text_add(t, "%s{group=\"%s\"} %d\n", name, g->name,
			 g->integrity.unreadable_bytes != 0 || g->integrity.replicas_differ ||
				 g->integrity.inconsistent);
	} else if (id == METRIC_GROUP_LIMITED) {
		if (g->limited_by != GROUP_LIMIT_NONE)
			text_add(t, "%s{group=\"%s\",by=\"%s\"} 1\n", name, g->name,
				 group_limit_word(g->limited_by));
	} else if (id == METRIC_GROUP_RELOCATION) {
		relocation_samples(t, name, g);
	} else if (id >= METRIC_SERVICE_RUNNING && id <= METRIC_SERVICE_FAILURES) {
		service_samples(t, c, g, id);
	} else if (id == METRIC_FAILOVER_SECONDS) {
		if (g->failover_ns != 0)
			text_add(t, "%s{group=\"%s\"} %.6f\n", name, g->name,
				 (double)g->failover_ns / 1e9);
	} else if (id >= METRIC_RECOVERY_AGE && id <= METRIC_PEER_CONNECTED) {
		recovery_samples(t, c, g, id);
	} else if (id >= METRIC_PEER_LAG_BYTES && id <= METRIC_RESYNC_LEFT) {
		for (uint32_t i = 0; i < g->peer_count; i++) {
			const struct group_peer_status *p = &g->peers[i];
			double value = id == METRIC_PEER_LAG_BYTES     ? (double)p->lag_bytes
				       : id == METRIC_PEER_LAG_SECONDS ? p->lag_seconds
				       : id == METRIC_LAST_VERIFIED
					       ? (double)(p->last_verified.v / SEC_NS)
					       : (double)p->resync_bytes_left;

			if (id < METRIC_LAST_VERIFIED && (!p->durable_known || p->lag_unknown) &&
			    p->lag_bytes == 0)
				continue; /* not known, which is not 0 */
			text_add(t, "%s{group=\"%s\",site=\"%s\"} %.15g\n", name, g->name,
				 conductor_site_name(c, p->site), value);
		}
	} else {
		uint64_t value = id == METRIC_GROUP_EPOCH      ? g->epoch
				 : id == METRIC_GROUP_IN_SYNC  ? g->in_sync.count
				 : id == METRIC_GROUP_HEAD     ? g->head.v
				 : id == METRIC_GROUP_COMMIT   ? g->commit.v
				 : id == METRIC_GROUP_LIVE     ? g->usage.live_bytes
				 : id == METRIC_GROUP_QUOTA    ? g->usage.quota_bytes
				 : id == METRIC_GROUP_WRITABLE ? g->usage.writable_bytes
				 : id == METRIC_SNAPSHOTS      ? g->snapshot_count
							       : g->fold.v;

		text_add(t, "%s{group=\"%s\"} %llu\n", name, g->name, (unsigned long long)value);
	}
}

static struct metric_samples samples_of(struct metrics_scrape *m, enum metric_id id)
{
	return (struct metric_samples){&m->groups[id], metrics[id].name};
}

static void group_problems(struct metrics_scrape *m, const struct admin_server *s,
			   const struct group_status *g)
{
	problem_samples_of_group(samples_of(m, METRIC_PROBLEM), samples_of(m, METRIC_PROBLEM_ALERT),
				 s, g);
}

/* Each group is looked at once, for there may be a thousand; its samples go to one text for each metric. */
static void groups_collect(const struct admin_server *s, void *arg)
{
	struct conductor *c = s->o.conductor;
	struct metrics_scrape *m = arg;
	struct group_status g;

	for (uint32_t i = 0; i < STEP_GROUPS; i++) {
		if (!conductor_group_status(c, m->group++, &g)) {
			m->shard_done = true;
			return;
		}
		for (uint32_t id = METRIC_GROUP_ROLE; id < ARRAY_COUNT(m->groups) && !g.deleted;
		     id++)
			if (id == METRIC_PROBLEM)
				group_problems(m, s, &g);
			else if (id != METRIC_PROBLEM_ALERT && id != METRIC_VOLUME_WAITING)
				group_samples(&m->groups[id], c, &g, (enum metric_id)id);
	}
}

static void usage_write(struct text *t, const struct store_report *r)
{
	const struct {
		const char *use;
		unsigned long long bytes;
	} parts[] = {{"live", r->usage.live},	      {"snapshots", r->usage.snapshots},
		     {"journal", r->usage.journal},   {"metadata", r->usage.metadata},
		     {"reserved", r->usage.reserved}, {"writable", r->usage.writable}};

	metric_number(t, METRIC_STORE_FREE, r->usage.writable);
	metric_number(t, METRIC_STORE_PROVISIONED, r->usage.provisioned);
	metric_head(t, METRIC_STORE_SPACE);
	for (uint32_t i = 0; i < ARRAY_COUNT(parts); i++)
		text_add(t, "twinshore_store_space_bytes{use=\"%s\"} %llu\n", parts[i].use,
			 parts[i].bytes);
}

static void store_write(struct text *t, const struct store_report *r)
{
	metric_number(t, METRIC_JOURNAL_USED, r->journal_used_bytes);
	metric_number(t, METRIC_JOURNAL_SIZE, r->journal_bytes);
	metric_number(t, METRIC_STORE_USED, r->used_bytes);
	usage_write(t, r);
	metric_number(t, METRIC_STORE_FULL, r->full);
	metric_number(t, METRIC_STORE_ROOM, r->room_level);
	metric_number(t, METRIC_STORE_SIZE, r->bytes);
	metric_number(t, METRIC_STORE_FAILED, r->failed);
	metric_number(t, METRIC_DESTAGE_STALLED, r->stalled_replicas);
	metric_number(t, METRIC_SCRUB_LAST, r->scrub.last_success_s);
	metric_number(t, METRIC_INDEX_ENTRIES, r->index_entries);
}

static void shard_sample(struct text *t, uint32_t id, const struct shard_summary *s,
			 const struct store_report *r)
{
	const uint64_t values[] = {
		strcmp(s->state, "ok") == 0, s->group_count,	   r->bytes, r->used_bytes,
		r->usage.writable,	     r->journal_used_bytes};

	if (id != METRIC_SHARD_UP && !s->answers)
		return;
	text_add(t, "%s{store=\"", metrics[id].name);
	for (const char *c = s->path; *c != '\0'; c++)
		text_add(t, "%s%c", strchr("\"\\\n", *c) != NULL ? "\\" : "",
			 *c == '\n' ? 'n' : *c);
	text_add(t, "\"} %llu\n", (unsigned long long)values[id - METRIC_SHARD_UP]);
}

static void shards_write(struct text *t, const struct site_report *r)
{
	for (uint32_t id = METRIC_SHARD_UP; id <= METRIC_SHARD_JOURNAL; id++) {
		metric_head(t, (enum metric_id)id);
		for (uint32_t i = 0; i < r->store_count; i++)
			shard_sample(t, id, &r->stores[i].summary, &r->stores[i].figures);
	}
}

static void members_write(struct text *t, const struct authority_member *members, uint32_t count,
			  uint32_t self)
{
	metric_head(t, METRIC_QUORUM_MEMBER);
	for (uint32_t i = 0; i < count; i++)
		text_add(t, "%s{member=\"%s\"} %d\n", metrics[METRIC_QUORUM_MEMBER].name,
			 members[i].name, members[i].reachable || members[i].id == self);
}

static void quorum_write(const struct admin_server *s, struct text *t)
{
	if (s->o.authority != NULL) {
		const struct authority_status *a = authority_status(s->o.authority);

		metric_number(t, METRIC_QUORUM_OK,
			      a->has_quorum || a->told || (a->alone && a->ready));
		metric_number(t, METRIC_QUORUM_TERM, a->term);
		metric_number(t, METRIC_QUORUM_APPLIED, a->applied);
		metric_number(t, METRIC_QUORUM_FLUSHES, authority_flushes(s->o.authority));
		members_write(t, a->member, a->member_count, a->self);
	} else if (s->o.member != NULL) {
		struct member_status m;

		member_status(s->o.member, &m);
		metric_number(t, METRIC_QUORUM_OK, m.state == MEMBER_RUNNING && m.leader != 0);
		metric_number(t, METRIC_QUORUM_TERM, m.term);
		metric_number(t, METRIC_QUORUM_APPLIED, m.applied);
		metric_number(t, METRIC_QUORUM_FLUSHES, m.flushes);
		members_write(t, m.member, m.member_count, m.self);
	}
}

/* Rows of one metric stand together in counters.tbl.  M1 */
static void counters_write(struct text *t, const struct counters *c)
{
	for (uint32_t i = 0; i < CTR_COUNT; i++) {
		enum counter_id id = (enum counter_id)i;
		const char *name = counter_metric(id), *labels = counter_labels(id);

		if (i == 0 || strcmp(name, counter_metric((enum counter_id)(i - 1))) != 0)
			text_add(t, "# HELP %s %s\n# TYPE %s counter\n", name, counter_help(id),
				 name);
		text_add(t, "%s%s%s%s %llu\n", name, labels[0] != '\0' ? "{" : "", labels,
			 labels[0] != '\0' ? "}" : "", (unsigned long long)c->v[i]);
	}
}

static void protect_write(const struct admin_server *s, struct text *t)
{
	_Static_assert(METRIC_AGENT_FAILING - METRIC_POLICY_NEXT == PROTECT_AGENT_FAILING, "order");

	for (uint32_t i = 0; i < PROTECT_METRIC_COUNT; i++) {
		metric_head(t, (enum metric_id)(METRIC_POLICY_NEXT + i));
		protect_samples(s, (enum protect_metric)i, metrics[METRIC_POLICY_NEXT + i].name, t);
	}
}

static void budgets_write(const struct admin_server *s, struct text *t)
{
	const char *names[BUDGET_METRIC_COUNT];
	struct text texts[BUDGET_METRIC_COUNT];

	_Static_assert(METRIC_BUDGET_RATE_LIMIT - METRIC_BUDGET_WINDOW == BUDGET_RATE_LIMIT,
		       "order");
	for (uint32_t i = 0; i < BUDGET_METRIC_COUNT; i++) {
		names[i] = metrics[METRIC_BUDGET_WINDOW + i].name;
		text_init(&texts[i], METRICS_TEXT_BYTES_MAX);
		metric_head(&texts[i], (enum metric_id)(METRIC_BUDGET_WINDOW + i));
	}
	budget_samples(s, names, texts);
	for (uint32_t i = 0; i < BUDGET_METRIC_COUNT; i++) {
		text_join(t, &texts[i]);
		text_fini(&texts[i]);
	}
}

static void cluster_write(const struct admin_server *s, struct metrics_scrape *m)
{
	struct text *t = &m->site, sites;
	int unavailable;

	text_init(&sites, METRICS_TEXT_BYTES_MAX);
	metric_head(&sites, METRIC_SITE_PROBLEM);
	metric_head(t, METRIC_CLUSTER_PROBLEM);
	unavailable = problem_samples_of_cluster(
		(struct metric_samples){t, metrics[METRIC_CLUSTER_PROBLEM].name},
		(struct metric_samples){&sites, metrics[METRIC_SITE_PROBLEM].name},
		samples_of(m, METRIC_PROBLEM_ALERT), s);
	text_join(t, &sites);
	text_fini(&sites);
	if (unavailable >= 0)
		metric_number(t, METRIC_CLUSTER_UNAVAILABLE, (uint64_t)unavailable);
}

static void site_write(const struct admin_server *s, struct text *t)
{
	struct site_report r = {0};

	metric_head(t, METRIC_BUILD);
	text_add(t, "%s{site=\"%s\",version=\"%s\"} 1\n", metrics[METRIC_BUILD].name, s->o.site,
		 s->o.version);
	if (admin_is_site(&s->o)) {
		admin_site_report(s, &r);
		store_write(t, &r.total);
		shards_write(t, &r);
	}
	if (s->o.nbd != NULL || s->o.shards != NULL)
		metric_number(t, METRIC_NBD_CLIENTS, r.nbd_connections);
	metric_number(t, METRIC_CERTIFICATE_END,
		      s->o.certificate_end != NULL ? s->o.certificate_end->v / SEC_NS : 0);
	quorum_write(s, t);
	if (!admin_is_site(&s->o))
		return;
	budgets_write(s, t);
	protect_write(s, t);
	metric_head(t, METRIC_LONGEST_STEP);
	text_add(t, "%s %.6f\n", metrics[METRIC_LONGEST_STEP].name,
		 (double)r.counters.longest_step_ns / 1e9);
	counters_write(t, &r.counters);
}

struct metrics_scrape *metrics_scrape_new(void)
{
	struct metrics_scrape *m = calloc(1, sizeof(*m));

	if (m == NULL)
		return NULL;
	text_init(&m->site, METRICS_TEXT_BYTES_MAX);
	for (uint32_t id = 0; id < ARRAY_COUNT(m->groups); id++)
		text_init(&m->groups[id], METRICS_TEXT_BYTES_MAX);
	for (uint32_t i = 0; i < HIST_EXPORT_COUNT; i++)
		snprintf(m->bounds[i], sizeof(m->bounds[i]), "%.9g",
			 (double)hist_export_bound_ns(i) / 1e9);
	return m;
}

void metrics_scrape_free(struct metrics_scrape *m)
{
	if (m == NULL)
		return;
	text_fini(&m->site);
	for (uint32_t id = 0; id < ARRAY_COUNT(m->groups); id++)
		text_fini(&m->groups[id]);
	free(m);
}

static void scrape_begin(struct metrics_scrape *m, const struct admin_server *s)
{
	struct group_status g;

	site_write(s, &m->site);
	m->phase = admin_is_site(&s->o) ? SCRAPE_VOLUMES : SCRAPE_DONE;
	if (m->phase == SCRAPE_DONE)
		return;
	for (uint32_t id = METRIC_GROUP_ROLE; id < ARRAY_COUNT(m->groups); id++)
		metric_head(&m->groups[id], (enum metric_id)id);
	cluster_write(s, m);
	metric_head(&m->site, METRIC_IO_SECONDS);
	problem_samples_of_site(samples_of(m, METRIC_PROBLEM), samples_of(m, METRIC_PROBLEM_ALERT),
				s);
	for (uint32_t cursor = 0; admin_stranded(s, &cursor, &g);) {
		if (g.deleted)
			continue;
		group_problems(m, s, &g);
		group_samples(&m->groups[METRIC_GROUP_ROLE], NULL, &g, METRIC_GROUP_ROLE);
		group_samples(&m->groups[METRIC_GROUP_STATE], NULL, &g, METRIC_GROUP_STATE);
	}
}

void metrics_scrape_collect(struct metrics_scrape *m, const struct admin_server *s)
{
	bool volumes = m->phase == SCRAPE_VOLUMES;

	m->sample_count = 0;
	if (m->phase == SCRAPE_SITE) {
		scrape_begin(m, s);
		return;
	}
	m->shard_done = false;
	while (m->shard < SHARDS_MAX &&
	       !admin_visit(s, m->shard, volumes ? volumes_collect : groups_collect, m)) {
		m->shard++;
		m->group = m->volume = 0;
	}
	if (m->shard_done) {
		m->shard++;
		m->group = 0;
	}
	if (m->shard == SHARDS_MAX) {
		m->shard = 0;
		m->phase = volumes ? SCRAPE_GROUPS : SCRAPE_DONE;
	}
}

bool metrics_scrape_format(struct metrics_scrape *m, struct text *t)
{
	text_join(t, &m->site);
	for (uint32_t i = 0; i < m->sample_count; i++)
		io_sample_write(t, m, &m->samples[i]);
	for (uint32_t id = 0; m->phase == SCRAPE_DONE && id < ARRAY_COUNT(m->groups); id++)
		text_join(t, &m->groups[id]);
	return m->phase == SCRAPE_DONE;
}

bool health_write(const struct admin_server *s, struct text *t)
{
	struct site_report r = {0};
	struct member_status m;

	if (admin_is_site(&s->o))
		admin_site_report(s, &r);
	if (r.total.failed) {
		text_add(t, "%s has failed: see the log\n",
			 r.store_count > 1 ? "a store" : "the store");
		return false;
	}
	if (s->o.authority != NULL && authority_status(s->o.authority)->rc < 0) {
		text_add(t, "the quorum member has stopped: see the log\n");
		return false;
	}
	if (s->o.member != NULL) {
		member_status(s->o.member, &m);
		if (m.state == MEMBER_FAILED || m.state == MEMBER_STOPPED) {
			text_add(t, "the quorum member has failed: %s\n", m.detail);
			return false;
		}
	}
	text_add(t, "ok\n");
	return true;
}

/* Sets `current` for the group that `uuid` names. */
static void health_check_current(const struct admin_server *s, void *arg)
{
	struct group_catalog *wanted = arg;

	for (struct group_catalog g = {0}; conductor_catalog_next(s->o.conductor, &g);)
		wanted->current |= g.current && uuid_equal(&g.uuid, &wanted->uuid);
}

int health_write_group(const struct admin_server *s, const char *group, struct text *t)
{
	struct group_catalog catalog = {0};
	struct group_status g;

	if (!admin_is_site(&s->o) || !status_find(s, group, &g)) {
		text_add(t, "this site has no such group\n");
		return -ERR_NOT_FOUND;
	}
	catalog.uuid = g.uuid;
	(void)admin_visit_group(s, group, health_check_current, &catalog);
	if (catalog.current && !g.demoted && g.role == GROUP_ROLE_PRIMARY &&
	    group_state_serves(group_state_word(g.state))) {
		text_add(t, "ok\n");
		return 0;
	}
	text_add(t, "not serving: role %s, state %s\n", group_role_word(g.role),
		 g.demoted ? "demoted" : group_state_word(g.state));
	return -ERR_NOT_PRIMARY;
}
