/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The runs that were refused because their deadline was too far ahead.
 *
 * Such a version of a Recovery stays in Git, and would be valid during the day before its deadline.
 * No group records it, because it has never started, and its status ends with the next version.  So a
 * ConfigMap in the driver's namespace maps its ID to its deadline.  Adding an entry drops the expired ones.
 */
#include "tools/cmd/app/refusals.h"

#include "tools/cmd/app/recovery_spec.h"

#define REFUSALS_NAME "twinshore-refused-runs"

static const char *collection_path(const struct cluster *c)
{
	return format("/api/v1/namespaces/%s/configmaps", url_escape(c->options.driver_namespace));
}

static const char *object_path(const struct cluster *c)
{
	return format("%s/" REFUSALS_NAME, collection_path(c));
}

/* An empty object if the ConfigMap does not exist. */
static json_t *refusals_read(const struct cluster *c)
{
	json_t *map = kube_request(c->kube, "GET", object_path(c), NULL);

	return map == NULL && failed_with("not_found") ? PACK("{}") : map;
}

int refusals_contain(const struct cluster *c, const json_t *object)
{
	const json_t *map = refusals_read(c);

	return map != NULL ? has_key(at(map, "data"), spec_run_id(object)) : -1;
}

int refusals_add(const struct cluster *c, const json_t *object)
{
	json_t *map = refusals_read(c), *old = at(map, "data"),
	       *data = PACK("{ss}", spec_run_id(object), text_at(object, "spec.run.until"));
	const json_t *reply;

	if (map == NULL)
		return -1;
	FOR_KEYS(id, old)
		if (utc_parse(member_text(old, id)) > wall_s())
			json_object_set(data, id, json_object_get(old, id));
	json_object_set(map, "data", data);
	if (has_key(map, "metadata")) {
		reply = kube_request(c->kube, "PUT", object_path(c), map);
	} else {
		set_text(map, "metadata.name", REFUSALS_NAME);
		reply = kube_request(c->kube, "POST", collection_path(c), map);
	}
	return reply != NULL ? 0 : -1;
}
