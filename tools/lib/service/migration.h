/* SPDX-License-Identifier: Apache-2.0 */
/* What libvirt does for a live move; see migration.c. */
#ifndef TS_SERVICE_MIGRATION_H
#define TS_SERVICE_MIGRATION_H

#include "tools/lib/service/decide.h"
#include "tools/lib/service/definition.h"
#include "tools/lib/service/task.h"

enum migration_job {
	MIGRATION_NONE,
	MIGRATION_SEND,	   /* SETTLE follows by itself */
	MIGRATION_SETTLE,  /* find out whether the guest has left, and otherwise let it run on */
	MIGRATION_RESUME,  /* the guest that has arrived */
	MIGRATION_DISCARD, /* whatever copy this machine has */
};

/* All zero at first, except for the definition. */
struct migration {
	const struct service_definition *definition;
	enum migration_job job; /* in progress */
	struct service_task task;
	/* The results. */
	bool has_left;
	bool is_repeated; /* SETTLE, for lack of an answer */
	uint32_t sent_percent;
	char failure[SERVICE_REASON_BYTES]; /* the first one; "": none */
	/* Private. */
	uint64_t began_ns, interrupted_ns, signaled_ns;
};

/* Replaces the job in progress, and clears the results.  Only SEND uses `target`. */
void migration_begin(struct migration *m, enum migration_job job, const char *target);
/* Ends a SEND soon, with that failure unless the guest leaves after all. */
void migration_interrupt(struct migration *m, const char *reason);
/* Does what can be done without waiting.  Returns the job that has just ended, or NONE. */
enum migration_job migration_advance(struct migration *m);

/* Writes the marker for SENDING or RECEIVING, and removes it for any other phase. */
MUST_CHECK int migration_mark(const struct service_definition *d, enum service_phase phase,
			      struct ts_error *error);
enum service_phase migration_marked(const struct service_definition *d); /* IDLE without a marker */

/* Whether the runner could send the guest to that machine.  It blocks.  "invalid": it never could. */
MUST_CHECK int migration_check_target(const struct service_definition *d, const char *target,
				      struct ts_error *error);

#endif
