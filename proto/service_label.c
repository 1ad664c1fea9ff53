/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The text form of a service's labels.
 *
 *   .service/NAME          GROUP-UUID GENERATION SINCE AFTER-MS FAILURES STOPPED OWNER INSTANCE TARGET VOLUMES MACHINES
 *                          [DUE [RECEIVER TIMEOUT]]
 *   .service-failure/NAME  TIME MACHINE TEXT
 *
 * Lists are separated by commas, and "-" stands for an empty value.  NAME is left out of VOLUMES.  A
 * later version may append fields to the first label.  DUE is present during a maintenance.  During a live move it
 * is 0, and the last two follow.
 */
#include "proto/service_label.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "engine/base/size.h"

#define NOTHING "-"
#define LIST_BYTES (SERVICE_MACHINES_MAX * (NAME_BYTES_MAX + 1))

enum {
	FIELD_GROUP,
	FIELD_GENERATION,
	FIELD_SINCE,
	FIELD_AFTER,
	FIELD_FAILURES,
	FIELD_STOPPED,
	FIELD_OWNER,
	FIELD_INSTANCE,
	FIELD_TARGET,
	FIELD_VOLUMES,
	FIELD_MACHINES,
	FIELD_COUNT
};

int service_names_find(const struct service_names *names, const char *name)
{
	for (uint32_t i = 0; i < names->count; i++)
		if (strcmp(names->items[i], name) == 0)
			return (int)i;
	return -1;
}

static bool parse_name(const char *text, char *ret, size_t bytes)
{
	if (strcmp(text, NOTHING) == 0)
		return true;
	if (!name_is_valid(text) || strlen(text) >= bytes)
		return false;
	memcpy(ret, text, strlen(text) + 1);
	return true;
}

static bool parse_list(char *text, uint32_t max, struct service_names *ret)
{
	const char *name;

	while ((name = strsep(&text, ",")) != NULL && strcmp(name, NOTHING) != 0)
		if (ret->count == max ||
		    !parse_name(name, ret->items[ret->count++], sizeof(ret->items[0])))
			return false;
	return true;
}

static bool parse_record(const char *name, const char *value, const struct uuid *group,
			 struct service_record *ret)
{
	char text[LABEL_VALUE_BYTES_MAX + 1], *rest = text, *fields[FIELD_COUNT];

	*ret = (struct service_record){.volumes.count = 1};
	snprintf(text, sizeof(text), "%s", value);
	for (uint32_t i = 0; i < FIELD_COUNT; i++)
		if ((fields[i] = strsep(&rest, " ")) == NULL)
			return false;
	ret->generation = strtoull(fields[FIELD_GENERATION], NULL, 10);
	ret->since_s = strtoull(fields[FIELD_SINCE], NULL, 10);
	ret->after_ms = (uint32_t)strtoul(fields[FIELD_AFTER], NULL, 10);
	ret->failures = (uint32_t)strtoul(fields[FIELD_FAILURES], NULL, 10);
	ret->stopped = strcmp(fields[FIELD_STOPPED], "0") != 0;
	ret->maintenance_due_s = rest != NULL ? strtoull(strsep(&rest, " "), NULL, 10) : 0;
	if (rest != NULL && !parse_name(strsep(&rest, " "), ret->receiver, sizeof(ret->receiver)))
		return false;
	ret->timeout_s = rest != NULL ? (uint32_t)strtoul(rest, NULL, 10) : 0;
	return uuid_parse(fields[FIELD_GROUP], &ret->group) == 0 &&
	       uuid_equal(&ret->group, group) && name_is_valid(name) &&
	       parse_name(name, ret->volumes.items[0], sizeof(ret->volumes.items[0])) &&
	       parse_name(fields[FIELD_OWNER], ret->owner, sizeof(ret->owner)) &&
	       parse_name(fields[FIELD_INSTANCE], ret->instance, sizeof(ret->instance)) &&
	       parse_name(fields[FIELD_TARGET], ret->target, sizeof(ret->target)) &&
	       parse_list(fields[FIELD_VOLUMES], SERVICE_VOLUMES_MAX, &ret->volumes) &&
	       parse_list(fields[FIELD_MACHINES], SERVICE_MACHINES_MAX, &ret->machines);
}

