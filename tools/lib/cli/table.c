/* SPDX-License-Identifier: Apache-2.0 */
/*
 * tools/lib/cli/table.c
 * Purpose.     What people read, in five seconds: one line per group, a second only where something
 *              is wrong.
 */
#include <inttypes.h>
#include <string.h>

#include "engine/base/plural.h"
#include "engine/base/shell_word.h"
#include "engine/base/size.h"
#include "engine/shard/option/message.h"
#include "tools/lib/client/twinshore.h"
#include "tools/lib/cli/store_move_show.h"
#include "tools/lib/cli/columns.h"
#include "tools/lib/cli/json.h"
#include "tools/lib/cli/problem_show.h"
#include "tools/lib/cli/show.h"
#include "tools/lib/cli/service_show.h"
#include "tools/lib/cli/task_show.h"

#define CERTIFICATE_SOON_DAYS 30u

static void print_names(FILE *out, size_t count, char *const *names)
{
	for (size_t i = 0; i < count; i++)
		fprintf(out, "%s%s", i == 0 ? "" : ",", names[i]);
	if (count == 0)
		fputc('-', out);
}

static void print_duration(FILE *out, double seconds)
{
	if (seconds < 120)
		fprintf(out, "%.0f s", seconds);
	else if (seconds < 7200)
		fprintf(out, "%.0f min", seconds / 60);
	else
		fprintf(out, "%.1f h", seconds / 3600);
}

void show_recovery_age(FILE *out, double seconds)
{
	fputc(' ', out);
	if (seconds >= 0)
		print_duration(out, seconds);
	fputs(seconds >= 0 ? " ago" : "unknown", out);
}

static bool has_recovery_points(const struct snapshot *s)
{
	for (size_t i = 0; i < s->group_count; i++)
		for (size_t k = 0; k < s->groups[i]->n_peers; k++)
			if (s->groups[i]->peers[k]->recovery_site[0] != '\0' ||
			    ts_peer_mode(s->groups[i]->peers[k]) != TS_MODE_SYNC)
				return true;
	return false;
}

static void recovery_cell(FILE *out, const Adm__Group *g)
{
	size_t count = 0;

	for (size_t i = 0; i < g->n_peers; i++) {
		const Adm__Peer *p = g->peers[i];
		bool reported = p->recovery_site[0] != '\0';

		if (!reported && ts_peer_mode(p) == TS_MODE_SYNC)
			continue;
		fprintf(out, "%s%s", count++ == 0 ? "\t" : ", ", reported ? p->recovery_site : p->site);
		if (reported)
			show_recovery_age(out, p->recovery_time_ns != 0 ? p->recovery_age_seconds : -1);
		else
			fputs(" (see the primary)", out);
	}
	if (count == 0)
		fputs("\t-", out);
}

static void transfer_lines(FILE *out, const Adm__Group *g)
{
	for (size_t i = 0; i < g->n_peers; i++) {
		const Adm__Transfer *t = g->peers[i]->transfer;

		if (t == NULL || t->total_bytes == 0)
			continue;
		fprintf(out, "  %s: transfer (%s), %s of %s (%u%%)", g->peers[i]->site, t->kind,
			SIZE_SHORT(t->done_bytes), SIZE_SHORT(t->total_bytes),
			(unsigned)(100.0 * (double)t->done_bytes / (double)t->total_bytes));
		if (t->link_bytes_s != 0)
			fprintf(out, ", %s/s on the link", SIZE_SHORT(t->link_bytes_s));
		fputs(t->stalled ? ", stalled" : t->eta_seconds > 0 ? ", ETA " : ", ETA unknown", out);
		if (!t->stalled && t->eta_seconds > 0)
			print_duration(out, t->eta_seconds);
		fputc('\n', out);
	}
}

