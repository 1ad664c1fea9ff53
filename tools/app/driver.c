/* SPDX-License-Identifier: Apache-2.0 */
/* The only file that includes the driver's headers, whose conventions differ from ours. */
#include "tools/app/driver.h"

#include "tools/csi/storage_class.h"

json_t *driver_config(const char *path)
{
	struct csi_config config = {0};
	struct call call = {&config};
	json_t *sites;
	json_t *result;

	if (csi_config_load(&call, path, &config) != 0) {
		call_end(&call);
		return json_pack("{so}", "error", json_string_nocheck(call.error));
	}
	sites = json_array();
	for (size_t p = 0; p < config.n_pools; p++) {
		const struct pool *pool = config.pools[p];

		for (size_t s = 0; s < pool->n_sites; s++)
			json_array_append_new(
				sites, json_pack("{sb ss ss ss ss ss ss* ss*}", "local",
						 pool->sites[s]->local, "name",
						 pool->sites[s]->name, "pool", pool->name, "tag",
						 pool->tag, "admin", pool->sites[s]->admin, "nbd",
						 pool->sites[s]->nbd, "admin_certs",
						 pool->admin_certs, "nbd_certs", pool->nbd_certs));
	}
	result = json_pack("{ss ss so}", "cluster", config.cluster, "driver", config.driver,
			   "sites", sites);
	call_end(&call);
	return result;
}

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