static const char *get(const struct label_set *set, const char *prefix, const char *name)
{
	char key[LABEL_KEY_BYTES_MAX + 1];

	snprintf(key, sizeof(key), "%s%s", prefix, name);
	return label_set_get(set, NULL, key);
}

bool service_record_get(const struct label_set *set, const struct uuid *group, const char *name,
			struct service_record *ret)
{
	const char *value = get(set, LABEL_SERVICE, name);

	return value != NULL && parse_record(name, value, group, ret);
}

bool service_record_next(const struct label_set *set, const struct uuid *group, uint32_t *cursor,
			 struct service_record *ret)
{
	struct label_range range = label_set_range(set, NULL, LABEL_SERVICE);

	while (*cursor < range.end - range.begin) {
		const struct label *label = set->items[range.begin + (*cursor)++];

		if (parse_record(label->key + strlen(LABEL_SERVICE), label->value, group, ret))
			return true;
	}
	return false;
}

void service_failure_get(const struct label_set *set, const char *name, struct service_failure *ret)
{
	const char *value = get(set, LABEL_SERVICE_FAILURE, name);
	char text[LABEL_VALUE_BYTES_MAX + 1], *rest = text;
	const char *when, *machine;

	*ret = (struct service_failure){0};
	snprintf(text, sizeof(text), "%s", value != NULL ? value : "");
	when = strsep(&rest, " ");
	machine = strsep(&rest, " ");
	if (machine == NULL || rest == NULL ||
	    !parse_name(machine, ret->machine, sizeof(ret->machine)))
		return;
	ret->time_s = strtoull(when, NULL, 10);
	snprintf(ret->text, sizeof(ret->text), "%s", rest);
}

/* `value` is NULL for a removal. */
static void put(struct cursor *c, const char *prefix, const char *name, const char *value)
{
	char key[LABEL_KEY_BYTES_MAX + 1];

	snprintf(key, sizeof(key), "%s%s", prefix, name);
	label_put(c, value != NULL ? LABEL_SET : LABEL_REMOVE,
		  &(struct label){
			  .kind = OBJECT_GROUP, .key = key, .value = value != NULL ? value : ""});
}

static const char *or_nothing(const char *text)
{
	return text[0] != '\0' ? text : NOTHING;
}

static const char *format_list(const struct service_names *names, uint32_t first,
			       char ret[LIST_BYTES])
{
	size_t used = 0;

	ret[0] = '\0';
	for (uint32_t i = first; i < names->count; i++)
		used += (size_t)snprintf(ret + used, (size_t)LIST_BYTES - used, "%s%s",
					 i > first ? "," : "", names->items[i]);
	return or_nothing(ret);
}

void service_record_put(struct cursor *c, const struct service_record *record)
{
	char value[LABEL_VALUE_BYTES_MAX + LIST_BYTES], volumes[LIST_BYTES], machines[LIST_BYTES];
	const char *name = record->volumes.items[0];

	if (record->machines.count == 0) {
		put(c, LABEL_SERVICE, name, NULL);
		put(c, LABEL_SERVICE_FAILURE, name, NULL);
		return;
	}
	snprintf(value, sizeof(value),
		 "%s %" PRIu64 " %" PRIu64 " %" PRIu32 " %" PRIu32 " %d %s %s %s %s %s",
		 UUID_TEXT(&record->group), record->generation, record->since_s, record->after_ms,
		 record->failures, record->stopped, or_nothing(record->owner),
		 or_nothing(record->instance), or_nothing(record->target),
		 format_list(&record->volumes, 1, volumes),
		 format_list(&record->machines, 0, machines));
	if (record->maintenance_due_s != 0 || record->receiver[0] != '\0')
		snprintf(value + strlen(value), sizeof(value) - strlen(value), " %" PRIu64,
			 record->maintenance_due_s);
	if (record->receiver[0] != '\0')
		snprintf(value + strlen(value), sizeof(value) - strlen(value), " %s %" PRIu32,
			 record->receiver, record->timeout_s);
	put(c, LABEL_SERVICE, name, value);
}

void service_failure_put(struct cursor *c, const char *name, const struct service_failure *failure)
{
	char value[LABEL_VALUE_BYTES_MAX + 1];

	snprintf(value, sizeof(value), "%" PRIu64 " %s %s", failure->time_s, failure->machine,
		 failure->text);
	put(c, LABEL_SERVICE_FAILURE, name, value);
}
