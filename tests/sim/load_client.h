/* SPDX-License-Identifier: Apache-2.0 */
/* A client that never pauses, inside a simulated site; see load_client.c. */
#ifndef TS_SIM_LOAD_CLIENT_H
#define TS_SIM_LOAD_CLIENT_H

#include "engine/base/hist.h"
#include "engine/bdev/bdev.h"
#include "tests/sim/site_sim.h"

#define LOAD_VOLUME_BYTES (4u << 20)
#define LOAD_DEPTH_MAX 32u

struct load_client {
	/* Set by the caller. */
	char export[32];
	enum volume_io_kind kind;
	uint32_t request_bytes, depth;
	uint32_t gap; /* an even number of places between two requests */
	/* Measurements, which the caller may reset. */
	uint64_t done_bytes;
	struct hist latency;
	/* The fields below are private. */
	struct sim_site *site;
	struct op op;
	struct volume_client client;
	uint64_t issued, acknowledged[LOAD_VOLUME_BYTES / BLOCK_BYTES];
	struct load_request {
		struct op op;
		struct load_client *owner;
		struct volume_io io;
		uint64_t number, began;
	} requests[LOAD_DEPTH_MAX];
};

/* Both fail the simulation on an error. */
void load_start(struct load_client *c, struct sim_site *site);
/*
 * Read back what `c` has written.  A snapshot must have each write whole or not at all.  Without
 * one, the volume must have every acknowledged write.
 */
void load_check(const struct load_client *c, struct sim_site *site, const char *snapshot);

#endif
