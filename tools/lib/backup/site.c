/* SPDX-License-Identifier: Apache-2.0 */
/* Typed wrappers around the client library's raw requests. */
#include "tools/lib/backup/site.h"

#include "engine/base/plural.h"
#include "engine/shard/option/message.h"
#include "proto/protect.h"
#include "tools/lib/backup/history.h"

static int unexpected(const struct ts_client *client, struct ts_error *error)
{
	return FAIL(error, "protocol", "invalid response from the daemon at %s",
		    ts_site_address(client));
}

int site_stream(struct ts_client *client, const Adm__Request *request, Adm__Response__BodyCase body,
		site_visit *visit, void *arg, struct ts_error *error)
{
	Adm__Response *response;
	int rc = ts_call(client, request, 0, &response, error);

	while (rc == 0) {
		bool more = response->more;

		rc = response->body_case == body ? visit(arg, response, error)
						 : unexpected(client, error);
		ts_response_free(response);
		if (rc < 0 || !more)
			break;
		rc = ts_receive(client, NULL, &response, error);
	}
	return rc;
}

static int add_snapshots(void *arg, const Adm__Response *response, struct ts_error *error)
{
	struct site_snapshots *list = arg;

	for (size_t i = 0; i < response->snapshots->n_snapshots; i++) {
		const Adm__Snapshot *m = response->snapshots->snapshots[i];
		struct site_snapshot *s = APPEND(list->items, list->count);

		COPY(s->name, m->name);
		COPY(s->id, m->uuid);
		s->lsn = m->lsn;
		s->time_s = (int64_t)(m->time_ns / SEC_NS);
		s->readable = !m->missing && !m->past;
		s->discarded = m->branch;
		s->scheduled = m->scheduled;
		s->current = !m->branch && !m->kept && !m->deferred;
		s->ordinary = s->current && !m->partial;
		s->in_use = m->readers != 0 || m->clones != 0 ||
			    (int64_t)(m->hold_until_ns / SEC_NS) >= wall_s();
	}
	return 0;
}

int site_snapshots(struct ts_client *client, const char *group, struct site_snapshots *ret,
		   struct ts_error *error)
{
	ret->count = 0;
	if (site_stream(client,
			REQUEST_OF(SNAPSHOT_LIST, snapshot_list, .group = (char *)group,
				   .without_owned = true),
			ADM__RESPONSE__BODY_SNAPSHOTS, add_snapshots, ret, error) < 0)
		return -1;
	return history_load(client, group, ret, error);
}

/* Within one history, the LSN orders snapshots whatever the clocks say. */
const struct site_snapshot *site_snapshot_newest(const struct site_snapshots *list,
						 bool (*accepts)(const void *arg,
								 const struct site_snapshot *s),
						 const void *arg)
{
	const struct site_snapshot *newest = NULL;

	for (size_t i = 0; i < list->count; i++) {
		const struct site_snapshot *s = &list->items[i];

		if (s->current && s->readable && (newest == NULL || s->lsn >= newest->lsn) &&
		    accepts(arg, s))
			newest = s;
	}
	return newest;
}

static bool is_ordinary(const void *arg, const struct site_snapshot *s)
{
	return s->ordinary;
}

const struct site_snapshot *site_snapshot_find(const struct site_snapshots *list, const char *name)
{
	if (name[0] == '\0')
		return site_snapshot_newest(list, is_ordinary, NULL);
	for (size_t i = list->count; i-- > 0;)
		if (strcmp(list->items[i].name, name) == 0)
			return &list->items[i];
	return NULL;
}

int site_snapshot_create(struct ts_client *client, const char *group, const char *name,
			 struct ts_error *error)
{
	return ADMIN_CALL(client, error, SNAPSHOT_CREATE, snapshot_create, .group = (char *)group,
			  .name = (char *)name);
}

const char *site_object_label(const Adm__Object *o, const char *key)
{
	for (size_t i = 0; i < o->n_labels; i++)
		if (strcmp(o->labels[i]->key, key) == 0)
			return o->labels[i]->value;
	return "";
}

