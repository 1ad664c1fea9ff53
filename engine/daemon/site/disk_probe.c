/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A periodic check that a store's disk is still there.
 *
 * An idle store does no I/O, so it would stay in sync after its disk had gone, and the loss would
 * surface only at the next write or failover.  We read the first block of each superblock copy at a
 * fixed interval.  One good copy is enough, because a bad sector is a matter for the scrub.  The store
 * fails after two rounds without one, or when a round stalls.  Time is counted in ticks, so that a
 * process that was paused does not blame the disk.
 */
#include "engine/daemon/site/disk_probe.h"

#include <stdlib.h>

#include "engine/base/err.h"
#include "engine/port/clock.h"
#include "engine/store/failure.h"
#include "engine/store/store.h"
#include "proto/store.h"

#define FAILED_ROUNDS_MAX 2u
#define STALL_FACTOR 2u /* a disk may need long to give up on one sector */

enum { WAIT_TIMER = 1, WAIT_READ = 2 /* and the bits above, one per copy */ };

struct disk_probe {
	struct op op;
	struct env *env;
	struct disk *disk;
	struct store *store;
	struct timer timer;
	struct disk_req reads[SUPER_COPIES];
	uint8_t *blocks;
	uint32_t interval_ms, stall_ticks; /* stall_ticks 0: no limit */
	uint32_t failed_rounds, waited_ticks;
	bool reading;
	struct completion *stopped;
};

static void round_start(struct disk_probe *p)
{
	p->reading = true;
	p->waited_ticks = 0;
	for (uint32_t i = 0; i < SUPER_COPIES; i++) {
		completion_arm(&p->reads[i].done, &p->op, (uint32_t)WAIT_READ << i);
		disk_io(p->disk, &p->reads[i], DISK_READ, 0, super_region_off(p->disk->bytes, i),
			p->blocks + (size_t)i * BLOCK_BYTES, BLOCK_BYTES);
	}
}

static void round_end(struct disk_probe *p)
{
	int rc = -ERR_NOT_STORE;

	p->reading = false;
	for (uint32_t i = 0; i < SUPER_COPIES; i++) {
		const struct disk_super *super =
			(const void *)(p->blocks + (size_t)i * BLOCK_BYTES);

		if (p->reads[i].done.rc < 0) {
			rc = p->reads[i].done.rc;
		} else if (super->magic == SUPER_MAGIC) {
			p->failed_rounds = 0;
			return;
		}
	}
	if (++p->failed_rounds == FAILED_ROUNDS_MAX)
		store_report_failure(p->store, rc, "the periodic read of the superblock");
}

static void timer_start(struct disk_probe *p)
{
	p->timer.deadline.v = clock_now(p->env->clock).v + p->interval_ms * MS_NS;
	completion_arm(&p->timer.done, &p->op, WAIT_TIMER);
	clock_timer_arm(p->env->clock, &p->timer);
}

static void probe_step(struct op *op)
{
	struct disk_probe *p = container_of(op, struct disk_probe, op);

	if (p->store == NULL) {
		if (op->waits == 0 && p->stopped != NULL) {
			struct completion *stopped = p->stopped;

			p->stopped = NULL;
			completion_fire(stopped, 0);
		}
		return; /* wait: the timer and the reads */
	}
	if (p->reading && (op->waits & ~(uint32_t)WAIT_TIMER) == 0)
		round_end(p);
	if ((op->waits & WAIT_TIMER) != 0 || store_is_failed(p->store))
		return; /* wait: the next tick */
	if (!p->reading)
		round_start(p);
	else if (++p->waited_ticks == p->stall_ticks)
		store_report_failure(p->store, -ERR_TIMEOUT, "the periodic read of the superblock");
	timer_start(p);
}

struct disk_probe *disk_probe_start(struct env *env, struct disk *disk, struct store *store,
				    uint32_t interval_ms, uint32_t stall_ms)
{
	struct disk_probe *p = malloc(sizeof(*p));
	uint8_t *blocks = aligned_alloc(BLOCK_BYTES, (size_t)SUPER_COPIES * BLOCK_BYTES);

	if (p == NULL || blocks == NULL) {
		free(p);
		free(blocks);
		return NULL;
	}
	*p = (struct disk_probe){.env = env,
				 .disk = disk,
				 .store = store,
				 .blocks = blocks,
				 .interval_ms = interval_ms,
				 .stall_ticks =
					 (STALL_FACTOR * stall_ms + interval_ms - 1) / interval_ms};
	op_init(&p->op, env->ready, probe_step);
	timer_start(p);
	return p;
}

void disk_probe_stop(struct disk_probe *p, struct completion *done)
{
	p->store = NULL;
	p->stopped = done;
	if (timer_armed(&p->timer))
		clock_timer_disarm(p->env->clock, &p->timer);
	op_wake(&p->op);
}

void disk_probe_free(struct disk_probe *p)
{
	if (p == NULL)
		return;
	op_unqueue(&p->op);
	free(p->blocks);
	free(p);
}
