/* SPDX-License-Identifier: Apache-2.0 */
/* The read rate of a backup while clients are active. */
#ifndef TS_BACKUP_BACKUP_PACE_H
#define TS_BACKUP_BACKUP_PACE_H

#include <stdint.h>

#define BACKUP_PACE_FLOOR_BYTES_S (UINT64_C(8) << 20)
#define BACKUP_PACE_KINDS 2u /* reads and writes */

/* Initially zero. */
struct backup_pace {
	uint64_t bytes_s;
	uint64_t needed_bytes_s;	  /* to meet the deadline */
	uint64_t halfway_ns, deadline_ns; /* 0: there is no deadline */
	uint64_t baseline_ns[BACKUP_PACE_KINDS];
	uint64_t begun_ns, due_ns; /* of the current interval */
	uint64_t bytes;		   /* read in it */
	uint32_t interval;	   /* its number in the cycle */
};

struct backup_progress {
	uint64_t done, total; /* bytes of data, or of the volumes for an incremental backup */
	uint64_t read_bytes;
	uint64_t allocated_bytes; /* in the snapshot */
};

/* Aim to end within this time; 0 means no limit. */
void backup_pace_begin(struct backup_pace *p, uint64_t now_ns, uint32_t within_s);
/* Derive the lowest rate that meets the deadline.  Call it before backup_pace_advance. */
void backup_pace_plan(struct backup_pace *p, uint64_t now_ns,
		      const struct backup_progress *progress);
/* Begin the next interval once `due_ns` has come.  `p99_ns` is the clients' latency since the last
 * call, or 0 for a kind without requests. */
void backup_pace_advance(struct backup_pace *p, uint64_t now_ns,
			 const uint64_t p99_ns[BACKUP_PACE_KINDS]);
/* How long to pause after a read of this size and duration. */
uint64_t backup_pace_rest_ns(struct backup_pace *p, uint64_t now_ns, uint64_t bytes,
			     uint64_t took_ns);

#endif
