/* SPDX-License-Identifier: Apache-2.0 */
/* Class parameters in CSI calls.  tools/lib/common/storage_class.c parses them. */
#include "tools/cmd/csi/storage_class.h"

#include "engine/base/size.h"

/* Earlier daemons take only these when they create a group. */
#define AT_CREATION (OPTION_BIT(GROUP_OPTION_RPO) - 1)

static int add_all(const struct class_reader *r, struct pairs pairs, bool mutable)
{
	for (size_t i = 0; i < pairs.count; i++)
		if (storage_class_add(r, pairs.items[i]->key, pairs.items[i]->value, mutable) < 0)
			return -1;
	return 0;
}

int storage_class_parse(struct call *call, struct pairs parameters, struct pairs mutable_parameters,
			struct storage_class *ret)
{
	struct ts_error error;
	const struct class_reader r = {ret, &call->memory, &error};

	storage_class_begin(ret);
	if (add_all(&r, parameters, false) < 0 || add_all(&r, mutable_parameters, true) < 0 ||
	    storage_class_end(&r) < 0)
		return call_fail(call, GRPC_INVALID_ARGUMENT, "%s", error.message);
	ret->namespace = pairs_get(parameters, KUBERNETES_PREFIX "pvc/namespace");
	ret->claim = pairs_get(parameters, KUBERNETES_PREFIX "pvc/name");
	if (ret->namespace[0] != '\0' && !name_is_valid(ret->namespace))
		return call_fail(call, GRPC_INVALID_ARGUMENT, "invalid namespace '%s'",
				 ret->namespace);
	if (ret->pool.text[0] != '\0' && pool_named(call->config, ret->pool.text) == NULL)
		return call_fail(call, GRPC_INVALID_ARGUMENT, "pool '%s' is not configured",
				 ret->pool.text);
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
		if (strncmp(parameters.items[i]->key, KUBERNETES_PREFIX,
			    strlen(KUBERNETES_PREFIX)) != 0)
			return call_fail(call, GRPC_INVALID_ARGUMENT, "unknown parameter '%.64s'",
					 parameters.items[i]->key);
	return 0;
}
