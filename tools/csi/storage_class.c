/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Class parameters.
 *
 * One table describes all parameters, which are named after the options of `group create`, `group
 * set` and `volume set`.  The key of a class is computed from the parsed values that differ from
 * the default, so two spellings of a setting select the same group.  Keys are stored in labels:
 * do not reorder the table or its words.
 */
#include "tools/csi/storage_class.h"

#include <inttypes.h>

#include "engine/base/size.h"
#include "tools/csi/id.h"

#define KUBERNETES_PREFIX "csi.storage.k8s.io/"
#define VALUE_BYTES_MAX 255u
#define KEY_CHARS 16u

enum scope { GROUP, VOLUME, MUTABLE };

struct parameter {
	const char *name;
	size_t offset;
	enum scope scope;
	const char *expected; /* without `parse`: the words, the default first; NULL for any text */
	int (*parse)(const char *text, uint64_t *ret);
	uint64_t min, max; /* of a value other than 0 */
};

static int seconds_parse(const char *text, uint64_t *ret)
{
	uint64_t ns = 0;
	int rc = duration_parse(text, &ns);

	*ret = u64_div_up(ns, 1000000000);
	return rc;
}

static int switch_parse(const char *text, uint64_t *ret)
{
	bool on = false;
	int rc = bool_parse(text, &on);

	*ret = on;
	return rc;
}

#define AT(member) offsetof(struct storage_class, member)

static const struct parameter table[] = {
	{"pool", AT(pool), GROUP},
	{"replication", AT(replication), GROUP, "auto|none|sync|async|both"},
	{"primary", AT(primary), GROUP},
	{"sync", AT(sync), GROUP},
	{"async", AT(async), GROUP},
	{"grouping", AT(grouping), GROUP, "namespace|volume"},
	{"mode", AT(mode), GROUP, "stream|snapshot"},
	{"every", AT(every), GROUP, "a duration such as 15m", seconds_parse, 1, UINT32_MAX},
	{"ack", AT(ack), GROUP, "journaled|received"},
	{"on-peer-loss", AT(on_peer_loss), GROUP, "continue|stop"},
	{"on-full", AT(on_full), GROUP, "enospc|stop"},
	{"min-isr", AT(min_isr), GROUP, "1|2"},
	{"allow", AT(allow), GROUP},
	{"rpo", AT(rpo), GROUP, "a duration such as 5m", seconds_parse, 1, UINT32_MAX},
	{"keep-shipped", AT(keep_shipped), GROUP, "a number", number_parse, 1, UINT16_MAX},
	{"async-bandwidth", AT(async_bandwidth), GROUP, "a rate", rate_parse, 1, INT64_MAX},
	{"history", AT(history), GROUP, "a duration such as 1h", seconds_parse, 1, UINT32_MAX},
	{"strict-reads", AT(strict_reads), GROUP, "on or off", switch_parse, 1, 1},
	{"solo", AT(solo), GROUP, "quorum-free|lease"},
	{"quota", AT(quota), GROUP, "a size such as 100Gi", size_parse, 1, INT64_MAX},
	{"reserve", AT(reserve), VOLUME, "true or false", switch_parse, 1, 1},
	{"block-size", AT(block_size), VOLUME, "4096|512"},
	{"iops", AT(iops), MUTABLE, "off, or at least 20", iops_parse, 20, UINT32_MAX},
	{"bandwidth", AT(bandwidth), MUTABLE, "off, or at least 2MiB/s", rate_parse, 2 << 20,
	 INT64_MAX},
};

static struct setting *setting_of(struct storage_class *class, const struct parameter *parameter)
{
	return (struct setting *)((char *)class + parameter->offset);
}

static bool parse_value(struct call *call, const struct parameter *p, struct setting *s)
{
	if (p->expected == NULL)
		return true;
	if (p->parse != NULL)
		return quantity_is_off(s->text) ||
		       (p->parse(s->text, &s->value) == 0 &&
			(s->value == 0 || (s->value >= p->min && s->value <= p->max)));
	for (char *words = call_printf(call, "%s", p->expected); words != NULL; s->value++)
		if (streq(strsep(&words, "|"), s->text))
			return true;
	return false;
}

