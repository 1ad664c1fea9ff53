/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Destage limits: commit LSNs in the superblock.
 *
 * Destaging overwrites blocks in place, so recovery must know how far it can have gone (fold.c F7).
 * A checkpoint says that, but it also writes every dirty map page twice, and a window of random writes
 * to a large volume dirties a page for each block.  So between checkpoints we write only the commit
 * LSNs, which fit the superblock, and let the map pages collect the changes of many windows.
 *
 * The commit LSNs that journal records carry would not do.  A cut or a damaged record takes them back,
 * and after damage nothing would tell whether later records have overwritten blocks.
 *
 * A limit refers to the group table of the durable checkpoint, and the next checkpoint clears it.
 */
#include "engine/store/checkpoint/limits.h"

#include <string.h>

#include "engine/base/seeded_bug.h"
#include "engine/store/checkpoint/checkpoint.h"
#include "engine/store/state/replica_state.h"
#include "engine/store/state/store_state.h"

void store_upgrade(struct store *s)
{
	s->opts.previous_format = false;
}

static uint32_t find(const struct disk_super *super, uint32_t group)
{
	uint32_t i = 0;

	while (i < SUPER_LIMITS_MAX && super->limits[i].lsn != 0 && super->limits[i].group != group)
		i++;
	return i;
}

/*
 * Only writes may lie between the checkpoint and a limit.  Recovery could not always replay other records
 * at once, as when a rollback needs a snapshot that no checkpoint has yet.  And a branch commits writes
 * that must not count as committed without its forced epoch (replica_branch.c BR5).
 */
static bool has_only_writes(const struct replica_entry *e)
{
	const struct replica *r = e->r;

	return r->ledger.reshaped.v <= e->commit_durable.v && !r->snaps.changed &&
	       r->labels.table_version == r->labels.version &&
	       r->last_forced_epoch == e->limit.last_forced_epoch;
}

static bool is_eligible(const struct store *s, const struct replica_entry *e)
{
	return !s->opts.previous_format && e->limit.is_listed && !e->leaving && !e->r->staging &&
	       !journal_has_hole(e->r->journal) && has_only_writes(e) &&
	       e->commit_durable.v < replica_commit_lsn(e->r).v;
}

bool limits_can_cover(const struct store *s, const struct replica_entry *e)
{
	return is_eligible(s, e) &&
	       find(supers_content(s->supers), e->limit.group) < SUPER_LIMITS_MAX;
}

void limits_write(struct store *s, struct completion *done)
{
	struct disk_super next = *supers_content(s->supers);

	assert(checkpoint_is_idle(s->checkpoint));
	FOR_EACH_ACTIVE(e, s) {
		uint32_t i = is_eligible(s, e) ? find(&next, e->limit.group) : SUPER_LIMITS_MAX;

		if (i == SUPER_LIMITS_MAX)
			continue;
		e->limit.asked = replica_commit_lsn(e->r);
		next.limits[i] = (struct disk_limit){e->limit.group, e->limit.asked.v};
	}
	next.incompat |= STORE_INCOMPAT_LIMITS;
	s->progress.limits++;
	if (SEEDED_BUG(s->opts.mutant, STORE_MUTANT_LIMIT_UNWRITTEN))
		completion_fire(done, 0);
	else
		supers_write(s->supers, &next, done);
}

void limits_written(struct store *s)
{
	FOR_EACH_ACTIVE(e, s) {
		e->commit_durable = lsn_max(e->commit_durable, e->limit.asked);
		e->limit.asked.v = 0;
	}
}

void limits_clear(struct disk_super *super)
{
	memset(super->limits, 0, sizeof(super->limits));
	super->incompat &= ~STORE_INCOMPAT_LIMITS;
}

struct lsn limits_attach(struct store *s, struct replica_entry *e, const struct replica_root *root,
			 uint32_t group)
{
	const struct disk_super *super = supers_content(s->supers);
	uint32_t i = find(super, group);

	e->limit = (struct limit_entry){.is_listed = (root->flags & REPLICA_FLAG_STAGING) == 0,
					.group = group,
					.last_forced_epoch = root->last_forced_epoch};
	return (struct lsn){i < SUPER_LIMITS_MAX ? super->limits[i].lsn : 0};
}
