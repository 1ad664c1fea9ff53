/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The ownership of a group that two clusters share through a bucket (proto/standby.md).
 *
 * Each cluster writes, takes snapshots, uploads them late, applies backups in two steps, releases the
 * group and takes it over.  Reading the newest record and appending the next are separate steps, and
 * a job may die between any two.  A fenced cluster may return and write before it reads the record.
 * Content is a set of writes.  Replication within a cluster and pruning are left out.
 *
 * The properties: without a failover there is one writer, which has every write; a generation has one
 * owner; no owner starts from half a backup; a standby applies only its owner's present history; a
 * cluster that has read of a takeover does not write; and no write is ever destroyed.
 */
#define R30_EXCLUSIVE 1 /* a record replaces another of its generation */
#define R30_LOCK 2	/* clients write after the final snapshot */
#define R30_FINAL 3	/* a promotion does not need the final backup */
#define R30_CONSENT 4	/* a promotion does not need a release */
#define R30_ROLLBACK 5	/* a partly applied backup stays at a takeover */
#define R30_OWNER 6	/* a standby applies backups of any cluster */
#define R30_FLOOR 7	/* a standby applies backups from the owner's earlier generations */
#define R30_STOP 8	/* the old owner ignores the record */
#define R30_KEEP 9	/* the old owner keeps no snapshot */
#ifdef MUTANT
#define IS(m) (MUTANT == m)
#else
c_code { \#include <stdlib.h> }
byte mutant;
#define IS(m) (mutant == m)
#endif

#define ALL ((1 << writes) - 1)
#define MAY_APPEND (generation < GENERATIONS && (seen == generation || IS(R30_EXCLUSIVE) && seen > 0))

mtype = { OWNER, RELEASING, STANDBY };
mtype role[2];
byte content[2], kept[2], writes;
bool forced;
/* The newest record, and the newest backup. */
byte generation = 1, owner, final;
bool released;
byte backup, backup_by, backup_generation;

inline append(is_release)
{
	assert(seen == generation);
	generation++; owner = me; released = is_release; final = (is_release -> content[me] : 0);
	seen = 0
}

proctype cluster(byte me)
{
	byte seen, known = 1, own = 1, snapshot, snapshot_generation, incoming;
	bool partial, may_promote;

	do
	:: d_step { writes < WRITES && (role[me] == OWNER || IS(R30_LOCK) && role[me] == STANDBY && owner == me) ->
		assert(!partial && known == own);
		assert(forced || role[1 - me] != OWNER && content[me] == ALL);
		content[me] = content[me] | 1 << writes; writes++ }
	:: d_step { role[me] == OWNER -> snapshot = content[me]; snapshot_generation = own }
	:: d_step { snapshot_generation != 0 && role[me] == OWNER ->
		backup = snapshot; backup_by = me; backup_generation = snapshot_generation }
	:: d_step { /* a job begins and reads the record */
		seen = generation; known = generation;
		may_promote = owner == me || IS(R30_CONSENT) || released && (content[me] == final || IS(R30_FINAL));
		if
		:: owner != me && role[me] != STANDBY && !IS(R30_STOP) ->
			role[me] = STANDBY; kept[me] = kept[me] | (IS(R30_KEEP) -> 0 : content[me])
		:: owner == me && released && role[me] == RELEASING -> role[me] = STANDBY; own = generation; kept[me] = kept[me] | content[me]
		:: owner == me && !released && own != generation ->
			role[me] = OWNER; own = generation; partial = partial && IS(R30_ROLLBACK)
		:: else
		fi }
	:: d_step { role[me] == OWNER -> role[me] = RELEASING }
	:: d_step { role[me] == RELEASING && MAY_APPEND ->
		backup = content[me]; backup_by = me; backup_generation = own; append(true) }
	:: d_step { role[me] != OWNER && may_promote && MAY_APPEND -> append(false) }
	:: d_step { role[me] == STANDBY && MAY_APPEND -> forced = true; append(false) }
	:: d_step { role[me] == STANDBY && seen == generation && owner != me && backup_generation != 0 &&
		(backup_by != owner -> IS(R30_OWNER) : (backup_generation >= generation - released || IS(R30_FLOOR))) &&
		(!released || backup == final) ->
		assert((backup & ~content[owner]) == 0);
		partial = true; incoming = backup; may_promote = false }
	:: d_step { role[me] == STANDBY && partial && seen != 0 && !may_promote ->
		content[me] = incoming; partial = false; incoming = 0; kept[me] = (forced -> kept[me] : 0);
		assert((content[0] | content[1] | kept[0] | kept[1]) == ALL) }
	od
}

init
{
	atomic {
#ifndef MUTANT
		c_code { now.mutant = getenv("MUTANT") != NULL ? atoi(getenv("MUTANT")) : 0; };
#endif
		role[0] = OWNER; role[1] = STANDBY;
		run cluster(0); run cluster(1)
	}
}
