/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/daemon/admin/carry.c
 * Purpose.     Archives of snapshots between a client and engine/shard/archive: parts out, parts in.
 * Invariants.  CA1 One part is in memory for the client, one is being made: a slow client holds nothing else up.
 *              CA2 An import belongs to its connection: when that ends before the last part, nothing of it stays,
 *                  unless it is resumable (engine/shard/archive/archive_resume.c).
 * States.      export: ARCHIVE until the last part is sent.  import: ARCHIVE while a part is taken, IDLE between.
 * Ownership.   The session's; a part that came is copied, because its message goes at once.
 * Failure.     Told in the words of engine/shard/archive; an import is then over, whatever else comes.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "proto/admin/frame.h"
#include "engine/daemon/admin/session.h"
#include "engine/shard/archive/archive_read.h"
#include "engine/shard/archive/archive_resume.h"
#include "engine/shard/archive/archive_write.h"
#include "engine/base/assert.h"
#include "engine/base/err.h"
#include "engine/base/size.h"

#define BACKUP_SEND_NS (1800 * SEC_NS) /* the client may be throttled, or retrying an upload */

struct carry {
	struct archive_write *write; /* an export */
	struct archive_read *read;   /* an import */
	struct completion done;
	uint8_t *data; /* what is being taken in */
	bool last, for_backup;
};

static struct carry *carry_new(struct session *s)
{
	if (s->carry == NULL)
		s->carry = calloc(1, sizeof(*s->carry));
	if (s->carry == NULL)
		session_refuse(s, -ERR_NOMEM, "", "cannot process the archive: out of memory");
	return s->carry;
}

static void carry_free(struct session *s)
{
	free(s->carry->data);
	free(s->carry);
	s->carry = NULL;
}

void carry_cancel(struct session *s)
{
	if (s->carry != NULL && s->carry->read != NULL)
		archive_read_cancel(s->carry->read);
}

bool carry_close(struct session *s)
{
	struct carry *c = s->carry;

	if (c == NULL)
		return true;
	archive_write_close(&c->write);
	if (c->read != NULL) {
		completion_arm(&c->done, &s->channel.op, SESSION_WAIT_REQUEST);
		archive_read_close(&c->read, &c->done);
		return false; /* wait: what had come goes */
	}
	carry_free(s);
	return true;
}

void carry_abandon(struct session *s)
{
	if (s->carry == NULL)
		return;
	archive_write_abandon(&s->carry->write);
	archive_read_abandon(&s->carry->read);
	carry_free(s);
}

/* --- out --- */

static void export_next(struct session *s)
{
	completion_arm(&s->carry->done, &s->channel.op, SESSION_WAIT_REQUEST);
	archive_write_next(s->carry->write, &s->carry->done);
}

void carry_export(struct session *s, const Adm__SnapshotExport *m)
{
	struct archive_write_spec spec = {0};
	char text[ARCHIVE_TEXT_BYTES];
	int rc;

	if (!name_is_valid(m->group) || !name_is_valid(m->name) ||
	    (m->since[0] != '\0' && !name_is_valid(m->since))) {
		session_refuse(s, -ERR_INVALID, "", "invalid group or snapshot name");
		return;
	}
	if (s->carry != NULL && s->carry->read != NULL) {
		session_refuse(s, -ERR_BUSY, "",
			       "cannot export: an import is in progress on this connection");
		return;
	}
	if (carry_new(s) == NULL)
		return;
	spec.for_backup = s->carry->for_backup = m->for_backup;
	spec.placeholders = m->placeholders;
	spec.finish_within_s = m->finish_within_s;
	memcpy(spec.group, m->group, strlen(m->group));
	memcpy(spec.name, m->name, strlen(m->name));
	memcpy(spec.since, m->since, strlen(m->since));
	rc = archive_write_open(s->server->env, s->server->o.conductor, &spec, text,
				&s->carry->write);
	if (rc < 0) {
		carry_free(s);
		session_refuse(s, rc, "Run 'twinshore snapshot list GROUP' to list snapshots.",
			       "%s", text);
		return;
	}
	s->state = SESSION_ARCHIVE;
	export_next(s);
}

static void export_send(struct session *s)
{
	struct archive_write *w = s->carry->write;
	Adm__Response response = ADM__RESPONSE__INIT;
	Adm__ArchivePart part = ADM__ARCHIVE_PART__INIT;
	char digest[32] = "";
	uint32_t bytes;
	bool last;

	/* protobuf-c does not write to what it sends */
	part.data.data = (uint8_t *)(uintptr_t)archive_write_part(w, &bytes, &last);
	part.data.len = bytes;
	part.last = last;
	archive_write_progress(w, &part.done, &part.total);
	part.unreadable_bytes = archive_write_unreadable_bytes(w);
	part.group_is_readable = archive_write_group_is_readable(w);
	if (last)
		snprintf(digest, sizeof(digest), "%016llx",
			 (unsigned long long)archive_write_digest(w));
	part.digest = digest;
	response.id = s->id;
	response.more = !last;
	response.body_case = ADM__RESPONSE__BODY_ARCHIVE_PART;
	response.archive_part = &part;
	session_answer(s, &response);
	if (s->state == SESSION_CLOSE)
		return;
	if (s->carry->for_backup)
		channel_deadline(&s->channel, BACKUP_SEND_NS);
	if (!last) {
		export_next(s); /* made while this one is on its way: CA1 */
		return;
	}
	s->state = SESSION_IDLE;
	(void)carry_close(s);
}

