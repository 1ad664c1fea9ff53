/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The state machine of a Recovery.
 *
 * Each namespace advances on its own, by the results of its commands:
 *
 *   a plan  Pending -> Ready or Blocked, and again at each interval
 *   a run   Pending -> Started -> Done, or Superseded, Failed or Expired; Blocked is retried
 *
 * The status is all that is remembered, and losing it is harmless: the commands themselves refuse to
 * start a run twice or after its deadline (once.c).  A run that some group has recorded, but the status
 * has not, was started by an earlier incarnation of the object.  It is continued, but not extended to
 * further applications, because its consent described an earlier situation.
 */
#include "tools/cmd/app/recovery_progress.h"

#include "engine/base/utf8.h"

#define FINAL_STATES "Done Superseded Failed Expired"
#define RETRY_S_MIN 5
#define RETRY_S_MAX 60
#define NEW_RUN_HINT "Set a new spec.run to try again."

static bool has_run(const struct reconciliation *r)
{
	return at(r->object, "spec.run") != NULL;
}

static bool is_action(const struct reconciliation *r, const char *actions)
{
	return is_among(text_at(r->object, "spec.action"), actions);
}

static bool is_in(const json_t *item, const char *states)
{
	return is_among(text_at(item, "state"), states);
}

static size_t count_in(const json_t *items, const char *states)
{
	size_t count = 0;

	FOR_ITEMS(item, items)
		count += is_in(item, states);
	return count;
}

static bool is_expired(const struct reconciliation *r)
{
	return has_run(r) && r->now_s >= spec_until_s(r->object);
}

/* Nothing happens in these phases until the spec changes. */
static bool is_dormant(const json_t *status)
{
	return is_among(text_at(status, "phase"), "Ignored Refused");
}

static void set_message(json_t *object, const char *key, const char *text)
{
	char valid[2 * PATH_BYTES];

	utf8_escape(text, valid, sizeof(valid));
	set_text(object, key, valid);
}

static void set_state(json_t *item, const char *state, const char *message)
{
	set_text(item, "state", state);
	json_object_del(item, "message");
	if (is_set(message))
		set_message(item, "message", message);
	if (is_in(item, FINAL_STATES))
		drop_at(item, "", "next failures obstacle");
}

/*
 * Ready means healthy, which an idle plan is too.  Succeeded is the condition to wait for after setting a run.
 * That of an earlier run has an older observedGeneration until we replace it, so `kubectl wait` ignores it.
 */
static void set_phase(json_t *status, const char *phase, bool reconciling, const char *message,
		      int64_t now_s)
{
	bool ready = is_among(phase, "Ready Succeeded Superseded Ignored"),
	     stalled = is_among(phase, "Blocked Refused Expired Failed"),
	     succeeded = equal(phase, "Succeeded") &&
			 count_in(at(status, "namespaces"), "Superseded") == 0;

	set_text(status, "phase", phase);
	set_message(status, "message", message);
	condition_set(status, (struct condition){"Ready", ready, phase, text_at(status, "message")},
		      now_s);
	condition_set(status, (struct condition){"Reconciling", reconciling, phase, ""}, now_s);
	condition_set(status,
		      (struct condition){"Stalled", stalled, phase,
					 stalled ? text_at(status, "message") : ""},
		      now_s);
	condition_set(status, (struct condition){"Succeeded", succeeded, phase, ""}, now_s);
}

void reconcile_refuse(json_t *status, int64_t now_s)
{
	set_phase(
		status, "Refused", false,
		"cannot start: spec.run.until was more than a day ahead when it was first applied. " NEW_RUN_HINT,
		now_s);
}

