/* SPDX-License-Identifier: Apache-2.0 */
/* Creating, resizing and deleting volumes.  Each request appends one record and waits until it is committed. */
#include "engine/shard/ops/request_volume.h"

#include <stdio.h>
#include <stdlib.h>

#include "engine/base/err.h"
#include "engine/base/seeded_bug.h"
#include "engine/base/size.h"
#include "engine/shard/diagnosis/diagnosis.h"
#include "engine/shard/ops/clients.h"
#include "engine/shard/ops/deleted.h"
#include "engine/shard/ops/handler.h"
#include "engine/shard/ops/request_object.h"
#include "engine/shard/ops/restore_identity.h"
#include "engine/shard/state/advice_mutants.h"
#include "proto/holders.h"
#include "proto/standby.h"

#define VOLUME_BYTES_MAX (1ull << 60) /* proto/record.h */

static const struct replica_volume *volume_in(const struct replica_volume *list, uint32_t n,
					      const char *name)
{
	for (uint32_t i = 0; i < n; i++)
		if (!list[i].deleted && strcmp(list[i].name, name) == 0)
			return &list[i];
	return NULL;
}

/* Only what the request gives is compared.  A standby sets the options of its owner afterwards. */
static int check_same_volume(struct conductor_request *r, const struct group *g,
			     const struct replica_volume *v)
{
	const struct volume_args *w = volume_args(r);
	struct option_refusal refusal;
	char name[2 * (NAME_BYTES_MAX + 1)];

	snprintf(name, sizeof(name), "%s/%s", g->name, r->name);
	if (v->bytes < w->bytes)
		return request_fail(
			r, -ERR_EXISTS,
			"cannot create volume %s: it already exists with --size %s; to change "
			"that, run 'twinshore volume resize %s --size %llu'",
			name, SIZE_EXACT(v->bytes), name, (unsigned long long)w->bytes);
	if (v->bytes != w->bytes || (v->block_bytes != w->block_bytes && !w->any_block_size))
		return request_fail(
			r, -ERR_EXISTS,
			"cannot create volume %s: it already exists with --size %s and "
			"--block-size %u; a volume can only grow, so choose another name",
			name, SIZE_EXACT(v->bytes), v->block_bytes);
	if (r->standby_token[0] == '\0' &&
	    options_refuse_creation(&volume_option_table, w->given, &v->options, &w->options, name,
				    &refusal))
		return request_fail(r, -ERR_EXISTS, "%s", refusal.text);
	return provision_same_volume(r, g, &v->uuid);
}

/* What record does the request need?  0: none, it is so already; 1: rec is filled; else the refusal. */
static int request_volume_record(struct conductor_request *r, struct group *g,
				 const struct replica_volume *list, uint32_t n,
				 struct record_volume *rec)
{
	const struct volume_args *w = volume_args(r);
	const struct replica_volume *v = volume_in(list, n, r->name);
	uint32_t block =
		v != NULL && r->kind != REQUEST_VOLUME_CREATE ? v->block_bytes : w->block_bytes;

	memset(rec, 0, sizeof(*rec));
	if (r->kind != REQUEST_VOLUME_DELETE &&
	    ((block != 512 && block != 4096) || w->bytes == 0 || w->bytes % block != 0 ||
	     w->bytes > VOLUME_BYTES_MAX))
		return request_fail(
			r, -ERR_INVALID,
			"invalid volume size: it must be a multiple of the block size (512 or "
			"4096) and at most 1 EiB");
	if (r->kind == REQUEST_VOLUME_CREATE) {
		if (v != NULL)
			return check_same_volume(r, g, v);
		rec->op = RECORD_VOLUME_CREATE;
		rec->bytes = w->bytes;
		rec->block_bytes = w->block_bytes;
		uuid_draw(g->c, &rec->uuid);
		memcpy(rec->name, r->name, sizeof(rec->name));
		return 1;
	}
	if (v == NULL)
		return request_fail(r, -ERR_NOT_FOUND, "group %s has no volume %s", g->name,
				    r->name);
	rec->op = r->kind == REQUEST_VOLUME_RESIZE ? RECORD_VOLUME_RESIZE : RECORD_VOLUME_DELETE;
	rec->slot = v->slot;
	rec->uuid = v->uuid;
	rec->bytes = r->kind == REQUEST_VOLUME_RESIZE ? w->bytes : v->bytes;
	rec->block_bytes = v->block_bytes;
	memcpy(rec->name, v->name, sizeof(rec->name));
	if (r->kind == REQUEST_VOLUME_RESIZE && w->bytes == v->bytes)
		return 0;
	if (r->kind == REQUEST_VOLUME_RESIZE && w->bytes < v->bytes)
		return request_fail(r, -ERR_INVALID,
				    "cannot shrink volume %s/%s: volumes only grow", g->name,
				    r->name);
	return 1;
}

