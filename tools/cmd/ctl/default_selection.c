/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Warning that a change of labels takes a group out of a default policy.
 *
 * The agent soon removes the group's copy of such a policy, so we read the copies before the change.
 * Afterwards the daemon evaluates each one's selector.  The warning supplements the command, whose
 * result does not depend on these queries.
 */
#include "tools/cmd/ctl/default_selection.h"

#include "proto/label_terms.h"
#include "proto/protect.h"
#include "proto/settings.h"
#include "tools/lib/cli/label_condition.h"
#include "tools/lib/common/util.h"

static const Adm__Response *list_group(struct client *c, const char *group,
				       Adm__LabelMatch **selector, size_t count)
{
	return client_try(c,
			  REQUEST_OF(OBJECT_LIST, object_list, .kind = ADM__OBJECT_KIND__GROUP,
				     .group = (char *)group, .selector = selector,
				     .n_selector = count),
			  ADM__RESPONSE__BODY_OBJECTS);
}

const Adm__Object *default_selection_before(struct client *c, const char *group)
{
	const Adm__Response *r = list_group(c, group, NULL, 0);

	return r != NULL && r->objects->n_objects > 0 ? r->objects->objects[0] : NULL;
}

static bool is_left_out(struct client *c, const char *group, const json_t *conditions)
{
	Adm__LabelMatch items[LABEL_TESTS_MAX], *selector[LABEL_TESTS_MAX];
	char keys[LABEL_TESTS_MAX][LABEL_KEY_BYTES_MAX + 1];
	const Adm__Response *r;
	size_t count = 0;

	for (; count < LABEL_TESTS_MAX && json_is_string(json_array_get(conditions, count));
	     count++) {
		size_t bytes;
		const char *key;

		adm__label_match__init(selector[count] = &items[count]);
		key = label_condition_split(json_string_value(json_array_get(conditions, count)),
					    &items[count], &bytes);
		FORMAT(keys[count], "%.*s", (int)bytes, key);
		items[count].key = keys[count];
	}
	r = count > 0 ? list_group(c, group, selector, count) : NULL;
	return r != NULL && r->objects->n_objects == 0;
}

static void check_policy(struct client *c, const char *group, const char *policy)
{
	char name[SETTING_NAME_BYTES];
	const Adm__Response *r;
	ProtobufCBinaryData text;
	json_t *document;

	FORMAT(name, SETTING_POLICY "%s", policy);
	r = client_try(c, REQUEST_OF(SETTING_LIST, setting_list, .name = name),
		       ADM__RESPONSE__BODY_SETTINGS);
	if (r == NULL)
		return;
	text = setting_field(setting_find(r->settings, name), "document");
	document = json_loadb((const char *)text.data, text.len, 0, NULL);
	if (is_left_out(c, group, json_object_get(document, "selector")))
		ctl_note("with these labels, the default policy %s no longer protects %s", policy,
			 group);
	json_decref(document);
}

void default_selection_warn(struct client *c, const Adm__Object *before)
{
	for (size_t i = 0; before != NULL && i < before->n_labels; i++) {
		const Adm__Label *l = before->labels[i];
		json_t *policy =
			starts_with(l->key, PROTECT_POLICY) ? json_loads(l->value, 0, NULL) : NULL;

		if (member_number(policy, "default") != 0)
			check_policy(c, before->name, l->key + strlen(PROTECT_POLICY));
		json_decref(policy);
	}
}
