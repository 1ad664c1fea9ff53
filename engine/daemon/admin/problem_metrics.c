/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Problems as metrics.
 *
 * A problem is a sample that exists while it lasts.  Every site of the quorum also reports all groups that are
 * not served, so that a group whose own sites are down still has a sample somewhere.
 *
 * General alert rules fire for every warning and error.  So that they do not repeat a dedicated alert, a second
 * metric names the alerts that the table of causes gives for each current problem.
 */
#include "engine/daemon/admin/problems.h"
#include "engine/daemon/admin/shards.h"
#include "engine/shard/ops/handler.h"
#include "engine/shard/ops/request_cluster.h"
#include "proto/admin/frame.h"

struct cluster_samples {
	struct reply reply;
	struct metric_samples groups, sites, alerts;
	int unavailable;
};

static void write_sample(struct metric_samples to, const char *label, const char *value,
			 const Adm__Problem *p)
{
	text_add(to.text, "%s{%s=\"%s\",cause=\"%s\",level=\"%s\"} 1\n", to.name, label, value,
		 p->cause, severity_word((enum severity)p->severity));
}

static void write_alerts(struct metric_samples to, const char *group, const char *cause)
{
	for (const char *word = cause_alerts(cause); *word != '\0';) {
		size_t length = strcspn(word, " ");

		text_add(to.text, "%s{group=\"%s\",cause=\"%s\",alertname=\"Twinshore%.*s\"} 1\n",
			 to.name, group, cause, (int)length, word);
		word += length + (word[length] == ' ');
	}
}

/* Two tasks can fail alike, but a series may occur only once. */
static void write_samples(struct metric_samples problems, struct metric_samples alerts,
			  const char *group, size_t count, Adm__Problem *const *list)
{
	for (size_t i = 0; i < count; i++) {
		if (i != 0 && strcmp(list[i]->cause, list[i - 1]->cause) == 0)
			continue;
		write_sample(problems, "group", group, list[i]);
		write_alerts(alerts, group, list[i]->cause);
	}
}

void problem_samples_of_site(struct metric_samples problems, struct metric_samples alerts,
			     const struct admin_server *s)
{
	Adm__StatusReply m = ADM__STATUS_REPLY__INIT;
	struct arena arena;

	arena_init(&arena, FRAME_ARENA_BYTES);
	if (status_head(&arena, s, &m))
		write_samples(problems, alerts, "", m.n_problems, m.problems);
	problems.text->failed |= arena.failed;
	arena_fini(&arena);
}

void problem_samples_of_group(struct metric_samples problems, struct metric_samples alerts,
			      const struct admin_server *s, const struct group_status *g)
{
	const struct group_facts facts = admin_group_facts(s, g);
	Adm__Problem **list = NULL;
	struct diagnosis d;
	struct arena arena;
	size_t count = 0;

	arena_init(&arena, FRAME_ARENA_BYTES);
	diagnose_group(&facts, &d);
	problems_diagnose_tasks(&arena, s, g, &d);
	problems_append(&arena, &d, &count, &list);
	write_samples(problems, alerts, g->name, count, list);
	problems.text->failed |= arena.failed;
	arena_fini(&arena);
}

/* A site reports its other problems itself. */
static void write_sites(const struct cluster_samples *to, const Adm__ClusterReply *m)
{
	static const enum cause causes[] = {CAUSE_SITE_DOWN, CAUSE_SITE_FULL,
					    CAUSE_SITE_STORE_FAILED};

	for (size_t k = 0; k < ARRAY_COUNT(causes); k++) {
		const char *cause = cause_info(causes[k])->name;
		bool found = false;

		for (size_t i = 0; i < m->n_sites; i++) {
			const Adm__ClusterSite *site = m->sites[i];

			if (site->problem == NULL || strcmp(site->problem->cause, cause) != 0)
				continue;
			write_sample(to->sites, "site", site->name, site->problem);
			found = true;
		}
		if (found)
			write_alerts(to->alerts, "", cause);
	}
}

static void write_cluster(struct reply *reply, Adm__Response__BodyCase which,
			  ProtobufCMessage *body)
{
	struct cluster_samples *to = container_of(reply, struct cluster_samples, reply);
	const Adm__ClusterReply *m = (const Adm__ClusterReply *)body;

	to->groups.text->failed |= m == NULL;
	if (m != NULL)
		write_sites(to, m);
	to->unavailable = 0;
	for (size_t i = 0; m != NULL && i < m->n_groups; i++) {
		const Adm__ClusterGroup *g = m->groups[i];

		to->unavailable += g->unavailable;
		if (g->unavailable && g->problem != NULL)
			write_sample(to->groups, "group", g->name, g->problem);
	}
}

static void visit_shard(const struct admin_server *shard, void *reply)
{
	(void)cluster_overview(admin_options(shard)->conductor, false, reply);
}

int problem_samples_of_cluster(struct metric_samples groups, struct metric_samples sites,
			       struct metric_samples alerts, const struct admin_server *s)
{
	struct cluster_samples samples = {{write_cluster}, groups, sites, alerts, -1};

	for (uint32_t shard = 0; admin_options(s)->shards != NULL && shard < SHARDS_MAX; shard++)
		if (admin_visit(s, shard, visit_shard, &samples.reply))
			break;
	return samples.unavailable;
}
