/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The results of drills and manual backups.
 *
 * These can run at a secondary, even while the primary is unreachable, so a result is first written
 * to STATE/results/GROUP-UUID/NAME.  The agent relays it to the primary until it appears in the
 * group's labels, which all sites receive.
 */
#include <dirent.h>
#include <limits.h>
#include <unistd.h>

#include "engine/base/utf8.h"
#include "engine/os/posix/file.h"
#include "tools/cmd/protect/site_health.h"

#define RESULT_BYTES_MAX 2048u

/* A command on another machine sets only the label, which counts if it is the newer one. */
static bool is_superseded(const char *label, const char *text, size_t bytes)
{
	json_t *remote = json_loads(label, 0, NULL), *own = json_loadb(text, bytes, 0, NULL);
	bool superseded = member_number(remote, "success") > member_number(own, "success") &&
			  member_number(remote, "lsn") >= member_number(own, "lsn") &&
			  member_number(remote, "success") <= wall_s();

	json_decref(remote);
	json_decref(own);
	return superseded;
}

void results_overlay(const struct context *c, struct group_view *g)
{
	char path[PATH_MAX], key[PATH_BYTES], text[RESULT_BYTES_MAX];
	DIR *directory;

	FORMAT(path, "%s/results/%s", c->state, g->id);
	directory = opendir(path);
	if (directory == NULL)
		return;
	for (const struct dirent *d; (d = readdir(directory)) != NULL;) {
		int bytes;

		FORMAT(path, "%s/results/%s/%s", c->state, g->id, d->d_name);
		FORMAT(key, PROTECT_SITE "%s/%s", c->site, d->d_name);
		bytes = d->d_name[0] != '.' ? file_read(path, text, sizeof(text)) : 0;
		if (bytes > 0 &&
		    !((starts_with(d->d_name, "backup.") || starts_with(d->d_name, "review.")) &&
		      is_superseded(member_text(g->labels, key), text, (size_t)bytes)))
			json_object_set_new(g->labels, key, json_stringn(text, (size_t)bytes));
	}
	closedir(directory);
}

void result_load(const struct context *c, const struct group_view *g, const char *name,
		 struct outcome *ret)
{
	char prefix[PATH_BYTES];

	FORMAT(prefix, PROTECT_SITE "%s/", c->site);
	outcome_load(g->labels, prefix, name, ret);
}

static void publish(const struct context *c, const struct group_view *g, const char *name,
		    const struct outcome *o)
{
	struct outcome brief = *o;
	char prefix[PATH_BYTES], *text = NULL;
	struct ts_error ignored;
	size_t error_bytes = sizeof(brief.error);

	brief.ledger.count = 0; /* other sites need only the last slot */
	do {
		free(text);
		utf8_escape(o->error, brief.error, error_bytes);
		text = outcome_encode(&brief);
		error_bytes /= 2;
	} while (strlen(name) + strlen(text) > PROTECT_RELAY_BYTES_MAX && error_bytes > 8);
	FORMAT(prefix, PROTECT_SITE "%s/", c->site);
	if (strcmp(text, label_text(g->replicated, prefix, name)) != 0)
		(void)!context_relay(c, g->name, ADM__PROTECT_RELAY__ACTION__RESULT, name, text,
				     &ignored);
	free(text);
}

/* A command on another machine has no file at the site, and sets the label itself. */
static int save_remotely(const struct context *c, const struct group_view *g, const char *name,
			 const char *text, struct ts_error *error)
{
	char key[PATH_BYTES];
	Adm__Label *label = LABEL_OF(key, text);

	FORMAT(key, PROTECT_SITE "%s/%s", c->site, name);
	return ADMIN_CALL(c->client, error, LABEL_CHANGE, label_change, .group = (char *)g->name,
			  .set = &label, .n_set = 1);
}

int result_save(const struct context *c, const struct group_view *g, const char *name,
		const struct outcome *o, struct ts_error *error)
{
	char path[PATH_MAX], *text = outcome_encode(o);
	int rc;

	FORMAT(path, "%s/results/%s/%s", c->state, g->id, name);
	rc = c->is_local ? file_publish(path, text, strlen(text), false, error)
			 : save_remotely(c, g, name, text, error);
	free(text);
	if (rc == 0 && c->is_local)
		publish(c, g, name, o);
	return rc;
}

bool result_is_obsolete(const struct context *c, const struct group_view *g, const char *name)
{
	const char *dot = strchr(name, '.');
	struct backup_target target;
	struct ts_error error;

	if (strcmp(name, SITE_HEALTH_RESULT) == 0)
		return json_object_size(g->replicated) > 0 &&
		       label_next(g->labels, PROTECT_POLICY, NULL) == NULL;
	if (dot == NULL)
		return false;
	if (starts_with(name, "policy."))
		return json_object_size(g->replicated) > 0 &&
		       label_text(g->labels, PROTECT_POLICY, dot + 1)[0] == '\0';
	return backup_target_load(c->state, dot + 1, &target, &error) < 0 &&
	       ts_error_is(&error, "not_found");
}

void results_publish(const struct context *c, const struct group_view *g)
{
	char prefix[PATH_BYTES], path[PATH_MAX];
	struct ts_error ignored;
	struct outcome o;

	FORMAT(prefix, PROTECT_SITE "%s/", c->site);
	for (const char *name = NULL; (name = label_next(g->labels, prefix, name)) != NULL;) {
		if (strchr(name, '/') != NULL)
			continue; /* an operator's label, not one of our files */
		if (result_is_obsolete(c, g, name)) {
			FORMAT(path, "%s/results/%s/%s", c->state, g->id, name);
			unlink(path);
			(void)!context_relay(c, g->name, ADM__PROTECT_RELAY__ACTION__RESULT, name,
					     "", &ignored);
		} else {
			result_load(c, g, name, &o);
			publish(c, g, name, &o);
		}
	}
}
