/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Which process counts as a site's copy (rule R12), and when a restarted one may claim (rule J4).
 *
 * These are pure functions over facts.  engine/shard/group gathers the facts and passes the results to
 * rules_step, which alone decides who may write.  RULES.md gives the argument, and
 * tests/model/membership.pml checks it.
 */
#include "engine/quorum/rules/membership.h"

#include "engine/base/saturate.h"
#include "engine/base/seeded_bug.h"
#include "engine/quorum/rules/rules.h"

static uint64_t joined_cfg(const struct membership_facts *f)
{
	int self = vg_site_index(f->view, f->self);

	return self >= 0 ? f->view->site[self].joined : 0;
}

bool membership_is_stale(const struct membership_facts *f)
{
	return vg_in_isr(f->view, f->self) && f->earned_cfg < joined_cfg(f) &&
	       !SEEDED_BUG(f->mutant, RULES_MUTANT_IGNORE_JOINED);
}

bool membership_holds_claim(const struct membership_facts *f)
{
	uint32_t pair = vg_peers(f->view, f->self).ids[0];

	if (vg_site_index(f->view, f->self) < 0 || f->boot_cfg == 0 || f->decides_alone ||
	    joined_cfg(f) > f->boot_cfg || SEEDED_BUG(f->mutant, RULES_MUTANT_CLAIM_UNANNOUNCED))
		return false;
	if (f->moved_at.v == 0)
		return true;
	/* etcd admits a duplicate, so give a live primary time to answer. */
	return f->etcd && (f->connected & vg_site_mask(f->view, pair)) == 0 &&
	       f->now.v < f->moved_at.v + 2 * f->drop_ms * MS_NS;
}

uint32_t membership_untrusted(const struct membership_facts *f)
{
	uint32_t sites = f->new_processes & (f->view->isr | f->adding);

	if (SEEDED_BUG(f->mutant, RULES_MUTANT_TRUST_NEW_PROCESS))
		return 0;
	/*
	 * Two sites are a majority of the built-in quorum, but they cannot bring etcd back.  So a
	 * restart counts unrecorded, unless the old process could resume and take over.
	 */
	if (f->etcd && !f->has_quorum && f->peer_wait_ms != MEMBERSHIP_WAIT_FOREVER)
		sites &= f->predecessors_run;
	return sites;
}

/*
 * Only a common lineage proves it.  A process that closed its session may reconnect, or be started
 * again, while a copy acknowledges writes.  An operator who limits the wait accepts that risk.
 */
bool membership_predecessor_ended(const struct membership_facts *f, uint64_t old_lineage,
				  uint64_t new_lineage, bool closed_session)
{
	if (old_lineage != 0 && old_lineage == new_lineage)
		return true;
	return closed_session && f->peer_wait_reboot_ms != MEMBERSHIP_WAIT_FOREVER;
}

struct lsn membership_known_commit(const struct membership_facts *f,
				   const struct journal_evidence *e)
{
	if (SEEDED_BUG(f->mutant, MEMBERSHIP_MUTANT_IGNORE_REPLICAS))
		return e->quorum_commit;
	return lsn_max(e->quorum_commit, e->replica_commit);
}

uint64_t membership_missing_bytes(const struct membership_facts *f,
				  const struct journal_evidence *e)
{
	struct lsn expected = e->peer_supplies ? (struct lsn){0} : membership_known_commit(f, e);

	if (f->whole || f->decides_alone || !vg_in_isr(f->view, f->self))
		return 0;
	if (!SEEDED_BUG(f->mutant, RULES_MUTANT_IGNORE_WATERMARK))
		expected = lsn_max(expected, e->watermark);
	return sub_or_zero(expected.v, e->tail.v);
}

uint64_t membership_wait_ms(const struct membership_facts *f, bool has_watermark)
{
	return has_watermark ? f->peer_wait_ms : f->peer_wait_reboot_ms;
}

bool membership_awaits_peers(const struct membership_facts *f, bool has_watermark,
			     struct mono_ns since, bool operator_asks)
{
	uint64_t limit_ms = membership_wait_ms(f, has_watermark);

	if (f->whole || SEEDED_BUG(f->mutant, RULES_MUTANT_NO_PEER_WAIT))
		return false;
	return limit_ms == MEMBERSHIP_WAIT_FOREVER ||
	       (!operator_asks && f->now.v < since.v + limit_ms * MS_NS);
}
