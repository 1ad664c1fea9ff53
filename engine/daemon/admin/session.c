/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/daemon/admin/session.c
 * Purpose.     The life of one client of the admin protocol: hello, requests one by one, streams.
 * Invariants.  S1  At most one request is being answered; the next is not looked at before.
 *              S2  The session is freed only when nothing of it is in flight, the conductor's too.
 * States.      HELLO -> IDLE                       [versions overlap; else CLOSE after the refusal]
 *              IDLE -> CHANGE | STATUS | EVENTS | SNAPSHOTS | MEMBERS | ARCHIVE   [a request that takes longer]
 *              these -> IDLE                       [answered]
 *              any -> CLOSE                        [end, failure, deadline, protocol broken, stop]
 * Ownership.   Owns its channel; the conductor borrows `change` until it fires.
 * Failure.     Whatever a client does costs only its own connection.
 * Limits.      One frame in, one frame out; HELLO_NS, SESSION_IDLE_NS, SEND_NS.
 */
#include "engine/daemon/admin/session.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "proto/admin/frame.h"
#include "engine/daemon/admin/shards.h"
#include "engine/daemon/admin/startup.h"
#include "engine/base/assert.h"
#include "engine/base/err.h"

#define HELLO_NS (10 * SEC_NS)
#define SEND_NS (30 * SEC_NS)
#define WATCH_NS SEC_NS

static void session_step(struct op *op);

int session_new(struct admin_server *server, struct net_conn *net, uint32_t door)
{
	struct session *s = calloc(1, sizeof(*s));

	if (s == NULL) {
		net_close(&net);
		return -ERR_NOMEM;
	}
	s->server = server;
	channel_start(&s->channel, server->env, net, FRAME_HEAD_BYTES + FRAME_BYTES_MAX,
		      session_step);
	channel_deadline(&s->channel, HELLO_NS);
	list_link_init(&s->link);
	list_push_back(&server->sessions, &s->link);
	server->session_count++;
	access_open(s, door);
	return 0;
}

void session_free(struct session *s)
{
	assert(s->channel.op.waits == 0); /* S2 */
	audit_end(s, "interrupted");
	access_close(s);
	look_free(s);
	list_remove(&s->link);
	s->server->session_count--;
	op_wake(&s->server->op); /* there is room for another, or the last is gone */
	channel_fini(&s->channel);
	free(s);
}

void session_abandon(struct session *s)
{
	look_abandon(s);
	free(s->forward.part);
	carry_abandon(s);
	list_remove(&s->link);
	channel_abandon(&s->channel);
	free(s);
}

/* Start sending one frame; the deadline is for the client to take it. */
static void session_send(struct session *s, const ProtobufCMessage *message, bool is_transfer)
{
	if (channel_send(&s->channel, message, is_transfer) < 0)
		s->state = SESSION_CLOSE;
	else
		channel_deadline(&s->channel, SEND_NS);
}

void session_answer(struct session *s, const Adm__Response *response)
{
	Adm__Response copy = *response;

	copy.unchanged |= s->unchanged;
	s->unchanged = false;
	audit_response(s, response);
	if (!response->more)
		s->server->admin_requests++;
	session_send(s, &copy.base,
		     response->more && response->body_case == ADM__RESPONSE__BODY_ARCHIVE_PART);
}

static uint32_t error_exit_code(int rc)
{
	if (rc == -ERR_NOT_FOUND)
		return 4;
	if (rc == -ERR_TIMEOUT)
		return 5;
	return rc == -ERR_REFUSED ? 3 : 1;
}

void session_refuse(struct session *s, int rc, const char *hint, const char *fmt, ...)
{
	char text[REQUEST_TEXT_BYTES];
	va_list ap;

	va_start(ap, fmt);
	vsnprintf(text, sizeof(text), fmt, ap);
	va_end(ap);
	session_refuse_loss(s, rc, hint, text, NULL);
}

