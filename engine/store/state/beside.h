/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/store/state/beside.h: the disk as the store's own work (fold, checkpoints, snapshots of the past) sees
 * it: while journals are written it gets little at a time, so that no client waits for it.
 */
#ifndef TS_STORE_BESIDE_H
#define TS_STORE_BESIDE_H

#include "engine/port/disk.h"

/* Beside one write of a journal at most so much is begun, and so many requests are in flight. */
#define BESIDE_REQS 8u
#define BESIDE_BYTES (256u << 10)
#define BESIDE_FLIGHT 4u
#define BESIDE_REQ_BYTES \
	(128u << 10) /* what one request of the store's own work should have at most */

struct beside;
struct store;

MUST_CHECK int beside_open(struct store *s, struct beside **ret);
void beside_close(struct beside **b); /* nothing of it is in flight, or the world is dead */

struct disk *beside_own(struct beside *b); /* for what nobody waits for */
struct disk *beside_front(
	struct beside *b); /* for journals: each write of theirs lets a little own work in */

#endif
