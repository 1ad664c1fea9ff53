/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Listing the snapshots that retention keeps only for a deleted volume.
 *
 * They have a label, so one query finds them.  They supplement another listing, which stays valid if
 * that query fails.
 */
#include "tools/cmd/ctl/last_copies.h"

#include <stdlib.h>
#include <string.h>

#include "proto/protect.h"

static void show_one(const Adm__Object *o, struct json *j)
{
	uint64_t until_ns = 0;

	for (size_t i = 0; i < o->n_labels; i++)
		if (strcmp(o->labels[i]->key, PROTECT_LAST_COPY) == 0)
			until_ns = strtoull(o->labels[i]->value, NULL, 10) * SEC_NS;
	if (j == NULL) {
		printf("%s@%s is the last copy of a deleted volume; it stays until %s, unless its space is needed\n",
		       o->group, o->name, TIME_TEXT(until_ns));
		return;
	}
	json_object(j, NULL);
	json_fields(j, &o->base, "group name");
	json_time(j, "until", until_ns);
	json_close_object(j);
}

void last_copies_show(const struct ctl *ctl, const char *group, struct json *j)
{
	Adm__LabelMatch match = ADM__LABEL_MATCH__INIT, *selector = &match;
	Adm__Request *request =
		REQUEST_OF(OBJECT_LIST, object_list, .kind = ADM__OBJECT_KIND__SNAPSHOT,
			   .group = (char *)group, .selector = &selector, .n_selector = 1);
	const Adm__Response *r;
	struct client c;

	match.key = (char *)PROTECT_LAST_COPY;
	match.test = ADM__LABEL_MATCH__TEST__PRESENT;
	if (client_open(&c, ctl) != 0)
		return;
	if (j != NULL)
		json_array(j, "last_copies");
	while ((r = client_try(&c, request, ADM__RESPONSE__BODY_OBJECTS)) != NULL) {
		for (size_t i = 0; i < r->objects->n_objects; i++)
			show_one(r->objects->objects[i], j);
		if (r->objects->next[0] == '\0')
			break;
		request->object_list->after = r->objects->next;
	}
	if (j != NULL)
		json_close_array(j);
	client_close(&c);
}