json_t *reconcile_begin(const json_t *object, const char *cluster, int64_t now_s)
{
	const char *id = spec_run_id(object);
	const json_t *old = at(object, "status");
	int64_t generation = number_at(object, "metadata.generation");
	json_t *status;

	/* A deadline that was too far ahead stays refused when it comes near. */
	if (old != NULL && equal(text_at(old, "run"), id) &&
	    (number_at(old, "observedGeneration") == generation || is_set(id))) {
		status = copy_of(old);
		set_at(status, "observedGeneration", json_integer(generation));
		FOR_ITEMS(condition, at(status, "conditions"))
			set_at(condition, "observedGeneration", json_integer(generation));
		return status;
	}
	status = PACK("{sI s[] sO*}", "observedGeneration", (json_int_t)generation, "namespaces",
		      "conditions", copy_of(at(old, "conditions")));
	condition_remove(status, "Reprotected");
	if (is_set(id)) {
		set_text(status, "run", id);
		set_text(status, "started", time_of(now_s));
	}
	if (!spec_is_for_cluster(object, cluster))
		set_phase(status, "Ignored", false,
			  format("a %s from %s does nothing in cluster %s",
				 text_at(object, "spec.action"), text_at(object, "spec.from"),
				 cluster),
			  now_s);
	else if (is_set(id) && spec_until_s(object) > now_s + ONCE_AHEAD_S_MAX)
		reconcile_refuse(status, now_s);
	else
		set_phase(status, is_set(id) ? "Running" : "Checking", true, "", now_s);
	return status;
}

json_t *reconcile_item(const json_t *status, const char *namespace)
{
	FOR_ITEMS(item, at(status, "namespaces"))
		if (equal(text_at(item, "name"), namespace))
			return item;
	return NULL;
}

bool reconcile_needs_survey(const struct reconciliation *r)
{
	if (is_dormant(r->status))
		return false;
	FOR_ITEMS(item, at(r->status, "namespaces"))
		if (has_key(item, "obstacle"))
			return true;
	return !has_run(r) || !json_is_true(at(r->status, "selected"));
}

/* "obstacle" marks a namespace for which no command can be formed. */
static void apply_choice(const struct reconciliation *r, json_t *item, const json_t *choice)
{
	if (has_key(choice, "obstacle")) {
		drop_at(item, "", "group recoveryPoint loss unchecked needs next failures");
		json_object_set(item, "obstacle", json_true());
		set_state(item, is_expired(r) ? "Expired" : "Blocked", text_at(choice, "obstacle"));
		if (!has_run(r))
			drop_at(item, "", "checked");
		return;
	}
	if (has_key(item, "obstacle") || !has_key(item, "state") ||
	    !equal(text_at(item, "group"), text_at(choice, "group"))) {
		drop_at(item, "", "obstacle group next");
		set_state(item, "Pending", "");
	}
	if (has_key(choice, "group"))
		json_object_set(item, "group", at(choice, "group"));
}

static void select_for_plan(const struct reconciliation *r, const json_t *choices)
{
	json_t *items = PACK("[]");

	FOR_ITEMS(choice, choices) {
		json_t *item = reconcile_item(r->status, text_at(choice, "name"));

		if (item == NULL)
			item = PACK("{sO}", "name", at(choice, "name"));
		apply_choice(r, item, choice);
		json_array_append(items, item);
	}
	json_object_set(r->status, "namespaces", items);
}

static void select_for_run(const struct reconciliation *r, const json_t *choices)
{
	bool frozen = json_is_true(at(r->status, "selected")), repeated = false;

	FOR_ITEMS(choice, choices)
		repeated |= has_key(choice, "recorded") &&
			    reconcile_item(r->status, text_at(choice, "name")) == NULL;
	FOR_ITEMS(choice, choices) {
		json_t *item = reconcile_item(r->status, text_at(choice, "name"));

		if (item != NULL && has_key(item, "obstacle"))
			apply_choice(r, item, choice);
		if (item != NULL || frozen)
			continue;
		item = PACK("{sO}", "name", at(choice, "name"));
		json_array_append(at(r->status, "namespaces"), item);
		apply_choice(r, item, choice);
		if (has_key(choice, "recorded"))
			continue;
		if (repeated)
			set_state(item, "Expired",
				  "this run was started earlier, without this namespace");
		else if (is_expired(r))
			set_state(item, "Expired", "spec.run.until has passed");
	}
	/* One that is no longer chosen cannot wait forever either. */
	FOR_ITEMS(item, at(r->status, "namespaces"))
		if (has_key(item, "obstacle") && is_expired(r))
			set_state(item, "Expired", format("%s", text_at(item, "message")));
}

