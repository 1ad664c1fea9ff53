/* SPDX-License-Identifier: Apache-2.0 */
/* A periodic check that a store's disk is still there; see disk_probe.c. */
#ifndef TS_SITE_DISK_PROBE_H
#define TS_SITE_DISK_PROBE_H

#include "engine/port/disk.h"
#include "engine/port/env.h"

struct disk_probe;
struct store;

/* A read that takes longer than `stall_ms` fails the store; 0: never.  Returns NULL without memory. */
struct disk_probe *disk_probe_start(struct env *env, struct disk *disk, struct store *store,
				    uint32_t interval_ms, uint32_t stall_ms);
/* Fires `done` when no read is in flight.  The store is not used afterwards. */
void disk_probe_stop(struct disk_probe *p, struct completion *done);
/* After the stop, or after a simulated crash.  Accepts NULL. */
void disk_probe_free(struct disk_probe *p);

#endif
