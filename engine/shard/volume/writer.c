/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The writer of an exclusive volume.
 *
 * The NBD server admits one client at a time, but a client that is cut off keeps its unanswered writes
 * and sends them again when it reconnects.  If another client was admitted meanwhile, they would
 * overwrite newer data.  So each change of the writer is recorded in a label of the volume
 * (proto/writer_label.h), and the new writer's handshake is answered only when that record is committed.
 * Every later primary therefore knows it, and refuses the replaced sessions for good.  A client that was
 * admitted before the volume became exclusive is recorded as soon as that happens.
 *
 * A promotion ends every connection, and a waiting client could then replace a healthy writer merely by
 * reconnecting faster.  The volume is therefore reserved for its writer for BDEV_RESERVATION_NS.  The same
 * applies when the writer loses its connection in a way that suggests that it will return.
 *
 * A primary before 0.6.0 admitted clients without recording them.  Each primary therefore stamps the label
 * with its epoch, and a label whose stamp has missed an epoch may not name the latest writer.  It still
 * refuses the sessions that it lists as replaced, but no others.
 */
#include "engine/shard/volume/writer.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "engine/base/err.h"
#include "engine/base/saturate.h"
#include "engine/base/seeded_bug.h"
#include "engine/shard/volume/fence_history.h"
#include "engine/shard/volume/io.h"
#include "engine/store/labels.h"
#include "proto/nbd.h"
#include "proto/record_extension.h"
#include "proto/writer_label.h"

#define STAMP_BYTES 48U
/* The labels of one volume, at most. */
#define CHANGE_BYTES \
	(2 * (LABEL_OVERHEAD_BYTES + sizeof(LABEL_WRITER_EPOCH)) + WRITER_LABEL_BYTES + STAMP_BYTES)

_Static_assert(CHANGE_BYTES <= RECORD_LABEL_BYTES_MAX, "a record holds the labels of one volume");

static const char *label_of(const struct volume *v, const char *key)
{
	const struct replica *r = v->export == NULL ? group_replica(v->g) : NULL;

	return r != NULL ? replica_label(r, &v->uuid, key) : NULL;
}

/* Whether every primary since the label was written has maintained it.  Version 0.6.0 writes no stamp. */
static bool is_maintained(const struct volume *v)
{
	const char *stamp = label_of(v, LABEL_WRITER_EPOCH);
	uint64_t epoch;

	if (stamp == NULL)
		return true;
	epoch = strtoull(stamp, NULL, 10);
	return epoch == v->g->open_epoch || epoch == v->g->io.writers.previous_epoch;
}

/* --- the reservation --- */

static void reserve(struct volume *v)
{
	v->writer.reserved = true;
	v->writer.reserved_at = clock_now(v->g->c->env->clock);
}

/* After a forced failover, the writer's attachment has failed and cannot return. */
static bool content_is_unchanged(const struct volume *v)
{
	const char *stamp = label_of(v, LABEL_WRITER_EPOCH);
	const char *generation = stamp != NULL ? strchr(stamp, ' ') : NULL;

	return generation == NULL || strtoull(generation, NULL, 10) ==
					     group_content_generation(v->g, group_replica(v->g));
}

void writer_start(struct group *g)
{
	struct epoch_entry epochs[2];
	uint32_t count = replica_epochs(group_replica(g), epochs, ARRAY_COUNT(epochs));

	g->io.writers = (struct group_writers){
		.due = true, .previous_epoch = count == 2 ? epochs[0].epoch.number : 0};
	LIST_FOR_EACH(n, &g->catalog.volumes) {
		struct volume *v = container_of(n, struct volume, link);

		v->writer = (struct volume_writer){0};
		if (count == 2 && writer_label_is_known(label_of(v, LABEL_WRITER)) &&
		    content_is_unchanged(v))
			reserve(v);
	}
}

static bool has_done_io(const struct volume_client *client)
{
	for (size_t i = 0; i < ARRAY_COUNT(client->done); i++)
		if (client->done[i].count != 0)
			return true;
	return false;
}

static bool has_writer(const struct volume *v)
{
	LIST_FOR_EACH(n, &v->clients)
		if (!container_of(n, struct volume_client, link)->read_only)
			return true;
	return false;
}

/* Only the helper knows whether the attachment has ended, and a direct client may leave after it. */
static bool has_outlived_helper(const struct volume_client *client)
{
	return client->path != NULL && strcmp(client->path, NBD_PATH_DIRECT) == 0 &&
	       !has_writer(client->volume);
}

