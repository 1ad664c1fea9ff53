/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The conditions and the metrics of Protection and Recovery objects.
 *
 * Metrics are derived from the stored objects, so they always agree with `kubectl get`.  They give
 * times rather than ages, so that a writer that has stopped shows as a growing age.
 */
#include "tools/cmd/app/resource.h"

json_t *condition_find(const json_t *status, const char *type)
{
	FOR_ITEMS(condition, at(status, "conditions"))
		if (equal(text_at(condition, "type"), type))
			return condition;
	return NULL;
}

bool condition_holds(const json_t *status, const char *type)
{
	return equal(text_at(condition_find(status, type), "status"), "True");
}

void condition_set(json_t *status, struct condition condition, int64_t now_s)
{
	json_t *stored = condition_find(status, condition.type);
	const char *truth = condition.holds ? "True" : "False";

	if (!has_key(status, "conditions"))
		set_at(status, "conditions", json_array());
	if (stored == NULL) {
		stored = PACK("{ss}", "type", condition.type);
		json_array_append(at(status, "conditions"), stored);
	}
	if (!equal(text_at(stored, "status"), truth))
		set_text(stored, "lastTransitionTime", time_of(now_s));
	set_text(stored, "status", truth);
	set_text(stored, "reason", condition.reason);
	set_text(stored, "message", condition.message);
	set_at(stored, "observedGeneration", json_integer(number_at(status, "observedGeneration")));
}

void condition_remove(json_t *status, const char *type)
{
	json_t *conditions = at(status, "conditions");

	for (size_t i = json_array_size(conditions); i-- > 0;)
		if (equal(text_at(json_array_get(conditions, i), "type"), type))
			json_array_remove(conditions, i);
}

enum source { SOURCE_INFO, SOURCE_CONDITION, SOURCE_TIME, SOURCE_FLAG };

static const struct metric {
	const char *kind, *name;
	enum source source;
	const char *path, *help; /* the path is in the status; SOURCE_INFO has pairs LABEL=PATH */
} metrics[] = {
	{"protection", "info", SOURCE_INFO, "state=state owner=cluster copy=copy",
	 "The application's state, its owner, and the copy that survives that cluster."},
	{"protection", "ready", SOURCE_CONDITION, "Ready", "1 if the application is protected."},
	{"protection", "checked_timestamp_seconds", SOURCE_TIME, "observed",
	 "When this cluster's agent last confirmed the status."},
	{"protection", "recovery_point_timestamp_seconds", SOURCE_TIME, "recovery_point",
	 "The time of the newest data that could be recovered."},
	{"protection", "drill_passed", SOURCE_FLAG, "last_drill.passed",
	 "1 if the last drill passed."},
	{"protection", "drill_timestamp_seconds", SOURCE_TIME, "last_drill.time",
	 "When the last drill ended."},
	{"recovery", "info", SOURCE_INFO, "phase=phase", "The phase of the plan or of its run."},
	{"recovery", "ready", SOURCE_CONDITION, "Ready",
	 "1 if the plan has no obstacle, or its run has succeeded."},
	{"recovery", "stalled", SOURCE_CONDITION, "Stalled",
	 "1 if the plan or its run has an obstacle."},
	{"recovery", "checked_timestamp_seconds", SOURCE_TIME, "checked",
	 "The time of the plan's oldest dry run."},
};

static void write_label(FILE *out, const char *name, const char *value)
{
	fprintf(out, "%s=\"", name);
	for (; *value != '\0'; value++)
		fputc(strchr("\"\\\n", *value) != NULL ? '_' : *value, out);
	fputc('"', out);
}

static void write_sample(FILE *out, const struct metric *m, const json_t *object)
{
	SCOPE;
	const json_t *status = at(object, "status");
	char *pairs = format("%s", m->source == SOURCE_INFO ? m->path : "");
	int64_t value = 1;

	if (m->source == SOURCE_CONDITION)
		value = condition_holds(status, m->path);
	else if (m->source != SOURCE_INFO && at(status, m->path) == NULL)
		return;
	else if (m->source == SOURCE_TIME)
		value = utc_parse(text_at(status, m->path));
	else if (m->source == SOURCE_FLAG)
		value = json_is_true(at(status, m->path));
	fprintf(out, "twinshore_%s_%s{", m->kind, m->name);
	write_label(out, m->kind, text_at(object, "metadata.name"));
	for (char *path; is_set(path = strsep(&pairs, " "));) {
		const char *label = strsep(&path, "=");

		fputc(',', out);
		write_label(out, label, text_at(status, path));
	}
	fprintf(out, "} %lld\n", (long long)value);
}

void resource_metrics(FILE *out, const json_t *protections, const json_t *recoveries)
{
	for (const struct metric *m = metrics; m < metrics + ARRAY_COUNT(metrics); m++) {
		fprintf(out, "# HELP twinshore_%s_%s %s\n# TYPE twinshore_%s_%s gauge\n", m->kind,
			m->name, m->help, m->kind, m->name);
		FOR_ITEMS(object, equal(m->kind, "protection") ? protections : recoveries)
			write_sample(out, m, object);
	}
}