void reconcile_select(const struct reconciliation *r, const json_t *applications,
		      const char *outage)
{
	const json_t *choices = spec_select(r->object, r->cluster, applications);
	/* What is listed is either found or an obstacle, but "all" needs every pool. */
	bool complete = outage == NULL ||
			(applications != NULL && at(r->object, "spec.namespaces") != NULL);

	json_object_del(r->status, "outage");
	if (!complete)
		set_message(r->status, "outage", outage);
	if (applications != NULL && has_run(r))
		select_for_run(r, choices);
	else if (applications != NULL)
		select_for_plan(r, choices);
	if (complete || (applications != NULL && is_expired(r)))
		json_object_set(r->status, "selected", json_true());
}

enum recovery_step reconcile_due(const struct reconciliation *r, const json_t *item)
{
	if (is_in(item, FINAL_STATES) || has_key(item, "obstacle") ||
	    r->now_s < utc_parse(text_at(item, "next")))
		return STEP_NONE;
	if (!has_run(r))
		return STEP_PLAN;
	return is_in(item, "Started") ? STEP_WAIT : STEP_START;
}

/* The members of spec.run that would accept the loss which the command has stated. */
static json_t *consent_needed(const json_t *report)
{
	const json_t *bytes = at(report, "loss.bytes");
	json_t *needs = PACK("{ss}", "acceptLoss",
			     json_is_integer(bytes) ? format("%lld", json_integer_value(bytes))
						    : "unknown");

	if (json_array_size(at(report, "fence")) > 0)
		json_object_set(needs, "fenced", at(report, "fence"));
	if (json_is_true(at(report, "without_quorum")))
		json_object_set(needs, "withoutQuorum", json_true());
	return needs;
}

static void take_facts(json_t *item, const json_t *report)
{
	bool planned = json_is_true(at(report, "dry_run")),
	     lossy = json_is_true(at(report, "loss.possible"));
	const char *point =
		or_else(text_at(report, "loss.recovery_point"), text_at(report, "recovery_point"));

	if (is_set(point))
		set_text(item, "recoveryPoint", point);
	/* A command that continues a run no longer sees what its predecessor has lost. */
	if (lossy || (planned && has_key(report, "loss")))
		set_text(item, "loss",
			 !lossy		 ? "none"
			 : is_set(point) ? format("all changes after %s", point)
					 : "unknown");
	if (has_key(report, "rpo_seconds")) {
		json_object_set(item, "rpoSeconds", at(report, "rpo_seconds"));
		json_object_set(item, "rtoSeconds", at(report, "rto_seconds"));
	}
	json_object_del(item, "needs");
	if (has_key(report, "fence") && (has_key(report, "error") || planned))
		json_object_set(item, "needs", consent_needed(report));
}

static const char *error_text(const json_t *item, const json_t *report)
{
	const char *message = text_at(report, "error.message"),
		   *hint = text_at(report, "error.hint");

	if (has_key(item, "needs"))
		return format("%s. Make sure that nothing writes there, then add to spec.run: %s",
			      message, serialize(at(item, "needs")));
	/* A hint that quotes a command keeps that command's options. */
	return format("%s%s%s", message, is_set(hint) ? ". " : "",
		      strstr(hint, "'twinshore ") != NULL ? hint : spec_translate(hint));
}