static bool has_uuid(const struct replica_volume *list, uint32_t n, const struct uuid *uuid)
{
	while (n > 0 && !uuid_equal(&list[n - 1].uuid, uuid))
		n--;
	return n > 0;
}

/* Within a group, no UUID is created twice: that needs the slots of all deleted volumes, and the snapshots. */
static bool is_unused_uuid(const struct replica *replica, const struct uuid *source,
			   struct replica_volume *scratch)
{
	uint32_t n = replica_volumes(replica, scratch, VOLUMES_MAX);
	struct snapshot_info s;

	if (n == VOLUMES_MAX || has_uuid(scratch, n, source))
		return false;
	for (uint32_t i = 0; replica_snapshot_at(replica, i, &s); i++)
		if (has_uuid(scratch,
			     replica_snapshot_volumes(replica, &s.uuid, scratch, VOLUMES_MAX),
			     source))
			return false;
	return true;
}

/* A standby's volume gets the UUID of the owner's, so that one chain of backups can serve both. */
static int choose_uuid(struct conductor_request *r, const struct group *g,
		       struct record_volume *rec, struct replica_volume *scratch)
{
	const struct volume_args *a = volume_args(r);
	const bool returns = restore_has_own_name(r, g);
	const struct uuid *wanted = returns ? &a->restored.volume : &a->source;

	if ((!returns && r->standby_token[0] == '\0') || uuid_is_nil(wanted))
		return 0;
	if (!is_unused_uuid(group_replica(g), wanted, scratch))
		return returns ? restore_reclaim_uuid(r, g, rec) : 0;
	rec->uuid = *wanted;
	return 0;
}

static bool is_held_by_other(struct conductor_request *r, const struct group *g,
			     const struct uuid *volume, struct holder *ret)
{
	for (uint32_t slot = 0; holders_next(replica_labels(group_replica(g)), volume, &slot, ret);)
		if (strcmp(ret->node, volume_args(r)->holder) != 0)
			return true;
	return false;
}

/*
 * We stop reading from a client whose writes wait for space.  If it dies, the end of its connection stays behind those
 * writes for minutes.  It looks exactly like a living one, so only the administrator can decide to disconnect it.
 */
static int refuse_clients(struct conductor_request *r, struct group *g, const char *name,
			  const char *who)
{
	const struct volume *v = volume_named(g, name, (uint32_t)strlen(name));

	if (v != nullptr && v->waiters.bytes != 0 &&
	    !SEEDED_BUG(r->c->o.mutant, ADVICE_MUTANT_REFUSAL_SILENT)) {
		snprintf(
			volume_args(r)->hint, sizeof(volume_args(r)->hint),
			"Its writes wait for space, so a client that has ended can stay connected. To "
			"disconnect its clients, run 'twinshore holder set %s/%s nobody --force' and "
			"'twinshore holder release %s/%s'. Then delete it.",
			g->name, name, g->name, name);
		r->hint = volume_args(r)->hint;
		r->remedies = REMEDY_DISCONNECT_WORD;
	}
	return request_fail(r, -ERR_IN_USE,
			    "cannot delete volume %s/%s: it has clients attached: %s", g->name,
			    name, who);
}

static int request_volume(struct conductor_request *r)
{
	struct request_state *s = request_state(r);
	struct group *g = request_group(r);
	struct replica_volume *list;
	struct record_volume rec;
	struct holder holder;
	char who[CLIENTS_TEXT_BYTES];
	uint8_t body[RECORD_BODY_BYTES_MAX];
	int rc = request_group_refusal(r, g, r->group);

	if (s->phase == REQ_ASKED) {
		rc = request_committed(r, g, "twinshore volume list");
		if (rc == 0 && volume_args(r)->warns)
			conductor_event(
				r->c, EVENT_STORE, g, r->name, "purged", 0, 0,
				"warning: volume %s/%s could not be kept, so its deletion is final",
				g->name, r->name);
		return rc;
	}
	if (rc < 0)
		return rc;
	if (g->catalog.volumes_at.v != UINT64_MAX)
		return -ERR_AGAIN; /* Q1 */
	rc = provision_prepare(r, g);
	if (rc < 0)
		return rc;
	list = calloc(VOLUMES_MAX, sizeof(*list));
	if (list == NULL)
		return -ERR_NOMEM;
	rc = request_volume_record(
		r, g, list, replica_volumes(replica_find(r->c->store, &g->uuid), list, VOLUMES_MAX),
		&rec);
	if (rc == 1 && rec.op == RECORD_VOLUME_CREATE && (rc = choose_uuid(r, g, &rec, list)) == 0)
		rc = 1;
	free(list);
	if (rc != 1)
		return rc == 0 ? room_check_restore(r, g) : rc;
	rc = rec.op == RECORD_VOLUME_DELETE ? 0 : room_check_volume(r, g);
	rc = rc == 0 ? room_check_restore(r, g) : rc;
	if (rc < 0)
		return rc;
	if (r->kind == REQUEST_VOLUME_CREATE)
		return provision_volume(r, g, &rec);
	if (rec.op == RECORD_VOLUME_DELETE && is_held_by_other(r, g, &rec.uuid, &holder))
		return request_fail(
			r, -ERR_IN_USE,
			"cannot delete volume %s/%s: it is held by %s; release it first", g->name,
			rec.name, holder.node);
	if (rec.op == RECORD_VOLUME_DELETE && !r->force &&
	    clients_describe(g, (struct client_filter){.live = true, .volume = &rec.uuid}, who) !=
		    0)
		return refuse_clients(r, g, rec.name, who);
	if (rec.op == RECORD_VOLUME_DELETE && !r->purge && r->standby_token[0] == '\0' &&
	    deleted_keep_s(group_replica(g), r->cluster_keep_deleted_s) != 0)
		return request_keep_volume(r, g, &rec);
	return request_write(r, g, RECORD_VOLUME, body, record_volume_encode(&rec, body),
			     REQ_ASKED);
}

