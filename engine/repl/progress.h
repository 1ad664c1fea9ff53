/* SPDX-License-Identifier: Apache-2.0 */
/* The progress of a copy at its source; see progress.c. */
#ifndef TS_REPL_PROGRESS_H
#define TS_REPL_PROGRESS_H

#include "proto/repl.h"

struct repl_source;
struct repl_source_status;

/* Bytes of volume data, before compression. */
struct copy_amount {
	uint64_t done, left;
};

/* What a follower has asked for.  Positions count the blocks of all volumes.  Starts zeroed. */
struct compare_survey {
	uint64_t at;	     /* all differences before it are known */
	uint64_t begin, end; /* of the leaves that differ */
	uint64_t wanted_blocks;
};

void compare_survey_note(struct compare_survey *s, const struct frame_full *full,
			 const struct frame_compare_ask *ask);
struct copy_amount compare_survey_amount(const struct compare_survey *s,
					 const struct frame_full *full, uint64_t sent_blocks);
void source_progress(const struct repl_source *s, struct repl_source_status *status);

#endif
