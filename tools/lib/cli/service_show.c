/* SPDX-License-Identifier: Apache-2.0 */
/* A failure quotes the output of a unit, and an obstacle the name of a holder, so both are escaped. */
#include "tools/lib/cli/service_show.h"

#include <string.h>

#include "engine/base/utf8.h"
#include "tools/lib/cli/json.h"

#define TEXT_BYTES 1024U

void service_json(struct json *j, const char *key, const char *group, const Adm__Service *s)
{
	json_object(j, key);
	json_text(j, "group", group);
	json_fields(j, &s->base, "name volumes state stopped standbys failures");
	json_text_or_null(j, "machine", s->machine);
	json_time(j, "since", s->since_ns);
	json_text_or_null(j, "target", s->target);
	json_fields(j, &s->base, "live sent_percent");
	json_text_or_null(j, "obstacle", s->obstacle);
	json_text_or_null(j, "reason", s->reason);
	json_time(j, "maintenance_due", s->maintenance_due_ns);
	json_array(j, "machines");
	for (size_t i = 0; i < s->n_machines; i++) {
		json_object(j, NULL);
		json_fields(j, &s->machines[i]->base, "name state");
		json_text_or_null(j, "reason", s->machines[i]->reason);
		json_close_object(j);
	}
	json_close_array(j);
	if (s->failure_time_ns != 0) {
		json_object(j, "last_failure");
		json_text(j, "machine", s->failure_machine);
		json_time(j, "time", s->failure_time_ns);
		json_text(j, "reason", s->failure);
		json_close_object(j);
	} else {
		json_null(j, "last_failure");
	}
	json_close_object(j);
}

void services_json(struct json *j, const Adm__Group *g)
{
	json_array(j, "services");
	for (size_t i = 0; i < g->n_services; i++)
		service_json(j, NULL, g->name, g->services[i]);
	json_close_array(j);
}

/* The machines other than the owner, each with its state unless it stands by. */
static void print_others(FILE *out, const Adm__Service *s)
{
	const char *separator = "";

	for (size_t i = 0; i < s->n_machines; i++) {
		const Adm__ServiceMachine *m = s->machines[i];

		if (strcmp(m->name, s->machine) == 0)
			continue;
		fprintf(out, "%s%s", separator, m->name);
		if (strcmp(m->state, "standby") != 0)
			fprintf(out, " (%s)", m->state);
		separator = ", ";
	}
	fputs(separator[0] == '\0' ? "none" : "", out);
}

static void service_print_state(FILE *out, const Adm__Service *s)
{
	if (strcmp(s->state, "unknown") == 0 && s->machine[0] != '\0')
		fprintf(out, "unknown, last on %s", s->machine);
	else
		fprintf(out, "%s%s%s", s->state, s->machine[0] != '\0' ? " on " : "", s->machine);
	fputs("; standby: ", out);
	print_others(out, s);
	fputc('\n', out);
}

void service_print_result(bool as_json, const char *group, const char *name, const Adm__Service *s)
{
	struct json j;

	if (!as_json) {
		printf("%s/%s: %s", group, name, s != NULL ? "" : "removed\n");
		if (s != NULL)
			service_print_state(stdout, s);
		return;
	}
	json_document(&j, stdout);
	json_text(&j, "result", "done");
	if (s != NULL)
		service_json(&j, "service", group, s);
	else
		json_null(&j, "service");
	json_end(&j);
}

void services_print(FILE *out, const Adm__Group *g)
{
	for (size_t i = 0; i < g->n_services; i++) {
		fprintf(out, "  service %s: ", g->services[i]->name);
		service_print_state(out, g->services[i]);
	}
}

void service_print_row(FILE *rows, const char *group, const Adm__Service *s)
{
	char text[TEXT_BYTES];

	fprintf(rows, "%s/%s\t%s\t%s\t", group, s->name, s->state,
		s->machine[0] != '\0' ? s->machine : "-");
	if (s->since_ns != 0)
		fprintf(rows, "%.19sZ\t", TIME_TEXT(s->since_ns));
	else
		fputs("-\t", rows);
	print_others(rows, s);
	fputc('\n', rows);
	if (s->live)
		fprintf(rows, "  moving live to %s, which has %u%% of the memory\n", s->target,
			s->sent_percent);
	else if (s->target[0] != '\0')
		fprintf(rows, "  moving to %s\n", s->target);
	if (s->maintenance_due_ns != 0)
		fprintf(rows, "  in maintenance, which is due to end at %.19sZ\n",
			TIME_TEXT(s->maintenance_due_ns));
	for (size_t i = 0; i < s->n_machines; i++) {
		utf8_escape(s->machines[i]->reason, text, sizeof(text));
		if (text[0] != '\0')
			fprintf(rows, "  ! %s: %s\n", s->machines[i]->name, text);
	}
	utf8_escape(s->obstacle, text, sizeof(text));
	if (text[0] != '\0' && !s->stopped)
		fprintf(rows, "  ! %s\n", text);
	utf8_escape(s->failure, text, sizeof(text));
	if (s->failure_time_ns != 0)
		fprintf(rows, "  %slast failure, on %s at %.19sZ: %s\n",
			s->failures != 0 ? "! " : "", s->failure_machine,
			TIME_TEXT(s->failure_time_ns), text);
}
