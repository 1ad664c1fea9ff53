/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Reopening a store whose disk only paused.
 *
 * A request that takes longer than timers.disk_stall fails the store, so that another site can take over.  If all
 * its requests then complete, and no write or flush has failed, the disk is as it would be after a crash of the
 * process.  The shard is closed and opened again through normal recovery, with a new incarnation.  After an
 * error, the disk's content is in doubt, and the decision remains the administrator's.
 */
#include <stdio.h>

#include "engine/base/saturate.h"
#include "engine/base/seeded_bug.h"
#include "engine/daemon/site/shard_state.h"
#include "engine/shard/state/sickness.h"
#include "engine/store/failure.h"

#define DELAY_NS_MIN SEC_NS
#define DELAY_NS_MAX (300 * SEC_NS)
#define FORGIVEN_NS (600 * SEC_NS)

static bool is_idle(const struct disk_activity *a)
{
	return a->reads.completed == a->reads.submitted &&
	       a->writes.completed == a->writes.submitted;
}

void store_reopen_progress(struct shard *s)
{
	uint64_t now = clock_now(s->local.view.env->clock).v;
	struct store_reopen *r = &s->reopen;

	if (!store_has_timed_out(s->local.view.store) || !is_idle(&s->local.disk->activity) ||
	    s->must_close || SEEDED_BUG(s->set->opts->rules_mutant, HEALTH_MUTANT_NO_REOPEN)) {
		r->due.v = 0;
		return;
	}
	if (r->last.v == 0 || (r->due.v == 0 && now >= r->last.v + FORGIVEN_NS))
		r->delay_ns = DELAY_NS_MIN;
	if (r->due.v == 0)
		r->due.v = now + r->delay_ns;
	if (now < r->due.v)
		return;
	r->last.v = now;
	r->delay_ns = min_u64(2 * r->delay_ns, DELAY_NS_MAX);
	(void)snprintf(s->problem, sizeof(s->problem), "its disk responds again; reopening it");
	s->must_close = s->must_reopen = true;
}
