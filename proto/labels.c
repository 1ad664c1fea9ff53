/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The encoding of label changes, and label sets in memory.
 *
 * A set is a sorted array of pointers.  Each label is one allocation with its key and value behind
 * it.  Strings are encoded with their terminator, so a decoded change points into its input.
 */
#include "proto/labels.h"

#include <stdlib.h>

#include "engine/base/err.h"

static const struct uuid group_owner;

static uint32_t encoded_bytes(const struct label *label)
{
	return LABEL_OVERHEAD_BYTES + (uint32_t)(strlen(label->key) + strlen(label->value));
}

void label_put(struct cursor *c, enum label_op op, const struct label *label)
{
	put_u16(c, (uint16_t)op);
	put_u16(c, (uint16_t)label->kind);
	put_bytes(c, label->owner.b, sizeof(label->owner.b));
	put_bytes(c, label->key, strlen(label->key) + 1);
	put_bytes(c, label->value, strlen(label->value) + 1);
}

static const char *get_string(struct cursor *c, size_t max)
{
	size_t bytes = strnlen((const char *)c->at, cursor_left(c));

	return bytes <= max ? (const char *)cursor_skip(c, bytes + 1) : NULL;
}

static bool get_change(struct cursor *c, enum label_op *ret_op, struct label *ret)
{
	uint16_t op = get_u16(c), kind = get_u16(c);

	get_bytes(c, ret->owner.b, sizeof(ret->owner.b));
	ret->key = get_string(c, LABEL_KEY_BYTES_MAX);
	ret->value = get_string(c, LABEL_VALUE_BYTES_MAX);
	if (ret->key == NULL || ret->value == NULL || op > LABEL_REMOVE_ALL ||
	    kind > OBJECT_SNAPSHOT)
		return false;
	*ret_op = (enum label_op)op;
	ret->kind = (enum object_kind)kind;
	return (kind == OBJECT_GROUP) == uuid_is_nil(&ret->owner) &&
	       (op == LABEL_REMOVE_ALL) == (ret->key[0] == '\0');
}

bool label_changes_are_valid(const uint8_t *changes, uint32_t bytes)
{
	struct label label;
	enum label_op op;
	struct cursor c;

	cursor_init_read(&c, changes, bytes);
	while (cursor_left(&c) > 0)
		if (!get_change(&c, &op, &label))
			return false;
	return true;
}

static int compare(const struct label *label, const struct uuid *owner, const char *key,
		   size_t key_bytes)
{
	int order = uuid_compare(&label->owner, owner != NULL ? owner : &group_owner);

	return order != 0 ? order : strncmp(label->key, key, key_bytes);
}

/* The labels whose first key_bytes match; with the terminator included, that is one at most. */
static struct label_range find(const struct label_set *set, const struct uuid *owner,
			       const char *key, size_t key_bytes)
{
	struct label_range range = {0, set->count};

	while (range.begin < range.end) {
		uint32_t middle = range.begin + (range.end - range.begin) / 2;

		if (compare(set->items[middle], owner, key, key_bytes) < 0)
			range.begin = middle + 1;
		else
			range.end = middle;
	}
	while (range.end < set->count && compare(set->items[range.end], owner, key, key_bytes) == 0)
		range.end++;
	return range;
}

struct label_range label_set_range(const struct label_set *set, const struct uuid *owner,
				   const char *prefix)
{
	return find(set, owner, prefix, strlen(prefix));
}

const char *label_set_get(const struct label_set *set, const struct uuid *owner, const char *key)
{
	struct label_range range = find(set, owner, key, strlen(key) + 1);

	return range.begin < range.end ? set->items[range.begin]->value : NULL;
}

static void remove_range(struct label_set *set, struct label_range range)
{
	if (range.begin == range.end)
		return;
	for (uint32_t i = range.begin; i < range.end; i++) {
		set->bytes -= encoded_bytes(set->items[i]);
		free(set->items[i]);
	}
	memmove(set->items + range.begin, set->items + range.end,
		(set->count - range.end) * sizeof(struct label *));
	set->count -= range.end - range.begin;
}

void label_set_remove(struct label_set *set, const struct uuid *owner, const char *key)
{
	remove_range(set, key != NULL ? find(set, owner, key, strlen(key) + 1)
				      : find(set, owner, "", 0));
}

void label_set_clear(struct label_set *set)
{
	remove_range(set, (struct label_range){0, set->count});
	free(set->items);
	*set = (struct label_set){0};
}

int label_set_add(struct label_set *set, const struct label *label)
{
	size_t key_bytes = strlen(label->key) + 1, value_bytes = strlen(label->value) + 1;
	struct label_range old = find(set, &label->owner, label->key, key_bytes);
	struct label *copy;

	if (set->count == set->capacity) {
		uint32_t capacity = 2 * set->capacity + 8;
		struct label **items = realloc(set->items, capacity * sizeof(struct label *));

		if (items == NULL)
			return -ERR_NOMEM;
		set->items = items;
		set->capacity = capacity;
	}
	copy = malloc(sizeof(*copy) + key_bytes + value_bytes);
	if (copy == NULL)
		return -ERR_NOMEM;
	*copy = *label;
	copy->key = memcpy(copy + 1, label->key, key_bytes);
	copy->value = memcpy((char *)(copy + 1) + key_bytes, label->value, value_bytes);
	remove_range(set, old);
	memmove(set->items + old.begin + 1, set->items + old.begin,
		(set->count - old.begin) * sizeof(struct label *));
	set->items[old.begin] = copy;
	set->count++;
	set->bytes += encoded_bytes(copy);
	return 0;
}

int label_set_merge(struct label_set *set, const struct label_set *from)
{
	int rc = 0;

	for (uint32_t i = 0; i < from->count && rc == 0; i++)
		rc = label_set_add(set, from->items[i]);
	return rc;
}

int label_set_apply(struct label_set *set, const uint8_t *changes, uint32_t bytes)
{
	struct cursor c;
	int rc = 0;

	cursor_init_read(&c, changes, bytes);
	while (rc == 0 && cursor_left(&c) > 0) {
		struct label label;
		enum label_op op;

		if (!get_change(&c, &op, &label))
			rc = -ERR_CORRUPT;
		else if (op == LABEL_SET)
			rc = label_set_add(set, &label);
		else
			label_set_remove(set, &label.owner, op == LABEL_REMOVE ? label.key : NULL);
	}
	return rc;
}

uint32_t label_set_encode(const struct label_set *set, uint32_t *next, uint8_t *out, uint32_t bytes)
{
	struct cursor c;

	cursor_init(&c, out, bytes);
	for (; *next < set->count && encoded_bytes(set->items[*next]) <= cursor_left(&c); (*next)++)
		label_put(&c, LABEL_SET, set->items[*next]);
	return bytes - (uint32_t)cursor_left(&c);
}
