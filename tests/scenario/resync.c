/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Constant destaging at the target of a resync.
 *
 * Records and copied blocks travel on separate connections, so a record can overtake an older copy of
 * its block.  The copy can overwrite it only if it was destaged in between, which is otherwise rare.
 */
#include "tests/scenario/resync.h"

static struct op destage_op;
static struct completion destaged;

static void ignore_wakeup(struct op *op)
{
	(void)op;
}

bool destage_until_in_sync(struct sim *s)
{
	struct sim_site *b = &s->sites[1];
	struct replica *r =
		sim_site_serving(b) ? replica_staging(site_store(b->site), &s->group) : NULL;

	if (completion_armed(&destaged) || list_linked(&destage_op.link))
		return false;
	if (r == NULL)
		return sim_is_in_sync(s);
	op_init(&destage_op, b->engine->env.ready, ignore_wakeup);
	completion_arm(&destaged, &destage_op, 1);
	replica_fold(r, &destaged);
	return false;
}
