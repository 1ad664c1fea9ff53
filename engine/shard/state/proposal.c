/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Proposals to the quorum.
 *
 * Groups add commands to the shard's batch, which is sent at the end of the conductor's step or
 * when it is full.
 */

#include "engine/shard/state/group.h"

#define W_GATHER 16u /* of the conductor, as W_PING, W_OLDER, W_SCRUB and W_EXPIRED */
#define GATHER_NS (20 * MS_NS)

/*
 * One entry for many groups: while the last one is on its way, until there is news or for GATHER_NS, the next is gathered.
 * Groups see the end of their leases a few ms apart, so a failover of a thousand takes two or three entries.
 */
void conductor_propose_all(struct conductor *c)
{
	uint32_t count = c->batch.proposal_count;

	if (count == 0 || (completion_armed(&c->batch.gather.done) && count < VG_BATCH_MAX &&
			   authority_version(c->site.authority) == c->batch.proposed_at))
		return; /* wait: news, the timer, or more of them */
	c->batch.proposal_count = 0;
	c->batch.proposed_at = authority_version(c->site.authority);
	if (!completion_armed(&c->batch.gather.done)) {
		completion_arm(&c->batch.gather.done, &c->op, W_GATHER);
		c->batch.gather.deadline.v = clock_now(c->env->clock).v + GATHER_NS;
		clock_timer_arm(c->env->clock, &c->batch.gather);
	}
	(void)!authority_propose(c->site.authority, c->batch.proposals, count); /* R8: again */
}

void conductor_propose(struct conductor *c, const struct vg_cmd *cmd)
{
	if (c->batch.proposal_count == VG_BATCH_MAX)
		conductor_propose_all(c);
	c->batch.proposals[c->batch.proposal_count++] = *cmd;
	op_wake(&c->op);
}
