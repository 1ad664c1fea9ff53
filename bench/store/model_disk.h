/* SPDX-License-Identifier: Apache-2.0 */
/* The disk and the event loop of store_model; see model_disk.c. */
#ifndef TS_BENCH_MODEL_DISK_H
#define TS_BENCH_MODEL_DISK_H

#include "engine/base/counters.h"
#include "engine/base/heap.h"
#include "engine/base/log.h"
#include "engine/port/clock.h"
#include "engine/port/disk.h"
#include "engine/port/env.h"
#include "engine/port/random.h"

#define MODEL_DATA_BYTE 0x55 /* the content of every data block */
#define MODEL_FOREVER UINT64_MAX

/* End the program if the result is an error code. */
#define MUST(call) model_check(call, #call)

enum io_class { IO_JOURNAL, IO_DATA, IO_MAP, IO_OTHER, IO_READ_DATA, IO_READ_PAGE, IO_CLASSES };

struct disk_counts {
	uint64_t operations[IO_CLASSES], bytes[IO_CLASSES];
	uint64_t busy_ns; /* the sum of all latencies */
	uint64_t peak_depth;
	uint64_t longest_step_ns; /* in real CPU time */
};

struct model_disk {
	uint64_t latency_us, iops, mibps; /* iops 0: unlimited */
	uint64_t read_iops;		  /* 0: reads share the limits of writes */
	uint64_t segment_bytes;		  /* of the store */
	int fd; /* of a real store that holds the content instead; -1: none */
	uint64_t now_ns;
	struct disk_counts counts;
	struct env env;
	struct disk disk;

	/* private */
	struct ready ready;
	struct clock clock;
	struct random_port random;
	struct log log;
	struct counters counters;
	struct heap timers, requests;
	uint64_t free_at_ns, reads_free_at_ns, random_state, sampled_at_ns, sampled_cpu_ns;
	uint64_t ***rows; /* of packed blocks */
};

void model_check(int rc, const char *what);
void *model_alloc(uint64_t bytes); /* zero-filled */
uint64_t model_random(uint64_t *state);
uint64_t model_cpu_ns(void);

void model_disk_init(struct model_disk *d);
void model_disk_reset_counts(struct model_disk *d);
/* Give this range the pattern of data, whatever was written there before. */
void model_disk_fill(struct model_disk *d, uint64_t off, uint64_t bytes);
/* One turn of the loop.  If nothing is ready, time advances to the next event or to `until_ns`. */
void model_disk_turn(struct model_disk *d, uint64_t until_ns);

#endif
