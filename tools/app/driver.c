/* SPDX-License-Identifier: Apache-2.0 */
/* The only file that includes the driver's headers, whose conventions differ from ours. */
#include "tools/app/driver.h"

#include "tools/csi/storage_class.h"

json_t *driver_class_key(json_t *parameters, const char *pool)
{
	struct pool *only = &(struct pool){.name = (char *)pool};
	struct csi_config config = {.n_pools = 1, .pools = &only};
	Adm__Object carrier = ADM__OBJECT__INIT;
	struct call call = {&config};
	struct storage_class class;
	json_t *value, *key = NULL;
	const char *name;

	json_object_foreach(parameters, name, value) {
		if (json_is_string(value))
			PUT(&call, &carrier, labels, name, json_string_value(value));
	}
	if (storage_class_parse(&call, PAIRS(&carrier, labels), (struct pairs){0}, &class) == 0)
		key = json_string(class.key);
	call_end(&call);
	return key;
}