/* While it looks for the primary, `attach` may open a connection and close it unused.  That is no detach. */
void writer_detach(const struct volume_client *client)
{
	struct volume *v = client->volume;
	bool revoked = !completion_armed(&client->revoked);

	if (!v->options.exclusive || v->export != NULL || client->read_only)
		return;
	v->g->io.writers.due |= !list_empty(&v->clients); /* one of several may be left */
	if (uuid_is_nil(&client->session.uuid) || client->epoch != v->g->open_epoch ||
	    !writer_label_names(label_of(v, LABEL_WRITER), &client->session.uuid))
		return;
	if (revoked ? client->revoked.rc == -ERR_CLOSED && !group_is_rolling_back(v->g)
		    : client->interrupted || client->attached_bytes != v->bytes)
		reserve(v); /* `attach` reconnects to learn a new size */
	else if (has_done_io(client) && !has_outlived_helper(client))
		v->writer.reserved = false;
}

/* The time for which the group is suspended does not count, because the writer may be refused then. */
static bool must_wait(const struct volume *v, const struct volume_session *session)
{
	const struct group *g = v->g;
	uint64_t since_ns = max_u64(v->writer.reserved_at.v, g->io.writers.suspended_at.v);

	return v->writer.reserved && v->options.exclusive && !has_writer(v) &&
	       clock_now(g->c->env->clock).v < since_ns + BDEV_RESERVATION_NS &&
	       !writer_label_names(label_of(v, LABEL_WRITER), &session->uuid) &&
	       !session->resumes && /* the label has not refused it, so it may be the writer */
	       !SEEDED_BUG(g->c->o.mutant, RULES_MUTANT_NO_RESERVATION);
}

/* --- admission --- */

int writer_check(const struct volume *v, const struct volume_session *session, char *message,
		 uint32_t message_bytes)
{
	const char *label = label_of(v, LABEL_WRITER);

	if (label == NULL)
		return 0;
	if (!writer_label_refuses(label, &session->uuid,
				  session->resumes && v->options.exclusive && is_maintained(v)) ||
	    SEEDED_BUG(v->g->c->o.mutant, RULES_MUTANT_KEEP_REPLACED))
		return must_wait(v, session) ? -ERR_AGAIN : 0;
	if (!group_is_current(v->g)) { /* a newer primary may have admitted this session */
		snprintf(message, message_bytes,
			 "cannot check the writer of %s/%s at this site: try again", v->g->name,
			 v->name);
		return -ERR_SUSPENDED;
	}
	snprintf(
		message, message_bytes,
		BDEV_FENCED
		"another client has opened the exclusive volume %s/%s; detach it and attach it again",
		v->g->name, v->name);
	return -ERR_PERMISSION;
}

/* As for any change of labels, we decide only while no other control record is in flight. */
bool writer_may_record(const struct group *g)
{
	return g->catalog.volumes_at.v == UINT64_MAX && g->eff.admit && group_is_current(g);
}

static void format_stamp(const struct group *g, char ret[STAMP_BYTES])
{
	snprintf(ret, STAMP_BYTES, "%" PRIu64 " %" PRIu64, g->open_epoch,
		 group_content_generation(g, group_replica(g)));
}

/* Without a value, only the stamp is renewed. */
static void put_labels(struct cursor *out, const struct volume *v, const char *value)
{
	char stamp[STAMP_BYTES];

	format_stamp(v->g, stamp);
	if (value != NULL)
		label_put(out, LABEL_SET,
			  &(struct label){OBJECT_VOLUME, v->uuid, LABEL_WRITER, value});
	label_put(out, LABEL_SET,
		  &(struct label){OBJECT_VOLUME, v->uuid, LABEL_WRITER_EPOCH, stamp});
	assert(cursor_ok(out));
}

int writer_append_labels(struct group *g, const uint8_t *labels, const struct cursor *out)
{
	uint8_t body[RECORD_BODY_BYTES_MAX];
	struct record_extension extension = {.labels = labels,
					     .label_bytes = (uint32_t)(out->at - labels)};
	struct lsn end;
	int rc = group_append_control(g, RECORD_LABEL, body,
				      record_extension_append(&extension, body, 0), &end);

	if (rc == 0)
		op_wake(&g->op);
	return rc;
}

static int record_admission(struct volume *v, const struct volume_session *session)
{
	char value[LABEL_VALUE_BYTES_MAX + 1];
	const char *old = label_of(v, LABEL_WRITER);
	uint8_t labels[RECORD_LABEL_BYTES_MAX];
	struct cursor out;
	bool changes;
	int rc;

	changes = writer_label_next(old, &session->uuid, v->options.exclusive, value);
	if (!changes && (!writer_label_is_known(old) || is_maintained(v)))
		return 0;
	if (!writer_may_record(v->g))
		return -ERR_AGAIN;
	cursor_init(&out, labels, sizeof(labels));
	put_labels(&out, v, changes ? value : NULL);
	rc = writer_append_labels(v->g, labels, &out);
	v->writer_changing = rc == 0;
	return rc < 0 ? rc : -ERR_AGAIN;
}

