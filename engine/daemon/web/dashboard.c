/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The data of the web page.
 *
 * As in a metrics scrape, the engine copies a few groups or volumes at a time, and the thread of the
 * HTTP connection formats them.  The listener is unauthenticated, so a status field is published
 * only if it is listed here.  Audit events and the messages of policies are left out, because they
 * can quote labels, paths, URLs and the output of hooks.
 */
#include "engine/daemon/web/dashboard.h"

#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "engine/base/counters.h"
#include "engine/base/hist.h"
#include "engine/daemon/admin/problems.h"
#include "engine/daemon/admin/shards.h"
#include "engine/daemon/admin/status.h"
#include "engine/daemon/web/event_json.h"
#include "engine/os/uring/call.h"
#include "engine/port/clock.h"
#include "engine/quorum/authority/authority.h"
#include "engine/quorum/member/member.h"
#include "engine/shard/diagnosis/site.h"
#include "engine/shard/event/event_history.h"
#include "proto/admin/frame.h"
#include "proto/cluster_group.h"
#include "proto/deleted.h"

#define STEP_VOLUMES 64u
#define HEARTBEAT_MAX_S 5.0
#define FAILOVER_SHOWN_NS (24 * 3600 * SEC_NS)
#define FAILOVER_BURST_NS (60 * SEC_NS)

static const struct {
	const ProtobufCMessageDescriptor *message;
	const char *fields;
} published[] = {
	{&adm__status_reply__descriptor, " store stores quorum certificate_end_ns problems "},
	{&adm__problem__descriptor, " cause severity text advice site "},
	{&adm__store__descriptor, " size state room usage reclaimable "},
	{&adm__usage__descriptor,
	 " live snapshots snapshots_known journal metadata reserved writable provisioned limit "},
	{&adm__quorum__descriptor, " state leader members "},
	{&adm__member__descriptor, " name reachable "},
	{&adm__group__descriptor,
	 " name role state primary epoch reason peers is_stale age_seconds orphan snapshots"
	 " rpo_seconds history_reachable history_time_ns usage demoted split_brain tasks mode problems "},
	{&adm__peer__descriptor,
	 " site mode state durable_known lag_bytes lag_seconds lag_unknown resync_bytes_left rpo"
	 " recovery_site recovery_time_ns recovery_age_seconds transfer "},
	{&adm__transfer__descriptor, " kind done_bytes total_bytes eta_seconds stalled "},
	{&adm__protect_task__descriptor,
	 " kind policy target site state last_success_s next_run_s point_s rpo_ms rto_ms "},
};

/* The latest move of a primary, with those between the same sites shortly before it. */
struct failover {
	struct event latest;
	uint32_t groups;
};

enum lag_kind { LAG_SYNC, LAG_ASYNC, LAG_KINDS };

struct survey {
	const struct admin_server *admin;
	struct call_queue *engine;
	uint32_t timeout_s;

	struct admin_server_opts options;
	struct wall_ns time;
	struct mono_ns clock;
	struct site_report report;
	struct member_status witness;
	struct event events[EVENT_CLASS_AUDIT * DASHBOARD_EVENTS_PER_CLASS];
	uint32_t event_count;
	json_t *failover;
	json_t *store_indexes;		       /* by path */
	const struct page_links *links_source; /* NULL: only a sample is wanted */
	struct page_links links;
	double lag_s[LAG_KINDS];
	bool lag_unknown[LAG_KINDS];

	struct arena arena;
	char last_group[NAME_BYTES_MAX + 1];
	uint8_t *part; /* packed, because the message borrows from the engine */
	size_t part_bytes;

	uint32_t shard, group, volume;
	bool volumes_done;
	struct hist reads, writes;
};

static bool is_published(const ProtobufCMessage *m, const char *field)
{
	char word[64];

	snprintf(word, sizeof(word), " %s ", field);
	for (size_t i = 0; i < ARRAY_COUNT(published); i++)
		if (published[i].message == m->descriptor)
			return strstr(published[i].fields, word) != NULL;
	return false;
}

/* Like json_array_append_new, but a failure frees the array, so that no partial list is shown. */
static void push(json_t **array, json_t *value)
{
	if (json_array_append_new(*array, value) == 0)
		return;
	json_decref(*array);
	*array = NULL;
}