static void take_failure(const struct reconciliation *r, json_t *item, enum recovery_step step,
			 const json_t *report)
{
	const char *code = text_at(report, "error.code"), *text = error_text(item, report);
	int64_t failures = number_at(item, "failures"),
		pause_s = MIN(RETRY_S_MIN << MIN(failures, 8), MIN(RETRY_S_MAX, r->interval_s));

	set_at(item, "failures", json_integer(failures + 1));
	set_text(item, "next", time_of(r->now_s + pause_s));
	if (step != STEP_PLAN && equal(code, "expired"))
		set_state(item, "Expired",
			  format("spec.run.until has passed%s%s",
				 has_key(item, "message") ? " while it was blocked: " : "",
				 text_at(item, "message")));
	else if (equal(code, "outdated"))
		set_state(item, "Expired", text);
	else if (step != STEP_PLAN && is_action(r, "drill") &&
		 (!equal(code, "interrupted") || is_expired(r)))
		set_state(item, "Failed", text);
	else
		set_state(item, step == STEP_WAIT ? "Started" : "Blocked", text);
}

void reconcile_result(const struct reconciliation *r, json_t *item, enum recovery_step step,
		      const json_t *report)
{
	/* A survey has found an obstacle while the dry run was going on. */
	if (has_key(item, "obstacle"))
		return;
	if (step == STEP_PLAN) {
		drop_at(item, "", "recoveryPoint loss unchecked");
		set_text(item, "checked", time_of(r->now_s));
		if (has_key(report, "unchecked"))
			set_message(item, "unchecked", summarize(at(report, "unchecked")));
	}
	if (step != STEP_WAIT)
		take_facts(item, report);
	if (has_key(report, "error")) {
		take_failure(r, item, step, report);
		return;
	}
	drop_at(item, "", "next failures");
	/* A standby cannot know beforehand that its owner has released it. */
	if (step == STEP_START && is_action(r, "failover") &&
	    at(r->object, "spec.run.acceptLoss") == NULL)
		drop_at(item, "", "recoveryPoint loss");
	if (step == STEP_PLAN && has_key(report, "standby_error")) {
		set_state(
			item, "Blocked",
			format("its standby is failing: %s. If the bucket is lost, a run needs spec.run.withoutTarget.",
			       text_at(report, "standby_error")));
		set_text(item, "next", time_of(r->now_s + MIN(RETRY_S_MAX, r->interval_s)));
	} else if (step == STEP_PLAN && has_key(report, "needs_admin")) {
		set_state(
			item, "Blocked",
			"a forced failover needs a certificate with the admin role. Name its Secret in the chart's recovery.adminSecrets.");
		set_text(item, "next", time_of(r->now_s + MIN(RETRY_S_MAX, r->interval_s)));
	} else if (step == STEP_PLAN) {
		set_state(item, "Ready",
			  json_is_true(at(report, "unchanged")) ? "there is nothing to do" : "");
		set_text(item, "next", time_of(r->now_s + r->interval_s));
	} else if (json_is_true(at(report, "superseded"))) {
		set_state(item, "Superseded", "it has run before, and is not repeated");
	} else {
		set_state(item, step == STEP_START && spec_waits(r->object) ? "Started" : "Done",
			  "");
	}
}

static void set_oldest(json_t *status, const char *key)
{
	const char *oldest = "";

	FOR_ITEMS(item, at(status, "namespaces"))
		if (has_key(item, key) &&
		    (!is_set(oldest) || strcmp(text_at(item, key), oldest) < 0))
			oldest = text_at(item, key);
	json_object_del(status, key);
	if (is_set(oldest))
		set_text(status, key, oldest);
}

static const char *phase_of(const struct reconciliation *r, bool troubled, bool open)
{
	const json_t *items = at(r->status, "namespaces");

	if (!has_run(r))
		return troubled ? "Blocked" : open ? "Checking" : "Ready";
	if (open)
		return troubled ? "Blocked" : "Running";
	if (count_in(items, "Failed") > 0)
		return "Failed";
	if (count_in(items, "Expired") > 0 || (troubled && is_expired(r)))
		return "Expired";
	if (troubled)
		return "Failed";
	return count_in(items, "Done") > 0 ? "Succeeded" : "Superseded";
}

static const char *without_period(const char *text)
{
	int bytes = (int)strlen(text);

	return format("%.*s", bytes - (bytes > 0 && text[bytes - 1] == '.'), text);
}

