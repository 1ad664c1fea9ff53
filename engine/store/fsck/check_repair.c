/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/store/fsck/check_repair.c
 * Purpose.     Repair a store at rest, but only what loses nothing.
 * Invariants.  CR1 A copy of the superblock, or of the floors, is only overwritten when it lost against what
 *                  opening the store for writing believes (superblock U1, U2).
 *              CR2 A count is only lowered, and only to what was reached, and only when all that can be
 *                  reached was read and was right, and no journal has a hole.  Counts that are too low are
 *                  first raised by an audit (scrub/audit.c), which lists what has been overwritten.
 *              CR3 Counts are lowered like by everybody else: in memory first, durable with one checkpoint,
 *                  free to be taken only then.  A crash before leaves the leak.
 * States.      LOAD -> SETTLE -> WALK -> [OPEN -> AUDIT -> CHECKPOINT -> CLOSE -> WALK ->] OPEN -> CHECKPOINT -> CLOSE.
 * Ownership.   The repairing owns superblocks, then the store; the caller owns struct check_repair.
 * Failure.     What cannot be opened is left as it is: the check says what is wrong.
 * Limits.      leaks.h.
 */
#include "engine/store/check.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "engine/base/assert.h"
#include "engine/base/err.h"
#include "engine/base/vformat.h"
#include "engine/store/scrub/audit_turn.h"
#include "engine/store/space/leaks.h"
#include "engine/store/space/space_blocks.h"
#include "engine/store/state/store_state.h"
#include "engine/store/super/superblock.h"

#define LINE_BYTES 240

enum repair_phase {
	REPAIR_LOAD,
	REPAIR_SETTLE,
	REPAIR_WALK,
	REPAIR_OPEN,
	REPAIR_AUDIT,
	REPAIR_CHECKPOINT,
	REPAIR_CLOSE
};

struct repairing {
	struct op op;
	struct check_repair *q;
	struct env *env;
	struct disk *disk;
	enum repair_phase phase;
	struct completion part;
	struct supers *supers;
	struct store_check walk;
	struct leaks leaks;
	struct store *s;
	int rc; /* of the checkpoint */
	bool auditing, audited;
};

PRINTF_LIKE(2, 3)
static void say(struct repairing *p, const char *fmt, ...)
{
	char line[LINE_BYTES];

	if (p->q->report == NULL)
		return;
	VFORMAT(line, sizeof(line), fmt);
	p->q->report(p->q->ctx, CHECK_REPAIR, line);
}

static void repair_end(struct repairing *p, int rc)
{
	struct check_repair *q = p->q;

	supers_close(&p->supers, false);
	leaks_fini(&p->leaks);
	op_unqueue(&p->op);
	free(p);
	completion_fire(&q->done, rc);
}

/* Superblocks are loaded for writing: those that lost are durable by now. */
static int loaded(struct repairing *p)
{
	int rc = p->part.rc;

	if (rc == -ERR_CORRUPT) {
		say(p, "not repaired: too few copies of the superblock or epoch floors are intact");
		return 1;
	}
	if (rc < 0)
		return rc;
	for (uint32_t i = 0; i < SUPER_COPIES; i++) {
		if (supers_copy_fault(p->supers, i) == NULL)
			continue;
		say(p, "superblock copy %u was %s and has been rewritten", i,
		    supers_copy_fault(p->supers, i));
		p->q->repaired++;
	}
	p->phase = REPAIR_SETTLE;
	completion_arm(&p->part, &p->op, 1);
	supers_settle(p->supers, &p->part);
	return 0;
}

static int walk(struct repairing *p)
{
	leaks_fini(&p->leaks);
	p->phase = REPAIR_WALK;
	p->walk.skip_home = p->walk.skip_journal = true;
	p->walk.memory_bytes = p->q->memory_bytes;
	p->walk.leaks = &p->leaks;
	completion_arm(&p->walk.done, &p->op, 1);
	store_check(p->env, p->disk, &p->walk);
	return 0;
}

static int settled(struct repairing *p)
{
	uint32_t good = supers_good_floors(p->supers);

	if (p->part.rc < 0)
		return p->part.rc;
	if (good < SUPER_COPIES) {
		say(p, "floors: %u of %u copies were damaged; all have been rewritten",
		    SUPER_COPIES - good, SUPER_COPIES);
		p->q->repaired++;
	}
	supers_close(&p->supers, false);
	return walk(p);
}

