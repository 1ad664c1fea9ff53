/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Problems as metrics.
 *
 * A problem is a sample that exists while it lasts.  Every site of the quorum also reports all groups that are
 * not served, so that a group whose own sites are down still has a sample somewhere.
 */
#include "engine/admin/frame.h"
#include "engine/admin/problems.h"
#include "engine/admin/shards.h"
#include "engine/ops/handler.h"
#include "engine/ops/request_cluster.h"

struct cluster_samples {
	struct reply reply;
	struct text *text;
	const char *name;
	int unavailable;
};

/* Two tasks can fail alike, but a series may occur only once. */
static void write_samples(struct text *t, const char *name, const char *group, size_t count,
			  Adm__Problem *const *list)
{
	for (size_t i = 0; i < count; i++) {
		const Adm__Problem *p = list[i];

		if (i == 0 || strcmp(p->cause, list[i - 1]->cause) != 0)
			text_add(t, "%s{group=\"%s\",cause=\"%s\",level=\"%s\"} 1\n", name, group,
				 p->cause, severity_word((enum severity)p->severity));
	}
}

void problem_samples_of_site(struct text *t, const char *name, const struct admin_server *s)
{
	Adm__StatusReply m = ADM__STATUS_REPLY__INIT;
	struct arena arena;

	arena_init(&arena, FRAME_ARENA_BYTES);
	if (status_head(&arena, s, &m))
		write_samples(t, name, "", m.n_problems, m.problems);
	t->failed |= arena.failed;
	arena_fini(&arena);
}

void problem_samples_of_group(struct text *t, const char *name, const struct admin_server *s,
			      const struct group_status *g)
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
	write_samples(t, name, g->name, count, list);
	t->failed |= arena.failed;
	arena_fini(&arena);
}

static void write_cluster(struct reply *reply, Adm__Response__BodyCase which,
			  ProtobufCMessage *body)
{
	struct cluster_samples *to = container_of(reply, struct cluster_samples, reply);
	const Adm__ClusterReply *m = (const Adm__ClusterReply *)body;

	to->text->failed |= m == NULL;
	to->unavailable = 0;
	for (size_t i = 0; m != NULL && i < m->n_groups; i++) {
		const Adm__ClusterGroup *g = m->groups[i];

		to->unavailable += g->unavailable;
		if (g->unavailable && g->problem != NULL)
			write_samples(to->text, to->name, g->name, 1, &g->problem);
	}
}

static void visit_shard(const struct admin_server *shard, void *reply)
{
	(void)cluster_overview(admin_options(shard)->conductor, false, reply);
}

int problem_samples_of_cluster(struct text *t, const char *name, const struct admin_server *s)
{
	struct cluster_samples samples = {{write_cluster}, t, name, -1};

	for (uint32_t shard = 0; admin_options(s)->shards != NULL && shard < SHARDS_MAX; shard++)
		if (admin_visit(s, shard, visit_shard, &samples.reply))
			break;
	return samples.unavailable;
}
