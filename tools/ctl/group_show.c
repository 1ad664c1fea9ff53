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
#include "tools/ctl/json.h"
#include "tools/ctl/show.h"

#define LABEL "%-15s"
#define KEEP_BRANCHES_DEFAULT_H 720u
#define KEEP_SHIPPED_DEFAULT 3u

static void print_text(FILE *out, const char *label, const char *text, const char *if_empty)
{
	fprintf(out, LABEL "%s\n", label, text[0] != '\0' ? text : if_empty);
}

static void print_seconds(FILE *out, const char *label, uint64_t seconds)
{
	char text[SIZE_TEXT_BYTES] = "";

	if (seconds != 0)
		duration_format(seconds * SEC_NS, text);
	print_text(out, label, text, "off");
}

static void print_settings(FILE *out, const Adm__Group *g)
{
	char size[SIZE_TEXT_BYTES];

	print_text(out, "ack", g->ack_received ? "received" : "journaled", "");
	print_text(out, "on-peer-loss", g->on_peer_loss_stop ? "stop" : "continue", "");
	print_text(out, "on-full", g->on_full_stop ? "stop" : "enospc", "");
	size_format(g->usage != NULL ? g->usage->limit : 0, size);
	print_text(out, "quota", g->usage != NULL && g->usage->limit != 0 ? size : "", "off");
	fprintf(out, LABEL "%u\n", "min-isr", g->min_isr);
	print_text(out, "strict-reads", g->strict_reads ? "on" : "off", "");
	print_text(out, "solo", g->solo_lease ? "lease" : "quorum-free", "");
	size_format(g->history_bytes, size);
	if (g->history_bytes != 0)
		print_text(out, "history", size, "");
	else
		print_seconds(out, "history", g->history_seconds);
	print_seconds(out, "rpo", g->rpo_seconds);
	if (g->ship_every_seconds != 0) {
		print_seconds(out, "every", g->ship_every_seconds);
		fprintf(out, LABEL "%u\n", "keep-shipped",
			g->ship_keep != 0 ? g->ship_keep : KEEP_SHIPPED_DEFAULT);
	}
	if (g->branch_keep_hours == UINT16_MAX)
		print_text(out, "keep-branches", "forever", "");
	else
		print_seconds(out, "keep-branches",
			      UINT64_C(3600) * (g->branch_keep_hours != 0
							? g->branch_keep_hours
							: KEEP_BRANCHES_DEFAULT_H));
	print_text(out, "allow", g->allow, "off");
}

static void print_peer(FILE *out, const Adm__Peer *p)
{
	char rate[SIZE_TEXT_BYTES];

	fprintf(out, LABEL "%s (%s, %s)", "peer", p->site, p->mode, p->state);
	if (p->bandwidth_bytes_s != 0) {
		size_format(p->bandwidth_bytes_s, rate);
		fprintf(out, ", bandwidth %s/s", rate);
		if (p->bandwidth_from_min != p->bandwidth_to_min)
			fprintf(out, "@%02u:%02u-%02u:%02u", p->bandwidth_from_min / 60,
				p->bandwidth_from_min % 60, p->bandwidth_to_min / 60,
				p->bandwidth_to_min % 60);
	}
	fputc('\n', out);
}

void show_history(FILE *out, const Adm__Group *g)
{
	char earliest[32];

	time_text(u64_round_up(g->history_time_ns, MS_NS), earliest);
	if (g->history_reachable)
		fprintf(out, "back to %s", earliest);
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
			print_peer(out, g->peers[k]);
		fprintf(out, LABEL "%" PRIu64 "\n", "epoch", g->epoch);
		if (g->history_seconds != 0 || g->history_bytes != 0) {
			fprintf(out, LABEL, "recoverable");
			show_history(out, g);
		}
		fprintf(out, LABEL "%u\n\n", "snapshots", g->snapshots);
		print_settings(out, g);
		fputc('\n', out);
	}
	show_volumes(out, s);
}
