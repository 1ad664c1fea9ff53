/* SPDX-License-Identifier: Apache-2.0 */
/* The part of a scrub that reads the blocks of volumes and snapshots; see scrub_data.c. */
#ifndef TS_STORE_SCRUB_DATA_H
#define TS_STORE_SCRUB_DATA_H

#include "engine/sched/jobs.h"
#include "engine/store/scrub.h"

struct scrub_data;

/* Borrows q and pace.  Returns 0 or -ERR_NOMEM. */
MUST_CHECK int scrub_data_open(struct store *s, struct store_scrub *q, struct sched_job *pace,
			       struct scrub_data **ret);
void scrub_data_close(struct scrub_data **data); /* between rounds, or after a crash */
/* Read for a fraction of a second.  done: 0 if more is left, 1 if not, or an error of store_scrub. */
void scrub_data_round(struct scrub_data *d, struct completion *done);

#endif