/* CR2 */
static int walked(struct repairing *p)
{
	struct store_opts opts = {.memory_bytes = p->q->memory_bytes, .leaks = &p->leaks};

	if (p->walk.done.rc < 0)
		return p->walk.done.rc;
	p->auditing = p->walk.too_low > 0 && !p->audited;
	if (p->auditing) {
		opts = (struct store_opts){.memory_bytes = p->q->memory_bytes, .unaudited = true};
	} else if (p->walk.unsure) {
		say(p,
		    "not repaired: %zu reference counts look too high, but some metadata could "
		    "not be read",
		    p->leaks.count);
		return 1;
	} else if (p->leaks.count == 0 && !p->walk.lost_page) {
		return 1;
	}
	p->phase = REPAIR_OPEN;
	completion_arm(&p->part, &p->op, 1);
	store_open(p->env, p->disk, &opts, &p->s, &p->part);
	return 0;
}

static void leaks_tell(struct repairing *p)
{
	for (size_t i = 0; i < p->leaks.count; i++) {
		const struct leak *k = &p->leaks.at[i];
		const char *what = k->page ? "page" : "chunk";

		if (k->reached == 0)
			say(p, "freed the leaked %s at %" PRIu64, what, k->at);
		else
			say(p,
			    "corrected the reference count of the %s at %" PRIu64 " from %u to %u",
			    what, k->at, k->counted, k->reached);
	}
	p->q->repaired += p->leaks.count;
}

static int audit_step(struct repairing *p)
{
	struct store_audit_status status;

	if (p->auditing && !store_is_failed(p->s) && !audit_is_idle(p->s->audit, &p->op))
		return 0;
	store_audit_status(p->s, &status);
	if (p->auditing) {
		say(p, "raised %" PRIu64 " reference counts that were too low",
		    status.corrected - p->walk.corrected);
		p->q->repaired += status.corrected - p->walk.corrected;
	}
	p->phase = REPAIR_CHECKPOINT; /* CR3 */
	completion_arm(&p->part, &p->op, 1);
	store_checkpoint(p->s, &p->part);
	return 0;
}

/* 0: wait; 1: done; or an error. */
static int phase_step(struct repairing *p)
{
	switch (p->phase) {
	case REPAIR_LOAD:
		return loaded(p);
	case REPAIR_SETTLE:
		return settled(p);
	case REPAIR_WALK:
		return walked(p);
	case REPAIR_OPEN:
		if (p->part.rc < 0)
			return p->part.rc;
		store_audit_pace(p->s, NULL, 0);
		p->phase = REPAIR_AUDIT;
		return audit_step(p);
	case REPAIR_AUDIT:
		return audit_step(p);
	case REPAIR_CHECKPOINT:
		p->rc = p->part.rc;
		if (p->rc == 0 && !p->auditing)
			leaks_tell(p);
		p->phase = REPAIR_CLOSE;
		completion_arm(&p->part, &p->op, 1);
		store_close(&p->s, &p->part);
		return 0;
	case REPAIR_CLOSE:
		p->rc = p->rc < 0 ? p->rc : p->part.rc;
		p->audited = true;
		return p->rc < 0 ? p->rc : p->auditing ? walk(p) : 1;
	}
	UNREACHABLE("repair phase");
}

static void repair_step(struct op *op)
{
	struct repairing *p = container_of(op, struct repairing, op);
	int rc;

	if (op->waits != 0)
		return; /* wait: the part */
	rc = phase_step(p);
	if (rc != 0)
		repair_end(p, rc < 0 ? rc : 0);
}

void store_check_repair(struct env *env, struct disk *disk, struct check_repair *q)
{
	struct supers_opts opts = {.env = env, .disk = disk};
	struct repairing *p = calloc(1, sizeof(*p));
	int rc = p == NULL ? -ERR_NOMEM : supers_open(&opts, &p->supers);

	q->repaired = 0;
	if (rc < 0) {
		free(p);
		completion_fire(&q->done, rc);
		return;
	}
	p->q = q;
	p->env = env;
	p->disk = disk;
	op_init(&p->op, env->ready, repair_step);
	completion_arm(&p->part, &p->op, 1);
	supers_load(p->supers, &p->part);
}
