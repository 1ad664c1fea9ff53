/* SPDX-License-Identifier: Apache-2.0 */
/*
 * tools/lib/cli/show.c
 * Purpose.     What programs read: the JSON documents, whose fields are a contract.
 */
#include "tools/lib/cli/store_move_show.h"
#include "tools/lib/cli/show.h"

#include <string.h>

#include "proto/admin/codes.h"
#include "engine/base/allow.h"
#include "tools/lib/client/twinshore.h"
#include "tools/lib/cli/json.h"
#include "tools/lib/cli/problem_show.h"
#include "tools/lib/cli/service_show.h"
#include "tools/lib/cli/task_show.h"

static void quorum_json(struct json *j, const Adm__Quorum *q)
{
	json_text(j, "state", q->state);
	json_text_or_null(j, "leader", q->leader);
	json_array(j, "members");
	for (size_t i = 0; i < q->n_members; i++) {
		json_object(j, NULL);
		json_fields(j, &q->members[i]->base, "name reachable id");
		json_bool(j, "vote", !q->members[i]->joining);
		json_text(j, "address", q->members[i]->address);
		json_real(j, "heard_seconds",
			  q->members[i]->heard ? q->members[i]->heard_seconds : -1);
		json_text(j, "note", q->members[i]->note);
		json_text_or_null(j, "disk_fault", q->members[i]->disk_fault);
		json_text_or_null(j, "restart_fault", q->members[i]->restart_fault);
		json_close_object(j);
	}
	json_close_array(j);
	json_array(j, "followers");
	for (size_t i = 0; i < q->n_followers; i++) {
		json_object(j, NULL);
		json_fields(j, &q->followers[i]->base, "name id address admitted");
		json_text_or_null(j, "disk_fault", q->followers[i]->disk_fault);
		if (q->followers[i]->linked)
			json_bool(j, "reachable", q->followers[i]->reachable);
		else
			json_text_or_null(j, "reachable", "");
		json_close_object(j);
	}
	json_close_array(j);
	json_fields(j, &q->base, "self term applied generation cluster error notice authority");
}

/* `key` is NULL for an element of the list of stores. */
static void store_json(struct json *j, const char *key, const Adm__Store *s)
{
	json_object(j, key);
	json_fields(
		j, &s->base,
		"path size used state free room "
		"journal_size journal_used volume_snapshots volume_snapshots_limit incarnation uuid "
		"duplicated map_miss_percent audit_percent repairs repair_bytes repair_obstacle");
	if (key == NULL) {
		json_fields(j, &s->base, "groups problem draining");
	}
	json_close_object(j);
}

static void allow_json(struct json *j, const char *key, const char *list)
{
	char entry[ALLOW_ENTRY_BYTES];

	json_array(j, key);
	while (allow_next(&list, entry))
		json_text(j, NULL, entry);
	json_close_array(j);
}

static void options_json(struct json *j, const struct option_table *t, const void *values)
{
	for (const struct option_row *o = t->rows; o < t->rows + t->count; o++) {
		char text[OPTION_TEXT_BYTES];

		option_format(o, values, text);
		if (o->type == OPTION_CLIENTS)
			allow_json(j, o->field->json, text);
		else if (o->type == OPTION_BOOL || o->type == OPTION_AUTO)
			json_bool(j, o->field->json, strcmp(text, "on") == 0);
		else if (o->type > OPTION_BOOL)
			json_text(j, o->field->json, text);
		else
			for (uint32_t k = 0; k < OPTION_FIELDS_MAX && o->field[k].json != NULL; k++)
				json_number(j, o->field[k].json, option_effective(o, k, values));
	}
}

static void volume_json(struct json *j, const char *group, const Adm__Volume *v)
{
	struct volume_options options = {0};
	char mode[OPTION_TEXT_BYTES];

	json_object(j, NULL);
	if (group != NULL)
		json_text(j, "group", group);
	json_fields(j, &v->base, "name size used clients block_size uuid waiting_for_space writer displaced");
	options_from_status(&volume_option_table, &v->base, &options);
	options_json(j, &volume_option_table, &options);
	option_format(&volume_option_table.rows[VOLUME_OPTION_EXCLUSIVE], &options, mode);
	json_text(j, "exclusive_mode", mode);
	json_close_object(j);
}

static void bandwidth_json(struct json *j, const Adm__Peer *p)
{
	char text[16];

	if (p->bandwidth_bytes_s == 0) {
		json_null(j, "bandwidth");
		return;
	}
	json_object(j, "bandwidth");
	json_number(j, "bytes_per_second", p->bandwidth_bytes_s);
	if (p->bandwidth_from_min != p->bandwidth_to_min) {
		snprintf(text, sizeof(text), "%02u:%02u", p->bandwidth_from_min / 60 % 24,
			 p->bandwidth_from_min % 60);
		json_text(j, "from", text);
		snprintf(text, sizeof(text), "%02u:%02u", p->bandwidth_to_min / 60 % 24,
			 p->bandwidth_to_min % 60);
		json_text(j, "to", text);
	}
	json_bool(j, "holds", p->bandwidth_holds);
	json_close_object(j);
}

