/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Options in admin messages.
 *
 * An option that a message has a field for travels in that field, which every release understands.  We
 * find the field by its name in the message's descriptor.  Any other option travels as a name and a
 * text in the list `options`, so a new one needs no change to the protocol.
 */
#include "engine/shard/option/message.h"

#include <stdio.h>
#include <string.h>

#include "engine/base/err.h"

static const ProtobufCFieldDescriptor *find(const ProtobufCMessage *m, const char *name)
{
	return name != NULL ? protobuf_c_message_descriptor_get_field_by_name(m->descriptor, name)
			    : NULL;
}

/* Where a numeric field or a string's pointer lies in the message.  No bytes: it has no such field. */
static struct option_field locate(const ProtobufCMessage *m, const char *name, const char *other)
{
	const ProtobufCFieldDescriptor *f = find(m, name) != NULL ? find(m, name) : find(m, other);

	if (f == NULL)
		return (struct option_field){0};
	return (struct option_field){f->offset, f->type == PROTOBUF_C_TYPE_UINT64 ? 8 : 4};
}

/* The field of an OPTION_AUTO is a bool, which means "off" only together with its set_field. */
static bool put_auto(const struct option_row *o, const void *values, ProtobufCMessage *m)
{
	struct option_field set = locate(m, o->set_field, NULL),
			    at = locate(m, o->field->wire, NULL);
	uint64_t value = option_get(o->field, values);

	if (value != EXCLUSIVE_ON && (value != EXCLUSIVE_OFF || set.bytes == 0))
		return false;
	option_set(&set, m, true);
	option_set(&at, m, value == EXCLUSIVE_ON);
	return true;
}

bool options_to_message(const struct option_table *t, uint64_t mask, const void *values,
			ProtobufCMessage *m, option_allocator *allocate, void *context)
{
	const ProtobufCFieldDescriptor *list = find(m, "options");
	size_t *count = (void *)((char *)m + list->quantifier_offset);
	Adm__Option ***items = (void *)((char *)m + list->offset);

	for (; mask != 0; mask &= mask - 1) {
		const struct option_row *o = &t->rows[__builtin_ctzll(mask)];
		struct option_field at = locate(m, o->set_field, NULL);
		Adm__Option *item;

		if ((o->flags & OPTION_STORED_APART) != 0 ||
		    (o->type == OPTION_AUTO && put_auto(o, values, m)))
			continue;
		if (o->type == OPTION_AUTO)
			at.bytes = 0;
		option_set(&at, m, true);
		for (uint32_t k = OPTION_FIELDS_MAX; o->type != OPTION_AUTO && k-- > 0;) {
			at = locate(m, o->field[k].wire, k == 0 ? o->status_field : NULL);
			if (!option_is_text(o))
				option_set(&at, m, option_get(&o->field[k], values));
		}
		if (at.bytes != 0 && !option_is_text(o))
			continue;
		item = allocate(context, sizeof(*item) + OPTION_TEXT_BYTES);
		if (*items == NULL)
			*items = allocate(context, t->count * sizeof(Adm__Option *));
		if (item == NULL || *items == NULL)
			return false;
		adm__option__init(item);
		item->name = (char *)o->name;
		item->value = (char *)(item + 1);
		option_format(o, values, item->value);
		if (at.bytes != 0)
			*(char **)(void *)((char *)m + at.offset) = item->value;
		else
			(*items)[(*count)++] = item;
	}
	return true;
}

/* 1 if the option's own fields set it, 0 if they do not, or -ERR_INVALID. */
static int read_fields(const struct option_row *o, const ProtobufCMessage *m, void *values,
		       struct option_remark *remark)
{
	struct option_field set = locate(m, o->set_field, NULL);
	struct option_field at = locate(m, o->field->wire, o->status_field);
	bool implied = set.bytes == 0 || (o->flags & OPTION_VALUE_IMPLIES_SET) != 0;
	bool given = option_get(&set, m) != 0;
	const char *text;

	if (at.bytes == 0 || !(given || implied))
		return 0;
	if (option_is_text(o)) {
		text = *(char *const *)(const void *)((const char *)m + at.offset);
		if (!given && text[0] == '\0')
			return 0;
		return option_parse(o, text, values, remark) < 0 ? -ERR_INVALID : 1;
	}
	for (uint32_t k = 0; k < OPTION_FIELDS_MAX; k++) {
		uint64_t n;

		at = locate(m, o->field[k].wire, k == 0 ? o->status_field : NULL);
		n = option_get(&at, m);
		if (o->type == OPTION_BOOL || o->type == OPTION_CHOICE)
			n = n != 0;
		if (o->type == OPTION_AUTO && k == 0)
			n = n != 0 ? EXCLUSIVE_ON : given ? EXCLUSIVE_OFF : EXCLUSIVE_UNSET;
		if ((o->flags & OPTION_LENIENT) != 0 && o->max != 0 && n > o->max)
			n = o->max;
		option_set(&o->field[k], values, n);
		given |= n != 0;
	}
	return option_check(o, values, remark) < 0 ? -ERR_INVALID : given;
}

int options_from_message(const struct option_table *t, const ProtobufCMessage *m,
			 enum admin_role role, void *values, uint64_t *mask,
			 struct option_remark *remark)
{
	const ProtobufCFieldDescriptor *list = find(m, "options");
	size_t count = *(const size_t *)(const void *)((const char *)m + list->quantifier_offset);
	Adm__Option **items = *(void *const *)(const void *)((const char *)m + list->offset);
	struct option_remark cause;
	int result = 0;

	for (const struct option_row *o = t->rows; o < t->rows + t->count; o++) {
		int rc = read_fields(o, m, values, &cause);

		for (size_t i = 0; i < count && rc >= 0; i++)
			if (strcmp(items[i]->name, o->name) == 0 &&
			    (o->flags & OPTION_STORED_APART) == 0)
				rc = option_parse(o, items[i]->value, values, &cause) < 0 ? -1 : 1;
		if (rc < 0)
			result = OPTION_REMARK(-ERR_INVALID, "cannot set %.40s: %.200s", o->flag,
					       cause.text);
		else if (rc > 0 && role < o->role)
			result = OPTION_REMARK(-ERR_PERMISSION,
					       "cannot set %s: it requires the role %s", o->flag,
					       admin_role_name(o->role));
		*mask |= rc != 0 ? OPTION_BIT(o - t->rows) : 0;
	}
	for (size_t i = 0; i < count; i++) {
		uint32_t k = 0;

		while (k < t->count && strcmp(items[i]->name, t->rows[k].name) != 0)
			k++;
		if (k == t->count || (*mask & OPTION_BIT(k)) == 0)
			return OPTION_REMARK(
				-ERR_UNSUPPORTED,
				"cannot set --%.64s: the daemon does not support this option",
				items[i]->name);
	}
	return result;
}
