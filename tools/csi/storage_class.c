/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Class parameters.
 *
 * The parameters are the options of groups and volumes (engine/option/options.tbl), and those in the
 * table below.  The key of a class is computed from the parsed values that are not 0, so two
 * spellings of a setting select the same group.  Keys are stored in labels: do not reorder the tables
 * or their words.
 */
#include "tools/csi/storage_class.h"

#include <inttypes.h>

#include "engine/base/size.h"
#include "tools/csi/id.h"

#define KUBERNETES_PREFIX "csi.storage.k8s.io/"
#define VALUE_BYTES_MAX 255u
#define KEY_CHARS 16u

/* Earlier daemons take only these when they create a group. */
#define AT_CREATION (OPTION_BIT(GROUP_OPTION_RPO) - 1)
#define AT(member) offsetof(struct storage_class, member)

static const struct parameter {
	const char *name;
	size_t offset;
	const char *expected; /* the words, the default first; NULL for any text */
} table[] = {
	{"pool", AT(pool)},
	{"replication", AT(replication), "auto|none|sync|async|both"},
	{"primary", AT(primary)},
	{"sync", AT(sync)},
	{"async", AT(async)},
	{"grouping", AT(grouping), "namespace|volume"},
	{"mode", AT(mode), "stream|snapshot"},
	{"block-size", AT(block_size), "4096|512"}, /* last: it is not a setting of the group */
};

static struct setting *setting_of(struct storage_class *class, const struct parameter *parameter)
{
	return (struct setting *)((char *)class + parameter->offset);
}

static bool parse_value(struct call *call, const struct parameter *p, struct setting *s)
{
	if (p->expected == NULL)
		return true;
	for (char *words = call_printf(call, "%s", p->expected); words != NULL; s->value++)
		if (streq(strsep(&words, "|"), s->text))
			return true;
	return false;
}

static const char *parameter_name(const struct option_row *o)
{
	return o->parameter != NULL ? o->parameter : o->name;
}

static const struct option_row *find_option(const struct option_table *t, const char *name)
{
	for (const struct option_row *o = t->rows; name[0] != '\0' && o < t->rows + t->count; o++)
		if (streq(parameter_name(o), name))
			return o;
	return NULL;
}

/* Unlike the command line, a class takes 0 and "off" for any number, rounds up, and cannot show a note. */
static int parse_option(struct call *call, const struct pair *pair, const struct option_row *o,
			void *values)
{
	const char *text = pair->value;
	struct option_row lenient = *o;
	struct option_remark remark;
	uint64_t ns;

	if (o->type < OPTION_BOOL && o->type != OPTION_HOURS) {
		lenient.min = 0;
		lenient.max = (o->flags & OPTION_LENIENT) != 0 ? 0 : o->max;
		text = quantity_is_off(text) ? "0" : text;
	}
	if (o->type == OPTION_BOOL && quantity_is_off(text))
		text = "off";
	if (o->type == OPTION_SECONDS && duration_parse(text, &ns) == 0)
		text = call_printf(call, "%" PRIu64 "s", u64_div_up(ns, SEC_NS));
	if (option_parse(&lenient, text, values, &remark) < 0 ||
	    option_check(o, values, &remark) < 0)
		return call_fail(call, GRPC_INVALID_ARGUMENT, "invalid %s '%s': %s", pair->key,
				 pair->value, remark.text);
	if (remark.text[0] != '\0')
		return call_fail(call, GRPC_INVALID_ARGUMENT, "ambiguous %s '%s': it would be %s",
				 pair->key, pair->value, remark.text);
	return 0;
}

static bool is_from_kubernetes(const struct pair *pair)
{
	return strncmp(pair->key, KUBERNETES_PREFIX, strlen(KUBERNETES_PREFIX)) == 0;
}

static int parse_pair(struct call *call, const struct pair *pair, bool mutable,
		      struct storage_class *class)
{
	const struct option_row *group = find_option(&group_option_table, pair->key);
	const struct option_row *volume = find_option(&volume_option_table, pair->key);

	if (strlen(pair->value) > VALUE_BYTES_MAX)
		return call_fail(call, GRPC_INVALID_ARGUMENT, "parameter '%.64s' is too long",
				 pair->key);
	if (is_from_kubernetes(pair))
		return 0;
	if (mutable && (volume == NULL || (volume->flags & OPTION_MUTABLE) == 0))
		return call_fail(call, GRPC_INVALID_ARGUMENT, "parameter '%.64s' is not mutable",
				 pair->key);
	class->group_given |= group != NULL ? OPTION_BIT(group - group_option_table.rows) : 0;
	class->volume_given |= volume != NULL ? OPTION_BIT(volume - volume_option_table.rows) : 0;
	if (group != NULL || volume != NULL)
		return group != NULL ? parse_option(call, pair, group, &class->group)
				     : parse_option(call, pair, volume, &class->volume);
	for (const struct parameter *p = table; p < table + ARRAY_COUNT(table); p++) {
		if (!streq(p->name, pair->key))
			continue;
		*setting_of(class, p) = (struct setting){pair->value};
		if (!parse_value(call, p, setting_of(class, p)))
			return call_fail(call, GRPC_INVALID_ARGUMENT,
					 "invalid %s '%s': expected %s", p->name, pair->value,
					 p->expected);
		return 0;
	}
	return call_fail(call, GRPC_INVALID_ARGUMENT, "unknown parameter '%.64s'", pair->key);
}