static const char *with_unchecked(const char *message, const json_t *items)
{
	json_t *texts = PACK("[]");

	FOR_ITEMS(item, items)
		if (is_in(item, "Ready") && has_key(item, "unchecked"))
			append_text(texts, format("%s: %s", text_at(item, "name"),
						  text_at(item, "unchecked")));
	return json_array_size(texts) > 0
		       ? format("%s. Not checked for %s", without_period(message), summarize(texts))
		       : message;
}

void reconcile_summarize(const struct reconciliation *r)
{
	const json_t *items = at(r->status, "namespaces");
	size_t count = json_array_size(items),
	       settled = count_in(items, has_run(r) ? FINAL_STATES : "Ready Blocked");
	bool selected = json_is_true(at(r->status, "selected")),
	     open = !selected || settled < count, troubled;
	json_t *problems = PACK("[]");
	const char *phase, *message;

	if (is_dormant(r->status))
		return;
	if (has_key(r->status, "outage"))
		append_text(problems, text_at(r->status, "outage"));
	else if (selected && count == 0)
		append_text(problems, format("there is no application for a %s%s%s",
					     text_at(r->object, "spec.action"),
					     at(r->object, "spec.from") != NULL ? " from " : "",
					     text_at(r->object, "spec.from")));
	FOR_ITEMS(item, items)
		if (has_key(item, "message") && !is_in(item, "Ready Done Superseded"))
			append_text(problems, format("%s: %s", text_at(item, "name"),
						     without_period(text_at(item, "message"))));
	troubled = json_array_size(problems) > 0;
	phase = phase_of(r, troubled, open);
	if (troubled)
		message = format("%s%s", summarize(problems),
				 has_run(r) && !open ? ". " NEW_RUN_HINT : "");
	else if (equal(phase, "Superseded"))
		message = "this run has taken place before, and is not repeated";
	else
		message = format("%zu of %zu namespaces are %s", settled, count,
				 has_run(r) ? "done" : "ready");
	if (has_key(r->status, "skipped"))
		message = format("%s. Left out: %s", without_period(message),
				 text_at(r->status, "skipped"));
	set_oldest(r->status, "recoveryPoint");
	set_oldest(r->status, "checked");
	set_phase(r->status, phase, open && !troubled, with_unchecked(message, items), r->now_s);
}

bool reconcile_tracks_protection(const struct reconciliation *r)
{
	return is_action(r, "failover") && count_in(at(r->status, "namespaces"), "Done") > 0;
}

/* Why the application could not yet return to another cluster, or NULL. */
static const char *protection_gap(const struct reconciliation *r, const json_t *entry)
{
	const char *copy = text_at(entry, "copy");

	if (entry == NULL)
		return "its state is unknown";
	if (!equal(text_at(entry, "state"), "protected"))
		return or_else(summarize(at(entry, "problems")),
			       format("its state is %s", text_at(entry, "state")));
	if (!is_among(copy, "replica standby"))
		return "it has no replica or standby outside this cluster";
	if (equal(copy, "standby") &&
	    strcmp(text_at(entry, "recovery_point"), text_at(r->status, "started")) <= 0)
		return "it has had no backup since the failover";
	return NULL;
}

void reconcile_protection(const struct reconciliation *r, const json_t *entries)
{
	json_t *gaps = PACK("[]");

	FOR_ITEMS(item, at(r->status, "namespaces")) {
		const json_t *entry = NULL;
		const char *gap;

		FOR_ITEMS(candidate, entries)
			if (equal(text_at(candidate, "group"), text_at(item, "group")))
				entry = candidate;
		gap = is_in(item, "Done") ? protection_gap(r, entry) : "it has not been recovered";
		if (gap != NULL)
			append_text(gaps, format("%s: %s", text_at(item, "name"), gap));
	}
	condition_set(r->status,
		      (struct condition){"Reprotected", json_array_size(gaps) == 0,
					 json_array_size(gaps) == 0 ? "Protected" : "Waiting",
					 summarize(gaps)},
		      r->now_s);
}