static json_t *field_to_json(const ProtobufCMessage *m, const ProtobufCFieldDescriptor *f)
{
	const void *value = (const char *)m + f->offset;

	if (f->label == PROTOBUF_C_LABEL_REPEATED) { /* only lists of messages are published */
		const void *count = (const char *)m + f->quantifier_offset;
		json_t *list = json_array();

		for (size_t i = 0; i < *(const size_t *)count; i++)
			push(&list,
			     dashboard_message_json((*(ProtobufCMessage * *const *)value)[i]));
		return list;
	}
	if (f->type == PROTOBUF_C_TYPE_MESSAGE)
		return dashboard_message_json(*(ProtobufCMessage *const *)value);
	if (f->type == PROTOBUF_C_TYPE_STRING)
		return text_to_json(*(char *const *)value);
	if (f->descriptor == &adm__problem__severity__descriptor)
		return json_string(severity_word(*(const enum severity *)value));
	if (f->type == PROTOBUF_C_TYPE_BOOL)
		return json_boolean(*(const protobuf_c_boolean *)value);
	if (f->type == PROTOBUF_C_TYPE_UINT32)
		return json_integer(*(const uint32_t *)value);
	if (f->type == PROTOBUF_C_TYPE_UINT64 || f->type == PROTOBUF_C_TYPE_INT64)
		return json_integer(*(const int64_t *)value);
	if (f->type == PROTOBUF_C_TYPE_DOUBLE && isfinite(*(const double *)value))
		return json_real(*(const double *)value);
	return json_null();
}

json_t *dashboard_message_json(const ProtobufCMessage *m)
{
	json_t *json = m != NULL ? json_object() : json_null();

	for (unsigned i = 0; m != NULL && i < m->descriptor->n_fields; i++) {
		const ProtobufCFieldDescriptor *f = &m->descriptor->fields[i];

		if (is_published(m, f->name) &&
		    json_object_set_new(json, f->name, field_to_json(m, f)) < 0) {
			json_decref(json);
			return NULL;
		}
	}
	return json;
}

/* An event has only the name.  A later group of that name has begun again with a lower epoch. */
static bool group_still_exists(const struct admin_server *admin, const struct event *e)
{
	const struct vg_view *v = authority_resolve_name(admin_options(admin)->authority, e->group);

	return v != nullptr && !is_deleted_group_name(v->name, &v->vg) &&
	       v->epoch >= strtoull(e->to, nullptr, 10);
}

/* A site that was away logs a move only when it returns.  The new primary logs it when it happens. */
json_t *dashboard_failover_json(const struct admin_server *admin)
{
	const struct event_history *history = &admin_options(admin)->shards->events->history;
	uint64_t since = clock_wall(admin_clock(admin)).v - FAILOVER_SHOWN_NS;
	char from[SITE_NAME_BYTES_MAX + 1], to[SITE_NAME_BYTES_MAX + 1];
	struct failover found = {0}, *f = &found;
	const struct event *e;

	event_history_sync(history);
	for (uint32_t i = 0; (e = event_history_recent(history, EVENT_CLASS_FAILOVER, i)) != NULL &&
			     e->time.v >= since;
	     i++) {
		if (e->kind != EVENT_EPOCH || strstr(e->reason, EVENT_REPLACING) == NULL ||
		    !group_still_exists(admin, e))
			continue;
		if (f->groups == 0)
			f->latest = *e;
		else if (strcmp(e->reason, f->latest.reason) != 0)
			break;
		f->groups++;
		since = e->time.v - FAILOVER_BURST_NS;
	}
	if (f->groups == 0 ||
	    sscanf(f->latest.reason, "granted to site %32[^,]" EVENT_REPLACING "%32s", to, from) !=
		    2)
		return json_null();
	return json_pack("{sf so so so si}", "time", (double)f->latest.time.v / 1e9, "group",
			 text_to_json(f->latest.group), "from", text_to_json(from), "to",
			 text_to_json(to), "groups", (int)f->groups);
}

static void collect_site(void *arg)
{
	struct survey *s = arg;
	const struct event_history *history;

	s->options = *admin_options(s->admin);
	s->time = clock_wall(admin_clock(s->admin));
	s->clock = clock_now(admin_clock(s->admin));
	if (s->links_source != NULL)
		s->links = *s->links_source;
	if (!admin_is_site(&s->options)) {
		member_status(admin_options(s->admin)->member, &s->witness);
		return;
	}
	admin_site_report(s->admin, &s->report);
	history = &s->options.shards->events->history;
	event_history_sync(history);
	if (s->links_source != NULL)
		s->failover = dashboard_failover_json(s->admin);
	for (enum event_class which = 0; which < EVENT_CLASS_AUDIT; which++) {
		for (uint32_t i = 0; i < DASHBOARD_EVENTS_PER_CLASS; i++) {
			const struct event *e = event_history_recent(history, which, i);

			if (e != NULL)
				s->events[s->event_count++] = *e;
		}
	}
}

