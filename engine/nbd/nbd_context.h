/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/nbd/nbd_context.h: metadata contexts: "base:allocation", and "twinshore:delta:SNAPSHOT" for what has
 * changed since a snapshot of the group.  Pure.
 */
#ifndef TS_NBD_CONTEXT_H
#define TS_NBD_CONTEXT_H

#include <stdbool.h>
#include <stdint.h>

#include "engine/base/attr.h"
#include "engine/port/bdev.h"
#include "proto/cursor.h"

#define NBD_DELTAS_MAX (VOLUME_CONTEXTS_MAX - 1u) /* of one client */
#define NBD_ALLOCATION_ID 1u
#define NBD_DELTA_ID 2u /* of the first; they follow each other */

struct nbd_contexts {
	bool allocation; /* wanted */
	bool any_delta;	 /* LIST: all there are */
	bool no_query;	 /* ... because nothing in particular was asked for */
	uint32_t delta_count;
	uint32_t found; /* a bit for each delta whose snapshot has the volume */
	char deltas[NBD_DELTAS_MAX][NAME_BYTES_MAX + 1];	   /* names of snapshots */
	char export_name[sizeof(((struct volume_info *)0)->name)]; /* that they were chosen for */
};

/*
 * Queries of LIST_META_CONTEXT or SET_META_CONTEXT: u32 count, count times {u32 bytes, text}; `in` ends with
 * the last.  0; -ERR_INVALID: lengths do not agree; -ERR_TOO_BIG: more than NBD_DELTAS_MAX deltas.
 * Unknown ones are ignored.
 */
MUST_CHECK int nbd_contexts_parse(struct cursor *in, bool list, struct nbd_contexts *ret);

/* "GROUP/VOLUME" of an export that may be a snapshot's: its length. */
uint32_t nbd_volume_name_bytes(const char *export_name);

/* A META_CONTEXT reply to `option`. */
void nbd_put_context(struct cursor *out, uint32_t option, uint32_t id, const char *snapshot);

#endif
