/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Validation of the requests that create or change labeled objects.  Each handler checks all text
 * from the client, copies it into the conductor's request and names the object for the answer.
 */
#include <stdio.h>

#include "engine/admin/objects.h"
#include "engine/base/err.h"
#include "proto/record_snap.h"

#define COPY(field, text) snprintf(field, sizeof(field), "%s", text)

static bool require(struct session *s, bool condition, const char *message)
{
	if (!condition)
		session_refuse(s, -ERR_INVALID, "", "%s", message);
	return condition;
}

bool limits_ok(struct session *s, uint32_t iops, uint64_t bandwidth_bytes_s)
{
	if ((iops == 0 || iops >= VOLUME_IOPS_MIN) &&
	    (bandwidth_bytes_s == 0 || bandwidth_bytes_s >= VOLUME_BANDWIDTH_MIN))
		return true;
	session_refuse(s, -ERR_INVALID, "",
		       "limits must be at least %u operations and %u KiB per second",
		       VOLUME_IOPS_MIN, VOLUME_BANDWIDTH_MIN / 1024);
	return false;
}

static bool take_object(struct session *s, enum object_kind kind, const char *group,
			const char *name)
{
	struct object_spec *o = &s->change.object;

	o->kind = kind;
	COPY(o->group, group);
	COPY(o->name, name);
	return name_ok(s, "group", group) &&
	       (kind == OBJECT_GROUP ||
		name_ok(s, kind == OBJECT_VOLUME ? "volume" : "snapshot", name));
}

static bool label_ok(struct session *s, const char *key, const char *value)
{
	if (!label_key_is_valid(key))
		session_refuse(
			s, -ERR_INVALID,
			"Use 1 to 127 letters, digits, '.', '_', '/' or '-', starting with a letter or digit.",
			"'%.130s' is not a valid label key", key);
	else if (!label_value_is_valid(value))
		session_refuse(s, -ERR_INVALID,
			       "Use at most 1024 bytes of UTF-8 without control characters.",
			       "the value of label %s is not valid", key);
	else
		return true;
	return false;
}

/* Add a change or a member, each key at most once. */
static bool take_term(struct session *s, enum term_kind kind, const char *key, const char *value)
{
	struct label_terms *terms = &s->change.object.terms;
	size_t bytes = LABEL_OVERHEAD_BYTES + strlen(key) + strlen(value);
	struct label_term term;

	for (uint32_t at = 0; label_terms_next(terms, &at, &term);) {
		if ((term.kind == TERM_MEMBER) != (kind == TERM_MEMBER))
			continue;
		if (strcmp(term.key, key) == 0) {
			if (term.kind == kind && strcmp(term.value, value) == 0)
				return true;
			session_refuse(s, -ERR_INVALID, "",
				       "the request changes %s in two different ways",
				       key[0] == '.' ? "a deny list entry" : key);
			return false;
		}
		bytes += LABEL_OVERHEAD_BYTES + strlen(term.key) + strlen(term.value);
	}
	if ((kind == TERM_MEMBER || bytes <= LABEL_REQUEST_BYTES_MAX) &&
	    label_terms_add(terms, kind, key, value))
		return true;
	session_refuse(s, -ERR_TOO_BIG, "Split it into several requests.",
		       "the change exceeds %u bytes, counting %u extra for each entry",
		       LABEL_REQUEST_BYTES_MAX, LABEL_OVERHEAD_BYTES);
	return false;
}

static bool take_labels(struct session *s, Adm__Label *const *labels, size_t count)
{
	for (size_t i = 0; i < count; i++)
		if (!label_ok(s, labels[i]->key, labels[i]->value) ||
		    !take_term(s, TERM_SET, labels[i]->key, labels[i]->value))
			return false;
	return true;
}

bool object_take_tests(struct session *s, struct label_terms *terms, Adm__LabelMatch *const *tests,
		       size_t count)
{
	for (size_t i = 0; i < count; i++) {
		const Adm__LabelMatch *m = tests[i];

		if (!label_ok(s, m->key, m->value) ||
		    !require(s, (uint32_t)m->test <= TERM_NOT_EQUAL,
			     "unknown kind of label condition") ||
		    !require(s,
			     i < LABEL_TESTS_MAX && label_terms_add(terms, (enum term_kind)m->test,
								    m->key, m->value),
			     "a request can have at most 16 label conditions"))
			return false;
	}
	return true;
}

bool object_take_group(struct session *s, const Adm__GroupCreate *m)
{
	return take_object(s, OBJECT_GROUP, m->name, "") && take_labels(s, m->labels, m->n_labels);
}

bool object_take_snapshot(struct session *s, const Adm__SnapshotCreate *m)
{
	struct object_spec *o = &s->change.object;

	o->kind = OBJECT_SNAPSHOT;
	if (m->scheduled && m->at == SNAPSHOT_AT_NOW)
		s->change.snapshot.flags = RECORD_SNAP_SCHEDULED;
	o->may_exist = !m->must_be_new;
	COPY(o->group, m->group);
	if (!require(s, m->n_volumes == 0 || m->at == SNAPSHOT_AT_NOW,
		     "cannot choose volumes for a snapshot of an earlier point in time") ||
	    !require(s, m->n_volumes <= VOLUMES_MAX, "a snapshot has at most 256 volumes"))
		return false;
	for (size_t i = 0; i < m->n_volumes; i++)
		if (!name_ok(s, "volume", m->volumes[i]) ||
		    !take_term(s, TERM_MEMBER, m->volumes[i], ""))
			return false;
	return take_labels(s, m->labels, m->n_labels);
}

