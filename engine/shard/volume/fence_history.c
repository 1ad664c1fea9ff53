/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Keeping a fenced attachment out after its fence has been lifted (rule R27).
 *
 * An attachment resends its unanswered writes when it reconnects.  It may have been cut off for the whole
 * of a fence, and the primary may have changed, so only replicated labels can tell whether that is safe.
 *
 * Each fence advances the group's serial, and a lifted one leaves its address behind (ops/fence_record.c).
 * Each volume records the serial of its last write, and for each session the last serial under which it had
 * access.  A session that was fenced after that may resume only if the volume was not written after that
 * either.  Its own writes do not count, because the record that notes a write also lists all connected
 * sessions.  That record precedes the write in the journal, so every later primary has it.
 *
 * A hold fences every client without a token for good.  Its end empties the volume's list, and such a client
 * may then resume only if it has been listed since.
 *
 * A group that has had no fence and no hold gets none of these labels.
 */
#include "engine/shard/volume/fence_history.h"

#include <stdio.h>

#include "engine/base/err.h"
#include "engine/base/saturate.h"
#include "engine/base/seeded_bug.h"
#include "engine/shard/volume/io.h"
#include "engine/shard/volume/writer.h"
#include "proto/fence_labels.h"
#include "proto/record_extension.h"

#define CHANGE_BYTES (LABEL_OVERHEAD_BYTES + sizeof(LABEL_SESSIONS) + LABEL_VALUE_BYTES_MAX)

static_assert(CHANGE_BYTES <= RECORD_LABEL_BYTES_MAX, "a record holds the label of one volume");

static const struct label_set *labels_of(const struct group *g)
{
	return replica_labels(group_replica(g));
}

static uint32_t serial_of(const struct volume *v)
{
	return v->g->io.fence_history.serial;
}

static void request_update(struct volume *v)
{
	v->fence_history.due = v->g->io.fence_history.due = true;
}

static bool has_access(const struct volume_client *client)
{
	return !client->read_only && !client->awaits_admission &&
	       completion_armed(&client->revoked);
}

/* The counters cover only this connection. */
static bool may_have_written(const struct volume_client *client)
{
	return client->session.resumes || client->done[VOLUME_WRITE].count != 0 ||
	       client->done[VOLUME_TRIM].count != 0 || client->done[VOLUME_ZERO].count != 0;
}

void fence_history_start(struct group *g)
{
	LIST_FOR_EACH(n, &g->catalog.volumes)
		container_of(n, struct volume, link)->fence_history =
			(struct volume_fence_history){0};
	fence_history_enforced(g);
}

/* A client that has written and stays connected may have taken over just before the fence. */
void fence_history_enforced(struct group *g)
{
	uint32_t serial = fence_serial_get(labels_of(g)).number;

	if (serial == g->io.fence_history.serial)
		return;
	g->io.fence_history.serial = serial;
	LIST_FOR_EACH(n, &g->catalog.volumes) {
		struct volume *v = container_of(n, struct volume, link);

		LIST_FOR_EACH(m, &v->clients) {
			const struct volume_client *c = container_of(m, struct volume_client, link);

			if (!has_access(c))
				continue;
			request_update(v);
			if (may_have_written(c))
				v->fence_history.written = serial;
		}
	}
}

bool fence_history_delays_write(const struct volume_client *client)
{
	struct volume *v = client->volume;
	struct fence_sessions committed;

	if (v->fence_history.journaled >= serial_of(v) || !completion_armed(&client->revoked))
		return false;
	fence_sessions_get(labels_of(v->g), &v->uuid, &committed);
	if (committed.written >= serial_of(v)) {
		v->fence_history.journaled = committed.written;
		return false;
	}
	v->fence_history.written = serial_of(v);
	request_update(v);
	return true;
}

/* --- the label of a volume --- */

/* Includes a write whose label has yet to be committed. */
static void get_sessions(const struct volume *v, struct fence_sessions *ret)
{
	fence_sessions_get(labels_of(v->g), &v->uuid, ret);
	ret->written = (uint32_t)max_u64(ret->written, v->fence_history.written);
}

static void list_session(struct fence_sessions *list, const struct volume_client *client)
{
	const struct uuid *session = &client->session.uuid;

	if (!uuid_is_nil(session))
		fence_sessions_add(list, (struct fence_session){fence_session_digest(session),
								serial_of(client->volume)});
}

