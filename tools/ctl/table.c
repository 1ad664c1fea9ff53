/* SPDX-License-Identifier: Apache-2.0 */
/*
 * tools/ctl/table.c
 * Purpose.     What people read, in five seconds: one line per group, a second only where something
 *              is wrong.
 */
#include <string.h>

#include "engine/base/plural.h"
#include "engine/base/size.h"
#include "tools/client/twinshore.h"
#include "tools/ctl/json.h"
#include "tools/ctl/show.h"
#include "tools/ctl/task_show.h"

#define COLUMNS_MAX 10u
#define CELL_BYTES 132u
#define CERTIFICATE_SOON_DAYS 30u

struct table {
	char cell[COLUMNS_MAX][CELL_BYTES];
	int width[COLUMNS_MAX];
	uint32_t columns;
};

/* Two passes over the same rows: the first measures, the second prints. */
static void row_put(struct table *t, FILE *out)
{
	for (uint32_t i = 0; i < t->columns; i++) {
		int n = (int)strlen(t->cell[i]);

		if (out == NULL)
			t->width[i] = n > t->width[i] ? n : t->width[i];
		else if (i + 1 < t->columns)
			fprintf(out, "%-*s  ", t->width[i], t->cell[i]);
		else
			fprintf(out, "%s\n", t->cell[i]);
	}
}

static void cell(struct table *t, const char *text)
{
	snprintf(t->cell[t->columns++], CELL_BYTES, "%.130s", text);
}

static void cell_number(struct table *t, uint64_t n)
{
	char text[24];

	snprintf(text, sizeof(text), "%llu", (unsigned long long)n);
	cell(t, text);
}

static void cell_size(struct table *t, uint64_t bytes)
{
	char text[SIZE_TEXT_BYTES];

	size_format_short(bytes, text);
	cell(t, text);
}

static void cells(struct table *t, const char *const *texts)
{
	t->columns = 0;
	for (; *texts != NULL; texts++)
		cell(t, *texts);
}

static void join(char *text, size_t bytes, size_t n, char *const *names)
{
	size_t at = 0;

	text[0] = '\0';
	for (size_t i = 0; i < n && at < bytes; i++)
		at += (size_t)snprintf(text + at, bytes - at, "%s%s", i == 0 ? "" : ",", names[i]);
	if (n == 0)
		snprintf(text, bytes, "-");
}

static void group_cells(struct table *t, const Adm__Group *g)
{
	char sites[CELL_BYTES];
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
	join(sites, sizeof(sites), g->n_in_sync, g->in_sync);
	t->columns = 0;
	cell(t, g->name);
	cell(t, g->role);
	cell(t, g->state);
	cell(t, g->primary[0] != '\0' ? g->primary : "?");
	cell(t, sites);
	cell_number(t, g->epoch);
	cell_number(t, g->n_volumes);
	cell_number(t, clients);
	if (known || lag != 0)
		cell_size(t, lag);
	else
		cell(t, "?");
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
	char used[SIZE_TEXT_BYTES], size[SIZE_TEXT_BYTES];

	size_format_short(s->used, used);
	size_format_short(s->size, size);
	fprintf(out, "  store %s  %s", s->path, store_word(s));
	if (s->size != 0)
		fprintf(out, ", %s of %s used, %u group%s", used, size, s->groups,
			plural(s->groups));
	fputc('\n', out);
}

static void site_line(FILE *out, const Adm__StatusReply *h)
{
	char used[SIZE_TEXT_BYTES], size[SIZE_TEXT_BYTES];

	size_format_short(h->store->used, used);
	size_format_short(h->store->size, size);
	fprintf(out, "site %s  store %s, %s of %s used  quorum %s%s", h->site, store_word(h->store),
		used, size, h->quorum->state,
		strcmp(h->quorum->authority, "etcd") == 0 ? " (etcd)" : "");
	if (h->quorum->leader[0] != '\0')
		fprintf(out, ", leader %s", h->quorum->leader);
	for (size_t i = 0; i < h->quorum->n_members; i++)
		if (!h->quorum->members[i]->reachable)
			fprintf(out, ", %s unreachable", h->quorum->members[i]->name);
	fputc('\n', out);
	for (size_t i = 0; i < h->n_stores; i++)
		store_line(out, h->stores[i]);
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
		char when[32], lag[SIZE_TEXT_BYTES];

		if (p->recovery_site[0] == '\0')
			continue;
		time_text(p->recovery_time_ns, when);
		size_format_short(p->lag_bytes, lag);
		fprintf(out, "  %s: %s, recovery point ", p->recovery_site,
			ts_peer_state(p) == TS_PEER_DOWN ? "disconnected" : p->state);
		if (p->recovery_time_ns != 0)
			fprintf(out, "%s (%.0f s old)", when, p->recovery_age_seconds);
		else
			fputs("unknown", out);
		if (p->lag_unknown && p->lag_bytes == 0)
			fputs(", lag unknown", out);
		else
			fprintf(out, ", lag %s%s", p->lag_unknown ? "at least " : "", lag);
		fprintf(out, "%s%s\n", p->rpo[0] != '\0' ? ", RPO " : "", p->rpo);
	}
}