static void peer_json(struct json *j, const Adm__Peer *p)
{
	bool has_lag = !p->lag_unknown || p->lag_bytes != 0;

	json_object(j, NULL);
	json_fields(j, &p->base, "site mode state");
	json_number_or_null(j, "durable_lsn", p->durable_known, p->durable_lsn);
	json_number_or_null(j, "lag_bytes", has_lag, p->lag_bytes);
	json_real(j, "lag_seconds", has_lag ? p->lag_seconds : -1);
	json_object(j, "resync");
	json_number(j, "bytes_left", p->resync_bytes_left);
	json_real(j, "eta_seconds", p->resync_eta_seconds);
	if (p->resync_rung[0] != '\0')
		json_text(j, "rung", p->resync_rung);
	json_close_object(j);
	if (p->transfer != NULL) {
		json_object(j, "transfer");
		json_fields(j, &p->transfer->base,
			    "kind done_bytes total_bytes link_bytes_s needed_bytes_s stalled");
		json_real(j, "eta_seconds", p->transfer->eta_seconds > 0 ? p->transfer->eta_seconds : -1);
		json_close_object(j);
	}
	json_time(j, "newest_time", p->newest_time_ns);
	if (ts_peer_mode(p) == TS_MODE_SNAPSHOT) {
		json_object(j, "shipped");
		json_text_or_null(j, "name", p->shipped_name);
		json_time(j, "time", p->shipped_time_ns);
		json_real(j, "age_seconds", p->shipped_age_seconds);
		json_time(j, "next", p->ship_next_time_ns);
		json_text_or_null(j, "rpo", p->rpo);
		json_close_object(j);
	}
	if (p->rounds != NULL) {
		json_object(j, "rounds");
		if (strcmp(p->site, p->recovery_site) == 0) /* the primary has answered */
			json_fields(j, &p->rounds->base, "completed lacking_snapshots");
		json_text_or_null(j, "newest_lacking_snapshot", p->rounds->newest_lacking_snapshot);
		json_close_object(j);
	}
	json_bool(j, "lag_known", !p->lag_unknown);
	if (p->recovery_site[0] != '\0') {
		json_object(j, "recovery_point");
		json_text(j, "site", p->recovery_site);
		json_time(j, "time", p->recovery_time_ns);
		json_real(j, "age_seconds",
			  p->recovery_time_ns != 0 ? p->recovery_age_seconds : -1);
		json_text_or_null(j, "rpo", p->rpo);
		json_close_object(j);
	}
	json_fields(j, &p->base, "hold_down_ms reason missing_bytes ack_p99_us has_branch");
	if (p->site_bandwidth_bytes_s != 0)
		json_fields(j, &p->base, "site_bandwidth_bytes_s");
	bandwidth_json(j, p);
	json_time(j, "last_verified", p->last_verified_ns);
	json_close_object(j);
}

static void integrity_json(struct json *j, const Adm__Group *g)
{
	json_text_or_null(j, "deep_verify", g->deep_verify);
	json_fields(j, &g->base, "deep_verify_done deep_verify_total unreadable_bytes");
	json_array(j, "unreadable");
	for (size_t i = 0; i < g->n_unreadable; i++) {
		json_object(j, NULL);
		json_fields(j, &g->unreadable[i]->base, "volume offset bytes");
		json_text_or_null(j, "snapshot", g->unreadable[i]->snapshot);
		json_close_object(j);
	}
	json_close_array(j);
}

static void group_head_json(struct json *j, const Adm__Group *g)
{
	struct group_options options = group_options_of(g);

	json_fields(j, &g->base, "name role state guarantee");
	if (g->store[0] != '\0')
		json_text(j, "store", g->store);
	json_text_or_null(j, "primary", g->primary);
	json_fields(j, &g->base,
		    "epoch cfg in_sync ack_set head_lsn "
		    "commit_lsn fold_lsn stable_lsn content_generation reason");
	problems_json(j, g->n_problems, g->problems);
	json_text(j, "reason_code",
		  code_word(&adm__reason__code__descriptor, g->reason_code, (char[CODE_WORD_BYTES]){0}));
	json_text(j, "uuid", g->uuid);
	json_text_or_null(j, "checksum", g->checksum);
	json_text_or_null(j, "checksum_held_by", g->checksum_held_by);
	options_json(j, &group_option_table, &options);
	integrity_json(j, g);
	json_fields(j, &g->base, "history_kept history_short limited_by");
	if (g->history_reachable) {
		json_object(j, "history_earliest");
		json_number(j, "lsn", g->history_lsn);
		json_time(j, "time", (g->history_time_ns + 999999) / 1000000 * 1000000);
		json_close_object(j);
	} else {
		json_null(j, "history_earliest");
	}
	json_bool(j, "orphan", g->orphan);
	json_bool(j, "taken_without_quorum", g->taken);
	json_fields(j, &g->base, "demoted split_brain");
	tasks_json(j, g);
	services_json(j, g);
	json_real(j, "age_seconds", g->is_stale ? g->age_seconds : -1);
}

