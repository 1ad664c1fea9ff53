/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The choice of voters, as pure functions over the roster and the health of its sites.
 *
 * A vote stays in its zone if it can.  That of a lost site also goes to another zone, because any
 * live voter is better than a dead one, and returns when a site there has been stable.  A site that
 * only yields keeps its vote rather than make the majority depend on one zone.  A witness or an
 * asynchronous voter breaks ties from a third place, which no other site can do, so it is never
 * replaced.  If it is lost, the quorum grows to five instead, and can again lose one more voter.
 * The roster records that growth, and it is undone when a tie-breaker has been stable again (R25).
 */
#include "engine/quorum/fsm/voters.h"

#include <string.h>

uint32_t voters_count(const struct roster *r, const struct voter_facts *f)
{
	uint32_t count = f->witnesses;

	for (uint32_t i = 0; i < r->count; i++)
		count += r->sites[i].voter;
	return count;
}

static bool is_in_zone(const struct roster_site *s, const char *zone)
{
	return zone[0] != '\0' && strcmp(s->zone, zone) == 0;
}

/* The votes that are lost with the zone of `s`.  A site without a zone fails alone. */
static uint32_t zone_votes(const struct roster *r, const struct roster_site *s)
{
	uint32_t count = 0;

	for (const struct roster_site *x = r->sites; x < r->sites + r->count; x++)
		count += x->voter && (x == s || is_in_zone(x, s->zone));
	return count;
}

static uint32_t spare_votes(const struct roster *r, const struct voter_facts *f)
{
	return (voters_count(r, f) - 1) / 2;
}

static bool survives_any_zone(const struct roster *r, const struct voter_facts *f)
{
	for (uint32_t i = 0; i < r->count; i++)
		if (zone_votes(r, &r->sites[i]) > spare_votes(r, f))
			return false;
	return true;
}

struct roster_site *voters_successor(struct roster *r, const struct voter_facts *f,
				     const char *zone, enum voter_health least)
{
	struct roster_site *best = NULL;
	uint32_t best_rank = 0;

	for (uint32_t i = 0; i < r->count; i++) {
		struct roster_site *s = &r->sites[i];
		uint32_t place = is_in_zone(s, zone) ? 0 : 1 + zone_votes(r, s);
		uint32_t rank = place * VOTER_STABLE + (VOTER_STABLE - f->health[i]);

		/* Among equals the newest site wins, because old machines are replaced first. */
		if (f->health[i] >= least && !s->voter && !s->leaving && !s->async &&
		    (best == NULL || rank <= best_rank)) {
			best = s;
			best_rank = rank;
		}
	}
	return best;
}

/* The least healthy voter of the zone with the most votes. */
static struct roster_site *surplus_voter(struct roster *r, const struct voter_facts *f)
{
	struct roster_site *worst = NULL;
	uint32_t worst_rank = 0;

	for (uint32_t i = 0; i < r->count; i++) {
		struct roster_site *s = &r->sites[i];
		uint32_t place =
			f->health[i] <= VOTER_ABSENT ? CLUSTER_SITES_MAX : zone_votes(r, s);
		uint32_t rank = place * VOTER_STABLE + (VOTER_STABLE - f->health[i]);

		if (s->voter && !s->async && rank >= worst_rank) {
			worst = s;
			worst_rank = rank;
		}
	}
	return worst;
}

const char *voters_resize(struct roster *r, const struct voter_facts *f, uint32_t count)
{
	struct roster next = *r;

	while (voters_count(&next, f) != count) {
		bool grows = voters_count(&next, f) < count;
		struct roster_site *s = grows ? voters_successor(&next, f, "", VOTER_READY)
					      : surplus_voter(&next, f);

		if (s == NULL)
			return grows ? "too few synchronous sites are connected and in service"
				     : "only witnesses and asynchronous sites have a vote to give up";
		s->voter = grows;
	}
	if (survives_any_zone(r, f) && !survives_any_zone(&next, f))
		return "the loss of one zone would then leave no majority";
	*r = next;
	return NULL;
}