static void group_row(FILE *out, const Adm__Group *g, bool with_recovery)
{
	uint64_t clients = 0, lag = 0;
	bool known = !g->is_stale;

	for (size_t i = 0; i < g->n_volumes; i++)
		clients += g->volumes[i]->clients;
	for (size_t i = 0; i < g->n_peers; i++)
		lag = g->peers[i]->lag_bytes > lag ? g->peers[i]->lag_bytes : lag;
	for (size_t i = 0; i < g->n_peers; i++)
		if (!g->is_stale)
			known = known && !g->peers[i]->lag_unknown &&
				(g->peers[i]->durable_known || g->peers[i]->recovery_time_ns != 0);
		else if (strcmp(g->peers[i]->site, g->primary) == 0)
			known = !g->peers[i]->lag_unknown;
	fprintf(out, "%s\t%s\t%s\t%s\t", g->name, g->role, g->state,
		g->primary[0] != '\0' ? g->primary : "?");
	print_names(out, g->n_in_sync, g->in_sync);
	fprintf(out, "\t%" PRIu64 "\t%zu\t%" PRIu64 "\t%s", g->epoch, g->n_volumes, clients,
		known || lag != 0 ? SIZE_SHORT(lag) : "?");
	if (with_recovery)
		recovery_cell(out, g);
	fputc('\n', out);
}

static const char *store_word(const Adm__Store *s)
{
	if (ts_store_state(s) != TS_STORE_OK)
		return s->state;
	if (strcmp(s->room, "low") == 0)
		return "low on space";
	if (strcmp(s->room, "little") == 0)
		return "almost full";
	return strcmp(s->room, "full") == 0 ? "FULL" : "ok";
}

static void store_line(FILE *out, const Adm__Store *s)
{
	fprintf(out, "  store %s  %s", s->path, store_word(s));
	if (s->size != 0)
		fprintf(out, ", %s of %s used, %u group%s", SIZE_SHORT(s->used),
			SIZE_SHORT(s->size), s->groups, plural(s->groups));
	fputs(!s->draining ? "\n" : s->groups != 0 ? ", draining\n" : ", drained\n", out);
}

static void site_line(FILE *out, const Adm__StatusReply *h)
{
	fprintf(out, "site %s  store %s, %s of %s used  quorum %s%s", h->site, store_word(h->store),
		SIZE_SHORT(h->store->used), SIZE_SHORT(h->store->size), h->quorum->state,
		strcmp(h->quorum->authority, "etcd") == 0 ? " (etcd)" : "");
	if (h->quorum->leader[0] != '\0')
		fprintf(out, ", leader %s", h->quorum->leader);
	for (size_t i = 0; i < h->quorum->n_members; i++)
		if (!h->quorum->members[i]->reachable)
			fprintf(out, ", %s unreachable", h->quorum->members[i]->name);
	fputc('\n', out);
	for (size_t i = 0; i < h->n_stores; i++)
		store_line(out, h->stores[i]);
	for (size_t i = 0; i < h->n_stores && h->n_store_moves == 0; i++)
		if (h->stores[i]->draining && h->stores[i]->groups != 0)
			fprintf(out,
				"  ! no group is moving; 'twinshore store drain %s --dry-run' "
				"names the obstacles\n",
				SHELL_WORD(h->stores[i]->path));
	for (size_t i = 0; i < h->n_store_moves; i++) {
		fputs(h->store_moves[i]->blocked ? "  ! " : "  ", out);
		store_move_print(out, h->store_moves[i]);
	}
	for (size_t i = 0; i < h->n_warnings; i++)
		fprintf(out, "  ! warning: %s\n", h->warnings[i]);
	if (h->certificate_end_ns != 0 && h->certificate_days < CERTIFICATE_SOON_DAYS)
		fprintf(out,
			"  ! the site's certificate %s %u days; renew it with 'twinshore pki "
			"renew' and copy the files to this site\n",
			h->certificate_days == 0 ? "has expired or expires within" : "expires in",
			h->certificate_days == 0 ? 1 : h->certificate_days);
}

static void recovery_lines(FILE *out, const Adm__Group *g)
{
	for (size_t i = 0; i < g->n_peers; i++) {
		const Adm__Peer *p = g->peers[i];

		if (p->recovery_site[0] == '\0')
			continue;
		fprintf(out, "  %s: %s, recovery point ", p->recovery_site,
			ts_peer_state(p) == TS_PEER_DOWN ? "disconnected" : p->state);
		if (p->recovery_time_ns != 0)
			fprintf(out, "%s (%.0f s old)", TIME_TEXT(p->recovery_time_ns),
				p->recovery_age_seconds);
		else
			fputs("unknown", out);
		if (p->lag_unknown && p->lag_bytes == 0)
			fputs(", lag unknown", out);
		else
			fprintf(out, ", lag %s%s", p->lag_unknown ? "at least " : "",
				SIZE_SHORT(p->lag_bytes));
		fprintf(out, "%s%s\n", p->rpo[0] != '\0' ? ", RPO " : "", p->rpo);
	}
}

