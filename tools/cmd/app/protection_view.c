/* SPDX-License-Identifier: Apache-2.0 */
/*
 * From the entries of `app status --json` to Protection objects.
 *
 * A status is the entry, with the time of its observation and a condition.  It is written when it
 * changes, and once in each round of the agent.  An application that a silent site may still have
 * keeps its object, in the state "unknown".
 */
#include "tools/cmd/app/protection_view.h"

#include <ctype.h>

#define SNAPSHOTS_SHOWN 100U /* an object must stay small */
#define SUFFIX_DIGITS 8

/* The API server drops null members, which would then look like a change. */
static void drop_nulls(json_t *value)
{
	const char *key;
	json_t *member;
	void *next;

	FOR_ITEMS(item, value)
		drop_nulls(item);
	json_object_foreach_safe(value, next, key, member) {
		drop_nulls(member);
		if (json_is_null(member))
			json_object_del(value, key);
	}
}

/* Of several applications with one namespace, the first of this cluster gets the plain name. */
static const char *object_name(const struct protection_view *v, const json_t *entry)
{
	const char *namespace = text_at(entry, "namespace");
	const json_t *own = NULL;
	size_t namesakes = 0;

	FOR_ITEMS(other, v->applications) {
		if (!equal(text_at(other, "namespace"), namespace) ||
		    equal(text_at(other, "state"), "drill"))
			continue;
		namesakes++;
		if (own == NULL && equal(text_at(other, "cluster"), v->cluster))
			own = other;
	}
	return namesakes == 1 || own == entry
		       ? namespace
		       : format("%s.%s", namespace,
				digest_of(text_at(entry, "group"), SUFFIX_DIGITS));
}

static json_t *status_of(const struct protection_view *v, const json_t *entry, const json_t *object)
{
	json_t *status = copy_of(entry), *conditions = at(object, "status.conditions");
	const char *state = text_at(entry, "state");
	char *reason = format("%s", or_else(state, "unknown"));

	drop_nulls(status);
	while (json_array_size(at(status, "snapshots")) > SNAPSHOTS_SHOWN)
		json_array_remove(at(status, "snapshots"), 0);
	if (has_key(status, "last_drill"))
		set_text(status, "drill",
			 json_is_true(at(status, "last_drill.passed")) ? "passed" : "failed");
	set_at(status, "observedGeneration",
	       json_integer(MAX(number_at(object, "metadata.generation"), 1)));
	if (conditions != NULL)
		json_object_set(status, "conditions", copy_of(conditions));
	reason[0] = (char)toupper((unsigned char)reason[0]);
	condition_set(status,
		      (struct condition){"Ready", equal(state, "protected"), reason,
					 summarize(at(status, "problems"))},
		      v->now_s);
	return status;
}

static void note_change(const struct protection_view *v, json_t *changes, const char *name,
			const json_t *entry, const json_t *object)
{
	json_t *status = status_of(v, entry, object);
	const char *observed = text_at(object, "status.observed");

	set_text(status, "observed", observed);
	if (json_equal(status, at(object, "status")) && utc_parse(observed) >= v->round_s)
		return;
	set_text(status, "observed", time_of(v->now_s));
	json_object_set(changes, name, status);
}

json_t *protection_view_changes(const struct protection_view *v, const json_t *objects)
{
	json_t *changes = PACK("{}"), *unlisted = PACK("{}");

	FOR_ITEMS(object, objects)
		json_object_set(unlisted, text_at(object, "metadata.name"), object);
	FOR_ITEMS(entry, v->applications) {
		SCOPE;
		const char *name = object_name(v, entry);

		if (equal(text_at(entry, "state"), "drill"))
			continue;
		note_change(v, changes, name, entry, json_object_get(unlisted, name));
		json_object_del(unlisted, name);
	}
	FOR_KEYS(name, unlisted) {
		SCOPE;
		const json_t *object = json_object_get(unlisted, name);
		json_t *entry = PACK("{}");

		if (v->silence == NULL) {
			json_object_set(changes, name, json_null());
			continue;
		}
		json_object_update(entry, at(object, "status"));
		set_text(entry, "state", "unknown");
		set_at(entry, "problems", json_array());
		append_text(at(entry, "problems"), v->silence);
		note_change(v, changes, name, entry, object);
	}
	return changes;
}
