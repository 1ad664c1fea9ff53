/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Listings of groups, volumes and snapshots with their labels.
 *
 * The objects of one group are read in one step, so they are consistent.
 * Pages continue after a name rather than an index: an object that exists throughout a listing
 * appears exactly once, whatever is created or deleted between pages.
 */
#include <stdio.h>
#include <stdlib.h>

#include "engine/base/err.h"
#include "engine/base/saturate.h"
#include "engine/daemon/admin/server_state.h"
#include "engine/daemon/admin/session.h"
#include "engine/daemon/admin/shards.h"
#include "engine/daemon/admin/status.h"
#include "engine/shard/ops/catalog.h"
#include "engine/shard/ops/request_label.h"
#include "proto/admin/frame.h"
#include "proto/deleted.h"
#include "proto/holders.h"
#include "proto/restore_state.h"

#define BEFORE_ALL_NAMES " "
#define PAGE_OBJECTS_MAX 512u
#define PAGE_BYTES_MAX (FRAME_BYTES_MAX / 4) /* the largest object fits in the rest of a frame */

struct listing {
	const Adm__ObjectList *query;
	struct label_terms selector;
	char after_group[NAME_BYTES_MAX + 1];
	const char *after_name;
	struct group_catalog catalog;
	char next[SHARDS_MAX]
		 [NAME_BYTES_MAX + 1]; /* the first group of each shard that is left; "": none */
	uint32_t shard;
	const char *until; /* stop after this group; NULL: at the end */
	struct arena arena;
	Adm__Object *objects[PAGE_OBJECTS_MAX];
	uint32_t count;
	size_t bytes;
	bool more, failed;
	struct volume_status volumes[VOLUMES_MAX];
};

static void add_labels(struct listing *l, Adm__Object *m, const struct uuid *owner)
{
	const struct label_set *set = catalog_labels(&l->catalog);
	struct label_range range = label_set_range(set, owner, "");

	m->labels = arena_take(&l->arena, (range.end - range.begin) * sizeof(Adm__Label *));
	m->denied = arena_take(&l->arena, (range.end - range.begin) * sizeof(char *));
	m->denied_sources = arena_take(&l->arena, (range.end - range.begin) * sizeof(char *));
	for (uint32_t i = range.begin; i < range.end && !l->arena.failed; i++) {
		const struct label *from = set->items[i];
		Adm__Label *label = from->key[0] != '.'
					    ? arena_message(&l->arena, &adm__label__descriptor)
					    : NULL;

		if (strncmp(from->key, LABEL_DENY, strlen(LABEL_DENY)) == 0) {
			m->denied[m->n_denied++] =
				arena_text(&l->arena, from->key + strlen(LABEL_DENY));
			m->denied_sources[m->n_denied_sources++] =
				arena_text(&l->arena, from->value);
		}
		if (label != NULL) {
			label->key = arena_text(&l->arena, from->key);
			label->value = arena_text(&l->arena, from->value);
			m->labels[m->n_labels++] = label;
		}
	}
}

/* Add an object with its common fields.  NULL if it is not wanted or the page is full. */
static Adm__Object *add_object(struct listing *l, const char *name, const struct uuid *owner)
{
	const Adm__ObjectList *q = l->query;
	Adm__Object *m;

	if (l->more || l->failed || l->arena.failed ||
	    (q->name[0] != '\0' && strcmp(q->name, name) != 0) ||
	    (strcmp(l->catalog.name, l->after_group) == 0 && strcmp(name, l->after_name) <= 0) ||
	    label_terms_failed(&l->selector, catalog_labels(&l->catalog), owner) != NULL)
		return NULL;
	if (l->count > 0) {
		l->bytes += adm__object__get_packed_size(l->objects[l->count - 1]);
		l->more = l->count == q->limit || l->count == PAGE_OBJECTS_MAX ||
			  l->bytes > PAGE_BYTES_MAX;
	}
	m = l->more ? NULL : arena_message(&l->arena, &adm__object__descriptor);
	if (m == NULL)
		return NULL;
	m->kind = q->kind;
	m->group = arena_text(&l->arena, l->catalog.name);
	m->name = arena_text(&l->arena, name);
	m->uuid = arena_text(&l->arena, UUID_TEXT(owner != NULL ? owner : &l->catalog.uuid));
	m->primary = arena_text(&l->arena, l->catalog.primary);
	m->current = l->catalog.current;
	add_labels(l, m, owner);
	l->objects[l->count++] = m;
	return m;
}

