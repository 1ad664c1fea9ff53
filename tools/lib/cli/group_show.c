/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The text output of `group show`.
 *
 * Each setting is printed under the name of its `group set` option, in a form that the option
 * accepts.  The group's replicas and volumes follow.
 */
#include <inttypes.h>
#include <string.h>

#include "engine/base/size.h"
#include "engine/base/types.h"
#include "tools/lib/cli/json.h"
#include "tools/lib/cli/service_show.h"
#include "tools/lib/cli/show.h"
#include "tools/lib/cli/task_show.h"

#define LABEL "%-15s"

static void print_text(FILE *out, const char *label, const char *text, const char *if_empty)
{
	fprintf(out, LABEL "%s\n", label, text[0] != '\0' ? text : if_empty);
}

struct group_options group_options_of(const Adm__Group *g)
{
	struct group_options o = {.quota_bytes = g->usage != NULL ? g->usage->limit : 0,
				  .keep_deleted_s = g->keep_deleted_seconds};

	for (size_t i = 0; i < g->n_peers && o.config.bandwidth_bytes_s == 0; i++) {
		o.config.bandwidth_bytes_s =
			g->peers[i]->bandwidth_bytes_s; /* all that earlier daemons report */
		o.config.bandwidth_from_min = (uint16_t)g->peers[i]->bandwidth_from_min;
		o.config.bandwidth_to_min = (uint16_t)g->peers[i]->bandwidth_to_min;
	}
	options_from_status(&group_option_table, &g->base, &o);
	o.config.on_full = g->on_full_stop ? VG_FULL_STOP : VG_FULL_ENOSPC;
	return o;
}

static void print_settings(FILE *out, const Adm__Group *g)
{
	const struct option_table *t = &group_option_table;
	struct group_options values = group_options_of(g);
	char text[OPTION_TEXT_BYTES];

	for (const struct option_row *o = t->rows; o < t->rows + t->count; o++) {
		option_format(o, &values, text);
		if (o->field->json != NULL && (text[0] != '\0' || option_is_text(o)))
			print_text(out, o->name, text, o->initial);
	}
}

void show_history(FILE *out, const Adm__Group *g)
{
	if (g->history_reachable)
		fprintf(out, "back to %s", TIME_TEXT(u64_round_up(g->history_time_ns, MS_NS)));
	else
		fputs("no point in time yet", out);
	fputs(g->history_short ? " (shorter than configured: not enough journal space)\n" : "\n",
	      out);
}

void show_group(FILE *out, const struct snapshot *s)
{
	for (size_t i = 0; i < s->group_count; i++) {
		const Adm__Group *g = s->groups[i];

		print_text(out, "group", g->name, "");
		print_text(out, "uuid", g->uuid, "");
		print_text(out, "role", g->role, "");
		print_text(out, "state", g->state, "");
		if (g->reason[0] != '\0')
			print_text(out, "reason", g->reason, "");
		print_text(out, "guarantee", g->guarantee, "none");
		print_text(out, "primary", g->primary, "unknown");
		for (size_t k = 0; k < g->n_peers; k++)
			fprintf(out, LABEL "%s (%s, %s)\n", "peer", g->peers[k]->site,
				g->peers[k]->mode, g->peers[k]->state);
		show_replicas(out, g);
		fprintf(out, LABEL "%" PRIu64 "\n", "epoch", g->epoch);
		print_text(out, "checksum", g->checksum, "crc32c");
		if (g->history_seconds != 0 || g->history_bytes != 0) {
			fprintf(out, LABEL, "recoverable");
			show_history(out, g);
		}
		fprintf(out, LABEL "%u\n", "snapshots", g->snapshots);
		if (g->n_tasks != 0)
			fputs("protection\n", out);
		tasks_print(out, g, true);
		services_print(out, g);
		fputc('\n', out);
		print_settings(out, g);
		fputc('\n', out);
	}
	show_volumes(out, s);
}