static bool take_origin(struct session *s, const Adm__Origin *m)
{
	struct origin_spec *o = &s->change.object.origin;

	COPY(o->group, m->group);
	COPY(o->volume, m->volume);
	COPY(o->snapshot, m->snapshot);
	return name_ok(s, "group", m->group) && name_ok(s, "volume", m->volume) &&
	       (m->snapshot[0] == '\0' || name_ok(s, "snapshot", m->snapshot));
}

void volume_ensure(struct session *s, const Adm__VolumeCreate *m, uint32_t timeout_ms)
{
	struct conductor_request *r = change_new(s, REQUEST_VOLUME_CREATE, timeout_ms);

	if (!take_object(s, OBJECT_VOLUME, m->group, m->name) ||
	    !take_labels(s, m->labels, m->n_labels) ||
	    !limits_ok(s, m->iops, m->bandwidth_bytes_s) ||
	    (m->source != NULL && !take_origin(s, m->source)))
		return;
	COPY(r->volume.group, m->group);
	COPY(r->volume.name, m->name);
	r->volume.bytes = m->bytes;
	r->volume.block_bytes =
		m->block_bytes == 0 && m->source == NULL ? BLOCK_BYTES : m->block_bytes;
	r->volume_set.options = (struct volume_options){.iops = m->iops,
							.bandwidth = m->bandwidth_bytes_s,
							.exclusive = m->exclusive,
							.reserve = m->reserve};
	change_submit(s);
}

void label_change(struct session *s, const Adm__LabelChange *m, uint32_t timeout_ms)
{
	struct conductor_request *r = change_new(s, REQUEST_LABEL, timeout_ms);
	bool volume = m->volume[0] != '\0', snapshot = m->snapshot[0] != '\0';
	enum object_kind kind = volume ? OBJECT_VOLUME : snapshot ? OBJECT_SNAPSHOT : OBJECT_GROUP;

	if (!require(s, !volume || !snapshot, "name either a volume or a snapshot") ||
	    !take_object(s, kind, m->group, volume ? m->volume : m->snapshot) ||
	    !take_labels(s, m->set, m->n_set))
		return;
	for (size_t i = 0; i < m->n_remove; i++)
		if (!label_ok(s, m->remove[i], "") || !take_term(s, TERM_REMOVE, m->remove[i], ""))
			return;
	if (object_take_tests(s, &r->object.terms, m->expect, m->n_expect))
		change_submit(s);
}

static bool is_holder_text(const char *text)
{
	return strlen(text) <= HOLDER_TEXT_BYTES_MAX && label_value_is_valid(text);
}

void holder_change(struct session *s, const Adm__HolderChange *m, uint32_t timeout_ms)
{
	struct conductor_request *r = change_new(s, REQUEST_HOLDER, timeout_ms);

	if (!take_object(s, OBJECT_VOLUME, m->group, m->volume) ||
	    !require(s,
		     is_holder_text(m->node) && strchr(m->node, ' ') == NULL &&
			     (m->release || m->node[0] != '\0'),
		     "invalid node name: use 1 to 256 bytes of text without spaces") ||
	    !require(s, is_holder_text(m->mode), "invalid mode: use at most 256 bytes of text"))
		return;
	COPY(r->object.holder.node, m->node);
	COPY(r->object.holder.mode, m->mode);
	r->object.holder.read_only = m->read_only;
	r->object.release = m->release;
	r->force = m->force;
	change_submit(s);
}

static bool take_denied(struct session *s, enum term_kind kind, char *const *entries, size_t count)
{
	for (size_t i = 0; i < count; i++) {
		enum allow_kind what = allow_kind(entries[i]);
		char key[LABEL_KEY_BYTES_MAX + 1], entry[ALLOW_ENTRY_BYTES];

		allow_canonical(entries[i], entry);
		snprintf(key, sizeof(key), LABEL_DENY "%s", entry);
		if ((what != ALLOW_NETWORK && what != ALLOW_UID) || allow_strip_read_only(key)) {
			session_refuse(s, -ERR_INVALID,
				       "Use an address, a network such as 10.1.0.0/16, or uid:N.",
				       "'%.80s' is not a valid deny list entry", entries[i]);
			return false;
		}
		if (!take_term(s, kind, key, ""))
			return false;
	}
	return true;
}

void deny_change(struct session *s, const Adm__DenyChange *m, uint32_t timeout_ms)
{
	change_new(s, REQUEST_LABEL, timeout_ms);
	if (take_object(s, OBJECT_GROUP, m->group, "") &&
	    take_denied(s, TERM_SET, m->add, m->n_add) &&
	    take_denied(s, TERM_REMOVE, m->remove, m->n_remove))
		change_submit(s);
}

void snapshot_hold_until(struct session *s, const Adm__SnapshotHold *m, uint32_t timeout_ms)
{
	change_new(s, REQUEST_HOLD, timeout_ms)->object.hold_until.v = m->until_ns;
	if (take_object(s, OBJECT_SNAPSHOT, m->group, m->name))
		change_submit(s);
}