static void collect_groups(void *arg)
{
	struct survey *s = arg;
	char after[NAME_BYTES_MAX + 1];
	Adm__StatusReply *m;

	memcpy(after, s->last_group, sizeof(after));
	m = status_part(&s->arena, s->admin, "", after, s->last_group);
	s->part = m != NULL ? arena_take(&s->arena, adm__status_reply__get_packed_size(m)) : NULL;
	if (s->part != NULL)
		s->part_bytes = adm__status_reply__pack(m, s->part);
}

static void collect_shard_volumes(const struct admin_server *shard, void *arg)
{
	struct survey *s = arg;
	struct conductor *c = admin_options(shard)->conductor;
	struct volume_times v;

	for (uint32_t i = 0; i < STEP_VOLUMES && !s->volumes_done; i++) {
		if (conductor_volume_times(c, s->group, s->volume++, &v)) {
			hist_merge(&s->reads, v.hist[IO_OP_READ][IO_STAGE_TOTAL]);
			hist_merge(&s->writes, v.hist[IO_OP_WRITE][IO_STAGE_TOTAL]);
		} else {
			s->volume = 0;
			s->volumes_done = conductor_group_name(c, ++s->group) == NULL;
		}
	}
}

static void collect_volumes(void *arg)
{
	struct survey *s = arg;

	while (s->shard < SHARDS_MAX &&
	       (!admin_visit(s->admin, s->shard, collect_shard_volumes, s) || s->volumes_done)) {
		s->shard++;
		s->group = s->volume = 0;
		s->volumes_done = false;
	}
}

static bool collect(struct survey *s, call_function *step)
{
	return call_queue_run(s->engine, step, s, s->timeout_s) == 0;
}

/* A secondary uses only its link to the primary, and only while it hears from it. */
static void note_lag(struct survey *s, const Adm__Group *g)
{
	for (size_t i = 0; i < g->n_peers; i++) {
		const Adm__Peer *p = g->peers[i];
		enum lag_kind kind =
			strcmp(g->is_stale ? g->mode : p->mode, "sync") == 0 ? LAG_SYNC : LAG_ASYNC;

		if (g->is_stale && strcmp(p->site, g->primary) != 0)
			continue;
		s->lag_unknown[kind] |=
			p->lag_unknown || (!p->durable_known && p->recovery_time_ns == 0) ||
			(g->is_stale &&
			 (strcmp(p->state, "down") == 0 || g->age_seconds >= HEARTBEAT_MAX_S));
		if (p->lag_seconds > s->lag_s[kind])
			s->lag_s[kind] = p->lag_seconds;
	}
}

static bool next_part(struct survey *s, const Adm__StatusReply **ret)
{
	arena_fini(&s->arena);
	if (!collect(s, collect_groups) || s->part == NULL)
		return false;
	*ret = adm__status_reply__unpack(&s->arena.allocator, s->part_bytes, s->part);
	for (size_t i = 0; *ret != NULL && i < (*ret)->n_groups; i++)
		note_lag(s, (*ret)->groups[i]);
	return *ret != NULL;
}

/* The path of a store is not among the published fields, so a group has the index of its store. */
static json_t *group_to_json(const struct survey *s, const Adm__Group *g)
{
	json_t *json = dashboard_message_json(&g->base);
	json_int_t store = json_integer_value(json_object_get(s->store_indexes, g->store));

	if (json_object_set_new(json, "store", json_integer(store)) == 0 &&
	    (!group_lacks_store(g) || json_object_set_new(json, "usage", json_null()) == 0))
		return json;
	json_decref(json);
	return nullptr;
}

static bool add_status(struct survey *s, json_t *page)
{
	json_t *groups = json_array();
	const Adm__StatusReply *m;

	s->store_indexes = json_object();
	if (json_object_set_new(page, "groups", groups) < 0)
		return false;
	do {
		if (!next_part(s, &m))
			return false;
		if (m->first && json_object_update_new(page, dashboard_message_json(&m->base)) < 0)
			return false;
		for (size_t i = 0; i < m->n_stores; i++)
			if (json_object_set_new_nocheck(s->store_indexes, m->stores[i]->path,
							json_integer((json_int_t)i)) < 0)
				return false;
		for (size_t i = 0; i < m->n_groups; i++)
			if (json_array_append_new(groups, group_to_json(s, m->groups[i])) < 0)
				return false;
	} while (!m->last);
	return true;
}

