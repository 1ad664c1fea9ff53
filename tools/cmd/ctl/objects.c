/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Helpers for the commands that name, change and list labeled objects.  All of them print an object
 * as the same JSON members, so that a script can treat the result of a change like a listing's entry.
 */
#include "tools/cmd/ctl/objects.h"
#include "tools/cmd/ctl/cluster_listing.h"
#include "tools/lib/cli/label_condition.h"
#include "tools/lib/client/holder_list.h"

static int take_name(const struct ctl *ctl, const char *what, const char **text, const char *stop,
		     char ret[NAME_BYTES_MAX + 1])
{
	char part[NAME_BYTES_MAX + 2]; /* one more, so that a long name stays invalid */
	size_t bytes = strcspn(*text, stop);

	snprintf(part, sizeof(part), "%.*s", (int)bytes, *text);
	snprintf(ret, NAME_BYTES_MAX + 1, "%.*s", (int)NAME_BYTES_MAX, part);
	*text += bytes;
	return ctl_name(ctl, what, part);
}

int object_name_parse(const struct ctl *ctl, const char *text, struct object_name *ret)
{
	int rc;

	memset(ret, 0, sizeof(*ret));
	rc = take_name(ctl, "group", &text, "/@", ret->group);
	if (rc == 0 && *text == '/') {
		text++;
		rc = take_name(ctl, "volume", &text, "@", ret->volume);
	}
	if (rc == 0 && *text++ == '@')
		rc = take_name(ctl, "snapshot", &text, "", ret->snapshot);
	return rc;
}

static int take_key(const struct ctl *ctl, const char *text, size_t bytes,
		    char ret[LABEL_KEY_BYTES_MAX + 1])
{
	snprintf(ret, LABEL_KEY_BYTES_MAX + 1, "%.*s", (int)bytes, text);
	if (bytes <= LABEL_KEY_BYTES_MAX && label_key_is_valid(ret))
		return 0;
	return ctl_usage(
		ctl,
		"invalid label key '%s': use 1 to 127 letters, digits, '.', '_', '/' or '-', "
		"starting with a letter or digit",
		ret);
}

int label_args_add(const struct ctl *ctl, struct label_args *labels, const char *text)
{
	Adm__Label *m = &labels->items[labels->count];
	const char *equals = strchr(text, '=');

	if (equals == NULL)
		return ctl_usage(ctl, "invalid label '%.140s': expected KEY=VALUE", text);
	adm__label__init(m);
	m->key = labels->keys[labels->count];
	m->value = (char *)equals + 1;
	labels->list[labels->count++] = m;
	return take_key(ctl, text, (size_t)(equals - text), m->key);
}

int label_args_take(const struct ctl *ctl, struct label_args *labels)
{
	const char *text;
	int rc = 0;

	for (int at = 0; rc == 0 && (text = ctl_next(ctl, "--label", &at)) != NULL;)
		rc = label_args_add(ctl, labels, text);
	return rc;
}

static int condition_parse(const struct ctl *ctl, const char *text, Adm__LabelMatch *m)
{
	size_t bytes;
	const char *key = label_condition_split(text, m, &bytes);

	return take_key(ctl, key, bytes, m->key);
}

int condition_args_take(const struct ctl *ctl, const char *option,
			struct condition_args *conditions)
{
	const char *text;
	int rc = 0;

	for (int at = 0; rc == 0 && (text = ctl_next(ctl, option, &at)) != NULL;) {
		Adm__LabelMatch *m = conditions->items + conditions->count;

		if (conditions->count == LABEL_TESTS_MAX)
			return ctl_usage(ctl, "%s can be given at most %u times", option,
					 LABEL_TESTS_MAX);
		adm__label_match__init(m);
		m->key = conditions->keys[conditions->count];
		conditions->list[conditions->count++] = m;
		rc = condition_parse(ctl, text, m);
	}
	return rc;
}

/* One request.  `next` receives the start of the next page; without it, one object is expected. */
static int ask(struct client *c, Adm__Request *request, struct objects *o, char **next)
{
	Adm__Response *r;
	int rc = client_send(c, request);

	if (rc != 0 || (rc = client_expect(c, ADM__RESPONSE__BODY_OBJECTS, &r)) != 0)
		return rc;
	if (next == NULL && r->objects->n_objects != 1)
		return client_invalid_response(c->ctl);
	if (next != NULL)
		*next = r->objects->next;
	return client_gather(c->ctl, &o->list, &o->count, r->objects->objects,
			     r->objects->n_objects);
}

