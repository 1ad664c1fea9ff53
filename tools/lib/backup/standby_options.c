/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The options of a paired group's volumes.
 *
 * Limits and reservations would hinder a standby, so its volumes carry them only as a label, which each
 * backup brings up to date.  An owner sets them one by one and removes them from the label.  One that
 * it cannot set stays there, is retried, and takes precedence in the next backup.
 */
#include "engine/shard/option/message.h"
#include "proto/labels.h"
#include "tools/lib/backup/standby.h"

static json_t *texts_of(const struct volume_options *options)
{
	json_t *texts = json_object();
	char text[OPTION_TEXT_BYTES];

	for (uint32_t i = 0; i < volume_option_table.count; i++) {
		option_format(&volume_option_table.rows[i], options, text);
		if (i == VOLUME_OPTION_EXCLUSIVE && options->exclusive == EXCLUSIVE_OFF)
			FORMAT(text, STANDBY_SHARED);
		json_object_set_new(texts, volume_option_table.rows[i].name, json_string(text));
	}
	return texts;
}

json_t *standby_options_of(const Adm__Volume *volume)
{
	struct volume_options options = {0};

	options_from_status(&volume_option_table, &volume->base, &options);
	return texts_of(&options);
}

static json_t *pending_options(const json_t *volume)
{
	return json_loads(member_text(json_object_get(volume, "labels"), STANDBY_OPTIONS), 0, NULL);
}

static void encode(const json_t *options, char ret[LABEL_VALUE_BYTES_MAX + 1])
{
	size_t bytes = json_dumpb(options, ret, LABEL_VALUE_BYTES_MAX, JSON_COMPACT);

	ret[bytes <= LABEL_VALUE_BYTES_MAX ? bytes : 0] = '\0';
}

static void encode_wanted(const json_t *volume, char ret[LABEL_VALUE_BYTES_MAX + 1])
{
	json_t *options = json_copy(json_object_get(volume, "options"));

	json_object_update_new(options, pending_options(volume));
	encode(options, ret);
	json_decref(options);
}

int standby_options_record(struct ts_client *client, const char *group, struct label_set *labels,
			   struct ts_error *error)
{
	json_t *volumes;
	int rc;

	ts_disconnect(client); /* the daemon may have closed the idle connection */
	volumes = standby_list(&(struct standby){client, (char *)group}, ADM__OBJECT_KIND__VOLUME,
			       error);
	rc = volumes != NULL || ts_error_is(error, "not_found") ? 0 : -1; /* an imported copy */
	for (void *i = json_object_iter(volumes); rc == 0 && i != NULL;
	     i = json_object_iter_next(volumes, i)) {
		char text[LABEL_VALUE_BYTES_MAX + 1];
		struct label label = {.kind = OBJECT_VOLUME, .key = STANDBY_OPTIONS, .value = text};

		encode_wanted(json_object_iter_value(i), text);
		if (uuid_parse(member_text(json_object_iter_value(i), "id"), &label.owner) == 0 &&
		    label_set_add(labels, &label) < 0)
			rc = FAIL(error, "no_memory", "out of memory");
	}
	json_decref(volumes);
	return rc;
}

/* Set those of `wanted` that differ, and remove from it all but the ones that fail. */
static int set_options(const struct standby *s, const char *name, const json_t *volume,
		       json_t *wanted, struct ts_error *error)
{
	int rc = 0;

	for (uint32_t i = 0; i < volume_option_table.count; i++) {
		const struct option_row *row = &volume_option_table.rows[i];
		const char *text = member_text(wanted, row->name);
		struct volume_options options = {0};
		struct ts_error failure;

		if (text[0] != '\0' && (i != VOLUME_OPTION_EXCLUSIVE || strcmp(text, "off") != 0) &&
		    strcmp(text, member_text(json_object_get(volume, "options"), row->name)) != 0 &&
		    option_parse(row, text, &options, &(struct option_remark){0}) == 0 &&
		    site_volume_set(s->client, s->group, name, OPTION_BIT(i), &options, &failure) <
			    0)
			rc = FAIL(
				error, "failed",
				"cannot set %s %s for %s/%s: %s; to do without it, remove the volume's label " STANDBY_OPTIONS,
				row->flag, text, s->group, name, failure.message);
		else
			json_object_del(wanted, row->name);
	}
	return rc;
}

static int suspend(const struct standby *s, const char *name, const json_t *volume,
		   struct ts_error *error)
{
	json_t *none = texts_of(&(struct volume_options){0});
	char text[LABEL_VALUE_BYTES_MAX + 1];
	int rc = 0;

	encode_wanted(volume, text);
	if (!json_equal(none, json_object_get(volume, "options")))
		rc = standby_set_label(s, name, STANDBY_OPTIONS, text, error) < 0
			     ? -1
			     : set_options(s, name, volume, none, error);
	json_decref(none);
	return rc;
}

static int resume(const struct standby *s, const char *name, const json_t *volume,
		  struct ts_error *error)
{
	json_t *pending = pending_options(volume);
	size_t count = json_object_size(pending);
	char text[LABEL_VALUE_BYTES_MAX + 1];
	int rc = count != 0 ? set_options(s, name, volume, pending, error) : 0;
	struct ts_error failure;

	encode(pending, text);
	if (json_object_size(pending) != count &&
	    standby_set_label(s, name, STANDBY_OPTIONS, rc < 0 ? text : NULL, &failure) < 0)
		rc = FAIL(error, failure.code, "%s", failure.message);
	json_decref(pending);
	return rc;
}

/* One volume that fails does not hold up the others. */
static int each_volume(const struct standby *s,
		       int (*visit)(const struct standby *s, const char *name, const json_t *volume,
				    struct ts_error *error),
		       struct ts_error *error)
{
	json_t *volumes = standby_list(s, ADM__OBJECT_KIND__VOLUME, error);
	int rc = volumes != NULL ? 0 : -1;
	struct ts_error failure;

	for (void *i = json_object_iter(volumes); i != NULL; i = json_object_iter_next(volumes, i))
		if (visit(s, json_object_iter_key(i), json_object_iter_value(i), &failure) < 0)
			rc = FAIL(error, failure.code, "%s", failure.message);
	json_decref(volumes);
	return rc;
}

int standby_options_suspend(const struct standby *s, struct ts_error *error)
{
	return each_volume(s, suspend, error);
}

int standby_options_resume(const struct standby *s, struct ts_error *error)
{
	return each_volume(s, resume, error);
}
