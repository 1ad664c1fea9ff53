/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/daemon/admin/command.c
 * Purpose.     What each request of the admin protocol does.
 * Failure.     The handlers in engine/shard/ops refuse bad arguments; the conductor says the rest.
 * Limits.      A change waits TIMEOUT_MS_MAX at most; a scrub or growth as long as the client asks.
 */
#include <stdio.h>
#include <string.h>

#include "proto/admin/codes.h"
#include "proto/admin/frame.h"
#include "engine/daemon/admin/protect.h"
#include "engine/daemon/admin/service_access.h"
#include "engine/daemon/admin/session.h"
#include "engine/daemon/admin/settings.h"
#include "engine/daemon/admin/shards.h"
#include "engine/daemon/admin/status.h"
#include "engine/base/assert.h"
#include "engine/base/err.h"
#include "engine/shard/ops/request_role.h"
#include "engine/shard/ops/snapshot_space.h"

#define TIMEOUT_MS_DEFAULT 30000u
#define TIMEOUT_MS_MAX 600000u
#define EVENTS_PER_PART 64u

/* Ask the primary, or wait: what else a person can do. */
static const char *change_hint(int rc)
{
	if (rc == -ERR_NOT_PRIMARY)
		return "Name the primary with --on; 'twinshore status' shows it.";
	if (rc == -ERR_TIMEOUT)
		return "The operation may still complete. Check 'twinshore status' before you retry.";
	if (rc == -ERR_NO_QUORUM)
		return "Check 'twinshore quorum status', and retry when the quorum is available.";
	if (rc == -ERR_FULL)
		return "Free some space, or raise the limit: 'twinshore store grow', or 'twinshore group set --quota'.";
	return "";
}

void answer_body(struct session *s, Adm__Response__BodyCase which, void *body, bool more)
{
	Adm__Response response = {PROTOBUF_C_MESSAGE_INIT(&adm__response__descriptor), .id = s->id,
				  .more = more, .body_case = which,
				  .done = body}; /* all bodies share one union */

	if (body != NULL) {
		session_answer(s, &response);
		return;
	}
	s->state = SESSION_IDLE;
	session_refuse(s, -ERR_NOMEM, "", "cannot build the response: out of memory");
}

void command_done(struct session *s)
{
	answer_body(s, ADM__RESPONSE__BODY_DONE, &(Adm__Done)ADM__DONE__INIT, false);
}

static void send_reply(struct reply *reply, Adm__Response__BodyCase which, ProtobufCMessage *body)
{
	answer_body(container_of(reply, struct session, reply), which, body, false);
}

bool command_refuse(struct session *s)
{
	const struct conductor_request *r = &s->change;

	session_refuse(s, r->done.rc, r->hint != NULL ? r->hint : change_hint(r->done.rc), "%s",
		       r->text[0] != '\0' ? r->text : err_text(r->done.rc));
	return false;
}

bool command_find_group(struct session *s, const char *group, struct group_status *ret)
{
	if (status_find(s->server, group, ret))
		return true;
	session_refuse(s, -ERR_NOT_FOUND, "Run 'twinshore group list' to list groups.",
		       "no group named %.80s", group);
	return false;
}

bool name_ok(struct session *s, const char *what, const char *name)
{
	return request_take_name(&s->change, what, name, s->change.name) || command_refuse(s);
}

/* P6: what is known, beside the refusal. */
static void refuse_loss(struct session *s, int rc)
{
	struct failover_loss *l = &role_args(&s->change)->loss;
	char *fence[SITES_MAX], *asked[LOSS_ASKED_MAX];
	Adm__Loss m = ADM__LOSS__INIT;

	m.bytes_known = l->bytes_known;
	m.bytes = l->bytes;
	m.at_least = l->least;
	m.seconds_known = l->seconds_known;
	m.seconds = l->seconds;
	m.newest_lsn = l->newest.v;
	m.newest_time_ns = l->newest_time.v;
	m.newer_at = l->newer_at;
	m.heard_lsn = l->heard.v;
	m.heard_time_ns = l->heard_time.v;
	for (uint32_t i = 0; i < l->fence_count; i++)
		fence[m.n_fence++] = l->fence[i];
	m.fence = fence;
	m.heard_final = l->heard_final;
	for (uint32_t i = 0; i < l->asked_count; i++)
		asked[m.n_asked++] = l->asked[i];
	m.asked = asked;
	session_refuse_loss(
		s, rc,
		"If the former primary returns, it keeps the discarded writes in a branch "
		"snapshot.",
		s->change.text, &m);
}

