/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/daemon/admin/explain.c
 * Purpose.     `explain GROUP`: why it is in its state, on what evidence, what comes next, what to do.
 * Failure.     NULL when the arena is full.
 */
#include <stdio.h>
#include <string.h>

#include "engine/daemon/admin/problems.h"
#include "engine/daemon/admin/server_state.h"
#include "engine/daemon/admin/shards.h"
#include "engine/base/assert.h"
#include "engine/base/size.h"
#include "engine/quorum/authority/authority.h"

#define LINES_MAX 32u

struct lines {
	struct arena *arena;
	char **text;
	size_t *count;
	bool failed;
};

static void line_add(struct lines *l, char *text)
{
	if (text == NULL || *l->count == LINES_MAX) {
		l->failed = true;
		return;
	}
	l->text[(*l->count)++] = text;
}

static void explain_peer(struct lines *l, const struct admin_server *s,
			 const struct group_peer_status *p, bool is_primary)
{
	char lag[SIZE_TEXT_BYTES], left[SIZE_TEXT_BYTES];

	size_format_short(p->lag_bytes, lag);
	size_format_short(p->resync_bytes_left, left);
	if (p->lag_unknown && p->lag_bytes == 0)
		snprintf(lag, sizeof(lag), "an unknown amount");
	line_add(l, arena_format(l->arena, "%s%s is %s, %s%s %s%s%s%s",
				 strcmp(p->state, "down") == 0 ? "replication with " : "",
				 conductor_site_name(s->o.conductor, p->site), p->state,
				 p->lag_unknown && p->lag_bytes != 0 ? "at least " : "", lag,
				 is_primary ? "ahead" : "behind",
				 p->resync_bytes_left != 0 ? ", " : "",
				 p->resync_bytes_left != 0 ? left : "",
				 p->resync_bytes_left != 0 ? " to copy" : ""));
	if (p->recovery_time.v != 0)
		line_add(l, arena_format(l->arena, "the recovery point at %s is %.1f s old",
					 conductor_site_name(s->o.conductor, p->recovery_site),
					 p->recovery_age_seconds));
	if (p->ships && p->shipped[0] != '\0')
		line_add(l, arena_format(l->arena, "its newest complete snapshot is %s, %.0f s old",
					 p->shipped, p->shipped_age_seconds));
	if (p->hold_down_ms != 0)
		line_add(l, arena_format(l->arena, "it can rejoin in %llu ms",
					 (unsigned long long)p->hold_down_ms));
}

static void explain_in_sync(struct lines *l, const struct admin_server *s,
			    const struct group_status *g)
{
	char names[160] = "";
	size_t at = 0;

	for (uint32_t i = 0; i < g->in_sync.count; i++)
		if (at < sizeof(names))
			at += (size_t)snprintf(
				names + at, sizeof(names) - at, "%s%s", at == 0 ? "" : ", ",
				conductor_site_name(s->o.conductor, g->in_sync.ids[i]));
	line_add(l,
		 arena_format(l->arena, "in sync: %s; writes require at least %u in-sync site(s)",
			      at == 0 ? "nobody" : names, g->config.min_isr));
}

static void explain_evidence(struct lines *l, const struct admin_server *s,
			     const struct group_status *g)
{
	const struct authority_status *q = authority_status(s->o.authority);
	char away[VOTERS_TEXT_BYTES];
	struct store_report st;

	unreachable_voters(q, away);
	store_report_read(s->o.conductor, s->o.store, &st);
	line_add(l,
		 arena_format(l->arena, "%s has role %s for %s in epoch %llu, configuration %llu",
			      s->o.site, group_role_word(g->role), g->name,
			      (unsigned long long)g->epoch, (unsigned long long)g->cfg));
	line_add(l, arena_format(l->arena, "the primary is %s",
				 g->primary != 0 ? conductor_site_name(s->o.conductor, g->primary)
						 : "unknown"));
	explain_in_sync(l, s, g);
	line_add(l, arena_format(l->arena, "journal head %llu, committed %llu, destaged %llu",
				 (unsigned long long)g->head.v, (unsigned long long)g->commit.v,
				 (unsigned long long)g->fold.v));
	if (g->taken)
		line_add(l,
			 arena_format(l->arena,
				      "%s was force-promoted and controls the group without the "
				      "quorum; to fail back, run 'switchover' there",
				      conductor_site_name(s->o.conductor, g->primary)));
	if (q->told)
		line_add(l,
			 arena_text(l->arena, "this site is not a quorum member; the other sites "
					      "forward the quorum's decisions"));
	else if (q->foreign)
		line_add(l,
			 arena_format(l->arena, "the quorum is an etcd cluster, which %s%s%s%s%s",
				      q->has_quorum  ? "answers"
				      : q->read_only ? "rejects writes"
						     : "is unavailable",
				      away[0] != '\0' ? "; unreachable from this site: " : "",
				      away, q->notice[0] != '\0' ? "; " : "", q->notice));
	else if (!q->alone)
		line_add(l, arena_format(l->arena, "the quorum %s; term %llu%s%s",
					 q->has_quorum ? "has a leader" : "has no reachable leader",
					 (unsigned long long)q->term,
					 away[0] != '\0' ? "; unreachable from this site: " : "",
					 away));
	line_add(l, arena_format(l->arena, "the store %s",
				 st.failed		  ? "has failed"
				 : g->usage.destage_stall ? "cannot destage this group's journal"
				 : g->usage.store_full	  ? "is full"
				 : st.room_level != 0	  ? "is low on free space; see 'twinshore df'"
							  : "is ok"));
	for (uint32_t i = 0; i < g->peer_count; i++)
		explain_peer(l, s, &g->peers[i], g->peers[i].site == g->primary);
	if (g->role == GROUP_ROLE_SECONDARY && g->outlook.never_heard)
		line_add(l, arena_text(l->arena,
				       "the primary has not been seen since this site started"));
	else if (g->role == GROUP_ROLE_SECONDARY)
		line_add(l, arena_format(l->arena, "the primary was last seen %.1f s ago",
					 (double)g->state_age_ms / 1e3));
	line_add(l, arena_format(l->arena, "%s", g->guarantee));
}