/* Sites that get snapshots: which is the newest there, and how old. */
static void shipped_lines(FILE *out, const Adm__Group *g)
{
	for (size_t i = 0; i < g->n_peers; i++) {
		const Adm__Peer *p = g->peers[i];
		char left[SIZE_TEXT_BYTES];

		if (ts_peer_mode(p) != TS_MODE_SNAPSHOT || g->is_stale)
			continue;
		if (p->shipped_name[0] == '\0')
			fprintf(out, "  %s: no complete snapshot is known", p->site);
		else
			fprintf(out, "  %s: %s, %.0f s old", p->site, p->shipped_name,
				p->shipped_age_seconds);
		if (p->resync_bytes_left != 0) {
			size_format_short(p->resync_bytes_left, left);
			fprintf(out, "; shipping the next one, %s left", left);
		}
		fputc('\n', out);
	}
}

void show_replicas(FILE *out, const Adm__Group *g)
{
	recovery_lines(out, g);
	shipped_lines(out, g);
}

/* Whether a distant replica is away, paused or late, or its recovery point is unknown. */
static bool replicas_need_attention(const Adm__Group *g)
{
	for (size_t i = 0; i < g->n_peers; i++) {
		const Adm__Peer *p = g->peers[i];
		bool unknown = ts_peer_mode(p) == TS_MODE_SNAPSHOT && !g->is_stale &&
			       p->shipped_name[0] == '\0';

		if (unknown ||
		    (p->recovery_site[0] != '\0' && (p->recovery_time_ns == 0 || p->lag_unknown)) ||
		    ts_peer_state(p) == TS_PEER_DOWN || ts_peer_state(p) == TS_PEER_PAUSED ||
		    (p->rpo[0] != '\0' && strcmp(p->rpo, "ok") != 0))
			return true;
	}
	return false;
}