/* Sites that get snapshots: which is the newest there, and how old. */
static void shipped_lines(FILE *out, const Adm__Group *g)
{
	for (size_t i = 0; i < g->n_peers; i++) {
		const Adm__Peer *p = g->peers[i];

		if (ts_peer_mode(p) != TS_MODE_SNAPSHOT || g->is_stale)
			continue;
		if (p->shipped_name[0] == '\0')
			fprintf(out, "  %s: no complete snapshot is known", p->site);
		else
			fprintf(out, "  %s: %s, %.0f s old", p->site, p->shipped_name,
				p->shipped_age_seconds);
		if (p->resync_bytes_left != 0 && p->transfer == NULL) {
			fprintf(out, "; shipping the next one, %s left",
				SIZE_SHORT(p->resync_bytes_left));
		}
		fputc('\n', out);
	}
}

static void rounds_lines(FILE *out, const Adm__Group *g)
{
	for (size_t i = 0; i < g->n_peers; i++) {
		const Adm__Peer *p = g->peers[i];

		if (p->rounds == NULL)
			continue;
		fprintf(out, "  %s: catches up in rounds", p->recovery_site);
		if (p->rounds->lacking_snapshots != 0)
			fprintf(out, "; lacks %u of the snapshots and kept volumes, the newest is %s",
				p->rounds->lacking_snapshots, p->rounds->newest_lacking_snapshot);
		fputc('\n', out);
	}
}

void show_replicas(FILE *out, const Adm__Group *g)
{
	recovery_lines(out, g);
	shipped_lines(out, g);
	rounds_lines(out, g);
	transfer_lines(out, g);
}

/* Whether a distant replica is away, paused or late, or its recovery point is unknown. */
static bool replicas_need_attention(const Adm__Group *g)
{
	for (size_t i = 0; i < g->n_peers; i++) {
		const Adm__Peer *p = g->peers[i];
		bool unknown = ts_peer_mode(p) == TS_MODE_SNAPSHOT && !g->is_stale &&
			       p->shipped_name[0] == '\0';

		if (unknown || p->rounds != NULL ||
		    (p->recovery_site[0] != '\0' && (p->recovery_time_ns == 0 || p->lag_unknown)) ||
		    ts_peer_state(p) == TS_PEER_DOWN || ts_peer_state(p) == TS_PEER_PAUSED ||
		    (p->rpo[0] != '\0' && strcmp(p->rpo, "ok") != 0))
			return true;
	}
	return false;
}

static void integrity_lines(FILE *out, const Adm__Group *g)
{
	for (size_t i = 0; i < g->n_unreadable; i++) {
		const Adm__UnreadableRange *r = g->unreadable[i];

		fprintf(out, "  ! unreadable: %s/%s%s%s, %llu bytes at %llu\n", g->name, r->volume,
			r->snapshot[0] != '\0' ? "@" : "", r->snapshot, (unsigned long long)r->bytes,
			(unsigned long long)r->offset);
	}
	if (strcmp(g->deep_verify, "running") == 0)
		fprintf(out, "  deep comparison: %s of %s\n", SIZE_SHORT(g->deep_verify_done),
			SIZE_SHORT(g->deep_verify_total));
	else if (g->deep_verify[0] != '\0')
		fprintf(out, "  deep comparison: pending; it needs all sites upgraded and connected, and free space\n");
}

static void trouble_line(FILE *out, const struct snapshot *s, size_t index)
{
	const Adm__Group *g = s->groups[index];
	size_t alike = g->n_problems == 1
			       ? problem_count_alike(s->groups, s->group_count, index, g->problems[0])
			       : 1;

	if (g->reason[0] == '\0' || alike == 0)
		return;
	fprintf(out, "  ! %s", g->reason);
	if (alike > 1)
		fprintf(out, " (likewise %zu more group%s)", alike - 1, plural(alike - 1));
	for (size_t i = 0; i < g->n_peers; i++) {
		if (g->peers[i]->resync_bytes_left == 0 || g->peers[i]->transfer != NULL)
			continue;
		fprintf(out, "; %s to copy to %s", SIZE_SHORT(g->peers[i]->resync_bytes_left),
			g->peers[i]->site);
		if (g->peers[i]->resync_eta_seconds > 0)
			fprintf(out, ", ETA %.0f s", g->peers[i]->resync_eta_seconds);
	}
	if (g->resync_done < g->resync_total)
		fprintf(out, "; %.0f%% done",
			100.0 * (double)g->resync_done / (double)g->resync_total);
	if (g->is_stale && g->age_seconds > 2)
		fprintf(out, "; the primary was last seen %.0f s ago", g->age_seconds);
	fputc('\n', out);
}