static uint32_t load_volumes(struct listing *l)
{
	int count = catalog_volumes(&l->catalog, l->volumes);

	l->failed |= count < 0;
	return count < 0 ? 0 : (uint32_t)count;
}

static void add_deletion(struct listing *l, Adm__Object *m, const struct uuid *owner,
			 struct deletion d, uint32_t volumes)
{
	d.deadline_s = catalog_deadline_s(&l->catalog, owner, &d);
	m->deletion = arena_message(&l->arena, &adm__deletion__descriptor);
	if (m->deletion == NULL)
		return;
	m->deletion->name = arena_text(&l->arena, d.name);
	m->deletion->time_ns = d.time.v;
	m->deletion->expires = d.deadline_s != UINT64_MAX;
	m->deletion->seconds_left =
		m->deletion->expires ? sub_or_zero(d.deadline_s, l->catalog.retention_clock_s + 1)
				     : 0;
	for (uint32_t i = 0; i < volumes; i++)
		m->deletion->used += l->volumes[i].used_bytes;
}

static void list_group(struct listing *l)
{
	bool deleted = is_deleted_group_name(l->catalog.name, &l->catalog.uuid);
	Adm__Object *m = deleted == l->query->deleted ? add_object(l, l->catalog.name, NULL) : NULL;

	if (m == NULL)
		return;
	m->volume_count = load_volumes(l);
	if (deleted)
		add_deletion(l, m, NULL,
			     deletion_of_group(catalog_labels(&l->catalog), l->catalog.name),
			     m->volume_count);
	m->snapshot_count = catalog_snapshot_count(&l->catalog, l->query->with_deferred);
}

static Adm__Volume *volume_message(struct listing *l, const char *name,
				   const struct volume_status *v)
{
	Adm__Volume *m = status_volume(&l->arena, name, v);

	l->failed |= m == NULL;
	return m;
}

static Adm__Holder *holder_message(struct listing *l, const struct holder *holder)
{
	Adm__Holder *m = arena_message(&l->arena, &adm__holder__descriptor);

	if (m == NULL)
		return NULL;
	m->node = arena_text(&l->arena, holder->node);
	m->token = arena_text(&l->arena, holder->token);
	m->mode = arena_text(&l->arena, holder->mode);
	m->read_only = holder->read_only;
	return m;
}

static void add_holders(struct listing *l, Adm__Object *m, const struct uuid *volume)
{
	const struct label_set *set = catalog_labels(&l->catalog);
	uint32_t count = holders_count(set, volume);
	struct holder holder;

	if (count == 0)
		return;
	m->holders = arena_take(&l->arena, count * sizeof(Adm__Holder *));
	for (uint32_t slot = 0; m->holders != NULL && holders_next(set, volume, &slot, &holder);) {
		Adm__Holder *added = holder_message(l, &holder);
		uint64_t silent_ns = 0;

		if (added == NULL)
			continue;
		added->silence_known =
			catalog_holder_silence(&l->catalog, volume, holder.token, &silent_ns);
		added->silent_ms = silent_ns / MS_NS;
		m->holders[m->n_holders++] = added;
	}
	m->holder = m->holders != NULL && m->n_holders > 0 ? m->holders[0] : NULL;
}

static void add_origin(struct listing *l, Adm__Object *m, const char *origin)
{
	char *rest = arena_text(&l->arena, origin);

	m->origin = arena_message(&l->arena, &adm__origin__descriptor);
	if (m->origin == NULL)
		return;
	m->origin->group = strsep(&rest, "/");
	m->origin->volume = strsep(&rest, "@");
	m->origin->snapshot = rest;
}

static int volume_order(const void *a, const void *b)
{
	return strcmp(((const struct volume_status *)a)->name,
		      ((const struct volume_status *)b)->name);
}

static void list_volumes(struct listing *l)
{
	const struct label_set *set = catalog_labels(&l->catalog);
	uint32_t count = load_volumes(l);

	if (l->query->name[0] == '\0')
		qsort(l->volumes, count, sizeof(l->volumes[0]), volume_order);
	for (const struct volume_status *v = l->volumes; v < l->volumes + count; v++) {
		Adm__Object *m = add_object(l, v->name, &v->uuid);
		const char *origin, *deleted;

		if (m == NULL)
			continue;
		m->volume = volume_message(l, v->name, v);
		add_holders(l, m, &v->uuid);
		origin = label_set_get(set, &v->uuid, LABEL_ORIGIN);
		if (origin != NULL)
			add_origin(l, m, origin);
		deleted = label_set_get(set, &v->uuid, LABEL_LAST_DELETED);
		if (deleted != NULL)
			m->time_ns = strtoull(deleted, NULL, 10);
	}
}