static void trouble_line(FILE *out, const Adm__Group *g)
{
	if (g->reason[0] == '\0')
		return;
	fprintf(out, "  ! %s", g->reason);
	for (size_t i = 0; i < g->n_peers; i++) {
		char left[SIZE_TEXT_BYTES];

		if (g->peers[i]->resync_bytes_left == 0)
			continue;
		size_format_short(g->peers[i]->resync_bytes_left, left);
		fprintf(out, "; %s to copy to %s", left, g->peers[i]->site);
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
	static const char *const head[] = {"GROUP", "ROLE",    "STATE",	  "PRIMARY", "IN SYNC",
					   "EPOCH", "VOLUMES", "CLIENTS", "LAG",     NULL};
	struct table t = {0};

	site_line(out, s->head);
	if (s->group_count == 0) {
		fprintf(out, "no groups; create one with 'twinshore group create NAME'\n");
		return;
	}
	cells(&t, head);
	row_put(&t, NULL);
	for (size_t i = 0; i < s->group_count; i++) {
		group_cells(&t, s->groups[i]);
		row_put(&t, NULL);
	}
	cells(&t, head);
	row_put(&t, out);
	for (size_t i = 0; i < s->group_count; i++) {
		group_cells(&t, s->groups[i]);
		row_put(&t, out);
		if (s->groups[i]->reason[0] != '\0' || replicas_need_attention(s->groups[i]))
			show_replicas(out, s->groups[i]);
		if (s->groups[i]->history_short) {
			fputs("  history: ", out);
			show_history(out, s->groups[i]);
		}
		trouble_line(out, s->groups[i]);
		tasks_print(out, s->groups[i], false);
	}
}

/* "500/s, 10.0 MiB/s, exclusive", or "-" */
static void volume_limits(const Adm__Volume *v, char text[CELL_BYTES])
{
	char size[SIZE_TEXT_BYTES];
	int n = 0;

	snprintf(text, CELL_BYTES, "-");
	if (v->iops != 0)
		n = snprintf(text, CELL_BYTES, "%u/s", v->iops);
	if (v->bandwidth_bytes_s != 0) {
		size_format(v->bandwidth_bytes_s, size);
		n += snprintf(text + n, CELL_BYTES - (size_t)n, "%s%s/s", n > 0 ? ", " : "", size);
	}
	if (v->exclusive)
		n += snprintf(text + n, CELL_BYTES - (size_t)n, "%sexclusive", n > 0 ? ", " : "");
	if (v->reserve && (size_t)n < CELL_BYTES)
		snprintf(text + n, CELL_BYTES - (size_t)n, "%sthick", n > 0 ? ", " : "");
}

static void volume_cells(struct table *t, const char *group, const Adm__Volume *v)
{
	char name[CELL_BYTES], size[SIZE_TEXT_BYTES], limits[CELL_BYTES];

	snprintf(name, sizeof(name), "%s/%s", group, v->name);
	size_format(v->size, size);
	t->columns = 0;
	cell(t, name);
	cell(t, size);
	cell_size(t, v->used);
	cell_number(t, v->block_size);
	cell_number(t, v->clients);
	volume_limits(v, limits);
	cell(t, limits);
}

void show_volumes(FILE *out, const struct snapshot *s)
{
	static const char *const head[] = {"VOLUME",  "SIZE",	"USED", "BLOCK",
					   "CLIENTS", "LIMITS", NULL};
	struct table t = {0};

	for (int pass = 0; pass < 2; pass++) {
		FILE *to = pass == 0 ? NULL : out;

		cells(&t, head);
		row_put(&t, to);
		for (size_t i = 0; i < s->group_count; i++)
			for (size_t k = 0; k < s->groups[i]->n_volumes; k++) {
				volume_cells(&t, s->groups[i]->name, s->groups[i]->volumes[k]);
				row_put(&t, to);
			}
	}
}

static void snapshot_cells(struct table *t, const Adm__Snapshot *s)
{
	char when[32], flags[80], sites[128] = "";

	time_text(s->time_ns, when);
	snprintf(flags, sizeof(flags), "%s%s%s%s%s%s%s%s%s", s->kept ? ",kept" : "",
		 s->branch ? ",branch" : "", s->scheduled ? ",scheduled" : "",
		 s->partial ? ",partial" : "", s->hold_until_ns != 0 ? ",held" : "",
		 s->deferred ? ",deferred" : "", s->clones != 0 ? ",base" : "",
		 s->readers != 0 ? ",read" : "",
		 s->pinned    ? ""
		 : s->past    ? ",making"
		 : s->missing ? ",missing"
			      : ",folding");
	t->columns = 0;
	cell(t, s->name);
	cell(t, when);
	cell_number(t, s->lsn);
	if (s->pinned)
		cell_size(t, s->used);
	else
		cell(t, "-");
	if (s->owned_known)
		cell_size(t, s->owned);
	else
		cell(t, "-");
	for (size_t i = 0; i < s->n_sites; i++)
		snprintf(sites + strlen(sites), sizeof(sites) - strlen(sites), "%s%s",
			 i != 0 ? "," : "", s->sites[i]);
	cell(t, sites[0] != '\0' ? sites : "-");
	cell(t, flags[0] != '\0' ? flags + 1 : "-");
}

void show_snapshots(FILE *out, Adm__Snapshot *const *list, size_t count)
{
	static const char *const head[] = {"SNAPSHOT", "TIME",	"LSN",	 "USED",
					   "OWN",      "SITES", "FLAGS", NULL};
	struct table t = {0};

	for (int pass = 0; pass < 2; pass++) {
		FILE *to = pass == 0 ? NULL : out;

		cells(&t, head);
		row_put(&t, to);
		for (size_t i = 0; i < count; i++) {
			snapshot_cells(&t, list[i]);
			row_put(&t, to);
		}
	}
}

static void cell_heard(struct table *t, const Adm__Member *m)
{
	char text[32] = "never";

	if (m->reachable)
		snprintf(text, sizeof(text), "now");
	else if (m->heard)
		snprintf(text, sizeof(text), "%.0f s ago", m->heard_seconds);
	cell(t, text);
}

void show_quorum(FILE *out, const Adm__Quorum *q)
{
	static const char *const head[] = {"MEMBER",  "ID",	"SEEN", "VOTE",
					   "ADDRESS", "LEADER", NULL};
	struct table t = {0};

	fprintf(out, "quorum %s%s, term %llu, applied %llu%s%s\n", q->state,
		strcmp(q->authority, "etcd") == 0 ? " (etcd)" : "", (unsigned long long)q->term,
		(unsigned long long)q->applied, q->error[0] != '\0' ? ": " : "", q->error);
	if (q->n_members == 0)
		return;
	for (int pass = 0; pass < 2; pass++) {
		FILE *to = pass == 0 ? NULL : out;

		cells(&t, head);
		row_put(&t, to);
		for (size_t i = 0; i < q->n_members; i++) {
			t.columns = 0;
			cell(&t, q->members[i]->name);
			cell_number(&t, q->members[i]->id);
			cell_heard(&t, q->members[i]);
			cell(&t, q->members[i]->joining ? "catching up" : "yes");
			cell(&t, q->members[i]->address);
			cell(&t, strcmp(q->members[i]->name, q->leader) == 0 ? "leader" : "");
			row_put(&t, to);
		}
	}
	for (size_t i = 0; i < q->n_members; i++)
		if (q->members[i]->note[0] != '\0')
			fprintf(out, "%s\n", q->members[i]->note);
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
	char when[32];

	time_text(e->time_ns, when);
	fprintf(out, "%llu  %s  %-6s  %s%s%s  %s -> %s: %s\n", (unsigned long long)e->seq, when,
		e->kind, e->group, e->group[0] != '\0' ? " at " : "", e->site, e->from, e->to,
		e->reason);
}
