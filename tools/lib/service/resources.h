/* SPDX-License-Identifier: Apache-2.0 */
/* Starting, watching and stopping the attachments, mounts, addresses and units of a service; see resources.c. */
#ifndef TS_SERVICE_RESOURCES_H
#define TS_SERVICE_RESOURCES_H

#include "tools/lib/service/decide.h"
#include "tools/lib/service/definition.h"
#include "tools/lib/service/units.h"

#define RESOURCE_STEPS_MAX 64U

enum resource_plan { PLAN_START, PLAN_STOP, PLAN_FORCE, PLAN_ABORT };

struct resources {
	const struct service_definition *definition;
	struct service_tokens tokens;
	char program[PATH_BYTES];     /* that attaches */
	char primary[ENDPOINT_BYTES]; /* its NBD address, or "" */
	const struct unit_watch *units;
	bool leaves_units; /* a start leaves the units alone */
	uint64_t kill_ns;  /* when a stop kills the units that have not stopped; 0: never */
	/* The results. */
	bool has_addresses; /* they are to be renewed */
	bool attachment_failed, is_served, waits_for_space;
	bool volume_is_at_fault;		     /* the start would fail on any machine */
	char failure[SERVICE_FAILURE_BYTES_MAX + 1]; /* "": none */
	char forced[SERVICE_FAILURE_BYTES_MAX + 1];  /* how the stop was forced; "": it was not */
	/* Private. */
	enum resource_plan plan;
	struct resource_step {
		uint8_t kind, index;
	} steps[RESOURCE_STEPS_MAX];
	uint32_t step_count, next;
	bool began, timed_out;
	bool has_waited;		       /* for space, since the step began */
	bool repeats;			       /* the step has failed because of that */
	bool was_mounted[SERVICE_VOLUMES_MAX]; /* so this kernel supports its filesystem */
	struct service_task task;
	uint64_t step_ns, leased_ns;
	struct attachment
		attachments[SERVICE_VOLUMES_MAX]; /* as last seen, for after a disconnect */
};

/* Replaces the current plan.  Each step leaves alone what is already as it should be. */
void resources_plan(struct resources *r, enum resource_plan plan);
/* Does what can be done without waiting.  `leased`: the primary has confirmed the holds.  True at the end. */
bool resources_advance(struct resources *r, bool leased);
/* Sets the results, and resumes an attachment whose helper has died. */
void resources_watch(struct resources *r);
bool resources_are_aborting(const struct resources *r);

/* Turns any output into one line of valid text. */
void service_make_label(const char *output, char ret[SERVICE_REASON_BYTES]);
/* What is mounted there, or "". */
const char *mount_source(const char *path, char ret[PATH_BYTES]);

#endif