static int admit_exclusive(struct volume_client *client, char *message, uint32_t message_bytes)
{
	struct volume *v = client->volume;
	int rc;

	if (uuid_is_nil(&client->session.uuid) ||
	    !writer_label_names(label_of(v, LABEL_WRITER), &client->session.uuid))
		v->writer.reserved = false;
	if (v->writer_changing)
		return -ERR_AGAIN;
	rc = writer_check(v, &client->session, message, message_bytes);
	return rc == 0 ? record_admission(v, &client->session) : rc;
}

int writer_admit(struct volume_client *client, char *message, uint32_t message_bytes)
{
	struct volume *v = client->volume;
	int rc;

	if (v->export != NULL || client->read_only)
		return 0;
	rc = fence_history_admit(client, message, message_bytes);
	if (rc == 0)
		rc = admit_exclusive(client, message, message_bytes);
	if (rc == 0)
		fence_history_admitted(client);
	client->awaits_admission = rc == -ERR_AGAIN;
	v->g->io.writers.clients_wait |= client->awaits_admission;
	return rc;
}

/* --- labels that no admission waits for --- */

/* The session of the only admitted writer, or NULL.  A client in its handshake records itself. */
static const struct uuid *sole_writer(const struct volume *v)
{
	const struct uuid *found = NULL;

	LIST_FOR_EACH(n, &v->clients) {
		const struct volume_client *client = container_of(n, struct volume_client, link);

		if (client->read_only || !completion_armed(&client->revoked))
			continue;
		if (client->awaits_admission ||
		    (found != NULL && !uuid_equal(found, &client->session.uuid)))
			return NULL;
		found = &client->session.uuid;
	}
	return found;
}

/* Adds what the labels of the volume lack.  Returns true if that changes its writer. */
static bool put_update(struct cursor *out, const struct volume *v, const char *stamp)
{
	const struct uuid *writer = v->options.exclusive ? sole_writer(v) : NULL;
	const char *label = label_of(v, LABEL_WRITER), *old_stamp = label_of(v, LABEL_WRITER_EPOCH);
	char value[LABEL_VALUE_BYTES_MAX + 1];

	if (writer != NULL && writer_label_next(label, writer, true, value)) {
		put_labels(out, v, value);
		return true;
	} else if (writer_label_is_known(label) && is_maintained(v) &&
		   (old_stamp == NULL || strcmp(old_stamp, stamp) != 0)) {
		put_labels(out, v, NULL);
	}
	return false;
}

/* One record holds as many volumes as fit.  Its commit changes the catalog, which brings us back. */
static void update_labels(struct group *g)
{
	uint8_t labels[RECORD_LABEL_BYTES_MAX];
	struct volume *changed = NULL;
	char stamp[STAMP_BYTES];
	struct cursor out;

	format_stamp(g, stamp);
	cursor_init(&out, labels, sizeof(labels));
	LIST_FOR_EACH(n, &g->catalog.volumes) {
		struct volume *v = container_of(n, struct volume, link);

		if (changed != NULL || cursor_left(&out) < CHANGE_BYTES)
			break;
		if (!v->gone && put_update(&out, v, stamp))
			changed = v;
	}
	g->io.writers.checked_catalog = g->catalog.volumes_last;
	g->io.writers.due = out.at != labels && writer_append_labels(g, labels, &out) < 0;
	if (changed != NULL && !g->io.writers.due)
		changed->writer_changing = true;
}

static void wake_clients(struct group *g)
{
	g->io.writers.clients_wait = false;
	LIST_FOR_EACH(n, &g->catalog.volumes) {
		LIST_FOR_EACH(m, &container_of(n, struct volume, link)->clients) {
			struct volume_client *client = container_of(m, struct volume_client, link);

			if (client->awaits_admission && completion_armed(&client->revoked))
				op_wake(client->revoked.op);
		}
	}
}

void writer_progress(struct group *g)
{
	struct group_writers *w = &g->io.writers;

	if (w->clients_wait)
		wake_clients(g);
	if (g->open_phase != OPEN_DONE)
		return;
	if (g->suspension.suspended_since.v != 0)
		w->suspended_at = clock_now(g->c->env->clock);
	if ((w->due || w->checked_catalog.v != g->catalog.volumes_last.v) && writer_may_record(g) &&
	    !group_is_shut(g))
		update_labels(g);
}