void session_refuse_loss(struct session *s, int rc, const char *hint, char *text, Adm__Loss *loss)
{
	Adm__Response response = ADM__RESPONSE__INIT;
	Adm__Error error = ADM__ERROR__INIT;
	char code[64], advice[256], uuid[UUID_TEXT_BYTES];

	assert(rc < 0);
	error.loss = loss;
	snprintf(code, sizeof(code), "%s", err_admin_code(rc));
	snprintf(advice, sizeof(advice), "%s", hint);
	error.code = code;
	error.message = text;
	error.hint = advice;
	if (hint == s->change.hint && s->change.remedies != NULL)
		error.remedies = (char *)s->change.remedies;
	error.exit_code = error_exit_code(rc);
	access_redirect(s, rc, &error, uuid);
	if (error.no_group && error.primary[0] != '\0' && strstr(text, s->access.group) != NULL)
		snprintf(advice, sizeof(advice), "This site has no replica of it. Repeat the command with --on %s.",
			 error.primary);
	response.id = s->id;
	response.body_case = ADM__RESPONSE__BODY_ERROR;
	response.error = &error;
	session_answer(s, &response);
}

/* The next frame as a message in `arena`; 0, -ERR_AGAIN (incomplete or held), -ERR_PROTOCOL. */
static int session_take(struct session *s, struct arena *arena,
			const ProtobufCMessageDescriptor *type, ProtobufCMessage **ret_message)
{
	uint32_t bytes;
	int rc = frame_find(channel_data(&s->channel), channel_bytes(&s->channel), &bytes);

	if (rc == -ERR_AGAIN && channel_bytes(&s->channel) >= s->channel.in_max)
		return -ERR_PROTOCOL;
	if (rc < 0)
		return rc;
	rc = frame_decode(arena, type, channel_data(&s->channel) + FRAME_HEAD_BYTES, bytes,
			  ret_message);
	if (rc == 0 && s->state == SESSION_IDLE && !s->channel.ended &&
	    startup_holds(s, (Adm__Request *)(void *)*ret_message))
		return -ERR_AGAIN;
	channel_consume(&s->channel, FRAME_HEAD_BYTES + bytes);
	return rc;
}

static void session_send_hello_with_sites(struct session *s, Adm__Hello *answer)
{
	struct shard_directory *d = s->server->o.shards;
	Adm__SiteAddress sites[CLUSTER_SITES_MAX], *pointers[CLUSTER_SITES_MAX];
	struct site_endpoints list[CLUSTER_SITES_MAX];
	uint32_t count = d != NULL ? d->endpoints(d, "", list, CLUSTER_SITES_MAX) : 0;

	answer->sites = pointers;
	for (size_t i = 0; i < count; i++) {
		adm__site_address__init(&sites[i]);
		sites[i].name = list[i].name;
		sites[i].admin = list[i].admin;
		sites[i].nbd = list[i].nbd;
		sites[i].version = i == 0 ? (char *)s->server->o.version : list[i].version;
		pointers[answer->n_sites++] = &sites[i];
	}
	session_send(s, &answer->base, false);
}

static void session_hello(struct session *s, const Adm__Hello *hello)
{
	Adm__Hello answer = ADM__HELLO__INIT;
	Adm__Error refusal = ADM__ERROR__INIT;
	char program[64], text[256],
		code[] = "version", hint[] = "Install the same version of twinshore as the daemon.";

	snprintf(program, sizeof(program), "%s %s", s->server->o.program, s->server->o.version);
	answer.version_min = ADMIN_VERSION_MIN;
	answer.version_max = ADMIN_VERSION_MAX;
	answer.program = program;
	answer.site = (char *)s->server->o.site;
	s->state = SESSION_IDLE;
	if (frame_version(hello->version_min, hello->version_max) == 0) {
		snprintf(text, sizeof(text),
			 "%s speaks versions %u to %u of the admin protocol, but the client "
			 "speaks %u to %u",
			 program, ADMIN_VERSION_MIN, ADMIN_VERSION_MAX, hello->version_min,
			 hello->version_max);
		refusal.code = code;
		refusal.message = text;
		refusal.hint = hint;
		refusal.exit_code = 1;
		answer.refusal = &refusal;
		s->closing = true;
	} else if (!access_identify(s, &refusal, text, sizeof(text))) {
		answer.refusal = &refusal;
		s->closing = true;
	} else if ((hello->features & ADMIN_FEATURE_SITES) != 0) {
		session_send_hello_with_sites(s, &answer);
		return;
	}
	session_send(s, &answer.base, false);
}