/* A full list loses the sessions that have been absent for longest.  `admitted` may be NULL. */
static void put_sessions(struct cursor *out, const struct volume *v,
			 const struct volume_client *admitted)
{
	struct fence_sessions old, next;

	get_sessions(v, &old);
	next = (struct fence_sessions){.written = old.written, .was_held = old.was_held};
	if (admitted != NULL)
		list_session(&next, admitted);
	LIST_FOR_EACH(n, &v->clients)
		if (has_access(container_of(n, struct volume_client, link)))
			list_session(&next, container_of(n, struct volume_client, link));
	for (uint32_t i = 0; i < old.count; i++)
		fence_sessions_add(&next, old.of[i]);
	fence_sessions_put(out, &v->uuid, &next);
	assert(cursor_ok(out));
}

/* One record holds as many volumes as fit.  Its commit brings us back for the others. */
void fence_history_progress(struct group *g)
{
	const struct list_link *rest = NULL;
	uint8_t labels[RECORD_LABEL_BYTES_MAX];
	struct cursor out;

	if (!g->io.fence_history.due || !writer_may_record(g) || group_is_shut(g))
		return;
	cursor_init(&out, labels, sizeof(labels));
	LIST_FOR_EACH(n, &g->catalog.volumes) {
		const struct volume *v = container_of(n, struct volume, link);

		if (cursor_left(&out) < CHANGE_BYTES) {
			rest = n;
			break;
		}
		if (v->fence_history.due && !v->gone)
			put_sessions(&out, v, NULL);
	}
	if (out.at != labels && writer_append_labels(g, labels, &out) < 0)
		return;
	g->io.fence_history.due = rest != NULL;
	LIST_FOR_EACH(n, &g->catalog.volumes) {
		struct volume_fence_history *h =
			&container_of(n, struct volume, link)->fence_history;

		if (n == rest)
			break;
		h->journaled = (uint32_t)max_u64(h->journaled, h->written);
		h->due = false;
	}
}

/* --- admission --- */

static bool has_session(const struct volume_client *client)
{
	return !uuid_is_nil(&client->session.uuid) && group_replica(client->volume->g) != NULL;
}

static const struct fence_session *find_session(const struct volume_client *client,
						struct fence_sessions *ret_all)
{
	get_sessions(client->volume, ret_all);
	return fence_sessions_find(ret_all, fence_session_digest(&client->session.uuid));
}

static int record_admission(const struct volume_client *client)
{
	uint8_t labels[RECORD_LABEL_BYTES_MAX];
	struct cursor out;
	int rc;

	if (!writer_may_record(client->volume->g))
		return -ERR_AGAIN;
	cursor_init(&out, labels, sizeof(labels));
	put_sessions(&out, client->volume, client);
	rc = writer_append_labels(client->volume->g, labels, &out);
	return rc < 0 ? rc : -ERR_AGAIN;
}

static int refuse(const struct volume *v, const char *event, char *message, uint32_t message_bytes)
{
	if (!group_is_current(v->g)) { /* a newer primary may have admitted this session */
		snprintf(message, message_bytes,
			 "cannot check the fences of %s/%s at this site: try again", v->g->name,
			 v->name);
		return -ERR_SUSPENDED;
	}
	snprintf(message, message_bytes,
		 BDEV_FENCED
		 "another client has %s %s/%s since this one was fenced; " BDEV_REATTACH,
		 event, v->g->name, v->name);
	return -ERR_PERMISSION;
}

int fence_history_admit(struct volume_client *client, char *message, uint32_t message_bytes)
{
	struct volume *v = client->volume;
	const struct fence_session *listed;
	bool missed_hold, missed_fence;
	struct fence_sessions sessions;
	uint32_t seen;

	if (!has_session(client) || SEEDED_BUG(v->g->c->o.mutant, RULES_MUTANT_FORGET_FENCE))
		return 0;
	listed = find_session(client, &sessions);
	seen = listed != NULL ? listed->serial : 0;
	missed_hold = sessions.was_held && listed == NULL && client->token[0] == '\0';
	missed_fence =
		seen < serial_of(v) && seen < fence_lifted_serial(labels_of(v->g), client->peer);
	if (missed_hold && client->session.resumes)
		return refuse(v, "held", message, message_bytes);
	if (missed_fence && sessions.written > seen && (client->session.resumes || listed != NULL))
		return refuse(v, "written to", message, message_bytes);
	return missed_hold || missed_fence ? record_admission(client) : 0;
}

/* Any other session is listed only for the sake of a later fence, so it does not wait for that. */
void fence_history_admitted(const struct volume_client *client)
{
	struct volume *v = client->volume;
	const struct fence_session *listed;
	struct fence_sessions sessions;

	if (serial_of(v) == 0 || !has_session(client))
		return;
	listed = find_session(client, &sessions);
	if (listed == NULL || listed->serial < serial_of(v)) {
		request_update(v);
		op_wake(&v->g->op);
	}
}
