/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Backup targets that are settings of the cluster.
 *
 * Such a target has the content of its key, credentials and CA file in place of their paths.  At a site,
 * the daemon has written them to files (tools/lib/backup/target.c).  A command on another machine fetches
 * them into files in memory, which last until it exits.
 */
#include "tools/cmd/protect/shared_target.h"

#include "tools/cmd/protect/target_check.h"
#include "tools/lib/cli/cluster_mode.h"
#include "tools/lib/cli/setting_change.h"

#define POLL_NS (100 * MS_NS)

json_t *setting_document(const Adm__Setting *s)
{
	ProtobufCBinaryData value = setting_field(s, "document");

	return json_loadb((const char *)value.data, value.len, 0, NULL);
}

static json_t *document_of(const struct backup_target *t)
{
	struct backup_target bare = *t;

	if (t->credentials_file[0] != '\0')
		bare.profile[0] = '\0'; /* only its keys are stored */
	bare.key_file[0] = bare.credentials_file[0] = bare.ca_file[0] = '\0';
	return backup_target_document(&bare);
}

int shared_target_check(const struct backup_target *t, struct ts_error *error)
{
	char *credentials;

	if (strchr(t->endpoint, '@') != NULL)
		return FAIL(error, "usage",
			    "the endpoint of a cluster's target cannot contain a password");
	credentials = backup_target_export_credentials(t, error);
	if (credentials == NULL)
		return -1;
	free(credentials);
	return 0;
}

static json_t *with_check(json_t *document, int64_t check)
{
	if (check != 0)
		json_object_set_new(document, TARGET_CHECK_MEMBER, json_integer(check));
	return document;
}

bool shared_target_store(struct invocation *v, const struct backup_target *t, int64_t check)
{
	char *credentials = backup_target_export_credentials(t, &v->error);
	struct setting_draft d = {SETTING_TARGET, t->name};
	json_t *document = with_check(document_of(t), check);
	char *text = json_dumps(document, JSON_COMPACT);
	bool stored;

	if (text == NULL)
		error_set(&v->error, "invalid", "", "the target's settings are not valid UTF-8");
	setting_add_file(&d, "key", t->key_file);
	setting_add_text(&d, "credentials", credentials);
	setting_add_file(&d, "ca", t->ca_file);
	setting_add_text(&d, "document", text); /* last, because it makes the target visible */
	stored = credentials != NULL && text != NULL &&
		 command_accept(v, setting_store(&v->ctl, &d));
	json_decref(document);
	free(credentials);
	free(text);
	return stored;
}

struct site_check {
	Adm__EventsRequest query;
	Adm__Request request;
	bool answered;
};

static void take_verdict(const struct ts_site *site, const char *subject, struct site_check *s,
			 struct target_verdicts *ret)
{
	for (size_t i = 0; i < site->response_count; i++) {
		const Adm__Response *r = site->responses[i];

		for (size_t k = 0;
		     r->body_case == ADM__RESPONSE__BODY_EVENTS && k < r->events->n_events; k++) {
			const Adm__Event *e = r->events->events[k];

			s->query.since = e->seq;
			if (s->answered || strcmp(e->from, subject) != 0)
				continue;
			s->answered = true;
			if (strcmp(e->to, "failed") != 0)
				continue;
			if (ret->failed.count == 0)
				COPY(ret->cause, e->reason);
			name_list_add(&ret->failed, site->name);
		}
	}
}

int shared_target_await(struct invocation *v, int64_t check, struct target_verdicts *ret)
{
	uint64_t deadline_ns = monotonic_ns() + TARGET_CHECK_AWAIT_NS;
	struct ts_cluster *cluster = cluster_handle(&v->ctl, &v->error);
	struct site_check checks[CLUSTER_SITES_MAX];
	char subject[NAME_BYTES];
	struct ts_site *site;

	if (cluster == NULL)
		return -1;
	*ret = (struct target_verdicts){0};
	target_check_subject(check, subject);
	ts_cluster_ask(cluster, REQUEST_OF(PING, ping)); /* this settles who the members are */
	for (struct site_check *s = checks; s < checks + CLUSTER_SITES_MAX; s++)
		*s = (struct site_check){ADM__EVENTS_REQUEST__INIT,
					 *REQUEST(EVENTS, events, &s->query)};
	for (bool waiting = true; waiting && monotonic_ns() < deadline_ns;) {
		sleep_ns(POLL_NS);
		for (size_t i = 0; (site = ts_cluster_site(cluster, i)) != NULL; i++)
			site->request = &checks[i].request;
		ts_cluster_ask(cluster, NULL);
		waiting = false;
		for (size_t i = 0; (site = ts_cluster_site(cluster, i)) != NULL; i++) {
			take_verdict(site, subject, &checks[i], ret);
			waiting |= !checks[i].answered && !site->failed;
		}
	}
	for (size_t i = 0; (site = ts_cluster_site(cluster, i)) != NULL; i++)
		if (!checks[i].answered)
			name_list_add(&ret->unchecked, site->name);
	return 0;
}

struct lookup {
	char name[SETTING_NAME_BYTES];
	const char *target;
	struct backup_target *ret;
};

static int take_target(void *arg, const Adm__Response *response, struct ts_error *error)
{
	const struct lookup *l = arg;
	const Adm__Setting *s = setting_find(response->settings, l->name);

	if (setting_field(s, "document").len == 0)
		return FAIL_HINT(
			error, "not_found",
			"Add it with 'twinshore backup target add --cluster'. A site's own "
			"target can be used only on that machine.",
			"the cluster has no backup target %s", l->target);
	return backup_target_from_setting(l->target, s, l->ret, error);
}

int shared_target_fetch(const struct context *c, const char *name, bool with_secrets,
			struct backup_target *ret, struct ts_error *error)
{
	struct lookup l = {.target = name, .ret = ret};

	FORMAT(l.name, SETTING_TARGET "%s", name);
	return site_stream(c->client,
			   with_secrets ? REQUEST_OF(SETTING_READ, setting_read, .name = l.name)
					: REQUEST_OF(SETTING_LIST, setting_list, .name = l.name),
			   ADM__RESPONSE__BODY_SETTINGS, take_target, &l, error);
}

int usable_target_load(const struct context *c, const char *name, bool with_secrets,
		       struct backup_target *ret, struct ts_error *error)
{
	return c->is_local ? backup_target_load(c->state, name, ret, error)
			   : shared_target_fetch(c, name, with_secrets, ret, error);
}

static int add_names(void *names, const Adm__Response *response, struct ts_error *error)
{
	for (size_t i = 0; i < response->settings->n_settings; i++) {
		const Adm__Setting *s = response->settings->settings[i];

		if (s->n_fields != 0 && setting_is(s, SETTING_TARGET))
			json_array_append_new(names, json_string(s->name + strlen(SETTING_TARGET)));
	}
	return 0;
}

json_t *usable_target_names(const struct context *c, struct ts_error *error)
{
	json_t *names;

	if (c->is_local)
		return backup_target_names(c->state, error);
	names = json_array();
	if (site_stream(c->client,
			REQUEST_OF(SETTING_LIST, setting_list, .name = (char *)SETTING_TARGET),
			ADM__RESPONSE__BODY_SETTINGS, add_names, names, error) == 0)
		return names;
	json_decref(names);
	return NULL;
}