static void group_json(struct json *j, const Adm__Group *g)
{
	json_object(j, NULL);
	group_head_json(j, g);
	json_array(j, "volumes");
	for (size_t i = 0; i < g->n_volumes; i++)
		volume_json(j, NULL, g->volumes[i]);
	json_close_array(j);
	json_array(j, "peers");
	for (size_t i = 0; i < g->n_peers; i++)
		peer_json(j, g->peers[i]);
	json_close_array(j);
	json_number(j, "snapshots", g->snapshots);
	if (g->newest_recoverable != NULL) {
		json_object(j, "newest_recoverable");
		json_fields(j, &g->newest_recoverable->base, "site lsn");
		json_time(j, "time", g->newest_recoverable->time_ns);
		json_close_object(j);
	} else {
		json_null(j, "newest_recoverable");
	}
	json_close_object(j);
}

void show_status_json(FILE *out, const struct snapshot *s)
{
	struct json j;

	json_document(&j, out);
	json_fields(&j, &s->head->base, "site version");
	store_json(&j, "store", s->head->store);
	if (s->head->n_stores != 0) {
		json_array(&j, "stores");
		for (size_t i = 0; i < s->head->n_stores; i++)
			store_json(&j, NULL, s->head->stores[i]);
		json_close_array(&j);
		json_array(&j, "store_moves");
		for (size_t i = 0; i < s->head->n_store_moves; i++)
			store_move_json(&j, s->head->store_moves[i]);
		json_close_array(&j);
	}
	json_object(&j, "quorum");
	quorum_json(&j, s->head->quorum);
	json_close_object(&j);
	json_time(&j, "certificate_expires", s->head->certificate_end_ns);
	json_texts(&j, "warnings", s->head->n_warnings, s->head->warnings);
	problems_json(&j, s->head->n_problems, s->head->problems);
	json_array(&j, "groups");
	for (size_t i = 0; i < s->group_count; i++)
		group_json(&j, s->groups[i]);
	json_end(&j);
}

void show_groups_json(FILE *out, const struct snapshot *s)
{
	struct json j;

	json_document(&j, out);
	json_array(&j, "groups");
	for (size_t i = 0; i < s->group_count; i++)
		group_json(&j, s->groups[i]);
	json_end(&j);
}

void show_volumes_json(FILE *out, const struct snapshot *s)
{
	struct json j;

	json_document(&j, out);
	json_array(&j, "volumes");
	for (size_t i = 0; i < s->group_count; i++)
		for (size_t k = 0; k < s->groups[i]->n_volumes; k++)
			volume_json(&j, s->groups[i]->name, s->groups[i]->volumes[k]);
	json_end(&j);
}

void show_quorum_json(FILE *out, const Adm__Quorum *q)
{
	struct json j;

	json_document(&j, out);
	json_object(&j, "quorum");
	quorum_json(&j, q);
	json_end(&j);
}

void show_explain_json(FILE *out, const Adm__ExplainReply *e)
{
	struct json j;

	json_document(&j, out);
	json_fields(&j, &e->base, "group state because evidence next advice");
	problems_json(&j, e->n_problems, e->problems);
	json_end(&j);
}

void show_event_members(struct json *j, const Adm__Event *e)
{
	json_number(j, "seq", e->seq);
	json_time(j, "time", e->time_ns);
	json_fields(j, &e->base, "kind group site from to reason bytes seconds");
}

void show_event_json(struct json *j, const Adm__Event *e)
{
	json_object(j, NULL);
	show_event_members(j, e);
	json_close_object(j);
}

static void snapshot_json(struct json *j, const Adm__Snapshot *s)
{
	json_object(j, NULL);
	json_fields(j, &s->base, "uuid name lsn");
	json_time(j, "time", s->time_ns);
	json_bool(j, "pinned", s->pinned);
	json_number_or_null(j, "used", s->pinned, s->used);
	json_number_or_null(j, "owned", s->owned_known, s->owned);
	json_fields(j, &s->base, "volumes clones readers sites");
	json_array(j, "flags");
	if (s->kept)
		json_text(j, NULL, "kept");
	if (s->branch)
		json_text(j, NULL, "branch");
	if (s->scheduled)
		json_text(j, NULL, "scheduled");
	if (s->partial)
		json_text(j, NULL, "partial");
	if (s->hold_until_ns != 0)
		json_text(j, NULL, "held");
	if (s->deferred)
		json_text(j, NULL, "deferred");
	if (s->past)
		json_text(j, NULL, "making");
	if (s->missing)
		json_text(j, NULL, "missing");
	json_close_array(j);
	json_close_object(j);
}

void show_snapshots_json(FILE *out, const char *group, Adm__Snapshot *const *list, size_t count)
{
	struct json j;

	json_document(&j, out);
	json_text(&j, "group", group);
	json_array(&j, "snapshots");
	for (size_t i = 0; i < count; i++)
		snapshot_json(&j, list[i]);
	json_end(&j);
}

const char *show_run_kind(uint32_t kind)
{
	static const char *const words[] = {"data", "zero", "discarded"};

	return kind < 3 ? words[kind] : "other";
}
