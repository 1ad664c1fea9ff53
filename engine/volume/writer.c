/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The writer of an exclusive volume.
 *
 * The NBD server admits one client at a time, but a client that is cut off keeps its unanswered writes
 * and sends them again when it reconnects.  If another client was admitted meanwhile, they would
 * overwrite newer data.  So each change of the writer is recorded in a label of the volume
 * (proto/writer_label.h), and the new writer's handshake is answered only when that record is committed.
 * Every later primary therefore knows it, and refuses the replaced sessions for good.
 */
#include "engine/volume/writer.h"

#include <stdio.h>
#include <string.h>

#include "engine/base/err.h"
#include "engine/base/seeded_bug.h"
#include "engine/store/labels.h"
#include "engine/volume/group_io.h"
#include "proto/record_extension.h"
#include "proto/repl.h"
#include "proto/writer_label.h"

static const char *label_of(const struct volume *v)
{
	const struct replica *r = v->export == NULL ? group_replica(v->g) : NULL;

	return r != NULL ? replica_label(r, &v->uuid, LABEL_WRITER) : NULL;
}

int writer_check(const struct volume *v, const struct volume_session *session, char *message,
		 uint32_t message_bytes)
{
	if (!writer_label_refuses(label_of(v), &session->uuid,
				  session->resumes && v->options.exclusive) ||
	    SEEDED_BUG(v->g->c->o.mutant, RULES_MUTANT_KEEP_REPLACED))
		return 0;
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

/*
 * An older primary would admit writers without recording them, and a later one would then refuse them.
 * A site that has not connected yet may be too old to replicate a group's first label.
 */
static bool sites_are_upgraded(const struct group *g)
{
	const struct conductor *c = g->c;
	const struct replica *r = group_replica(g);
	bool reads_labels = replica_labels(r)->count > 0 || replica_checksum(r) == CHECKSUM_XXH3;

	for (const struct peer_site *p = c->peers; p < c->peers + c->peer_count; p++)
		if (vg_site_index(&g->view, p->site) >= 0 &&
		    (p->features != 0 ? (p->features & REPL_FEATURE_WRITER) == 0 : !reads_labels))
			return false;
	return true;
}

static int append_label(struct volume *v, const char *value)
{
	uint8_t labels[RECORD_LABEL_BYTES_MAX], body[RECORD_BODY_BYTES_MAX];
	struct record_extension extension = {.labels = labels};
	struct cursor out;
	struct lsn end;

	cursor_init(&out, labels, sizeof(labels));
	label_put(&out, LABEL_SET, &(struct label){OBJECT_VOLUME, v->uuid, LABEL_WRITER, value});
	assert(cursor_ok(&out));
	extension.label_bytes = (uint32_t)(out.at - labels);
	return group_append_control(v->g, RECORD_LABEL, body,
				    record_extension_append(&extension, body, 0), &end);
}

/* As for any change of labels, we decide only while no other control record is in flight. */
static int record_writer(struct volume *v, const struct volume_session *session)
{
	char value[LABEL_VALUE_BYTES_MAX + 1];
	const char *old = label_of(v);
	struct group *g = v->g;
	int rc;

	if (!writer_label_next(old, &session->uuid, v->options.exclusive, value) ||
	    (old == NULL && !sites_are_upgraded(g)))
		return 0;
	if (g->catalog.volumes_at.v != UINT64_MAX || !g->eff.admit || !group_is_current(g))
		return -ERR_AGAIN;
	rc = append_label(v, value);
	if (rc < 0)
		return rc;
	v->writer_changing = true;
	op_wake(&g->op);
	return -ERR_AGAIN;
}

int writer_admit(struct volume_client *client, char *message, uint32_t message_bytes)
{
	struct volume *v = client->volume;
	int rc = -ERR_AGAIN;

	if (v->export != NULL || client->read_only)
		return 0;
	if (!v->writer_changing) {
		rc = writer_check(v, &client->session, message, message_bytes);
		if (rc == 0)
			rc = record_writer(v, &client->session);
	}
	client->awaits_admission = rc == -ERR_AGAIN;
	v->g->io.fence.writers_wait |= client->awaits_admission;
	return rc;
}

void writer_progress(struct group *g)
{
	if (!g->io.fence.writers_wait)
		return;
	g->io.fence.writers_wait = false;
	LIST_FOR_EACH(n, &g->catalog.volumes) {
		LIST_FOR_EACH(m, &container_of(n, struct volume, link)->clients) {
			struct volume_client *client = container_of(m, struct volume_client, link);

			if (client->awaits_admission && completion_armed(&client->revoked))
				op_wake(client->revoked.op);
		}
	}
}