static bool export_ended(struct session *s)
{
	char text[ARCHIVE_TEXT_BYTES];
	int rc = s->carry->done.rc;

	if (rc == 0) {
		export_send(s);
		return true;
	}
	snprintf(text, sizeof(text), "%s", archive_write_text(s->carry->write));
	s->state = SESSION_IDLE;
	(void)carry_close(s);
	session_refuse(s, rc, "", "%s", text);
	return true;
}

/* --- in --- */

/* Fresh memory for each part would cost more in page faults than the rest of the import. */
void carry_lend(struct session *s, struct arena *arena)
{
	arena->spare = s->carry != NULL ? s->carry->data : s->forward.part;
	arena->spare_bytes = FRAME_BYTES_MAX;
}

static void import_abandon(struct session *s, const char *name)
{
	const struct admin_server_opts *o = &s->server->o;
	struct interrupted_import kept;

	if (!archive_resume_find(o->conductor, o->store, &kept)) {
		session_refuse(s, -ERR_NOT_FOUND, "", "this site has no interrupted restore of %s",
			       name_is_valid(name) ? name : "that name");
	} else if (strcmp(kept.name, name) != 0) {
		session_refuse(s, -ERR_NOT_FOUND, "", "the interrupted restore is that of group %s",
			       kept.name);
	} else {
		archive_resume_discard(s->server->env, o->conductor, o->store);
		command_done(s);
	}
}

void carry_import(struct session *s, const Adm__SnapshotImport *m)
{
	struct carry *c;

	if (m->abandon) {
		import_abandon(s, m->new_group);
		return;
	}
	c = carry_new(s);
	if (c == NULL)
		return;
	if (c->read == NULL && archive_read_open(s->server->env, s->server->o.conductor,
						 s->server->o.store, &c->read) < 0) {
		session_refuse(s, -ERR_NOMEM, "", "cannot import the archive: out of memory");
		return;
	}
	if (m->new_group[0] != '\0' && !name_is_valid(m->new_group)) {
		session_refuse(s, -ERR_INVALID, "",
			       "cannot import the archive: invalid group name");
		return;
	}
	archive_read_rename(c->read, m->new_group);
	if (name_is_valid(m->resume_token))
		archive_read_resumable(c->read, m->resume_token, m->position);
	s->channel.bulk = !m->last;
	if (c->data == NULL)
		c->data = malloc(FRAME_BYTES_MAX);
	if (c->data == NULL) {
		session_refuse(s, -ERR_NOMEM, "", "cannot import the archive: out of memory");
		return;
	}
	if (m->data.len != 0 && m->data.data != c->data)
		memcpy(c->data, m->data.data, m->data.len);
	c->last = m->last;
	s->state = SESSION_ARCHIVE;
	completion_arm(&c->done, &s->channel.op, SESSION_WAIT_REQUEST);
	archive_read_feed(c->read, c->data, (uint32_t)m->data.len, m->last, &c->done);
}

static bool import_taken(struct session *s)
{
	struct carry *c = s->carry;
	Adm__Response response = ADM__RESPONSE__INIT;
	Adm__ImportReply reply = ADM__IMPORT_REPLY__INIT;
	struct archive_read_status st;
	char uuid[UUID_TEXT_BYTES];

	s->state = SESSION_IDLE;
	if (c->done.rc < 0) {
		session_refuse(s, c->done.rc, "", "%s", archive_read_text(c->read));
		return true;
	}
	archive_read_status(c->read, &st);
	uuid_format(&st.uuid, uuid);
	reply.bytes = st.bytes;
	reply.complete = c->last;
	reply.had_it = st.had_it;
	reply.group = st.group;
	reply.name = st.name;
	reply.uuid = uuid;
	reply.lsn = st.lsn.v;
	reply.position = st.position;
	response.id = s->id;
	response.body_case = ADM__RESPONSE__BODY_IMPORT;
	response.import = &reply;
	session_answer(s, &response);
	return true;
}

bool carry_next(struct session *s)
{
	if ((s->channel.op.waits & SESSION_WAIT_REQUEST) != 0)
		return false; /* wait: a part */
	return s->carry->write != NULL ? export_ended(s) : import_taken(s);
}