static json_t *latency_to_json(const struct dashboard_latency *l)
{
	json_t *buckets = json_array();

	for (uint32_t i = 0; i < HIST_EXPORT_COUNT; i++)
		push(&buckets, json_pack("[fI]", (double)hist_export_bound_ns(i) / 1e9,
					 (json_int_t)l->below[i]));
	return json_pack("{sI sf so}", "count", (json_int_t)l->count, "sum",
			 (double)l->sum_ns / 1e9, "buckets", buckets);
}

static json_t *lag_to_json(double seconds)
{
	return seconds >= 0 && isfinite(seconds) ? json_real(seconds) : json_null();
}

json_t *dashboard_sample_json(const struct dashboard_sample *s)
{
	return json_pack("{sf sf sI sI sI so so so so}", "time", (double)s->time.v / 1e9, "clock",
			 (double)s->clock.v / 1e9, "read_bytes", (json_int_t)s->read_bytes,
			 "write_bytes", (json_int_t)s->write_bytes, "sent_bytes",
			 (json_int_t)s->sent_bytes, "reads", latency_to_json(&s->reads), "writes",
			 latency_to_json(&s->writes), "sync_lag", lag_to_json(s->sync_lag_s),
			 "async_lag", lag_to_json(s->async_lag_s));
}

/* After all groups have been read. */
static bool finish_sample(struct survey *s, struct dashboard_sample *ret)
{
	const uint64_t *n = s->report.counters.v;

	while (s->shard < SHARDS_MAX)
		if (!collect(s, collect_volumes))
			return false;
	*ret = (struct dashboard_sample){
		.time = s->time,
		.clock = s->clock,
		.read_bytes = n[CTR_IO_READ_BYTES],
		.write_bytes = n[CTR_IO_WRITE_BYTES],
		.sent_bytes = n[CTR_REPL_RECORD_BYTES] + n[CTR_REPL_COMPARE_BYTES] +
			      n[CTR_REPL_BASE_BYTES] + n[CTR_REPL_SHIP_BYTES],
		.reads = {s->reads.count, s->reads.sum_ns},
		.writes = {s->writes.count, s->writes.sum_ns},
		.sync_lag_s = s->lag_unknown[LAG_SYNC] ? -1 : s->lag_s[LAG_SYNC],
		.async_lag_s = s->lag_unknown[LAG_ASYNC] ? -1 : s->lag_s[LAG_ASYNC]};
	hist_export(&s->reads, ret->reads.below);
	hist_export(&s->writes, ret->writes.below);
	return true;
}

static bool add_io(struct survey *s, json_t *page)
{
	struct dashboard_sample sample;

	return finish_sample(s, &sample) &&
	       json_object_set_new(page, "io", dashboard_sample_json(&sample)) == 0;
}

static json_t *links_to_json(const struct page_links *links)
{
	json_t *list = json_array();

	for (uint32_t i = 0; i < links->count; i++)
		push(&list, json_pack("{so so}", "name", text_to_json(links->to[i].name), "url",
				      text_to_json(links->to[i].url)));
	return list;
}

json_t *dashboard_event_json(struct event event)
{
	if (event.kind == EVENT_POLICY)
		event.reason[0] = '\0';
	return event_to_json(&event);
}

static bool add_events(struct survey *s, json_t *page)
{
	json_t *events = json_array();

	for (uint32_t i = 0; i < s->event_count; i++)
		push(&events, dashboard_event_json(s->events[i]));
	return json_object_set_new(page, "events", events) == 0;
}

