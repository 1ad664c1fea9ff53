/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Forwarding the roster to a distant site.
 *
 * Such a site has no link to the quorum.  It lists the roster among the groups that it asks its
 * peers about, under a reserved UUID.  A peer with a newer roster sends
 * it in parts of the size of a view.  One version has the same bytes everywhere, so parts from
 * different peers and attempts can be combined.
 */
#include <stdlib.h>
#include <string.h>

#include "engine/base/err.h"
#include "engine/quorum/authority/authority_state.h"
#include "proto/cursor.h"

#define PART_MAGIC 0x50525354U /* "TSRP" */
#define PART_BYTES 480U

static_assert(ROSTER_BYTES_MAX <= 63 * PART_BYTES, "a bit for each part");

struct roster_parts {
	uint64_t version, received;
	uint32_t bytes;
	uint8_t data[ROSTER_BYTES_MAX];
};

const struct uuid authority_roster_uuid = {
	{'t', 'w', 'i', 'n', 's', 'h', 'o', 'r', 'e', ' ', 'r', 'o', 's', 't', 'e', 'r'}};

static uint32_t part_bytes(uint32_t total, uint32_t index)
{
	uint32_t offset = index * PART_BYTES;

	return offset >= total ? 0 : total - offset < PART_BYTES ? total - offset : PART_BYTES;
}

uint32_t authority_roster_part(const struct authority *a, uint32_t index, void *out)
{
	const struct roster *r = authority_roster(a);
	uint8_t data[ROSTER_BYTES_MAX];
	uint32_t total = r != NULL ? roster_encode(r, data) : 0;
	struct cursor c;

	if (part_bytes(total, index) == 0)
		return 0;
	cursor_init(&c, out, FSM_VIEW_BYTES_MAX);
	put_u32(&c, PART_MAGIC);
	put_u16(&c, (uint16_t)total);
	put_u16(&c, (uint16_t)index);
	put_u64(&c, r->version);
	put_bytes(&c, data + (size_t)index * PART_BYTES, part_bytes(total, index));
	return FSM_VIEW_BYTES_MAX - (uint32_t)cursor_left(&c);
}

static void complete(struct authority *a)
{
	struct roster r;

	if (roster_decode(a->parts->data, a->parts->bytes, &r) == 0 &&
	    r.version == a->parts->version) {
		fsm_mirror_roster(a->fsm, &r);
		a->version++;
		authority_changed(a);
	}
	free(a->parts);
	a->parts = NULL;
}

bool authority_tell_roster(struct authority *a, const void *data, uint32_t bytes)
{
	uint32_t total, index;
	uint64_t version;
	struct cursor c;

	cursor_init_read(&c, data, bytes);
	if (get_u32(&c) != PART_MAGIC)
		return false;
	total = get_u16(&c);
	index = get_u16(&c);
	version = get_u64(&c);
	if (!cursor_ok(&c) || !a->status.told || total > ROSTER_BYTES_MAX || cursor_left(&c) == 0 ||
	    cursor_left(&c) != part_bytes(total, index) ||
	    version <= roster_version(authority_roster(a)))
		return true;
	if (a->mirror != NULL) {
		(void)mirror_queue(a, MIRROR_TELL, data, bytes); /* it is asked for again */
		return true;
	}
	if (a->parts == NULL)
		a->parts = calloc(1, sizeof(*a->parts));
	if (a->parts == NULL)
		return true;
	if (version != a->parts->version || total != a->parts->bytes)
		a->parts->received = 0;
	a->parts->version = version;
	a->parts->bytes = total;
	a->parts->received |= UINT64_C(1) << index;
	get_bytes(&c, a->parts->data + (size_t)index * PART_BYTES, cursor_left(&c));
	if (a->parts->received + 1 == UINT64_C(1) << (total + PART_BYTES - 1) / PART_BYTES)
		complete(a);
	return true;
}
