/* SPDX-License-Identifier: Apache-2.0 */
/* A client that never pauses, inside a simulated site; see load_client.c. */
#ifndef TS_SIM_LOAD_CLIENT_H
#define TS_SIM_LOAD_CLIENT_H

#include "engine/base/hist.h"
#include "engine/daemon/site/site.h"
#include "engine/port/bdev.h"
#include "engine/shard/volume/volume.h"
#include "tests/sim/load_report.h"

#define LOAD_DEPTH_MAX 32u

struct load_site {
	struct load_report *report;
	struct env *env;
	struct site *site;
};

struct load_client {
	/* Set by the caller. */
	char export[32];
	enum volume_io_kind kind;
	uint32_t volume_bytes, request_bytes, depth;
	uint32_t gap; /* an even number of places between two requests */
	bool random, stopped;
	/* Measurements, which the caller may reset. */
	uint64_t done_bytes, done_at;
	struct hist latency;
	/* The fields below are private. */
	struct load_site site;
	struct prng prng;
	struct op op;
	struct volume_client client;
	uint64_t issued, *acknowledged;
	struct load_request {
		struct op op;
		struct load_client *owner;
		struct volume_io io;
		uint64_t number, began;
	} requests[LOAD_DEPTH_MAX];
};

/* These fail the simulation on an error. */
void load_start(struct load_client *c, struct load_site site);
void load_fill(const struct load_client *c, struct load_site site); /* before it starts */
void load_deepen(struct load_client *c, uint32_t depth);
void load_free(struct load_client *c);
/*
 * Read back what `c` has written.  A snapshot must have each write whole or not at all.  Without
 * one, the volume must have every acknowledged write.
 */
void load_check(const struct load_client *c, struct load_site site, const char *snapshot);

#endif
