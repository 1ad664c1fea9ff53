/* SPDX-License-Identifier: Apache-2.0 */
/* A progress line with a rate and an ETA, on stderr. */
#ifndef TS_CTL_PROGRESS_H
#define TS_CTL_PROGRESS_H

#include <stdint.h>

#define PROGRESS_LINE_BYTES 256u

/* Initialize with {.label = "scrub", .enabled = ctl->progress}. */
struct progress {
	const char *label;
	bool enabled;
	uint64_t first_ms, first_done; /* the first sample, from which the rate is measured */
	uint64_t shown_ms;
};

/* Report `done` of `total` bytes (0 if unknown).  Prints at most once a second. */
void progress_update(struct progress *p, uint64_t done, uint64_t total);
void progress_callback(void *progress, uint64_t done, uint64_t total); /* the same */

/* Erase the line from a terminal. */
void progress_end(struct progress *p);

/* Record a sample taken at `now_ms` (nonzero) and describe it. */
void progress_line(struct progress *p, uint64_t now_ms, uint64_t done, uint64_t total,
		   char ret[PROGRESS_LINE_BYTES]);

#endif