struct evidence {
	struct lines *lines;
	const struct group_status *group;
};

static void visit_evidence(const struct admin_server *shard, void *arg)
{
	const struct evidence *e = arg;

	explain_evidence(e->lines, shard, e->group);
}

/* A store that could not be read may hold any group, so all such stores are listed. */
static void explain_stores(struct lines *l, struct shard_directory *d, const struct group_status *g)
{
	int owner = d->find(d, &g->uuid, g->name);
	struct shard_summary at;

	for (uint32_t shard = 0; shard < SHARDS_MAX; shard++)
		if (d->describe(d, shard, &at) &&
		    (owner >= 0 ? shard == (uint32_t)owner : !at.answers))
			line_add(l, arena_format(l->arena, "store %s is in state %s: %s", at.path,
						 at.state, at.problem));
	if (*l->count == 0)
		line_add(l, arena_text(l->arena, "none of the configured stores has the group"));
}

static void explain_advice(struct lines *l, const struct diagnosis *d)
{
	for (uint32_t i = 0; i < d->count; i++) {
		uint32_t first = 0;

		while (strcmp(d->findings[first].advice, d->findings[i].advice) != 0)
			first++;
		if (first == i)
			line_add(l, arena_text(l->arena, d->findings[i].advice));
	}
	for (uint32_t i = 0; i < d->count; i++)
		if (d->findings[i].last_resort[0] != '\0')
			line_add(l, arena_text(l->arena, d->findings[i].last_resort));
	if (d->count == 0)
		line_add(l, arena_text(l->arena, "nothing"));
}

Adm__ExplainReply *explain_group(struct arena *a, const struct admin_server *s,
				 const struct group_status *g)
{
	Adm__ExplainReply *m = arena_take(a, sizeof(*m));
	struct lines l = {.arena = a};
	const struct group_facts facts = admin_group_facts(s, g);
	char text[4 * FINDING_TEXT_BYTES];
	struct diagnosis d;

	if (m == NULL)
		return NULL;
	adm__explain_reply__init(m);
	m->group = arena_text(a, g->name);
	m->state = arena_text(a, group_state_word(g->state));
	diagnose_group(&facts, &d);
	problems_diagnose_tasks(a, s, g, &d);
	diagnosis_reason(&d, true, text, sizeof(text));
	problems_append(a, &d, &m->n_problems, &m->problems);
	m->because = arena_text(a, d.count > 0 ? text : "nothing is wrong");
	m->evidence = arena_take(a, LINES_MAX * sizeof(char *));
	m->advice = arena_take(a, LINES_MAX * sizeof(char *));
	m->next = arena_take(a, LINES_MAX * sizeof(char *));
	if (m->group == NULL || m->state == NULL || m->because == NULL || m->evidence == NULL ||
	    m->advice == NULL || m->next == NULL)
		return NULL;
	l.text = m->evidence;
	l.count = &m->n_evidence;
	if (s->o.shards != NULL && (g->outlook.store_unavailable || g->outlook.store_error[0] != '\0')) {
		explain_stores(&l, s->o.shards, g);
		line_add(&l, arena_format(a, "the primary is %s, in epoch %llu",
					  admin_site_name(s, g->primary), (unsigned long long)g->epoch));
	} else {
		(void)admin_visit_group(s, g->name, visit_evidence, &(struct evidence){&l, g});
	}
	if (g->limited_by != GROUP_LIMIT_NONE)
		line_add(&l, arena_format(a, "I/O is limited by: %s", group_limit_word(g->limited_by)));
	l.text = m->advice;
	l.count = &m->n_advice;
	diagnosis_drop_references(&d);
	explain_advice(&l, &d);
	l.text = m->next;
	l.count = &m->n_next;
	if (g->relocation_text[0] != '\0')
		line_add(&l, arena_text(a, g->relocation_text));
	diagnosis_forecast(&facts, &d, text);
	if (g->relocation != GROUP_RELOCATION_COPYING)
		line_add(&l, arena_text(a, text));
	return l.failed || a->failed ? NULL : m;
}