void show_status(FILE *out, const struct snapshot *s)
{
	bool with_recovery = has_recovery_points(s);
	struct columns table;

	if (s->head != NULL)
		site_line(out, s->head);
	if (s->group_count == 0) {
		fprintf(out, "no groups%s; create one with 'twinshore group create NAME'\n",
			s->head != NULL ? " at this site" : "");
		return;
	}
	out = columns_begin(&table, out);
	fputs("GROUP\tROLE\tSTATE\tPRIMARY\tIN SYNC\tEPOCH\tVOLUMES\tCLIENTS\tLAG", out);
	fputs(with_recovery ? "\tRECOVERY POINT\n" : "\n", out);
	for (size_t i = 0; i < s->group_count; i++) {
		group_row(out, s->groups[i], with_recovery);
		if (s->groups[i]->reason[0] != '\0' || replicas_need_attention(s->groups[i]))
			show_replicas(out, s->groups[i]);
		else
			transfer_lines(out, s->groups[i]);
		if (s->groups[i]->history_short) {
			fputs("  history: ", out);
			show_history(out, s->groups[i]);
		}
		if (s->groups[i]->limited_by[0] != '\0')
			fprintf(out, "  I/O limited by: %s\n", s->groups[i]->limited_by);
		trouble_line(out, s, i);
		integrity_lines(out, s->groups[i]);
		tasks_print(out, s->groups[i], false);
		services_print(out, s->groups[i]);
	}
	columns_end(&table);
}

/* "500/s, 10.0 MiB/s, exclusive", or "-" */
static void volume_limits(FILE *out, const Adm__Volume *v)
{
	int n = v->iops != 0 ? fprintf(out, "%u/s", v->iops) : 0;
	struct volume_options options = {0};

	options_from_status(&volume_option_table, &v->base, &options);
	if (v->bandwidth_bytes_s != 0)
		n += fprintf(out, "%s%s/s", n > 0 ? ", " : "", SIZE_EXACT(v->bandwidth_bytes_s));
	if (v->exclusive || options.exclusive == EXCLUSIVE_OFF)
		n += fprintf(out, "%s%s", n > 0 ? ", " : "", v->exclusive ? "exclusive" : "shared");
	if (v->reserve)
		n += fprintf(out, "%sthick", n > 0 ? ", " : "");
	fputs(n > 0 ? "\n" : "-\n", out);
}

void show_volumes(FILE *out, const struct snapshot *s)
{
	struct columns table;
	FILE *plain = out;

	out = columns_begin(&table, out);
	fputs("VOLUME\tSIZE\tUSED\tBLOCK\tCLIENTS\tLIMITS\n", out);
	for (size_t i = 0; i < s->group_count; i++) {
		for (size_t k = 0; k < s->groups[i]->n_volumes; k++) {
			const Adm__Volume *v = s->groups[i]->volumes[k];

			fprintf(out, "%s/%s\t%s\t%s\t%u\t%u\t", s->groups[i]->name, v->name,
				SIZE_EXACT(v->size), SIZE_SHORT(v->used), v->block_size,
				v->clients);
			volume_limits(out, v);
		}
	}
	columns_end(&table);
	for (size_t i = 0; i < s->group_count; i++)
		for (size_t k = 0; k < s->groups[i]->n_volumes; k++)
			if (s->groups[i]->volumes[k]->displaced[0] != '\0')
				fprintf(plain, "displaced from %s/%s: %s\n", s->groups[i]->name,
					 s->groups[i]->volumes[k]->name,
					 s->groups[i]->volumes[k]->displaced);
}