void command_changed(struct session *s)
{
	struct conductor_request *r = &s->change;

	s->state = SESSION_IDLE;
	s->reply.send = send_reply;
	s->unchanged = r->done.rc == 0 && r->unchanged;
	if (r->done.rc == -ERR_REFUSED && r->kind == REQUEST_FAILOVER && role_args(r)->loss.stated)
		refuse_loss(s, r->done.rc);
	else if (r->done.rc != 0)
		command_refuse(s);
	else if (r->replies_with_object)
		object_answer(s);
	else if (r->kind->reply != NULL)
		r->kind->reply(r, &s->reply);
	else
		command_done(s);
}

bool command_status_next(struct session *s)
{
	char last[NAME_BYTES_MAX + 1];
	Adm__StatusReply *part;
	struct arena arena;
	struct event e;

	while (s->repeat && s->last[0] == '\0' && admin_event_after(s->server, s->since, &e))
		s->since = e.seq;
	arena_init(&arena, FRAME_ARENA_BYTES);
	memcpy(last, s->last, sizeof(last));
	part = status_part(&arena, s->server, s->only, last, s->last);
	if (part != NULL)
		codes_fill(part);
	if (part != NULL && part->last) {
		s->last[0] = '\0';
		s->between = true;
		if (!s->repeat)
			s->state = SESSION_IDLE;
	}
	answer_body(s, ADM__RESPONSE__BODY_STATUS, part, s->state != SESSION_IDLE);
	arena_fini(&arena);
	return true;
}

static Adm__Event *event_message(struct arena *a, const struct event *e)
{
	Adm__Event *m = arena_message(a, &adm__event__descriptor);

	if (m == NULL)
		return NULL;
	m->seq = e->seq;
	m->time_ns = e->time.v;
	m->kind = arena_text(a, event_kind_word(e->kind));
	m->group = arena_text(a, e->group);
	m->site = arena_text(a, e->site);
	m->from = arena_text(a, e->from);
	m->to = arena_text(a, e->to);
	m->reason = arena_text(a, e->reason);
	m->bytes = e->bytes;
	m->seconds = e->seconds;
	return a->failed ? NULL : m;
}

/* How many events were put into m, or -ERR_NOMEM. */
static int events_collect(struct session *s, struct arena *a, Adm__EventsReply *m)
{
	struct event e;

	m->events = arena_take(a, EVENTS_PER_PART * sizeof(Adm__Event *));
	if (m->events == NULL)
		return -ERR_NOMEM;
	while (m->n_events < EVENTS_PER_PART && admin_event_after(s->server, s->since, &e)) {
		m->events[m->n_events] = event_message(a, &e);
		if (m->events[m->n_events] == NULL)
			return -ERR_NOMEM;
		m->n_events++;
		s->since = e.seq;
	}
	return (int)m->n_events;
}

bool command_events_next(struct session *s)
{
	Adm__EventsReply reply = ADM__EVENTS_REPLY__INIT;
	struct arena arena;
	struct event e;
	int n;

	arena_init(&arena, FRAME_ARENA_BYTES);
	n = events_collect(s, &arena, &reply);
	if (n == 0 && s->repeat) {
		arena_fini(&arena);
		return false;
	}
	if (!s->repeat && !admin_event_after(s->server, s->since, &e))
		s->state = SESSION_IDLE;
	answer_body(s, ADM__RESPONSE__BODY_EVENTS, n < 0 ? NULL : &reply, s->state != SESSION_IDLE);
	arena_fini(&arena);
	return true;
}

static void measure_snapshots(const struct admin_server *shard, void *unused)
{
	snapshot_space_want(shard->o.conductor, true);
}

void serve_status(struct session *s, const Adm__StatusRequest *m, uint32_t timeout_ms)
{
	struct group_status g;

	if (m->group[0] != '\0' && !command_find_group(s, m->group, &g))
		return;
	if (m->measure_snapshots)
		admin_visit_all(s->server, measure_snapshots, NULL);
	snprintf(s->only, sizeof(s->only), "%s", m->group);
	s->last[0] = '\0';
	s->repeat = m->watch;
	s->between = false;
	s->since = 0;
	s->state = SESSION_STATUS;
}