static int ask_all(const struct ctl *ctl, Adm__Request *request, struct objects *o, char **next)
{
	struct client c;
	int rc = client_open(&c, ctl);

	if (rc != 0)
		return rc;
	do
		rc = ask(&c, request, o, next);
	while (rc == 0 && next != NULL && **next != '\0');
	client_close(&c);
	return rc;
}

int objects_list(const struct ctl *ctl, Adm__ObjectList *query, struct objects *o)
{
	query->with_deferred = true;
	if (ctl->cluster && query->group[0] == '\0')
		return cluster_objects(ctl, query, o);
	return ask_all(ctl, REQUEST(OBJECT_LIST, object_list, query), o, &query->after);
}

int objects_change(const struct ctl *ctl, Adm__Request *request, struct objects *o)
{
	return ask_all(ctl, request, o, NULL);
}

void object_print_name(const Adm__Object *m)
{
	if (m->kind == ADM__OBJECT_KIND__GROUP)
		printf("%s\n", m->group);
	else
		printf("%s%c%s\n", m->group, m->kind == ADM__OBJECT_KIND__VOLUME ? '/' : '@',
		       m->name);
}

static void sizes_json(struct json *j, const Adm__Volume *v)
{
	json_fields(j, &v->base, "size used block_size");
}

static void holder_json(struct json *j, const char *key, const Adm__Holder *holder)
{
	json_object(j, key);
	json_fields(j, &holder->base, "node token read_only mode");
	if (holder->silence_known)
		json_real(j, "silent_seconds", (double)holder->silent_ms / 1000);
	else
		json_null(j, "silent_seconds");
	json_close_object(j);
}

static void volume_json(struct json *j, const Adm__Object *m)
{
	if (m->volume != NULL)
		sizes_json(j, m->volume);
	if (m->holder != NULL)
		holder_json(j, "holder", m->holder);
	else
		json_null(j, "holder");
	json_array(j, "holders");
	for (size_t i = 0; object_holder(m, i) != NULL; i++)
		holder_json(j, NULL, object_holder(m, i));
	json_close_array(j);
	if (m->origin != NULL) {
		json_object(j, "origin");
		json_fields(j, &m->origin->base, "group volume snapshot");
		json_close_object(j);
	} else {
		json_null(j, "origin");
	}
}

static void snapshot_json(struct json *j, const Adm__Object *m)
{
	json_number(j, "lsn", m->lsn);
	json_time(j, "time", m->time_ns);
	json_fields(j, &m->base, "ready partial deferred");
	json_time(j, "held_until", m->hold_until_ns);
	json_array(j, "volumes");
	for (size_t i = 0; i < m->n_members; i++) {
		json_object(j, NULL);
		json_fields(j, &m->members[i]->base, "name uuid");
		sizes_json(j, m->members[i]);
		json_close_object(j);
	}
	json_close_array(j);
}

void object_json(struct json *j, const Adm__Object *m)
{
	json_fields(j, &m->base, "group name uuid");
	json_object(j, "labels");
	for (size_t i = 0; i < m->n_labels; i++)
		json_text(j, m->labels[i]->key, m->labels[i]->value);
	json_close_object(j);
	if (m->kind == ADM__OBJECT_KIND__VOLUME) {
		json_text(j, "kind", "volume");
		volume_json(j, m);
	} else if (m->kind == ADM__OBJECT_KIND__SNAPSHOT) {
		json_text(j, "kind", "snapshot");
		snapshot_json(j, m);
	} else {
		json_text(j, "kind", "group");
		json_texts(j, "denied", m->n_denied, m->denied);
	}
}

void objects_print(const struct ctl *ctl, const struct objects *o, object_printer *print)
{
	struct json j;

	if (!ctl->json) {
		for (size_t i = 0; i < o->count; i++)
			print(o->list[i]);
		return;
	}
	json_document(&j, stdout);
	json_array(&j, "objects");
	for (size_t i = 0; i < o->count; i++) {
		json_object(&j, NULL);
		object_json(&j, o->list[i]);
		json_close_object(&j);
	}
	json_end(&j);
}

int object_change(const struct ctl *ctl, Adm__Request *request, object_printer *print)
{
	struct objects o = {0};
	struct json j;
	int rc = objects_change(ctl, request, &o);

	if (o.count == 1 && ctl->json) {
		ctl_begin_done(&j);
		object_json(&j, o.list[0]);
		json_end(&j);
	} else if (o.count == 1 && print != NULL) {
		print(o.list[0]);
	} else if (rc == 0) {
		rc = ctl_done(ctl, NULL, NULL);
	}
	return rc;
}
