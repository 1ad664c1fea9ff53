/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The end of a move at the store that has the group.
 *
 * It answers the target's requests with sources of the group, and lists the replica's snapshots for the
 * target to compare.  When the target is complete, close to the head and prepared, it pauses the group and
 * lists the replica once more.  If the target confirms that it equals that list, the group proposes the
 * switch (SM2).  After a pause that has failed, the next one comes later each time.
 */
#include <stdio.h>

#include "engine/base/saturate.h"
#include "engine/base/seeded_bug.h"
#include "engine/shard/core/move_link.h"
#include "engine/shard/state/move_record.h"

#define LIST_NS (200 * MS_NS)
#define NEAR_BYTES (8u << 20)
#define RETRY_NS (SEC_NS / 2)
#define RETRY_DOUBLINGS_MAX 5u
#define FAILED_PAUSES_QUIET 3u

static void stop(struct move_end *end)
{
	struct group *g = conductor_group(end->c, &end->group);

	if (g != NULL)
		store_move_end(g);
}

static void answer_attaches(struct move_end *end, struct group *g)
{
	struct repl_attach a;

	while (repl_attach_take(end->repl, &a)) {
		if (g != NULL)
			store_move_attach(g, end->repl, &a, &end->op);
		else
			repl_attach_refuse(end->repl, &a, "the group is gone");
	}
}

static void list_replica(struct move_link *link, const struct group *g, bool final)
{
	move_catalog_free(&link->catalog);
	link->catalog = move_catalog_new(group_replica(g));
	link->catalog_is_final = final;
	link->catalog_compared = link->equal = false;
	link->source.list_at.v = move_end_now(&link->source.end) + LIST_NS;
}

static void note_failed_pause(struct move_source *s)
{
	s->pause_at.v = move_end_now(&s->end) +
			(RETRY_NS << min_u64(s->failed_pauses++, RETRY_DOUBLINGS_MAX));
	if (s->failed_pauses >= FAILED_PAUSES_QUIET)
		s->pause_problem =
			s->pause == MOVE_PAUSE_ASKING
				? "its primary does not agree to the pause"
				: "the new store does not catch up within the pause; reduce the load";
}

static uint64_t lag_bytes(const struct move_link *link, const struct group *g)
{
	return sub_or_zero(group_local_status(g).durable.v, link->durable.v);
}

/* A command that is under way would fail when the group leaves. */
static void try_pause(struct move_link *link, struct group *g)
{
	struct move_source *s = &link->source;

	if (link->complete && link->prepared_cfg == g->view.cfg &&
	    move_end_now(&s->end) >= s->pause_at.v && !g->c->o.ops->has_request(g) &&
	    lag_bytes(link, g) <= NEAR_BYTES)
		(void)store_move_pause(g);
}

static void try_switch(struct move_link *link, struct group *g)
{
	const struct replica_status st = group_local_status(g);
	const struct move_catalog *listed = link->catalog_is_final ? link->catalog : NULL;

	if (SEEDED_BUG(g->c->o.mutant, MOVE_MUTANT_SWITCH_BEHIND))
		store_move_switch(g, &link->target_store, link->target_incarnation);
	if (listed == NULL || listed->status.tail.v != st.tail.v ||
	    listed->status.commit.v != st.commit.v || (link->catalog_compared && !link->equal))
		list_replica(link, g, true);
	else if (link->equal && link->prepared_cfg == g->view.cfg)
		store_move_switch(g, &link->target_store, link->target_incarnation);
}

static void advance(struct move_link *link, struct group *g)
{
	struct move_source *s = &link->source;
	enum store_move_pause pause = store_move_pause_state(g);

	if (pause == MOVE_PAUSE_NONE && s->pause != MOVE_PAUSE_NONE)
		note_failed_pause(s);
	if (pause == MOVE_PAUSE_STILL)
		try_switch(link, g);
	else if (pause != MOVE_PAUSE_PROPOSED &&
		 (link->catalog == NULL || link->catalog_is_final ||
		  (link->catalog_compared &&
		   (!link->complete || move_end_now(&s->end) >= s->list_at.v))))
		list_replica(link, g, false);
	if (pause == MOVE_PAUSE_NONE)
		try_pause(link, g);
	s->pause = store_move_pause_state(g);
}

static const char *problem_of(const struct move_link *link, const struct group *g)
{
	if (link->target_problem[0] != '\0')
		return link->target_problem;
	if (link->snapshot_problem != NULL)
		return link->snapshot_problem;
	if (link->complete && !authority_may_decide(g->c->site.authority, &g->uuid))
		return "the switch is waiting for the quorum; see 'twinshore quorum status'";
	return link->source.pause_problem != NULL ? link->source.pause_problem : "";
}

void move_source_exchange(struct move_link *link, struct conductor *c, struct move_signal *signal)
{
	struct move_source *s = &link->source;
	struct move_progress *p = &link->progress;
	const char *obstacle;
	struct group *g;

	s->end.stop = stop;
	if (!move_end_exchange(link, &s->end, c, signal))
		return;
	g = conductor_group(s->end.c, &link->group);
	obstacle = g != NULL ? store_move_obstacle(g) : "it is not open yet";
	if (obstacle == NULL)
		store_move_begin(g);
	answer_attaches(&s->end, g);
	snprintf(p->problem, sizeof(p->problem), "%s",
		 obstacle != NULL ? obstacle : problem_of(link, g));
	link->epoch.number = 0;
	if (obstacle != NULL) {
		move_catalog_free(&link->catalog);
		return;
	}
	memcpy(link->name, g->view.name, sizeof(link->name));
	link->epoch = (struct epoch){g->view.epoch, g->view.primary_incarnation, g->view.primary};
	link->floor = g->floor.cfg == g->view.cfg ? g->floor : (struct store_floor){0};
	p->left_bytes = store_move_feed(g);
	if (p->caught_up && lag_bytes(link, g) > NEAR_BYTES)
		p->left_bytes += lag_bytes(link, g);
	advance(link, g);
	p->switching = s->pause != MOVE_PAUSE_NONE;
}
