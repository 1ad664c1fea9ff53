/* SPDX-License-Identifier: Apache-2.0 */
/*
 * `demote` and `promote` beside the distant site c, which can promote itself without the quorum (rule R14).
 * The link to c fails during a promotion elsewhere, and an operator then promotes c, too.
 */
#include "tests/scenario/promotion.h"

#include <string.h>

#include "engine/base/err.h"
#include "engine/shard/group/group.h"
#include "tests/scenario/words.h"

static void cut_c(struct sim *s, bool on)
{
	for (uint32_t i = 0; i < SIM_SITES; i++)
		cut(s, i, SIM_THIRD, on);
}

static void must(struct sim *s, uint32_t site, const struct request_kind *kind)
{
	if (!s->failed && ask_role(s, site, kind) != 0)
		sim_fail(s, "at %s: %s", s->sites[site].name, s->sites[site].role->text);
}

static uint32_t demote(struct sim *s)
{
	uint32_t primary;

	expect(s, 20 * SEC_NS, sim_is_in_sync, "the pair is in sync");
	expect_acks(s, 10 * SEC_NS, "before the demotion");
	primary = s->newest.primary - 1;
	must(s, primary, REQUEST_DEMOTE);
	return primary;
}

static bool is_answered(struct sim *s)
{
	int rc;

	return sim_role_answered(&s->sites[s->asked_site], &rc);
}

/* The site has decided, and the quorum has not yet committed its proposal. */
static bool has_decided(struct sim *s)
{
	struct conductor *c = site_conductor(s->sites[s->asked_site].site);
	struct event e = {0};
	uint64_t since = 0;

	while (conductor_event_after(c, since, &e))
		since = e.seq;
	return strcmp(e.from, "demoted") == 0 || is_answered(s);
}

/* delay_ns 0 is the worst moment. */
static void promote_and_cut(struct sim *s, uint32_t site, uint64_t delay_ns)
{
	int rc = 0;

	if (s->failed)
		return;
	s->asked_site = site;
	sim_ask_role(&s->sites[site], REQUEST_PROMOTE);
	sim_run(s, delay_ns != 0 ? delay_ns : 10 * SEC_NS, has_decided);
	cut_c(s, true);
	expect(s, 20 * SEC_NS, is_answered, "the promotion ends");
	(void)sim_role_answered(&s->sites[site], &rc);
	if (delay_ns == 0 && rc != 0)
		sim_fail(s, "the promotion: %s", s->sites[site].role->text);
	if (rc == 0 && !s->failed && ask_role(s, SIM_THIRD, REQUEST_PROMOTE) == 0)
		sim_fail(s, "R14: c was promoted beside %s", s->sites[site].name);
	cut_c(s, false);
	sim_run(s, 8 * SEC_NS, NULL);
	must(s, site, REQUEST_PROMOTE);
}

void link_fails_during_a_promotion(struct sim *s)
{
	for (uint32_t round = 0; round < 4 && !s->failed; round++) {
		uint32_t primary;

		sim_run(s, SEC_NS, NULL);
		primary = demote(s);
		promote_and_cut(s, round % 2 == 0 ? primary : 1 - primary,
				round < 2 ? 0 : prng_range(&s->prng, 1, 200 * MS_NS));
	}
}

void switchover_of_a_demoted_group_excludes_c(struct sim *s)
{
	uint32_t primary = demote(s);

	cut_c(s, true);
	sim_run(s, 15 * SEC_NS, NULL);
	if (!s->failed && ask_role(s, primary, REQUEST_SWITCHOVER) != -ERR_REFUSED)
		sim_fail(s, "R14: the group moved while c could be promoted");
	cut_c(s, false);
	sim_run(s, 8 * SEC_NS, NULL);
	must(s, primary, REQUEST_SWITCHOVER);
}

void demoted_group_acknowledges_nothing(struct sim *s)
{
	uint32_t primary = demote(s);
	uint64_t acked;

	sim_run(s, 200 * MS_NS, NULL); /* replies that are already on their way */
	acked = client_stats(s->clients[0])->acked;
	sim_run(s, 3 * SEC_NS, NULL);
	if (client_stats(s->clients[0])->acked != acked)
		sim_fail(s, "R14: a demoted primary has acknowledged a write");
	must(s, primary, REQUEST_PROMOTE);
}

static bool switch_is_proposed(struct sim *s)
{
	const struct group *g = conductor_group(site_conductor(s->sites[0].site), &s->group);

	return g->rules.proposed && g->rules.proposal.kind == VG_SWITCH;
}

/* The target could commit such a record before the old primary, which stays in sync, has stored it. */
void snapshot_waits_for_a_proposed_switchover(struct sim *s)
{
	struct sim_site *a = &s->sites[0];
	struct snapshot_info info;

	expect(s, 20 * SEC_NS, sim_is_in_sync, "the pair is in sync");
	sim_ask_role(a, REQUEST_SWITCHOVER);
	expect(s, 10 * SEC_NS, switch_is_proposed, "a proposes the switchover");
	if (s->failed)
		return;
	(void)sim_snapshot_try(s, a, true, "late");
	expect_acks(s, 10 * SEC_NS, "after the switchover");
	if (replica_snapshot_by_name(sim_site_replica(&s->sites[1]), "late", &info) == 0)
		sim_fail(s, "R7: a appended a record after it had proposed the switchover");
}