static bool is_from_kubernetes(const struct pair *pair)
{
	return strncmp(pair->key, KUBERNETES_PREFIX, strlen(KUBERNETES_PREFIX)) == 0;
}

static int parse_pair(struct call *call, const struct pair *pair, bool mutable,
		      struct storage_class *class)
{
	if (strlen(pair->value) > VALUE_BYTES_MAX)
		return call_fail(call, GRPC_INVALID_ARGUMENT, "parameter '%.64s' is too long",
				 pair->key);
	if (is_from_kubernetes(pair))
		return 0;
	for (const struct parameter *p = table; p < table + ARRAY_COUNT(table); p++) {
		if (!streq(p->name, pair->key))
			continue;
		if (mutable && p->scope != MUTABLE)
			return call_fail(call, GRPC_INVALID_ARGUMENT, "parameter %s is not mutable",
					 p->name);
		*setting_of(class, p) = (struct setting){pair->value};
		if (!parse_value(call, p, setting_of(class, p)))
			return call_fail(call, GRPC_INVALID_ARGUMENT,
					 "invalid %s '%s': expected %s", p->name, pair->value,
					 p->expected);
		return 0;
	}
	return call_fail(call, GRPC_INVALID_ARGUMENT, "unknown parameter '%.64s'", pair->key);
}

/* Covers the scopes up to `last`. */
static char *hash_settings(struct call *call, struct storage_class *class, enum scope last)
{
	const char *normalized = "";

	for (const struct parameter *p = table; p < table + ARRAY_COUNT(table); p++) {
		const struct setting *s = setting_of(class, p);
		const char *text = p->expected == NULL ? s->text : "";

		if (p->scope <= last && (s->value != 0 || text[0] != '\0'))
			normalized = call_printf(call, "%s%s=%" PRIu64 "%s\n", normalized, p->name,
						 s->value, text);
	}
	return id_hash(call, normalized, KEY_CHARS);
}

int storage_class_parse(struct call *call, struct pairs parameters, struct pairs mutable_parameters,
			struct storage_class *ret)
{
	int rc = 0;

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
	if (ret->mode.value == 0 && (ret->every.value != 0 || ret->keep_shipped.value != 0))
		return call_fail(call, GRPC_INVALID_ARGUMENT,
				 "every and keep-shipped require 'mode: snapshot'");
	if (ret->pool.text[0] != '\0' && pool_named(call->config, ret->pool.text) == NULL)
		return call_fail(call, GRPC_INVALID_ARGUMENT, "pool '%s' is not configured",
				 ret->pool.text);
	ret->key = hash_settings(call, ret, GROUP);
	ret->full_key = hash_settings(call, ret, MUTABLE);
	return 0;
}

bool storage_class_group_options(const struct storage_class *class, Adm__GroupCreate *create,
				 Adm__GroupSet *set)
{
	create->mode_snapshot = class->mode.value != 0;
	create->every_seconds = (uint32_t)(class->every.value);
	create->ack_received = class->ack.value != 0;
	create->on_peer_loss_stop = class->on_peer_loss.value != 0;
	create->on_full_stop = class->on_full.value != 0;
	create->min_isr = class->min_isr.value != 0 ? 2 : 1;
	create->allow = class->allow.text;

	set->rpo_seconds = (uint32_t)(class->rpo.value);
	set->set_rpo = set->rpo_seconds != 0;
	set->ship_keep = (uint32_t)(class->keep_shipped.value);
	set->bandwidth_bytes_s = class->async_bandwidth.value;
	set->set_bandwidth = set->bandwidth_bytes_s != 0;
	set->history_seconds = (uint32_t)(class->history.value);
	set->set_history = set->history_seconds != 0;
	set->set_strict_reads = set->strict_reads = class->strict_reads.value != 0;
	set->set_solo = set->solo_lease = class->solo.value != 0;
	return set->set_rpo || set->ship_keep != 0 || set->set_bandwidth || set->set_history ||
	       set->set_strict_reads || set->set_solo;
}

int snapshot_class_check(struct call *call, struct pairs parameters)
{
	for (size_t i = 0; i < parameters.count; i++)
		if (!is_from_kubernetes(parameters.items[i]))
			return call_fail(call, GRPC_INVALID_ARGUMENT, "unknown parameter '%.64s'",
					 parameters.items[i]->key);
	return 0;
}
