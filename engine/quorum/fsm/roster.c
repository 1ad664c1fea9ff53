/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Lookups in the roster, and its encoding.
 *
 * Ids from ROSTER_FIRST_ID upwards are handed out in order, and the lower ones are marked in a
 * mask.  Whether an id was ever used is therefore known long after its name has been forgotten.
 */
#include "engine/quorum/fsm/roster.h"

#include <stdio.h>
#include <string.h>

#include "engine/base/assert.h"
#include "engine/base/err.h"
#include "engine/base/size.h"
#include "proto/cursor.h"

#define ROSTER_MAGIC 0x4f525354U /* "TSRO" */

enum {
	FLAG_ASYNC = 1,
	FLAG_DISTANT = 2,
	FLAG_VOTER = 4,
	FLAG_LEAVING = 8,
	FLAG_FENCED = 16,
	FLAG_ACCEPTS_LOSS = 32,
	FLAGS_ALL = 63
};

static_assert(sizeof(struct roster) <= ROSTER_BYTES_MAX, "no field grows when it is encoded");

const struct roster_site *roster_find(const struct roster *r, uint32_t id)
{
	for (uint32_t i = 0; r != NULL && i < r->count; i++)
		if (r->sites[i].id == id)
			return &r->sites[i];
	return NULL;
}

const struct roster_site *roster_named(const struct roster *r, const char *name)
{
	for (uint32_t i = 0; r != NULL && i < r->count; i++)
		if (strcmp(r->sites[i].name, name) == 0)
			return &r->sites[i];
	return NULL;
}

const struct roster_removed *roster_removed_named(const struct roster *r, const char *name)
{
	for (uint32_t i = r != NULL ? r->removed_count : 0; i-- > 0;)
		if (strcmp(r->removed[i].name, name) == 0)
			return &r->removed[i];
	return NULL;
}

uint64_t roster_version(const struct roster *r)
{
	return r != NULL ? r->version : 0;
}

bool roster_has_used(const struct roster *r, uint32_t id)
{
	if (r == NULL)
		return false;
	return id < ROSTER_FIRST_ID ? (r->used_ids >> id & 1U) != 0 : id < r->next_id;
}

bool roster_was_removed(const struct roster *r, uint32_t id)
{
	return roster_has_used(r, id) && roster_find(r, id) == NULL;
}

const char *roster_fault(const struct roster *r, uint32_t id, const char *name)
{
	if (roster_was_removed(r, id))
		return ROSTER_REMOVED_TEXT;
	if (roster_find(r, id) != roster_named(r, name))
		return "the cluster knows this site under another id than its position in 'sites' "
		       "implies; set 'join: true'";
	return NULL;
}

static void mark_used(struct roster *r, uint32_t id)
{
	if (r->next_id < ROSTER_FIRST_ID)
		r->next_id = ROSTER_FIRST_ID;
	if (id < ROSTER_FIRST_ID)
		r->used_ids |= 1U << id;
	else if (id >= r->next_id)
		r->next_id = id + 1;
}

int roster_add(struct roster *r, const struct roster_site *site)
{
	if (roster_has_used(r, site->id) || roster_named(r, site->name) != NULL)
		return -ERR_EXISTS;
	if (r->count == CLUSTER_SITES_MAX)
		return -ERR_FULL;
	r->sites[r->count++] = *site;
	mark_used(r, site->id);
	return 0;
}

void roster_remove(struct roster *r, uint32_t id, const char *name)
{
	struct roster_removed removed = {.id = (uint16_t)id};
	uint32_t kept = 0;

	snprintf(removed.name, sizeof(removed.name), "%s", name);
	for (uint32_t i = 0; i < r->count; i++)
		if (r->sites[i].id != id)
			r->sites[kept++] = r->sites[i];
	r->count = kept;
	if (r->removed_count == ROSTER_REMOVED_MAX)
		memmove(r->removed, r->removed + 1, --r->removed_count * sizeof(removed));
	r->removed[r->removed_count++] = removed;
	mark_used(r, id);
}

static void put_text(struct cursor *c, const char *text)
{
	put_u8(c, (uint8_t)strlen(text));
	put_bytes(c, text, strlen(text));
}

/* Texts end up in lines of fields that spaces separate, and in messages.  `ret` is zeroed. */
static bool get_text(struct cursor *c, char *ret, size_t capacity)
{
	uint8_t bytes = get_u8(c);

	if (bytes >= capacity)
		return false;
	get_bytes(c, ret, bytes);
	for (uint32_t i = 0; i < bytes; i++)
		if ((unsigned char)ret[i] <= ' ')
			return false;
	return cursor_ok(c);
}

