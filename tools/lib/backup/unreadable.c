/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Which blocks of a backup are placeholders (engine/base/placeholder.h).
 *
 * Packs hold a placeholder like any other block.  The point lists them, so that retention can tell a whole
 * backup without reading its chain.  An incremental backup starts with the list of its base, and removes
 * the blocks that its layer overwrites.
 */
#include "tools/lib/backup/unreadable.h"

void unreadable_add(struct unreadable_blocks *u, const struct uuid *volume, uint64_t block)
{
	if (u->count < UNREADABLE_LISTED_MAX)
		u->blocks[u->count++] = (struct unreadable_block){*volume, block, false};
	else
		u->unlisted++;
}

void unreadable_overwrite(struct unreadable_blocks *u, const struct uuid *volume, uint64_t begin,
			  uint64_t end)
{
	for (uint32_t i = u->count; i-- > 0;)
		if (u->blocks[i].block >= begin && u->blocks[i].block < end &&
		    uuid_equal(&u->blocks[i].volume, volume))
			u->blocks[i] = u->blocks[--u->count];
}

static bool contains(const struct archive_begin *snapshot, const struct unreadable_block *b)
{
	for (uint32_t i = 0; i < snapshot->volume_count; i++)
		if (!snapshot->volumes[i].deleted &&
		    uuid_equal(&snapshot->volumes[i].uuid, &b->volume))
			return b->block * BLOCK_BYTES < snapshot->volumes[i].bytes;
	return false;
}

void unreadable_clip(struct unreadable_blocks *u, const struct archive_begin *snapshot)
{
	for (uint32_t i = u->count; i-- > 0;)
		if (!contains(snapshot, &u->blocks[i]))
			u->blocks[i] = u->blocks[--u->count];
}

bool unreadable_has_inherited(const struct unreadable_blocks *u)
{
	for (uint32_t i = 0; i < u->count; i++)
		if (u->blocks[i].inherited)
			return true;
	return false;
}

uint64_t unreadable_bytes(const struct unreadable_blocks *u)
{
	return (u->count + u->unlisted) * BLOCK_BYTES;
}

int unreadable_fail(uint64_t block, struct ts_error *error)
{
	return FAIL_HINT(
		error, "io",
		"Use an earlier backup, or restore the whole group to get the other blocks.",
		"the block at byte %llu was unreadable when the backup was made",
		(unsigned long long)block * BLOCK_BYTES);
}

void unreadable_encode(const struct unreadable_blocks *u, json_t *point)
{
	json_t *list;

	if (unreadable_bytes(u) == 0)
		return;
	list = json_array();
	for (uint32_t i = 0; i < u->count; i++)
		json_array_append_new(list, json_pack("[sI]", UUID_TEXT(&u->blocks[i].volume),
						      (json_int_t)u->blocks[i].block));
	json_object_set_new(point, "unreadable", list);
	json_object_set_new(point, "unreadable_bytes",
			    json_integer((json_int_t)unreadable_bytes(u)));
}

bool unreadable_decode(const json_t *point, struct unreadable_blocks *ret)
{
	const json_t *list = json_object_get(point, "unreadable");
	uint64_t total = (uint64_t)member_number(point, "unreadable_bytes") / BLOCK_BYTES;

	if (json_array_size(list) > UNREADABLE_LISTED_MAX || json_array_size(list) > total)
		return false;
	for (ret->count = 0; ret->count < json_array_size(list); ret->count++) {
		struct unreadable_block *b = &ret->blocks[ret->count];
		const char *volume;
		json_int_t block;

		if (json_unpack(json_array_get(list, ret->count), "[sI]", &volume, &block) < 0 ||
		    uuid_parse(volume, &b->volume) < 0)
			return false;
		b->block = (uint64_t)block;
		b->inherited = true;
	}
	ret->unlisted = total - ret->count;
	return true;
}