static void add_snapshot(struct listing *l, const struct snapshot_status *info)
{
	Adm__Object *m = info->deferred && !l->query->with_deferred
				 ? NULL
				 : add_object(l, info->name, &info->uuid);
	int count;

	if (m == NULL)
		return;
	m->time_ns = info->time.v;
	m->lsn = info->lsn.v;
	m->ready = !info->past && !info->missing && !info->damaged;
	m->partial = info->partial;
	m->deferred = info->deferred;
	m->hold_until_ns = info->held_until.v;
	count = catalog_members(&l->catalog, &info->uuid, l->volumes);
	l->failed |= count < 0;
	m->members =
		count >= 0 ? arena_take(&l->arena, (size_t)count * sizeof(Adm__Volume *)) : NULL;
	for (int i = 0; i < count && m->members != NULL; i++) {
		Adm__Volume *member = volume_message(l, l->volumes[i].name, &l->volumes[i]);

		if (member != NULL)
			member->incomplete = restore_incomplete_label(
						     catalog_labels(&l->catalog), &l->catalog.uuid,
						     &l->volumes[i].uuid, info->lsn) != NULL;
		m->members[m->n_members++] = member;
	}
}

static void add_deleted_volume(struct listing *l, const struct snapshot_status *info,
			       struct deletion d)
{
	Adm__Object *m = NULL;
	int count = catalog_members(&l->catalog, &info->uuid, l->volumes);

	l->failed |= count < 0;
	if (count == 1 &&
	    label_set_get(catalog_labels(&l->catalog), &info->uuid, LABEL_UNDELETED_AS) == NULL)
		m = add_object(l, info->name, &l->volumes[0].uuid);
	if (m == NULL)
		return;
	m->lsn = info->lsn.v;
	m->volume = volume_message(l, d.name, &l->volumes[0]);
	add_deletion(l, m, &info->uuid, d, 1);
}

static void list_snapshots(struct listing *l)
{
	struct snapshot_status *all;
	int count = catalog_snapshots(&l->catalog, l->query->name, &all);

	l->failed |= count < 0;
	for (int i = 0; i < count; i++) {
		struct deletion d;
		bool deleted = deletion_parse(
			label_set_get(catalog_labels(&l->catalog), &all[i].uuid, LABEL_DELETED),
			&d);

		if (deleted && l->query->deleted)
			add_deleted_volume(l, &all[i], d);
		else if (!deleted && !l->query->deleted)
			add_snapshot(l, &all[i]);
	}
	free(all);
}

/* Can this site answer about the query's group?  If not, the request is refused. */
static bool group_ok(struct session *s, const Adm__ObjectList *q)
{
	struct conductor *c = s->server->o.conductor;
	struct group_catalog g = {.with_deleted = true};
	bool found;

	conductor_catalog_seek(c, &g, q->group);
	found = conductor_catalog_next(c, &g) && strcmp(g.name, q->group) == 0;
	if (found && g.replica != NULL && (g.current || !q->authoritative))
		return true;
	if (!found && (!q->authoritative || conductor_catalog_is_complete(c)))
		session_refuse(s, -ERR_NOT_FOUND, "Run 'twinshore group list' to list groups.",
			       "no group named %.80s", q->group);
	else if (found && !g.is_primary && g.primary[0] != '\0')
		session_refuse(s, -ERR_NOT_PRIMARY, "",
			       "cannot list group %s at this site: its primary is %s", g.name,
			       g.primary);
	else
		session_refuse(
			s, -ERR_SUSPENDED, "",
			"cannot list group %.80s: this site cannot confirm its current state",
			q->group);
	return false;
}

static void collect_shard(const struct admin_server *s, void *arg)
{
	struct listing *l = arg;
	const Adm__ObjectList *q = l->query;
	char *next = l->next[l->shard];

	l->catalog = (struct group_catalog){.with_deleted = q->deleted};
	conductor_catalog_seek(s->o.conductor, &l->catalog,
			       strcmp(q->group, next) > 0 ? q->group : next);
	while (!l->more && conductor_catalog_next(s->o.conductor, &l->catalog)) {
		if (q->group[0] != '\0' && strcmp(l->catalog.name, q->group) != 0)
			break;
		if (l->catalog.replica == NULL)
			continue;
		if (l->until != NULL && strcmp(l->catalog.name, l->until) > 0) {
			snprintf(next, sizeof(l->next[0]), "%s", l->catalog.name);
			return;
		}
		if (q->kind == ADM__OBJECT_KIND__GROUP)
			list_group(l);
		else if (q->kind == ADM__OBJECT_KIND__VOLUME && !q->deleted)
			list_volumes(l);
		else
			list_snapshots(l);
	}
	next[0] = '\0';
}