uint32_t roster_encode(const struct roster *r, uint8_t out[ROSTER_BYTES_MAX])
{
	struct cursor c;

	cursor_init(&c, out, ROSTER_BYTES_MAX);
	put_u32(&c, ROSTER_MAGIC);
	put_u64(&c, r->version);
	put_u64(&c, r->request | (r->grown ? ROSTER_GROWN_BIT : 0));
	put_u32(&c, r->next_id);
	put_u32(&c, r->used_ids);
	put_u8(&c, (uint8_t)r->count);
	put_u8(&c, (uint8_t)r->removed_count);
	put_u8(&c, r->vacant);
	put_text(&c, r->vacant_zone);
	for (const struct roster_site *s = r->sites; s < r->sites + r->count; s++) {
		put_u16(&c, s->id);
		put_u8(&c,
		       (uint8_t)(s->async * FLAG_ASYNC | s->distant * FLAG_DISTANT |
				 s->voter * FLAG_VOTER | s->leaving * FLAG_LEAVING |
				 s->fenced * FLAG_FENCED | s->accepts_loss * FLAG_ACCEPTS_LOSS));
		put_text(&c, s->name);
		put_text(&c, s->zone);
		put_text(&c, s->address);
		put_text(&c, s->quorum_address);
	}
	for (uint32_t i = 0; i < r->removed_count; i++) {
		put_u16(&c, r->removed[i].id);
		put_text(&c, r->removed[i].name);
	}
	assert(cursor_ok(&c));
	return (uint32_t)(c.at - out);
}

static bool get_site(struct cursor *c, struct roster *r, struct roster_site *s)
{
	uint8_t flags;

	s->id = get_u16(c);
	flags = get_u8(c);
	s->async = (flags & FLAG_ASYNC) != 0;
	s->distant = (flags & FLAG_DISTANT) != 0;
	s->voter = (flags & FLAG_VOTER) != 0;
	s->leaving = (flags & FLAG_LEAVING) != 0;
	s->fenced = (flags & FLAG_FENCED) != 0;
	s->accepts_loss = (flags & FLAG_ACCEPTS_LOSS) != 0;
	return get_text(c, s->name, sizeof(s->name)) && get_text(c, s->zone, sizeof(s->zone)) &&
	       get_text(c, s->address, sizeof(s->address)) &&
	       get_text(c, s->quorum_address, sizeof(s->quorum_address)) && flags <= FLAGS_ALL &&
	       s->id != 0 && roster_has_used(r, s->id) && site_name_is_valid(s->name) &&
	       roster_find(r, s->id) == s && roster_named(r, s->name) == s;
}

int roster_decode(const void *data, uint32_t bytes, struct roster *ret)
{
	struct cursor c;
	uint8_t vacant;
	bool ok;

	memset(ret, 0, sizeof(*ret));
	cursor_init_read(&c, data, bytes);
	ok = get_u32(&c) == ROSTER_MAGIC;
	ret->version = get_u64(&c);
	ret->request = get_u64(&c);
	ret->grown = (ret->request & ROSTER_GROWN_BIT) != 0;
	ret->request &= ~ROSTER_GROWN_BIT;
	ret->next_id = get_u32(&c);
	ret->used_ids = get_u32(&c);
	ret->count = get_u8(&c);
	ret->removed_count = get_u8(&c);
	vacant = get_u8(&c);
	ret->vacant = vacant != 0;
	ok = ok && vacant <= 1 && get_text(&c, ret->vacant_zone, sizeof(ret->vacant_zone)) &&
	     ret->next_id >= ROSTER_FIRST_ID && ret->next_id <= ROSTER_LAST_ID + 1 &&
	     ret->count <= CLUSTER_SITES_MAX && ret->removed_count <= ROSTER_REMOVED_MAX;
	for (uint32_t i = 0; ok && i < ret->count; i++)
		ok = get_site(&c, ret, &ret->sites[i]);
	for (uint32_t i = 0; ok && i < ret->removed_count; i++) {
		struct roster_removed *removed = &ret->removed[i];

		removed->id = get_u16(&c);
		ok = get_text(&c, removed->name, sizeof(removed->name)) &&
		     site_name_is_valid(removed->name) && roster_was_removed(ret, removed->id);
	}
	return ok && cursor_left(&c) == 0 ? 0 : -ERR_CORRUPT;
}