static void snapshot_row(FILE *out, const Adm__Snapshot *s)
{
	char flags[80];

	snprintf(flags, sizeof(flags), "%s%s%s%s%s%s%s%s%s", s->kept ? ",kept" : "",
		 s->branch ? ",branch" : "", s->scheduled ? ",scheduled" : "",
		 s->partial ? ",partial" : "", s->hold_until_ns != 0 ? ",held" : "",
		 s->deferred ? ",deferred" : "", s->clones != 0 ? ",base" : "",
		 s->readers != 0 ? ",read" : "",
		 s->pinned    ? ""
		 : s->past    ? ",making"
		 : s->missing ? ",missing"
			      : ",folding");
	fprintf(out, "%s\t%s\t%" PRIu64 "\t%s\t%s\t", s->name, TIME_TEXT(s->time_ns), s->lsn,
		s->pinned ? SIZE_SHORT(s->used) : "-", s->owned_known ? SIZE_SHORT(s->owned) : "-");
	print_names(out, s->n_sites, s->sites);
	fprintf(out, "\t%s\n", flags[0] != '\0' ? flags + 1 : "-");
}

void show_snapshots(FILE *out, Adm__Snapshot *const *list, size_t count)
{
	struct columns table;

	out = columns_begin(&table, out);
	fputs("SNAPSHOT\tTIME\tLSN\tUSED\tOWN\tSITES\tFLAGS\n", out);
	for (size_t i = 0; i < count; i++)
		snapshot_row(out, list[i]);
	columns_end(&table);
}

static void member_row(FILE *out, const Adm__Member *m, const char *leader)
{
	fprintf(out, "%s\t%u\t", m->name, m->id);
	if (m->heard && !m->reachable)
		fprintf(out, "%.0f s ago", m->heard_seconds);
	else
		fputs(m->reachable ? "now" : "never", out);
	fprintf(out, "\t%s\t%s\t%s\n",
		!m->joining ? "yes" : m->reachable ? "catching up" : "suspended", m->address,
		strcmp(m->name, leader) == 0 ? "leader" : "");
}

static void follower_row(FILE *out, const Adm__Follower *f)
{
	const char *seen = !f->admitted ? "never" : f->reachable ? "now" : "not now";

	fprintf(out, "%s\t%u\t%s\tno\t%s\t\n", f->name, f->id, f->linked ? seen : "-", f->address);
}

void show_quorum(FILE *out, const Adm__Quorum *q)
{
	struct columns table;
	FILE *rows;

	fprintf(out, "quorum %s%s, term %llu, applied %llu%s%s\n", q->state,
		strcmp(q->authority, "etcd") == 0 ? " (etcd)" : "", (unsigned long long)q->term,
		(unsigned long long)q->applied, q->error[0] != '\0' ? ": " : "", q->error);
	if (q->n_members == 0)
		return;
	rows = columns_begin(&table, out);
	fputs("MEMBER\tID\tSEEN\tVOTE\tADDRESS\tLEADER\n", rows);
	for (size_t i = 0; i < q->n_members; i++)
		member_row(rows, q->members[i], q->leader);
	for (size_t i = 0; i < q->n_followers; i++)
		follower_row(rows, q->followers[i]);
	columns_end(&table);
	for (size_t i = 0; i < q->n_members; i++) {
		const Adm__Member *m = q->members[i];

		if (m->note[0] != '\0')
			fprintf(out, "%s\n", m->note);
		if (m->disk_fault[0] != '\0')
			fprintf(out, "%s cannot vote: %s\n", m->name, m->disk_fault);
	}
	if (q->notice[0] != '\0')
		fprintf(out, "%s\n", q->notice);
}

void show_explain(FILE *out, const Adm__ExplainReply *e)
{
	fprintf(out, "%s is %s: %s\n", e->group, e->state, e->because);
	for (size_t i = 0; i < e->n_evidence; i++)
		fprintf(out, "  %s\n", e->evidence[i]);
	for (size_t i = 0; i < e->n_next; i++)
		fprintf(out, "what happens next: %s\n", e->next[i]);
	for (size_t i = 0; i < e->n_advice; i++)
		fprintf(out, "what to do: %s\n", e->advice[i]);
}

void show_event(FILE *out, const Adm__Event *e)
{
	fprintf(out, "%llu  %s  %-6s  %s%s%s  %s -> %s: %s\n", (unsigned long long)e->seq,
		TIME_TEXT(e->time_ns), e->kind, e->group, e->group[0] != '\0' ? " at " : "",
		e->site, e->from, e->to, e->reason);
}
