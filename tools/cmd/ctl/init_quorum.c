/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The voters of a new cluster.
 *
 * A witness always votes, and an asynchronous site only as the third member.  The other votes, up to
 * five in all, go to the synchronous sites of each zone in turn.  Two zones with a witness then have
 * equal shares, so that the loss of either leaves a majority.
 */
#include <string.h>

#include "tools/cmd/ctl/init.h"

#define VOTERS_MAX 5U

static uint32_t voters_in_zone(const struct init_plan *plan, const char *zone)
{
	uint32_t count = 0;

	for (uint32_t i = 0; i < plan->role_count[INIT_SITE] && zone[0] != '\0'; i++)
		count += plan->machines[i].votes && strcmp(plan->machines[i].zone, zone) == 0;
	return count;
}

/* Of the sites from `first` on, the earliest whose zone has the fewest votes. */
static uint32_t next_voter(const struct init_plan *plan, uint32_t first)
{
	uint32_t best = first;

	for (uint32_t i = first + 1; i < plan->role_count[INIT_SITE]; i++)
		if (voters_in_zone(plan, plan->machines[i].zone) <
		    voters_in_zone(plan, plan->machines[best].zone))
			best = i;
	return best;
}

/* Two zones need as many votes each; a zone with one site has only one to give. */
static bool has_lone_zone_of_two(const struct init_plan *plan)
{
	const struct init_machine *sites = plan->machines, *other = NULL;
	uint32_t count = plan->role_count[INIT_SITE], in_first = 0;

	for (uint32_t i = 0; i < count; i++) {
		if (sites[i].zone[0] == '\0')
			return false;
		if (strcmp(sites[i].zone, sites[0].zone) == 0)
			in_first++;
		else if (other != NULL && strcmp(sites[i].zone, other->zone) != 0)
			return false;
		else
			other = &sites[i];
	}
	return in_first == 1 || in_first == count - 1;
}

void init_choose_voters(struct init_plan *plan)
{
	uint32_t sites = plan->role_count[INIT_SITE], witnesses = plan->role_count[INIT_WITNESS];
	uint32_t all = sites + witnesses;
	uint32_t voters = all >= VOTERS_MAX && !has_lone_zone_of_two(plan) ? VOTERS_MAX : 3;

	if (all == 1)
		return;
	for (uint32_t i = 0; i < sites && i + witnesses < voters; i++) {
		uint32_t chosen = all > voters ? next_voter(plan, i) : i;
		struct init_machine site = plan->machines[chosen];

		memmove(&plan->machines[i + 1], &plan->machines[i], (chosen - i) * sizeof(site));
		site.votes = true;
		plan->machines[i] = site;
	}
	for (struct init_machine *m = plan->machines; m < plan->machines + plan->count; m++)
		m->votes |= m->role == INIT_WITNESS || (m->role == INIT_ASYNC && all == 2);
}