static struct roster_site *successor_for(struct roster *r, const struct voter_facts *f,
					 const struct roster_site *from, enum vote_cause cause)
{
	enum voter_health health = f->health[from - r->sites];
	uint32_t votes = zone_votes(r, from);
	struct roster_site *to;

	if (cause == VOTE_SPREAD) {
		to = votes > spare_votes(r, f) ? voters_successor(r, f, "", VOTER_STABLE) : NULL;
		return to != NULL && zone_votes(r, to) + 1 < votes ? to : NULL;
	}
	if (health != (cause == VOTE_LOST ? VOTER_LOST : VOTER_YIELDING))
		return NULL;
	to = voters_successor(r, f, from->zone, VOTER_READY);
	if (cause == VOTE_LOST)
		return to != NULL ? to : voters_successor(r, f, from->zone, VOTER_YIELDING);
	if (to == NULL || is_in_zone(to, from->zone))
		return to;
	return zone_votes(r, to) < votes || zone_votes(r, to) < spare_votes(r, f) ? to : NULL;
}

const char *voters_weak_zone(const struct roster *r, uint32_t witnesses)
{
	struct voter_facts f = {.witnesses = witnesses};
	struct roster fewer = *r;

	for (uint32_t i = 0; i < r->count; i++)
		f.health[i] = VOTER_READY;
	if (r->grown || voters_count(r, &f) <= VOTERS_MIN ||
	    voters_resize(&fewer, &f, VOTERS_MIN) != NULL || !survives_any_zone(&fewer, &f))
		return NULL;
	for (uint32_t i = 0; i < r->count; i++)
		if (zone_votes(r, &r->sites[i]) > spare_votes(r, &f))
			return r->sites[i].zone;
	return NULL;
}

static enum vote_cause follow_tie_breakers(struct roster *r, const struct voter_facts *f)
{
	uint32_t count = voters_count(r, f), tie_breakers = f->witnesses;
	bool lost = f->witness_lost, unstable = f->witness_lost || f->witness_unstable;

	for (uint32_t i = 0; i < r->count; i++) {
		if (!r->sites[i].voter || !r->sites[i].async)
			continue;
		tie_breakers++;
		lost |= f->health[i] == VOTER_LOST;
		unstable |= f->health[i] != VOTER_STABLE;
	}
	if (lost && count == VOTERS_MIN && voters_resize(r, f, VOTERS_LARGE) == NULL) {
		r->grown = true;
		return VOTE_WITNESS_LOST;
	}
	/* An administrator may be halfway through replacing the witness, or moving a vote. */
	if (!r->grown || unstable || count > VOTERS_LARGE || (tie_breakers == 0 && count % 2 == 0))
		return VOTE_UNCHANGED;
	if (count > VOTERS_MIN && voters_resize(r, f, VOTERS_MIN) != NULL)
		return VOTE_UNCHANGED;
	r->grown = false;
	return VOTE_WITNESS_BACK;
}

struct vote_change voters_repair(struct roster *r, const struct voter_facts *f)
{
	/* With an even number, an administrator may be halfway through moving a vote. */
	enum vote_cause last = voters_count(r, f) % 2 == 1 ? VOTE_SPREAD : VOTE_YIELDED;

	for (enum vote_cause cause = VOTE_LOST; cause <= last; cause++) {
		for (struct roster_site *s = r->sites; s < r->sites + r->count; s++) {
			struct roster_site *to =
				s->voter && !s->async ? successor_for(r, f, s, cause) : NULL;

			if (to == NULL)
				continue;
			s->voter = false;
			to->voter = true;
			return (struct vote_change){cause, s, to};
		}
	}
	return (struct vote_change){.cause = follow_tie_breakers(r, f)};
}
