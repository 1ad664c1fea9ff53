/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Requests that start only once.
 *
 * A Recovery can come back from Git or from a backup of etcd, so its status cannot prove that it has
 * run.  The commit point of each procedure therefore appends "ID:UNTIL:MOVE" to a label, which
 * travels with the group.  A request is continued only while its entry is the last one and no other
 * move has followed.  An entry is dropped after its deadline, which then prevents a start by itself.
 *
 * An earlier version of a request may never have started, for example for lack of consent, and so has
 * no entry.  IDs of the form REQUEST.VERSION therefore order the versions by their deadlines.
 */
#include "tools/cmd/app/once.h"

#include "proto/labels.h"
#include "tools/cmd/app/group.h"

#define CLOCK_SKEW_S 3600 /* between the cluster that drops an entry and one that could start it */

int once_parse(const char *id, const char *until, int64_t now_s, struct once *ret)
{
	*ret = (struct once){id, until != NULL ? utc_parse(until) : 0};
	if ((id == NULL) != (until == NULL))
		return fail("usage", "--once and --until require each other");
	if (id == NULL)
		return 0;
	if (!is_set(id) || strlen(id) > ONCE_ID_CHARS_MAX ||
	    id[strspn(id, "abcdefghijklmnopqrstuvwxyz0123456789-.")] != '\0')
		return fail(
			"usage",
			"invalid --once '%.80s': use up to %d lowercase letters, digits, '-' or '.'",
			id, ONCE_ID_CHARS_MAX);
	if (ret->until_s <= 0 || ret->until_s > now_s + ONCE_AHEAD_S_MAX)
		return fail(
			"usage",
			"invalid --until '%.80s': expected a time such as %s, at most a day ahead",
			until, time_of(now_s + 3600));
	return 0;
}

/* An array of {id, until, move}, oldest first. */
static json_t *entries_of(const json_t *labels)
{
	char *rest = format("%s", member_text(labels, APP_RUNS));
	json_t *entries = PACK("[]");

	for (char *entry; is_set(entry = strsep(&rest, " "));) {
		const char *id = strsep(&entry, ":"), *until = strsep(&entry, ":");

		json_array_append(entries, PACK("{ss sI ss}", "id", id, "until",
						(json_int_t)strtoll(or_else(until, ""), NULL, 10),
						"move", or_else(entry, "")));
	}
	return entries;
}

bool once_is_recorded(const json_t *labels, const char *id)
{
	const json_t *entries = entries_of(labels);

	FOR_ITEMS(entry, entries)
		if (equal(text_at(entry, "id"), id))
			return true;
	return false;
}

static bool is_same_request(const json_t *entry, const char *id)
{
	size_t bytes = strcspn(id, ".");

	return id[bytes] == '.' && strncmp(text_at(entry, "id"), id, bytes + 1) == 0;
}

static bool is_later_version(const json_t *entry, const struct once *once)
{
	return is_same_request(entry, once->id) && number_at(entry, "until") >= once->until_s;
}

bool once_made_last_move(const json_t *labels, const char *id)
{
	const json_t *entries = entries_of(labels);

	FOR_ITEMS(entry, entries)
		if (is_same_request(entry, id) &&
		    equal(text_at(entry, "move"), member_text(labels, APP_MOVE)))
			return !is_set(member_text(labels, APP_PHASE));
	return false;
}

int once_check_version(const json_t *labels, const struct once *once)
{
	const json_t *entries = entries_of(labels);
	int64_t until_s = 0;

	FOR_ITEMS(entry, entries)
		if (is_later_version(entry, once))
			until_s = MAX(until_s, number_at(entry, "until"));
	if (until_s == 0 || once_is_recorded(labels, once->id))
		return 0;
	return fail_hint(
		"outdated", "To run it nevertheless, give it a later --until or another name.",
		"cannot start the request: another version of it has run, with the deadline %s",
		time_of(until_s));
}

enum once_verdict once_judge(const json_t *labels, const struct once *once, const char *phases,
			     bool ours)
{
	const json_t *entries = entries_of(labels),
		     *last = json_array_get(entries, json_array_size(entries) - 1);
	const char *phase = member_text(labels, APP_PHASE);
	bool recorded = once_is_recorded(labels, once->id);

	if (!recorded && once_check_version(labels, once) == 0)
		return ONCE_NEW;
	/* A version with more consent takes up what its predecessor has begun. */
	if (!ours ||
	    !(recorded ? equal(text_at(last, "id"), once->id) : is_later_version(last, once)) ||
	    !equal(text_at(last, "move"), member_text(labels, APP_MOVE)) ||
	    (is_set(phase) && !is_among(phase, phases)))
		return recorded ? ONCE_SUPERSEDED : ONCE_OUTDATED;
	return is_set(phase) ? ONCE_UNFINISHED : ONCE_FINISHED;
}

const char *once_record(const json_t *labels, const struct once *once, const char *move,
			int64_t now_s)
{
	const json_t *entries = entries_of(labels);
	const char *value = "";

	FOR_ITEMS(entry, entries)
		if (!equal(text_at(entry, "id"), once->id) &&
		    number_at(entry, "until") > now_s - CLOCK_SKEW_S)
			value = format("%s%s:%lld:%s ", value, text_at(entry, "id"),
				       (long long)number_at(entry, "until"),
				       text_at(entry, "move"));
	value = format("%s%s:%lld:%s", value, once->id, (long long)once->until_s, move);
	if (strlen(value) > LABEL_VALUE_BYTES_MAX)
		return fail_null("limit",
				 "Wait until one has expired, or run the command without --once.",
				 "cannot record the run: %s has too many that have not expired",
				 member_text(labels, APP_NAMESPACE));
	return value;
}
