/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The members without which this one could not get a decision of the quorum.
 *
 * The reports of its neighbors (member_relay.c) tell a member which sessions exist around it.  Two
 * members can talk if they have a session, or a neighbor in common (R24).  A voter can lead if it can talk
 * to a majority.  Any such voter may win an election, so this member needs a path to all of them.
 *
 * A session between two members that are both out of reach is unknown, and counts as absent.
 */
#include "engine/quorum/member/member_state.h"

typedef unsigned __int128 seat_set;
static_assert(QUORUM_PEERS_MAX < 128, "a seat is a bit");

#define SEAT(seat) ((seat_set)1 << (seat))

struct graph {
	uint32_t count, votes;
	seat_set relays;
	/* This member comes first, and then the other voters. */
	struct vertex {
		uint32_t seat;
		bool can_vote;
		seat_set neighbors;
	} vertices[QUORUM_MEMBERS_MAX + 1];
};

static bool is_neighbor(const struct member *m, uint32_t seat)
{
	return seat == m->self || qlinks_peer(m->links, seat)->open;
}

/* Either end can be the first to notice that a session has ended. */
static bool have_session(const struct member *m, uint32_t a, uint32_t b)
{
	bool near_a = is_neighbor(m, a), near_b = is_neighbor(m, b);

	if (a == m->self || b == m->self)
		return near_a && near_b;
	return (near_a || near_b) && (!near_a || member_report_of(m, a)->sessions[b] != 0) &&
	       (!near_b || member_report_of(m, b)->sessions[a] != 0);
}

static bool has_vote(const struct member *m, uint32_t seat)
{
	return m->name[seat][0] != '\0' && !m->voteless[seat];
}

static bool can_write(const struct member *m, uint32_t seat)
{
	return member_report_of(m, seat)->disk_fault == DISK_FAULT_NONE;
}

static void add_vertex(const struct member *m, struct graph *g, uint32_t seat)
{
	struct vertex *v = &g->vertices[g->count++];

	*v = (struct vertex){seat, has_vote(m, seat) && can_write(m, seat), SEAT(seat)};
	for (uint32_t i = 1; i <= m->count; i++)
		if (m->name[i][0] != '\0' && have_session(m, seat, i))
			v->neighbors |= SEAT(i);
}

static bool can_talk(const struct graph *g, const struct vertex *a, const struct vertex *b,
		     uint32_t absent)
{
	return (a->neighbors & SEAT(b->seat)) != 0 ||
	       (a->neighbors & b->neighbors & g->relays & ~SEAT(absent)) != 0;
}

static bool can_lead(const struct graph *g, const struct vertex *leader, uint32_t absent)
{
	uint32_t votes = 0;

	if (!leader->can_vote || leader->seat == absent)
		return false;
	for (const struct vertex *v = g->vertices; v < g->vertices + g->count; v++)
		votes += v->can_vote && v->seat != absent && can_talk(g, leader, v, absent);
	return votes > g->votes / 2;
}

/* `absent` may be 0, which is no seat. */
static bool gets_decisions(const struct graph *g, uint32_t absent)
{
	bool any = false;

	for (const struct vertex *v = g->vertices; v < g->vertices + g->count; v++) {
		if (!can_lead(g, v, absent))
			continue;
		if (!can_talk(g, g->vertices, v, absent))
			return false;
		any = true;
	}
	return any;
}

/* A member without a vote matters only as the relay between two that have no session. */
static seat_set possible_dependencies(const struct graph *g)
{
	seat_set seats = 0;

	for (const struct vertex *a = g->vertices; a < g->vertices + g->count; a++) {
		seats |= SEAT(a->seat);
		for (const struct vertex *b = g->vertices; b < a; b++)
			if ((a->neighbors & SEAT(b->seat)) == 0)
				seats |= a->neighbors & b->neighbors;
	}
	return seats;
}

void member_find_dependence(const struct member *m, struct quorum_dependence *ret)
{
	struct graph g = {.votes = member_voter_count(m)};
	seat_set candidates;

	memset(ret, 0, sizeof(*ret));
	if (m->state != MEMBER_RUNNING || m->self == 0 || !can_write(m, m->self))
		return;
	add_vertex(m, &g, m->self);
	for (uint32_t i = 1; i <= m->count; i++) {
		if (i != m->self && has_vote(m, i) && g.count < ARRAY_COUNT(g.vertices))
			add_vertex(m, &g, i);
		if (can_write(m, i))
			g.relays |= SEAT(i);
	}
	ret->has_majority = gets_decisions(&g, 0);
	candidates = possible_dependencies(&g) & ~SEAT(m->self);
	for (uint32_t i = 1; ret->has_majority && i <= m->count; i++)
		if ((candidates & SEAT(i)) != 0 && member_public_id(m, i) <= UINT16_MAX &&
		    !gets_decisions(&g, i))
			ret->has_majority = site_set_add(&ret->needs, member_public_id(m, i));
}