REQUEST_KIND(REQUEST_VOLUME_CREATE, "volume_args", request_volume, .writes_record = true);
REQUEST_KIND(REQUEST_VOLUME_RESIZE, "volume_args", request_volume, .writes_record = true);
REQUEST_KIND(REQUEST_VOLUME_DELETE, "volume_args", request_volume, .writes_record = true);

static bool take_size(struct conductor_request *r, uint64_t bytes)
{
	volume_args(r)->bytes = bytes;
	return (bytes != 0 && bytes % 512 == 0) ||
	       request_refuse(r, -ERR_INVALID, "",
			      "invalid volume size %llu: not a multiple of the block size",
			      (unsigned long long)bytes);
}

bool command_volume_create(struct conductor_request *r, const Adm__VolumeCreate *m)
{
	struct volume_args *a = volume_args(request_of_kind(r, REQUEST_VOLUME_CREATE));

	a->any_block_size = m->block_bytes == 0;
	a->block_bytes = m->block_bytes == 0 ? BLOCK_BYTES : m->block_bytes;
	return request_take_name(r, "volume", m->name, r->name) &&
	       request_require(r, a->block_bytes == 512 || a->block_bytes == BLOCK_BYTES,
			       "the block size must be 512 or 4096") &&
	       take_size(r, m->bytes);
}

bool command_volume_ensure(struct conductor_request *r, const Adm__VolumeCreate *m)
{
	struct volume_args *a = volume_args(request_of_kind(r, REQUEST_VOLUME_CREATE));
	const Adm__Origin *from = m->source;

	for (size_t i = 0; i < m->n_labels; i++)
		if (strcmp(m->labels[i]->key, STANDBY_SOURCE) == 0 &&
		    uuid_parse(m->labels[i]->value, &a->source) < 0)
			a->source = (struct uuid){0};
	a->is_restore = m->restores[0] != '\0';
	if (a->is_restore && !request_require(r, restore_source_parse(m->restores, &a->restored),
					      "the source of the restore is malformed"))
		return false;
	a->bytes = m->bytes;
	a->any_block_size = m->block_bytes == 0;
	a->block_bytes = m->block_bytes == 0 && from == NULL ? BLOCK_BYTES : m->block_bytes;
	if (from != NULL &&
	    (!request_take_name(r, "group", from->group, a->origin.group) ||
	     !request_take_name(r, "volume", from->volume, a->origin.volume) ||
	     (from->snapshot[0] != '\0' &&
	      !request_take_name(r, "snapshot", from->snapshot, a->origin.snapshot))))
		return false;
	return request_take_object(r, OBJECT_VOLUME, m->name) &&
	       request_take_labels(r, m->labels, m->n_labels) &&
	       request_take_options(r, &volume_option_table, &m->base, &a->options, &a->given);
}

bool command_volume_resize(struct conductor_request *r, const Adm__VolumeResize *m)
{
	r->kind = REQUEST_VOLUME_RESIZE;
	return request_take_name(r, "volume", m->name, r->name) && take_size(r, m->bytes);
}

bool command_volume_delete(struct conductor_request *r, const Adm__VolumeDelete *m)
{
	r->kind = REQUEST_VOLUME_DELETE;
	r->purge = m->purge;
	volume_args(r)->warns = m->purge && m->warn;
	snprintf(volume_args(r)->holder, sizeof(volume_args(r)->holder), "%s", m->holder);
	return request_take_name(r, "volume", m->name, r->name);
}
