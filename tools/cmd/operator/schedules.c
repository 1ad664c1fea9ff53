/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The selector of a schedule whose values give none.
 *
 * If a StorageClass or a group's label names the schedule, it is for those.  Otherwise it would protect nothing, so it covers
 * every claim whose class names no schedule.  That is decided once: a class that names it later joins it, and removes no claim.
 * The decision is recorded with the applied settings.  After a reinstallation, the pool's own copy of the selector tells.
 */
#include "proto/label_terms.h"
#include "proto/settings.h"
#include "tools/cmd/operator/nodes.h"
#include "tools/cmd/operator/protection.h"
#include "tools/lib/common/storage_class.h"

#define EVERY_CLAIM TS_LABEL_OWNER

/* The set of schedules that classes name. */
static json_t *named_by_classes(const struct pass *p)
{
	json_t *classes =
		       kube_request(p->kube, "GET", "/apis/storage.k8s.io/v1/storageclasses", NULL),
	       *names = PACK("{}");

	FOR_ITEMS(class, at(classes, "items"))
	if (equal(text_at(class, "provisioner"), text_at(p->settings, "csi.driver")) &&
	    is_set(text_at(class, "parameters.schedule")))
		json_object_set(names, text_at(class, "parameters.schedule"), json_true());
	return classes != NULL ? names : NULL;
}

static bool is_named_by_group(const struct pass *p, const char *name)
{
	Adm__LabelMatch match = ADM__LABEL_MATCH__INIT, *selector = &match;

	match.key = format(LABEL_SCHEDULE);
	match.value = format("%s", name);
	FOR_ITEMS(site, p->sites)
	{
		const Adm__Response *r =
			!flag(site, "witness") && site_is_up(p, site)
				? admin_ask(p, site,
					    REQUEST_OF(OBJECT_LIST, object_list,
						       .selector = &selector, .n_selector = 1),
					    ADM__RESPONSE__BODY_OBJECTS)
				: NULL;

		if (r != NULL && r->objects->n_objects > 0)
			return true;
	}
	return false;
}

/* NULL if the pool does not answer. */
static const char *decide(const struct pass *p, const char *name, const json_t *named)
{
	char *setting = format(SETTING_POLICY "%s", name);
	const Adm__Response *r =
		admin_ask(p, p->informant, REQUEST_OF(SETTING_LIST, setting_list, .name = setting),
			  ADM__RESPONSE__BODY_SETTINGS);
	ProtobufCBinaryData text =
		setting_field(r != NULL ? setting_find(r->settings, setting) : NULL, "document");
	const json_t *selector =
		at(scoped(parse_reply((const char *)text.data, text.len)), "selector");

	if (r == NULL)
		return NULL;
	if (has_item(selector, PACK("s", EVERY_CLAIM)))
		return "all";
	return has_key(named, name) || is_named_by_group(p, name) ? "named" : "all";
}

int schedule_select(struct pass *p, const char *name, json_t *record, json_t *words)
{
	const char *key = format(SCHEDULE_DECISION "%s", name);
	json_t *named = named_by_classes(p);

	if (named == NULL ||
	    (!has_key(record, key) &&
	     json_object_set_new(record, key, json_string(decide(p, name, named))) < 0))
		return -1;
	if (equal(member_text(record, key), "named")) {
		append_text(words, format("--selector=" LABEL_SCHEDULE "=%s", name));
		return 0;
	}
	append_text(words, "--selector=" EVERY_CLAIM);
	if (!has_key(named, name) && !is_named_by_group(p, name)) {
		append_text(words, "--selector=!" LABEL_SCHEDULE);
		return 0;
	}
	/* A selector has no "or", so this one leaves out the other schedules by name. */
	json_object_del(named, name);
	for (size_t count = 1; count < LABEL_TESTS_MAX && json_object_size(named) > 0; count++) {
		const char *other = format("%s", json_object_iter_key(json_object_iter(named)));

		append_text(words, format("--selector=" LABEL_SCHEDULE "!=%s", other));
		json_object_del(named, other);
	}
	return 0;
}