static char *append(struct call *call, char *to, const char *name, uint64_t number,
		    const char *text)
{
	return number == 0 && text[0] == '\0'
		       ? to
		       : call_printf(call, "%s%s=%" PRIu64 "%s\n", to, name, number, text);
}

static char *append_option(struct call *call, char *to, const struct option_row *o,
			   const void *values)
{
	uint64_t number = option_is_text(o) ? 0 : option_get(o->field, values);
	char text[OPTION_TEXT_BYTES] = "";

	if (option_is_text(o) ||
	    option_get(&o->field[1], values) != option_get(&o->field[2], values))
		option_format(o, values, text);
	if (o == &group_option_table.rows[GROUP_OPTION_MIN_ISR]) /* hashed as the index of a word */
		number = number == 2;
	return append(call, to, parameter_name(o), number, text);
}

static void compute_keys(struct call *call, struct storage_class *class)
{
	char *all = "";

	for (const struct parameter *p = table; p < table + ARRAY_COUNT(table) - 1; p++)
		all = append(call, all, p->name, setting_of(class, p)->value,
			     p->expected == NULL ? setting_of(class, p)->text : "");
	for (uint32_t i = 0; i < group_option_table.count; i++)
		all = append_option(call, all, &group_option_table.rows[i], &class->group);
	class->key = id_hash(call, all, KEY_CHARS);
	for (uint32_t i = 0; i < volume_option_table.count; i++) {
		all = append_option(call, all, &volume_option_table.rows[i], &class->volume);
		all = append(call, all, "block-size",
			     i == VOLUME_OPTION_RESERVE && class->block_size.value != 0, "");
	}
	class->full_key = id_hash(call, all, KEY_CHARS);
}

int storage_class_parse(struct call *call, struct pairs parameters, struct pairs mutable_parameters,
			struct storage_class *ret)
{
	int rc = 0;

	memset(ret, 0, sizeof(*ret));
	for (size_t i = 0; i < ARRAY_COUNT(table); i++)
		*setting_of(ret, &table[i]) = (struct setting){""};
	for (size_t i = 0; rc == 0 && i < parameters.count; i++)
		rc = parse_pair(call, parameters.items[i], false, ret);
	for (size_t i = 0; rc == 0 && i < mutable_parameters.count; i++)
		rc = parse_pair(call, mutable_parameters.items[i], true, ret);
	if (rc != 0)
		return rc;
	ret->namespace = pairs_get(parameters, KUBERNETES_PREFIX "pvc/namespace");
	ret->claim = pairs_get(parameters, KUBERNETES_PREFIX "pvc/name");
	if (ret->namespace[0] != '\0' && !name_is_valid(ret->namespace))
		return call_fail(call, GRPC_INVALID_ARGUMENT, "invalid namespace '%s'",
				 ret->namespace);
	if (ret->mode.value == 0 &&
	    (ret->group.config.ship_every_s != 0 || ret->group.config.ship_keep != 0))
		return call_fail(call, GRPC_INVALID_ARGUMENT,
				 "every and keep-shipped require 'mode: snapshot'");
	if (ret->pool.text[0] != '\0' && pool_named(call->config, ret->pool.text) == NULL)
		return call_fail(call, GRPC_INVALID_ARGUMENT, "pool '%s' is not configured",
				 ret->pool.text);
	compute_keys(call, ret);
	return 0;
}

static void *provide(void *call, size_t bytes)
{
	return call_alloc((struct call *)call, bytes);
}

bool storage_class_group_options(struct call *call, const struct storage_class *class,
				 Adm__GroupCreate *create, Adm__GroupSet *set)
{
	const struct option_table *t = &group_option_table;
	uint64_t mask = options_differing(t, &class->group, NULL);

	create->mode_snapshot = class->mode.value != 0;
	return options_to_message(t, mask & AT_CREATION, &class->group, &create->base, provide,
				  call) &&
	       options_to_message(t, mask & ~AT_CREATION, &class->group, &set->base, provide,
				  call) &&
	       (mask & ~AT_CREATION) != 0;
}

bool storage_class_volume_options(struct call *call, const struct storage_class *class,
				  ProtobufCMessage *set)
{
	return options_to_message(&volume_option_table, class->volume_given, &class->volume, set,
				  provide, call) &&
	       class->volume_given != 0;
}

int snapshot_class_check(struct call *call, struct pairs parameters)
{
	for (size_t i = 0; i < parameters.count; i++)
		if (!is_from_kubernetes(parameters.items[i]))
			return call_fail(call, GRPC_INVALID_ARGUMENT, "unknown parameter '%.64s'",
					 parameters.items[i]->key);
	return 0;
}