static bool add_witness(struct survey *s, json_t *page)
{
	struct member_status *m = &s->witness;
	bool ok = m->state == MEMBER_RUNNING && m->leader != 0;
	Adm__Member members[QUORUM_MEMBERS_MAX], *list[QUORUM_MEMBERS_MAX];
	Adm__StatusReply status = ADM__STATUS_REPLY__INIT;
	Adm__Quorum quorum = ADM__QUORUM__INIT;
	struct diagnosis d;

	quorum.state = (char *)(ok ? "ok" : "lost");
	quorum.state_code = ok ? ADM__QUORUM_STATE__CODE__OK : ADM__QUORUM_STATE__CODE__LOST;
	quorum.members = list;
	for (uint32_t i = 0; i < m->member_count; i++) {
		adm__member__init(&members[i]);
		members[i].name = m->member[i].name;
		members[i].reachable = m->member[i].reachable || m->member[i].id == m->self;
		members[i].disk_fault = (char *)disk_fault_text(m->member[i].disk_fault);
		members[i].restart_fault = (char *)restart_fault_text(m->member[i].restart_fault);
		list[quorum.n_members++] = &members[i];
		if (m->member[i].id == m->leader)
			quorum.leader = m->member[i].name;
	}
	status.site = (char *)s->options.site;
	status.quorum = &quorum;
	diagnosis_init(&d);
	diagnose_site(&status, s->time, &d);
	problems_append(&s->arena, &d, &status.n_problems, &status.problems);
	return !s->arena.failed &&
	       json_object_update_new(page, dashboard_message_json(&status.base)) == 0;
}

static struct survey *survey_new(const struct admin_server *admin, struct call_queue *engine,
				 uint32_t timeout_s)
{
	struct survey *s = calloc(1, sizeof(*s));

	if (s == NULL)
		return NULL;
	s->admin = admin;
	s->engine = engine;
	s->timeout_s = timeout_s;
	s->lag_s[LAG_SYNC] = s->lag_s[LAG_ASYNC] = -1;
	arena_init(&s->arena, FRAME_ARENA_BYTES);
	return s;
}

bool dashboard_take_sample(const struct admin_server *admin, struct call_queue *engine,
			   uint32_t timeout_s, struct dashboard_sample *ret)
{
	struct survey *s = survey_new(admin, engine, timeout_s);
	const Adm__StatusReply *m = NULL;
	bool ok;

	if (s == NULL)
		return false;
	for (ok = collect(s, collect_site); ok && (m == NULL || !m->last);)
		ok = next_part(s, &m);
	ok = ok && finish_sample(s, ret);
	arena_fini(&s->arena);
	free(s);
	return ok;
}

static bool append_problems(json_t *list, const char *group, size_t count,
			    Adm__Problem *const *problems)
{
	for (size_t i = 0; i < count; i++)
		if (json_array_append_new(list, dashboard_problem_json(group, problems[i])) < 0)
			return false;
	return true;
}

json_t *dashboard_problem_json(const char *group, const Adm__Problem *problem)
{
	json_t *json = dashboard_message_json(&problem->base);

	if (json_object_set_new(json, "group", text_to_json(group)) == 0)
		return json;
	json_decref(json);
	return NULL;
}

bool dashboard_site_problems(const struct admin_server *admin, struct call_queue *engine,
			     uint32_t timeout_s, json_t *list)
{
	struct survey *s = survey_new(admin, engine, timeout_s);
	const Adm__StatusReply *m;
	bool ok;

	if (s == NULL)
		return false;
	do {
		ok = next_part(s, &m) && append_problems(list, "", m->n_problems, m->problems);
		for (size_t i = 0; ok && i < m->n_groups; i++)
			ok = append_problems(list, m->groups[i]->name, m->groups[i]->n_problems,
					     m->groups[i]->problems);
	} while (ok && !m->last);
	arena_fini(&s->arena);
	free(s);
	return ok;
}

char *dashboard_json(const struct admin_server *admin, struct call_queue *engine,
		     uint32_t timeout_s, const struct page_links *links)
{
	struct survey *s = survey_new(admin, engine, timeout_s);
	json_t *page = NULL;
	char *text = NULL;

	if (s == NULL)
		return NULL;
	s->links_source = links;
	if (collect(s, collect_site))
		page = json_pack("{so ss sf so}", "site", text_to_json(s->options.site), "version",
				 s->options.version, "time", (double)s->time.v / 1e9, "links",
				 links_to_json(&s->links));
	if (page != NULL &&
	    (admin_is_site(&s->options)
		     ? add_status(s, page) && add_io(s, page) && add_events(s, page) &&
			       json_object_set(page, "failover", s->failover) == 0
		     : add_witness(s, page)))
		text = json_dumps(page, JSON_COMPACT);
	json_decref(page);
	json_decref(s->failover);
	json_decref(s->store_indexes);
	arena_fini(&s->arena);
	free(s);
	return text;
}