void site_last_copy_parse(const char *label, int64_t *ret_deleted_at_s, int64_t *ret_until_s)
{
	char *rest;

	*ret_until_s = strtoll(label, &rest, 10);
	*ret_deleted_at_s = strtoll(rest, NULL, 10);
}

int site_last_copy_mark(struct ts_client *client, const char *group, const char *snapshot,
			int64_t deleted_at_s, int64_t until_s, struct ts_error *error)
{
	char text[NAME_BYTES];
	Adm__Label *label = LABEL_OF(PROTECT_LAST_COPY, text);

	FORMAT(text, "%lld %lld", (long long)until_s, (long long)deleted_at_s);
	return ADMIN_CALL(client, error, LABEL_CHANGE, label_change, .group = (char *)group,
			  .snapshot = (char *)snapshot, .set = &label, .n_set = until_s != 0,
			  .remove = &label->key, .n_remove = until_s == 0);
}

static void *provide(void *region, size_t bytes)
{
	return region_allocate(region, bytes);
}

int site_volume_set(struct ts_client *client, const char *group, const char *volume, uint64_t mask,
		    const struct volume_options *options, struct ts_error *error)
{
	Adm__Request *request = REQUEST_OF(VOLUME_SET_OPTIONS, volume_set_options,
					   .group = (char *)group, .name = (char *)volume);
	struct region memory = {0};
	int rc = options_to_message(&volume_option_table, mask, options,
				    &request->volume_set_options->base, provide, &memory)
			 ? ts_call(client, request, 0, NULL, error)
			 : FAIL(error, "no_memory", "out of memory");

	region_release(&memory, 0);
	return rc;
}

static int call_delete(struct ts_client *client, const Adm__Request *request,
		       struct ts_error *error)
{
	return ts_call(client, request, 0, NULL, error) == 0 || ts_error_is(error, "not_found")
		       ? 0
		       : -1;
}

int site_snapshot_delete(struct ts_client *client, const char *group, const char *name,
			 struct ts_error *error)
{
	return call_delete(client,
			   REQUEST_OF(SNAPSHOT_DELETE, snapshot_delete, .group = (char *)group,
				      .name = (char *)name),
			   error);
}

int site_group_delete(struct ts_client *client, const char *group, struct ts_error *error)
{
	return call_delete(client,
			   REQUEST_OF(GROUP_DELETE, group_delete, .name = (char *)group,
				      .force = true, .purge = true),
			   error);
}

Adm__Response *site_status(struct ts_client *client, const char *group, struct ts_error *error)
{
	Adm__Response *response;

	if (ts_call(client, REQUEST_OF(STATUS, status, .group = (char *)group), 0, &response,
		    error) < 0)
		return NULL;
	if (response->body_case == ADM__RESPONSE__BODY_STATUS &&
	    (group[0] == '\0' || response->status->n_groups == 1))
		return response;
	ts_response_free(response);
	unexpected(client, error);
	return NULL;
}

int site_read_copy(struct ts_client *client, const char *group, struct ts_error *error)
{
	Adm__Request *request = REQUEST_OF(SCRUB, scrub, .group = (char *)group, .data_only = true);
	Adm__Response *response;
	int rc = 0;

	request->timeout_ms = TS_CHECK_TIMEOUT_MS;
	ts_disconnect(client); /* the daemon may have closed the connection during the check */
	if (ts_call(client, request, 0, &response, error) < 0)
		return -1;
	if (response->body_case != ADM__RESPONSE__BODY_SCRUB)
		rc = unexpected(client, error);
	else if (response->scrub->unrepairable != 0)
		rc = FAIL_HINT(error, "corrupt",
			       "Run 'twinshore scrub' at each site to repair or list the blocks.",
			       "cannot read the recovered data: it has %llu unreadable block%s",
			       (unsigned long long)response->scrub->unrepairable,
			       plural(response->scrub->unrepairable));
	ts_response_free(response);
	return rc;
}

const Adm__Store *site_store_of(const Adm__StatusReply *status)
{
	const Adm__Store *s = status->store;

	for (size_t i = 0; i < status->n_stores; i++)
		if (strcmp(status->stores[i]->path, status->groups[0]->store) == 0)
			s = status->stores[i];
	return s != NULL && s->usage != NULL ? s : NULL;
}
