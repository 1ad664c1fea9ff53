/* SPDX-License-Identifier: Apache-2.0 */
/* Watching the units of a service; see units.c. */
#ifndef TS_SERVICE_UNITS_H
#define TS_SERVICE_UNITS_H

#include "tools/lib/service/definition.h"
#include "tools/lib/service/task.h"
#include "tools/lib/service/verdict.h"

#define WATCHED_UNITS_MAX 40U
/* For a drop-in.  systemd forgets how a unit has ended as soon as it has started it again. */
#define UNIT_CLEAN_EXIT_PREFIX SERVICE_RUN_DIRECTORY "/clean-exit."
#define UNIT_NOTES_CLEAN_EXITS                                                       \
	"[Service]\nExecStopPost=-+/bin/sh -c 'test $$SERVICE_RESULT != success || " \
	"echo $$INVOCATION_ID 2>/dev/null >\"$$0\"' " UNIT_CLEAN_EXIT_PREFIX "%n\n"

struct unit_watch {
	uint32_t named, count; /* the members of targets follow the units of the definition */
	struct watched_unit {
		char name[SERVICE_TEXT_BYTES], invocation[sizeof(struct uuid) * 2 + 1];
		uint32_t crashes;
		bool is_part; /* it stops with the service */
		bool was_seen, was_active;
		bool recycles; /* it has exited with success, and systemd is starting it again */
	} units[WATCHED_UNITS_MAX];
	struct service_task task;
	uint64_t asked_ns;
	struct unit_symptoms symptoms;
	char load_fault[SERVICE_REASON_BYTES]; /* why a unit could not be started, or "" */
};

/* Forgets what it has seen.  The watch is all zero before the first call. */
void unit_watch_reset(struct unit_watch *w, const struct service_list *units);
/* Never waits. */
void unit_watch_poll(struct unit_watch *w, uint64_t interval_ns);

bool unit_has_type(const char *unit, const char *type); /* such as ".target" */
/* A value in the output of `systemctl show`, up to the end of its line; "" if it is absent. */
const char *unit_property(const char *properties, const char *name);
/* Copies the next word of such a value and advances; false at its end. */
bool unit_property_next(const char **value, char ret[SERVICE_TEXT_BYTES]);

#endif