/* Numbers restart if the event file is lost: who goes on from one that is not reached yet has missed all there are. */
void serve_events(struct session *s, const Adm__EventsRequest *m, uint32_t timeout_ms)
{
	struct event e;
	bool is_known = m->since != 0 && admin_event_after(s->server, m->since - 1, &e);

	s->since = is_known ? m->since : 0;
	s->repeat = m->follow;
	s->state = SESSION_EVENTS;
}

void serve_explain(struct session *s, const Adm__ExplainRequest *m, uint32_t timeout_ms)
{
	struct group_status g;
	struct arena arena;

	if (!command_find_group(s, m->group, &g))
		return;
	arena_init(&arena, FRAME_ARENA_BYTES);
	answer_body(s, ADM__RESPONSE__BODY_EXPLAIN, explain_group(&arena, s->server, &g), false);
	arena_fini(&arena);
}

void serve_quorum(struct session *s, const Adm__QuorumRequest *m, uint32_t timeout_ms)
{
	Adm__QuorumReply reply = ADM__QUORUM_REPLY__INIT;
	struct arena arena;

	arena_init(&arena, FRAME_ARENA_BYTES);
	reply.quorum = status_quorum(&arena, s->server);
	answer_body(s, ADM__RESPONSE__BODY_QUORUM, reply.quorum != NULL ? &reply : NULL, false);
	arena_fini(&arena);
}

void serve_ping(struct session *s, const Adm__Ping *m, uint32_t timeout_ms)
{
	command_done(s);
}

void serve_other(struct session *s, const Adm__Other *m, uint32_t timeout_ms)
{
	session_refuse(s, -ERR_UNSUPPORTED, "", "%.80s is not available in this version", m->name);
}

void serve_snapshot_export(struct session *s, const Adm__SnapshotExport *m, uint32_t timeout_ms)
{
	carry_export(s, m);
}

void serve_snapshot_import(struct session *s, const Adm__SnapshotImport *m, uint32_t timeout_ms)
{
	carry_import(s, m);
}

static struct conductor_request *change_new(struct session *s)
{
	struct conductor_request *r = memset(&s->change, 0, sizeof(s->change));

	r->c = s->server->o.conductor;
	r->group_uuid = s->forward.group;
	r->caller = s->access.principal;
	r->excluded = s->access.excluded;
	memcpy(r->peer, s->access.peer, sizeof(r->peer));
	if (s->access.door != REMOTE_DOOR)
		snprintf(r->caller.name, sizeof(r->caller.name), "%.63s", s->access.peer);
	return r;
}

static void change_submit(struct session *s, const Adm__Request *m, bool accepted)
{
	const char *group = admin_command_group(admin_command_find(m), m);
	struct conductor_request *r = &s->change;

	if (!accepted || (!(group[0] == '\0' && r->kind->site_wide) &&
			  !request_take_name(r, "group", group, r->group))) {
		command_refuse(s);
		return;
	}
	r->deadline_ms = m->timeout_ms == 0 ? TIMEOUT_MS_DEFAULT : m->timeout_ms;
	if (r->deadline_ms > TIMEOUT_MS_MAX && !r->kind->local)
		r->deadline_ms = TIMEOUT_MS_MAX;
	r->from_client = true;
	r->spares_recent = m->spare_recent;
	r->cluster_keep_deleted_s = settings_keep_deleted_s(s->server);
	snprintf(r->standby_token, sizeof(r->standby_token), "%s", m->standby_token);
	s->state = SESSION_CHANGE;
	completion_arm(&r->done, &s->channel.op, SESSION_WAIT_REQUEST);
	conductor_submit(r->c, r);
}

void command_run(struct session *s, const Adm__Request *m)
{
	if (!access_admit(s, m))
		return;
	s->access.excluded = service_access_excludes(s, m);
	if (!forward_request(s, m))
		command_dispatch(s, m);
}

void command_dispatch(struct session *s, const Adm__Request *m)
{
	switch (m->command_case) {
#define SESSION(handler, message) handler(s, message, m->timeout_ms)
#define CHANGE(handler, message) change_submit(s, m, handler(change_new(s), message))
#define ADMIN_COMMAND(CASE, field, type, kind, handler, ...) \
	case ADM__REQUEST__COMMAND_##CASE:                   \
		kind(handler, m->field);                     \
		return;
#include "proto/admin_commands.h"
#undef ADMIN_COMMAND
	case ADM__REQUEST__COMMAND__NOT_SET:
	case _ADM__REQUEST__COMMAND__CASE_IS_INT_SIZE:
	default:
		UNREACHABLE("access_admit refuses unknown commands");
	}
}