/* The shard, other than `except`, whose next group comes first; SHARDS_MAX if there is none. */
static uint32_t first_shard(const struct listing *l, uint32_t except)
{
	uint32_t first = SHARDS_MAX;

	for (uint32_t i = 0; i < SHARDS_MAX; i++)
		if (i != except && l->next[i][0] != '\0' &&
		    (first == SHARDS_MAX || strcmp(l->next[i], l->next[first]) < 0))
			first = i;
	return first;
}

/* Merges the shards: each lists its groups until it is another's turn. */
static void collect(const struct admin_server *s, struct listing *l)
{
	const Adm__ObjectList *q = l->query;
	size_t slash = strcspn(q->after, "/");

	snprintf(l->after_group, sizeof(l->after_group), "%.*s", (int)slash, q->after);
	l->after_name = q->after + slash + (q->after[slash] == '/');
	for (uint32_t i = 0; i < (s->o.shards != NULL ? SHARDS_MAX : 1); i++)
		snprintf(l->next[i], sizeof(l->next[i]), "%s",
			 slash != 0 ? l->after_group : BEFORE_ALL_NAMES);
	while (!l->more && (l->shard = first_shard(l, SHARDS_MAX)) != SHARDS_MAX) {
		uint32_t second = first_shard(l, l->shard);

		l->until = second != SHARDS_MAX ? l->next[second] : NULL;
		if (!admin_visit(s, l->shard, collect_shard, l))
			l->next[l->shard][0] = '\0';
	}
}

static void send_page(struct session *s, struct listing *l)
{
	Adm__ObjectsReply reply = ADM__OBJECTS_REPLY__INIT;
	char next[2 * (NAME_BYTES_MAX + 1)] = "";

	if (l->more)
		snprintf(next, sizeof(next), "%s/%s", l->objects[l->count - 1]->group,
			 l->objects[l->count - 1]->name);
	reply.objects = l->objects;
	reply.n_objects = l->count;
	reply.next = next;
	answer_body(s, ADM__RESPONSE__BODY_OBJECTS, &reply, false);
}

/* `change` is the request that is answered with its object, or NULL for a listing. */
static void answer(struct session *s, const Adm__ObjectList *query,
		   const struct conductor_request *change)
{
	struct listing *l = calloc(1, sizeof(*l));

	if (l == NULL) {
		session_refuse(s, -ERR_NOMEM, "", "cannot build the response: out of memory");
		return;
	}
	l->query = query;
	arena_init(&l->arena, FRAME_ARENA_BYTES);
	if (request_take_tests(&s->change, &l->selector, query->selector, query->n_selector) ||
	    command_refuse(s)) {
		collect(s->server, l);
		/* A later request may have set another holder, whose token is not for this client. */
		if (change != NULL && change->kind == REQUEST_HOLDER &&
		    !label_args(change)->release && l->count == 1)
			l->objects[0]->holder = holder_message(l, &label_args(change)->holder);
		if (l->failed || l->arena.failed)
			session_refuse(s, -ERR_NOMEM, "",
				       "cannot build the response: out of memory");
		else if (change != NULL && l->count == 0)
			session_refuse(
				s, -ERR_BUSY, "Repeat the command.",
				"the change was made, but its object is not at this site now");
		else
			send_page(s, l);
	}
	arena_fini(&l->arena);
	free(l);
}

void serve_object_list(struct session *s, const Adm__ObjectList *m, uint32_t timeout_ms)
{
	if ((uint32_t)m->kind > ADM__OBJECT_KIND__SNAPSHOT)
		session_refuse(s, -ERR_INVALID, "", "cannot list objects of unknown kind %d",
			       m->kind);
	else if (m->group[0] == '\0' || group_ok(s, m))
		answer(s, m, NULL);
}

void object_answer(struct session *s)
{
	struct conductor_request *r = &s->change;
	Adm__ObjectList query = ADM__OBJECT_LIST__INIT;

	query.kind = (Adm__ObjectKind)r->object;
	query.group = r->group;
	query.name = r->name;
	query.with_deferred = true;
	answer(s, &query, r);
}
