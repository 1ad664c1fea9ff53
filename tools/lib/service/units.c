/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Watching the units of a service.
 *
 * One `systemctl show` describes all of them.  A unit's state alone says too little: one that crashes in a loop is
 * never "failed", one that waits for another's restart is "inactive", and a target stays "active" without its members.
 * So we also read the restart counters and the jobs, and add the members of each target to the next question.
 */
#include "tools/lib/service/units.h"

#include <stdlib.h>

#include "engine/os/posix/file.h"

#define ANSWER_NS (60 * SEC_NS)
#define STATUS_AFTER_SIGTERM "143" /* of Java and shells; systemd calls such a stop a failure */
#define STATUS_NO_SPACE "28"	   /* ENOSPC, from ERRNO= of sd_notify(3) */
#define PROPERTIES \
	"--property=LoadState,ActiveState,SubState,Result,ExecMainStatus,StatusErrno,Job,Restart,NRestarts,InvocationID,ConsistsOf,Wants,Requires"

const char *unit_property(const char *properties, const char *name)
{
	for (const char *at = properties; (at = strstr(at, name)) != NULL; at++)
		if ((at == properties || at[-1] == '\n') && at[strlen(name)] == '=')
			return at + strlen(name) + 1;
	return "";
}

/* systemctl quotes a name that has a backslash, and doubles that. */
bool unit_property_next(const char **value, char ret[SERVICE_TEXT_BYTES])
{
	const char *at = *value + strspn(*value, " ");
	size_t length = 0;

	for (*value = at + strcspn(at, " \n"); at < *value; at++)
		if (*at != '"' && !starts_with(at, "\\\\") && length + 1 < SERVICE_TEXT_BYTES)
			ret[length++] = *at;
	ret[length] = '\0';
	return length != 0;
}

static bool has_word(const char *properties, const char *name, const char *wanted)
{
	char word[SERVICE_TEXT_BYTES];

	for (const char *at = unit_property(properties, name); unit_property_next(&at, word);)
		if (strcmp(word, wanted) == 0)
			return true;
	return false;
}

bool unit_has_type(const char *unit, const char *type)
{
	const char *suffix = strrchr(unit, '.');

	return suffix != NULL && strcmp(suffix, type) == 0;
}

static void add_unit(struct unit_watch *w, const char *name, bool is_part)
{
	for (uint32_t i = 0; i < w->count; i++)
		if (strcmp(w->units[i].name, name) == 0)
			return;
	if (w->count == WATCHED_UNITS_MAX)
		return;
	COPY(w->units[w->count].name, name);
	w->units[w->count++].is_part = is_part;
}

/* A target that is merely wanted, such as network-online.target, belongs to the machine. */
static void add_members(struct unit_watch *w, const char *properties, const char *relation)
{
	char name[SERVICE_TEXT_BYTES];

	for (const char *at = unit_property(properties, relation); unit_property_next(&at, name);) {
		bool is_part = has_word(properties, "ConsistsOf", name);

		if (is_part || !unit_has_type(name, ".target"))
			add_unit(w, name, is_part);
	}
}

static bool has_job(const char *properties)
{
	return strtoul(unit_property(properties, "Job"), NULL, 10) != 0;
}

/* A member that was never active may be a task that has ended, or have a condition that is false. */
static enum unit_state state_of(struct watched_unit *u, const char *properties, bool is_member)
{
	if (has_word(properties, "ActiveState", "active") ||
	    has_word(properties, "ActiveState", "reloading")) {
		u->was_active = true;
		return has_word(properties, "StatusErrno", STATUS_NO_SPACE) ? UNIT_PAUSED : UNIT_UP;
	}
	if (has_word(properties, "SubState", "auto-restart"))
		return UNIT_RESTARTING;
	if (!has_job(properties) && has_word(properties, "ActiveState", "failed"))
		return has_word(properties, "ExecMainStatus", STATUS_AFTER_SIGTERM) ? UNIT_STOPPED
										    : UNIT_FAILED;
	if (is_member && !u->was_active)
		return UNIT_UP;
	return !has_job(properties) && has_word(properties, "ActiveState", "inactive")
		       ? UNIT_STOPPED
		       : UNIT_BUSY;
}

/* Whether the run that we last saw has ended with success, as a worker does that has itself restarted. */
static bool has_exited_cleanly(const struct watched_unit *u, const char *properties,
			       enum unit_state state)
{
	char path[PATH_BYTES], noted[sizeof(u->invocation) + 1] = "";

	if (state == UNIT_RESTARTING)
		return has_word(properties, "Result", "success");
	FORMAT(path, UNIT_CLEAN_EXIT_PREFIX "%s", u->name);
	return file_read(path, noted, sizeof(noted) - 1) > 0 &&
	       strncmp(noted, u->invocation, sizeof(u->invocation) - 1) == 0;
}

