/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/repl/ship.h: a snapshot in the place of a base, at the source.  Private to source.c, tail.c, compare.c and
 * ship.c of this room.
 */
#ifndef TS_REPL_SHIP_H
#define TS_REPL_SHIP_H

#include <stdbool.h>
#include <stdint.h>

#include "engine/base/attr.h"
#include "engine/base/types.h"
#include "engine/repl/progress.h"
#include "proto/repl.h"

struct repl_source;
struct ship;

/* Does the follower have `from`?  If not, that is let go.  The common point is known. */
void ship_look_at_begin(struct repl_source *s);
/* Instead of sending from the common point on: the record of the snapshot is read, then SHIP and FULL go out. */
void ship_begin(struct repl_source *s);
void ship_begun(struct repl_source *s); /* the read has ended */
/* The follower has what the snapshot holds: now it gets the record that makes it one there, too. */
void ship_switched(struct repl_source *s);
/* Let the snapshots go; nothing is read of them any more. */
void ship_release(struct repl_source *s);

/* Some blocks of one run, packed and sent in the place of BASE: the payload's length, or -ERR_BUSY: no room, no buf. */
struct pack;
MUST_CHECK int ship_send_blocks(struct repl_source *s, struct pack *pack,
				const struct frame_pack *m, const uint8_t *data);

/* What differs between the two snapshots, pushed. */
MUST_CHECK int ship_open(struct repl_source *s, struct ship **ret_ship);
void ship_acked(struct ship *h, uint64_t packs);
struct copy_amount ship_amount(const struct ship *h);
void ship_room(struct ship *h);
void ship_stop(struct ship *h); /* the source's op is woken when it is idle */
bool ship_is_idle(const struct ship *h);
void ship_free(struct ship **h);
void ship_abandon(struct ship **h);

#endif