/* Look for a Hello or a Request; false: wait. */
static bool session_read(struct session *s)
{
	bool is_hello = s->state == SESSION_HELLO;
	ProtobufCMessage *message;
	struct arena arena;
	int rc;

	if (access_delay(s))
		return false;
	arena_init(&arena, FRAME_ARENA_BYTES);
	carry_lend(s, &arena);
	rc = session_take(s, &arena, is_hello ? &adm__hello__descriptor : &adm__request__descriptor,
			  &message);
	if (rc == 0 && is_hello) {
		session_hello(s, (const Adm__Hello *)(const void *)message);
	} else if (rc == 0) {
		s->id = ((const Adm__Request *)(const void *)message)->id;
		command_run(s, (const Adm__Request *)(const void *)message);
	} else if (rc != -ERR_AGAIN || s->channel.ended) {
		s->state = SESSION_CLOSE;
		rc = 0;
	}
	arena_fini(&arena);
	return rc == 0;
}

/* A client that is gone, too slow or told to go. */
static bool session_is_over(const struct session *s)
{
	const struct channel *c = &s->channel;

	if (c->broken || s->server->stopping)
		return true;
	if (c->late && !s->access.delayed && s->held_since.v == 0)
		return channel_sending(c) || s->state == SESSION_HELLO || s->state == SESSION_IDLE;
	if (c->ended && (s->state == SESSION_STATUS || s->state == SESSION_EVENTS ||
			 s->state == SESSION_SNAPSHOTS || s->state == SESSION_MEMBERS ||
			 s->state == SESSION_ARCHIVE))
		return true;
	return s->closing && !channel_sending(c);
}

/* Is there news for a stream?  Ticks of --watch come from the deadline. */
static bool session_stream(struct session *s)
{
	struct event e;

	if (s->state == SESSION_EVENTS) {
		if (command_events_next(s))
			return true;
		channel_deadline(&s->channel, 0);
		return false;
	}
	if (!s->between)
		return command_status_next(s);
	if (s->channel.deadline.v == 0)
		channel_deadline(&s->channel, WATCH_NS);
	if (s->channel.late || admin_event_after(s->server, s->since, &e)) {
		s->between = false;
		return command_status_next(s);
	}
	return false;
}

static void session_step(struct op *op)
{
	struct session *s =
		container_of(container_of(op, struct channel, op), struct session, channel);
	bool was_sending = channel_sending(&s->channel);

	channel_events(&s->channel);
	if (was_sending && !channel_sending(&s->channel))
		channel_deadline(&s->channel, 0); /* each state sets its own */
	access_recheck(s);
	if (s->state != SESSION_CLOSE && session_is_over(s) && s->state != SESSION_CHANGE)
		s->state = SESSION_CLOSE;
	while (s->state != SESSION_CLOSE && !channel_sending(&s->channel)) {
		if (s->forward.waiting != 0) {
			if (!forward_next(s))
				break; /* wait: a shard */
		} else if (s->state == SESSION_CHANGE) {
			if ((op->waits & SESSION_WAIT_REQUEST) != 0)
				break; /* wait: the conductor */
			command_changed(s);
		} else if (s->state == SESSION_STATUS || s->state == SESSION_EVENTS) {
			if (!session_stream(s))
				break; /* wait: an event or a tick */
		} else if (s->state == SESSION_SNAPSHOTS) {
			if (!look_next(s))
				break; /* wait: the store */
		} else if (s->state == SESSION_MEMBERS) {
			if (!members_next(s))
				break; /* wait: the quorum */
		} else if (s->state == SESSION_ARCHIVE) {
			if (!carry_next(s))
				break; /* wait: a part */
		} else {
			if (s->state == SESSION_IDLE && s->channel.deadline.v == 0)
				channel_deadline(&s->channel, SESSION_IDLE_NS);
			if (!session_read(s))
				break; /* wait: a whole frame */
		}
	}
	if (s->state != SESSION_CLOSE) {
		channel_wait(&s->channel);
		return; /* wait: bytes, room, deadline, conductor, events */
	}
	members_end(s);
	look_cancel(s);
	carry_cancel(s);
	channel_shut(&s->channel);
	if (op->waits == 0 && forward_close(s) && carry_close(s))
		session_free(s); /* last: s is gone */
				 /* else wait: what is in flight */
}