/* Such a worker runs its stop commands first, without a job. */
static bool is_exiting_cleanly(const char *properties)
{
	return !has_job(properties) && has_word(properties, "ActiveState", "deactivating") &&
	       has_word(properties, "Result", "success") &&
	       (has_word(properties, "Restart", "always") ||
		has_word(properties, "Restart", "on-success"));
}

/*
 * NRestarts increases after RestartSec, when the restart's job is queued, but the unit stays in auto-restart until that
 * job runs.  A start by hand also queues a job, and returns the counter to 0 if the unit had stopped.
 */
static uint32_t count_exits(const struct watched_unit *u, const char *properties,
			    enum unit_state state)
{
	uint32_t restarts = (uint32_t)strtoul(unit_property(properties, "NRestarts"), NULL, 10);

	return restarts +
	       (state == UNIT_RESTARTING && (!has_job(properties) || u->crashes > restarts));
}

static void read_unit(struct unit_watch *w, uint32_t index, const char *properties)
{
	static const char *const phrases[] = {
		[UNIT_PAUSED] = "is paused until its volume has space",
		[UNIT_BUSY] = "is starting or stopping",
		[UNIT_RESTARTING] = "has ended, and awaits its restart",
		[UNIT_STOPPED] = "has stopped",
		[UNIT_FAILED] = "has failed"};
	struct watched_unit *u = &w->units[index];
	struct unit_symptoms *s = &w->symptoms;
	enum unit_state state = state_of(u, properties, index >= w->named);
	uint32_t crashes = count_exits(u, properties, state);
	const char *value = unit_property(properties, "InvocationID");
	char invocation[SERVICE_TEXT_BYTES];

	if (u->was_seen && crashes != u->crashes)
		u->recycles = crashes == u->crashes + 1 && has_exited_cleanly(u, properties, state);
	if (u->was_seen && crashes > u->crashes && !u->recycles) {
		s->crashes += crashes - u->crashes;
		FORMAT(s->crash_reason, "%s keeps crashing", u->name);
	}
	if (unit_property_next(&value, invocation) && strcmp(invocation, u->invocation) != 0)
		s->starts += u->was_seen && u->was_active && !u->recycles;
	COPY(u->invocation, invocation);
	u->crashes = crashes;
	u->was_seen = true;
	u->recycles &= state == UNIT_RESTARTING || state == UNIT_BUSY;
	if (u->recycles || is_exiting_cleanly(properties))
		state = UNIT_UP;
	if (state > s->state) {
		s->state = state;
		s->is_member = index >= w->named;
		FORMAT(s->reason, "%s %s", u->name, phrases[state]);
	}
	if (index < w->named && !has_word(properties, "LoadState", "loaded"))
		FORMAT(w->load_fault, "%s is missing, masked or invalid", u->name);
	if (unit_has_type(u->name, ".target")) {
		add_members(w, properties, "Requires");
		add_members(w, properties, "Wants");
	}
}

/* The units come in the order of the question, with an empty line between them. */
static void read_answer(struct unit_watch *w)
{
	uint32_t asked = w->count;
	char *rest = w->task.output;

	w->symptoms.state = UNIT_UP;
	w->symptoms.seen_ns = w->asked_ns;
	w->load_fault[0] = '\0';
	for (uint32_t i = 0; i < asked && rest != NULL; i++) {
		char *end = strstr(rest, "\n\n");

		if (end != NULL)
			*end++ = '\0';
		read_unit(w, i, rest);
		rest = end;
	}
	if (w->count == asked)
		return;
	w->asked_ns = 0;
	if (w->symptoms.state == UNIT_UP)
		w->symptoms.state = UNIT_BUSY;
}

void unit_watch_reset(struct unit_watch *w, const struct service_list *units)
{
	service_task_abandon(&w->task);
	memset(w, 0, sizeof(*w));
	for (uint32_t i = 0; i < units->count; i++)
		add_unit(w, units->items[i], true);
	w->named = w->count;
	w->symptoms.state = w->count != 0 ? UNIT_BUSY : UNIT_UP;
	w->symptoms.seen_ns = monotonic_ns();
}

void unit_watch_poll(struct unit_watch *w, uint64_t interval_ns)
{
	const char *argv[WATCHED_UNITS_MAX + 5] = {"systemctl", "show", PROPERTIES, "--"};
	uint64_t now_ns = monotonic_ns();

	if (w->count == 0)
		return;
	if (w->task.pid != 0 && !service_task_is_running(&w->task) && w->task.status == 0)
		read_answer(w);
	if (now_ns - w->symptoms.seen_ns >= ANSWER_NS) {
		w->symptoms.state = UNIT_UNKNOWN;
		COPY(w->symptoms.reason, "systemd does not answer");
		COPY(w->load_fault, w->symptoms.reason);
	}
	if (now_ns - w->asked_ns < (w->task.pid != 0 ? ANSWER_NS : interval_ns))
		return;
	service_task_abandon(&w->task);
	for (uint32_t i = 0; i < w->count; i++)
		argv[4 + i] = w->units[i].name;
	w->asked_ns = now_ns;
	service_task_start(&w->task, argv);
}
