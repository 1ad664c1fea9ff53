/* SPDX-License-Identifier: Apache-2.0 */
/* What the shapes of shapes.c need from a simulator's sites; see shape_bed.c. */
#ifndef TS_TESTS_SIM_SHAPE_BED_H
#define TS_TESTS_SIM_SHAPE_BED_H

#include "engine/daemon/site/site.h"
#include "engine/port/bdev.h"
#include "tests/lib/requests.h"
#include "tests/sim/sim_disk.h"

#define BED_PATIENCE_NS (150 * SEC_NS) /* a full replica retries once a minute */
#define BED_NAME(field, ...) (void)snprintf(field, sizeof(field), __VA_ARGS__)

struct bed_site {
	const char *name;
	struct env *env;
	struct sim_disk *disk;
	struct site **site; /* NULL behind it while the machine is down */
	void *machine;	    /* for `crash` */
};

/* A client of one volume, inside the primary.  It has at most one request in flight. */
struct bed_client {
	char group[NAME_BYTES_MAX + 1], volume[NAME_BYTES_MAX + 1];
	const struct bed_site *at; /* NULL: it is not attached */
	struct volume_client client;
	struct volume_io io;
	struct op op, revoked;
};

struct shape_bed {
	/* Set by the simulator.  The shapes use the first two sites. */
	struct world *w;
	struct bed_site sites[WORLD_NODES_MAX];
	uint32_t site_count;
	bool is_async; /* the two have no quorum */
	void *simulator;
	bool (*run)(void *simulator, uint64_t ns); /* false once the run has failed */
	void (*fail)(void *simulator, const char *text);
	void (*crash)(void *machine, enum world_crash_how how, uint64_t down_ns);

	bool failed;
	struct conductor_request request;
	struct completion done;
	struct op op;
};

PRINTF_LIKE(2, 3) void bed_fail(struct shape_bed *b, const char *format, ...);
bool bed_run(struct shape_bed *b, uint64_t ns); /* false once the run has failed */
/* Run until the condition holds, or fail the run.  Returns as bed_run. */
bool bed_await(struct shape_bed *b, bool (*holds)(void *context), void *context, const char *what);

/* Both return NULL while the site does not serve. */
struct conductor *bed_conductor(const struct bed_site *x);
struct store *bed_store(const struct bed_site *x);
/* Waits for one; NULL once the run has failed. */
const struct bed_site *bed_primary(struct shape_bed *b, const char *group);

/* Arm `done` for a call into the site, and then wait for its result. */
struct completion *bed_arm(struct shape_bed *b, const struct bed_site *x, struct completion *done);
int bed_result(struct shape_bed *b, const struct completion *done, const char *what);

/* Begin b->request, whose arguments the caller fills in. */
struct conductor_request *bed_request(struct shape_bed *b, const struct request_kind *kind,
				      const char *group, const char *name);
/* Submit it at a site, or with NULL at the group's primary, until it succeeds.  Returns as bed_run. */
bool bed_must(struct shape_bed *b, const struct bed_site *at);

/* `fill` is the value of every byte of a write but the first eight of each block, which name the block. */
struct bed_io {
	enum volume_io_kind kind;
	uint64_t block, count;
	uint8_t fill;
	bool reserves; /* zeroes without a hole */
};
void bed_block_make(uint8_t *data, uint64_t block, uint8_t fill);
/* The request's result, or -ERR_AGAIN if it waits for space.  A lost attachment is renewed. */
int bed_io(struct shape_bed *b, struct bed_client *c, struct bed_io io);
/* The result of a request that waited for space. */
int bed_io_finish(struct shape_bed *b, struct bed_client *c);
void bed_abandon(struct shape_bed *b, struct bed_client *c); /* drop that request, and detach */
void bed_detach(struct shape_bed *b, struct bed_client *c);

#endif
