/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Alerts for a webhook.
 *
 * A warning or error fires once two surveys in a row have found it, so a routine switchover raises none.  Each
 * request is the difference between what fires and what was last delivered, which needs no queue.  Alertmanager
 * also gets all firing alerts again at intervals, because it expires them and forgets them when it restarts.
 * Of the events, only promotions and losses of data are sent.
 */
#include "engine/daemon/node/alerts.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "engine/daemon/web/event_json.h"
#include "engine/shard/event/event_history.h"

#define REPEAT_S 60
#define EXPIRY_S 300
#define SLACK_LINES_MAX 20U

static const char *field(const json_t *problem, const char *name)
{
	const char *text = json_string_value(json_object_get(problem, name));

	return text != NULL ? text : "";
}

static void replace(json_t **set, json_t *by)
{
	json_decref(*set);
	*set = by;
}

void alerts_update(struct alerts *a, const json_t *problems)
{
	json_t *seen = json_object(), *firing = json_object();
	bool failed = seen == NULL || firing == NULL;

	for (size_t i = 0; i < json_array_size(problems); i++) {
		json_t *p = json_array_get(problems, i);
		char key[256];

		snprintf(key, sizeof(key), "%s %s %s %s", field(p, "group"), field(p, "cause"),
			 field(p, "site"), field(p, "severity"));
		if (strcmp(field(p, "severity"), "notice") == 0)
			continue;
		failed |= json_object_set(seen, key, p) < 0;
		if (json_object_get(a->seen, key) != NULL)
			failed |= json_object_set(firing, key, p) < 0;
	}
	if (!failed) {
		replace(&a->seen, json_incref(seen));
		replace(&a->firing, json_incref(firing));
	}
	json_decref(seen);
	json_decref(firing);
}

void alerts_delivered(struct alerts *a, time_t now)
{
	replace(&a->delivered, json_incref(a->firing));
	a->delivered_at = now;
}

void alerts_clear(struct alerts *a)
{
	replace(&a->seen, NULL);
	replace(&a->firing, NULL);
	replace(&a->delivered, NULL);
}

typedef void alert_writer(void *out, const struct alert_batch *batch, const json_t *problem,
			  bool resolved);

static size_t write_difference(json_t *set, const json_t *except, bool resolved,
			       const struct alert_batch *batch, alert_writer *writer, void *out)
{
	size_t count = 0;

	for (void *at = json_object_iter(set); at != NULL; at = json_object_iter_next(set, at)) {
		if (json_object_get(except, json_object_iter_key(at)) != NULL)
			continue;
		if (writer != NULL)
			writer(out, batch, json_object_iter_value(at), resolved);
		count++;
	}
	return count;
}

/* `known`: firing alerts that are left out.  Without a writer, this only counts. */
static size_t write_changes(const struct alerts *a, const json_t *known,
			    const struct alert_batch *batch, alert_writer *writer, void *out)
{
	size_t count = write_difference(a->firing, known, false, batch, writer, out);

	for (const struct event *e = batch->events; e < batch->events + batch->event_count; e++) {
		bool loss = e->kind == EVENT_LOSS;
		json_t *problem;

		if (event_class_of(e) != EVENT_CLASS_FAILOVER)
			continue;
		count++;
		if (writer == NULL)
			continue;
		problem = json_pack("{ss ss so so}", "cause", loss ? "data-loss" : "promotion",
				    "severity", loss ? "error" : "info", "group",
				    text_to_json(e->group), "text", text_to_json(e->reason));
		writer(out, batch, problem, false);
		json_decref(problem);
	}
	return count + write_difference(a->delivered, a->firing, true, batch, writer, out);
}

static void write_alert(void *out, const struct alert_batch *batch, const json_t *problem,
			bool resolved)
{
	const char *severity = field(problem, "severity");
	time_t end = resolved ? batch->now : batch->now + EXPIRY_S;
	char start_text[32], end_text[32];
	struct tm tm;

	/* Alertmanager keeps the earliest start of an alert that is repeated. */
	(void)strftime(start_text, sizeof(start_text), "%FT%TZ", gmtime_r(&batch->now, &tm));
	(void)strftime(end_text, sizeof(end_text), "%FT%TZ", gmtime_r(&end, &tm));
	json_array_append_new(
		out, json_pack("{s{ss ss ss ss ss ss} s{ss ss} ss ss}", "labels", "alertname",
			       "Twinshore", "cause", field(problem, "cause"), "severity",
			       strcmp(severity, "error") == 0 ? "critical" : severity, "group",
			       field(problem, "group"), "site", field(problem, "site"), "instance",
			       batch->site, "annotations", "summary", field(problem, "text"),
			       "description", field(problem, "advice"), "startsAt", start_text,
			       "endsAt", end_text));
}

json_t *alerts_for_alertmanager(const struct alerts *a, const struct alert_batch *batch)
{
	bool repeats = llabs(batch->now - a->delivered_at) >= REPEAT_S;
	size_t count;
	json_t *list;

	if (write_changes(a, repeats ? NULL : a->delivered, batch, NULL, NULL) == 0)
		return json_null();
	list = json_array();
	count = write_changes(a, NULL, batch, write_alert, list);
	if (count != json_array_size(list))
		replace(&list, NULL);
	return list;
}

struct slack_message {
	FILE *text;
	size_t lines;
};

/* A user's words, such as the reason for a forced failover, must not become links or mentions. */
static void write_escaped(FILE *out, const char *text)
{
	for (; *text != '\0'; text++) {
		if (*text == '&')
			fputs("&amp;", out);
		else if (*text == '<' || *text == '>')
			fputs(*text == '<' ? "&lt;" : "&gt;", out);
		else
			fputc(*text, out);
	}
}

static void write_line(void *out, const struct alert_batch *batch, const json_t *problem,
		       bool resolved)
{
	const char *group = field(problem, "group"), *advice = field(problem, "advice");
	struct slack_message *m = out;

	if (m->lines++ >= SLACK_LINES_MAX)
		return;
	fprintf(m->text, "\n*%s* `%s` %s%s", resolved ? "resolved" : field(problem, "severity"),
		field(problem, "cause"), group, group[0] != '\0' ? ": " : "");
	write_escaped(m->text, field(problem, "text"));
	if (resolved || advice[0] == '\0')
		return;
	fputs("\n> ", m->text);
	write_escaped(m->text, advice);
}

json_t *alerts_for_slack(const struct alerts *a, const struct alert_batch *batch)
{
	struct slack_message m = {0};
	json_t *document = NULL;
	char *text = NULL;
	size_t bytes;

	if (write_changes(a, a->delivered, batch, NULL, NULL) == 0)
		return json_null();
	m.text = open_memstream(&text, &bytes);
	if (m.text == NULL)
		return NULL;
	fprintf(m.text, "Twinshore at %s:", batch->site);
	if (write_changes(a, a->delivered, batch, write_line, &m) > SLACK_LINES_MAX)
		fprintf(m.text, "\nand %zu more; run 'twinshore status --cluster'",
			m.lines - SLACK_LINES_MAX);
	if (fclose(m.text) == 0)
		document = json_pack("{ss}", "text", text);
	free(text);
	return document;
}
