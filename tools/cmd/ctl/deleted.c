/* SPDX-License-Identifier: Apache-2.0 */
/*
 * `deleted list`, `deleted purge`, `volume undelete`, `group undelete` and `settings set`.
 *
 * The user names an entry as it was called before its deletion, and several can have that name.  We list the
 * entries, choose one, and address it by its present group and its UUID.  Every replica lists the entries of
 * its groups, so in a listing of the cluster the primary's word replaces that of the other sites.
 */
#include "tools/cmd/ctl/deleted.h"

#include <strings.h>

#include "engine/base/plural.h"
#include "engine/base/size.h"
#include "engine/base/utf8.h"
#include "proto/deleted.h"
#include "tools/cmd/ctl/commands.h"
#include "tools/cmd/ctl/objects.h"
#include "tools/cmd/ctl/status_query.h"
#include "tools/lib/cli/cluster_mode.h"
#include "tools/lib/cli/columns.h"
#include "tools/lib/cli/setting_change.h"
#include "tools/lib/cli/settings.h"

#define LIST_HINT \
	"Run 'twinshore deleted list --cluster'. A deletion is kept only for the period of --keep-deleted."

/* --- finding entries --- */

static bool is_group(const Adm__Object *m)
{
	return m->kind == ADM__OBJECT_KIND__GROUP;
}

static bool is_outdated(const struct objects *all, size_t index)
{
	const Adm__Object *m = all->list[index];

	for (size_t i = 0; i < all->count; i++) {
		const Adm__Object *other = all->list[i];

		if (i != index && strcmp(other->uuid, m->uuid) == 0 && other->lsn == m->lsn &&
		    (other->current != m->current ? other->current : i < index))
			return true;
	}
	return false;
}

static int gather_from_cluster(const struct ctl *ctl, Adm__ObjectList *query, struct objects *ret)
{
	struct ts_cluster *cluster;
	const struct ts_site *site;
	int rc = cluster_ask(ctl, REQUEST(OBJECT_LIST, object_list, query), &cluster);

	for (size_t i = 0; rc == 0 && (site = ts_cluster_site(cluster, i)) != NULL; i++)
		for (size_t k = 0; rc == 0 && k < site->response_count; k++)
			if (site->responses[k]->body_case == ADM__RESPONSE__BODY_OBJECTS)
				rc = client_gather(ctl, &ret->list, &ret->count,
						   site->responses[k]->objects->objects,
						   site->responses[k]->objects->n_objects);
	return rc;
}

static int compare_age(const void *a, const void *b)
{
	const Adm__Object *x = *(Adm__Object *const *)a, *y = *(Adm__Object *const *)b;

	return (x->deletion->time_ns > y->deletion->time_ns) -
	       (x->deletion->time_ns < y->deletion->time_ns);
}

/* Oldest first. */
static int load(const struct ctl *ctl, struct objects *ret)
{
	static const Adm__ObjectKind kinds[] = {ADM__OBJECT_KIND__GROUP, ADM__OBJECT_KIND__VOLUME};
	struct objects all = {0};
	int rc = 0;

	*ret = (struct objects){0};
	for (size_t i = 0; rc == 0 && i < ARRAY_COUNT(kinds); i++) {
		Adm__ObjectList *query = OBJECT_QUERY(.kind = kinds[i], .deleted = true);
		struct objects listed = {0};

		rc = (ctl->cluster ? gather_from_cluster : objects_list)(ctl, query, &listed);
		for (size_t k = 0; rc == 0 && k < listed.count; k++)
			if (listed.list[k]->deletion != NULL)
				rc = client_gather(ctl, &all.list, &all.count, &listed.list[k], 1);
	}
	for (size_t i = 0; rc == 0 && i < all.count; i++)
		if (!is_outdated(&all, i))
			rc = client_gather(ctl, &ret->list, &ret->count, &all.list[i], 1);
	if (ret->count != 0)
		qsort((void *)ret->list, ret->count, sizeof(void *), compare_age);
	return rc;
}

/* The entry of the object's group, or NULL if that group is not deleted. */
static const Adm__Object *deleted_group_of(const struct objects *all, const Adm__Object *m)
{
	for (size_t i = 0; i < all->count; i++)
		if (is_group(all->list[i]) && strcmp(all->list[i]->group, m->group) == 0)
			return all->list[i];
	return NULL;
}

static const char *group_name_of(const struct objects *all, const Adm__Object *m)
{
	const Adm__Object *group = deleted_group_of(all, m);

	return group != NULL ? group->deletion->name : m->group;
}

static bool is_in_group(const struct objects *all, const Adm__Object *m, const char *group)
{
	return group[0] == '\0' || strcmp(group, m->group) == 0 ||
	       strcmp(group, group_name_of(all, m)) == 0;
}

int deleted_refuse_namesake(const struct ctl *ctl, const char *group, const char *volume)
{
	const char *kind = volume != NULL ? "volume" : "group";
	char name[2 * (NAME_BYTES_MAX + 1)], hint[3 * sizeof(name)];
	struct objects all;
	int rc = load(ctl, &all);

	snprintf(name, sizeof(name), "%s%s%s", group, volume != NULL ? "/" : "",
		 volume != NULL ? volume : "");
	snprintf(hint, sizeof(hint), "Run 'twinshore %s undelete %s', or for an empty one %s.",
		 kind, name, volume != NULL ? "use --size" : "omit --if-new");
	for (size_t i = 0; rc == 0 && i < all.count; i++) {
		const Adm__Object *m = all.list[i];

		if (is_group(m) == (volume == NULL) &&
		    strcmp(m->deletion->name, volume != NULL ? volume : group) == 0 &&
		    (volume == NULL || strcmp(m->group, group) == 0))
			rc = ctl_fail(ctl, CTL_FAILED, "exists", hint,
				      "cannot create %s %s: a deleted one of that name is kept",
				      kind, name);
	}
	return rc;
}

/* Within a group, the journal tells the order even if a clock has jumped. */
static bool is_newer(const Adm__Object *a, const Adm__Object *b)
{
	return !is_group(a) && strcmp(a->group, b->group) == 0
		       ? a->lsn > b->lsn
		       : a->deletion->time_ns > b->deletion->time_ns;
}

struct choice {
	struct object_name name;
	const char *uuid; /* or its start; NULL: any */
	struct objects all;
	const Adm__Object *newest;
	size_t count;
};

/* The name of a site whose entries could not be listed, or NULL. */
static const char *silent_site(const struct ctl *ctl)
{
	struct ts_error ignored;
	struct ts_cluster *cluster = ctl->cluster ? cluster_handle(ctl, &ignored) : NULL;
	const struct ts_site *site;

	for (size_t i = 0; cluster != NULL && (site = ts_cluster_site(cluster, i)) != NULL; i++)
		if (site->failed)
			return site->name;
	return NULL;
}

static int choose(struct ctl *ctl, struct choice *c)
{
	int rc;

	if (c->uuid != NULL && strlen(c->uuid) < 8)
		return ctl_invalid(ctl, "--uuid", c->uuid, 0, "expected at least 8 characters");
	cluster_mode_widen(ctl);
	rc = load(ctl, &c->all);
	for (size_t i = 0; rc == 0 && i < c->all.count; i++) {
		const Adm__Object *m = c->all.list[i];

		if (!is_in_group(&c->all, m, c->name.group) ||
		    strcmp(is_group(m) ? "" : m->deletion->name, c->name.volume) != 0 ||
		    (c->uuid != NULL && strncasecmp(m->uuid, c->uuid, strlen(c->uuid)) != 0))
			continue;
		c->count++;
		if (c->newest == NULL || is_newer(m, c->newest))
			c->newest = m;
	}
	if (rc != 0 || c->newest != NULL)
		return rc;
	if (silent_site(ctl) != NULL)
		return ctl_fail(ctl, CTL_FAILED, "unreachable",
				"Repeat the command when that site is back.",
				"cannot find a deleted %s%s%s: %s may have it, and does not answer",
				c->name.group, c->name.volume[0] != '\0' ? "/" : "", c->name.volume,
				silent_site(ctl));
	return ctl_fail(ctl, CTL_NOT_FOUND, "not_found", LIST_HINT, "no deleted %s named %s%s%s%s",
			c->name.volume[0] != '\0' ? "volume" : "group", c->name.group,
			c->name.volume[0] != '\0' ? "/" : "", c->name.volume,
			c->uuid != NULL ? " has that UUID" : "");
}

/* --- listing --- */

static const char *claim_of(const Adm__Object *m)
{
	for (size_t i = 0; i < m->n_labels; i++)
		if (strcmp(m->labels[i]->key, is_group(m) ? "csi/namespace" : "csi/claim") == 0)
			return m->labels[i]->value;
	return "";
}

static void print_json(struct json *j, const struct objects *all, const char *group)
{
	json_array(j, "deleted");
	for (size_t i = 0; i < all->count; i++) {
		const Adm__Object *m = all->list[i];

		if (!is_in_group(all, m, group))
			continue;
		json_object(j, NULL);
		json_text(j, "kind", is_group(m) ? "group" : "volume");
		json_text(j, "group", group_name_of(all, m));
		json_fields(j, &m->deletion->base, "name used");
		json_fields(j, &m->base, "uuid primary");
		json_text(j, "kept_in", m->group);
		json_time(j, "time", m->deletion->time_ns);
		json_number_or_null(j, "seconds_left", m->deletion->expires,
				    m->deletion->seconds_left);
		json_object(j, "labels");
		for (size_t k = 0; k < m->n_labels; k++)
			json_text(j, m->labels[k]->key, m->labels[k]->value);
		json_close_object(j);
		json_close_object(j);
	}
	json_close_array(j);
}

static void print_row(FILE *out, const struct objects *all, const Adm__Object *m)
{
	uint64_t left_s = m->deletion->seconds_left;
	uint64_t unit_s = left_s > 7200 ? 3600 : left_s > 120 ? 60 : 1;
	char claim[256];

	utf8_escape(claim_of(m), claim, sizeof(claim));
	fprintf(out, "%s%s%s\t%s\t%s\t%s\t%s\t%s\n", group_name_of(all, m), is_group(m) ? "" : "/",
		is_group(m) ? "" : m->deletion->name, m->uuid, SIZE_SHORT(m->deletion->used),
		m->deletion->time_ns != 0 ? TIME_TEXT(m->deletion->time_ns) : "unknown",
		m->deletion->expires ? DURATION_TEXT(left_s / unit_s * unit_s * SEC_NS) : "-",
		claim[0] != '\0' ? claim : "-");
}

static void print_text(const struct objects *all, const char *group)
{
	struct columns table;
	FILE *out = columns_begin(&table, stdout);
	bool all_expire = true;

	fputs("NAME\tUUID\tUSED\tDELETED\tLEFT\tKUBERNETES\n", out);
	for (size_t i = 0; i < all->count; i++) {
		if (!is_in_group(all, all->list[i], group))
			continue;
		print_row(out, all, all->list[i]);
		all_expire &= all->list[i]->deletion->expires;
	}
	columns_end(&table);
	if (!all_expire)
		ctl_note(
			"entries without a time left do not expire, because a failover may have lost their undelete; undelete or purge them");
}

static void note_missing_stores(const Adm__StatusReply *status)
{
	for (size_t i = 0; i < status->n_stores; i++)
		if (status->stores[i]->size == 0 || strcmp(status->stores[i]->state, "failed") == 0)
			ctl_note("left out what only %s at %s keeps, which is out of service",
				 status->stores[i]->path, status->site);
}

/* No listing has a deleted group whose only store is missing. */
static int note_omissions(const struct ctl *ctl)
{
	struct ts_cluster *cluster;
	const struct ts_site *site;
	struct snapshot s;
	int rc = ctl->cluster
			 ? cluster_ask(ctl, REQUEST_OF(STATUS, status, .watch = false), &cluster)
			 : status_query(ctl, "", &s);

	if (rc == 0 && !ctl->cluster)
		note_missing_stores(s.head);
	for (size_t i = 0; rc == 0 && ctl->cluster && (site = ts_cluster_site(cluster, i)) != NULL;
	     i++)
		if (site->response_count != 0 &&
		    site->responses[0]->body_case == ADM__RESPONSE__BODY_STATUS)
			note_missing_stores(site->responses[0]->status);
	return rc;
}

int cmd_deleted_list(struct ctl *ctl, int argc, char **argv)
{
	const char *group = "";
	struct objects all;
	struct json j;
	int rc = ctl_parse(ctl, argc, argv, NULL, 0, 1, &group);

	if (rc != 0 || (group[0] != '\0' && (rc = ctl_name(ctl, "group", group)) != 0))
		return rc;
	cluster_mode_widen(ctl);
	rc = note_omissions(ctl);
	if (rc == 0)
		rc = load(ctl, &all);
	if (rc == 0 && ctl->json) {
		json_document(&j, stdout);
		print_json(&j, &all, group);
		json_end(&j);
	} else if (rc == 0) {
		print_text(&all, group);
	}
	return rc;
}

/* This supplements another listing, which stays valid if the query fails. */
void deleted_show_space(const struct ctl *ctl, const char *group, struct json *j)
{
	size_t counts[2] = {0, 0};
	struct ctl quiet = *ctl;
	struct objects all;
	uint64_t bytes = 0;

	quiet.quiet = true;
	if (load(&quiet, &all) != 0)
		return;
	for (size_t i = 0; i < all.count; i++) {
		if (!is_in_group(&all, all.list[i], group))
			continue;
		counts[is_group(all.list[i])]++;
		bytes += all.list[i]->deletion->used;
	}
	if (j != NULL) {
		json_number(j, "deleted_bytes", bytes);
		print_json(j, &all, group);
	} else if (counts[0] + counts[1] != 0) {
		printf("\n%s in %zu deleted volume%s and %zu deleted group%s, including blocks that they share; see 'twinshore deleted list'\n",
		       SIZE_SHORT(bytes), counts[0], plural(counts[0]), counts[1],
		       plural(counts[1]));
	}
}

/* --- changes --- */

static int undelete_group(const struct ctl *ctl, const Adm__Object *m, const char *to)
{
	return client_call(ctl, REQUEST_OF(GROUP_UNDELETE, group_undelete, .group = m->group,
					   .to = (char *)to));
}

static int undelete_volume(const struct ctl *ctl, const char *group, const Adm__Object *m,
			   const char *to)
{
	struct objects answer = {0};
	int rc = objects_change(ctl,
				REQUEST_OF(VOLUME_UNDELETE, volume_undelete, .group = (char *)group,
					   .name = m->deletion->name, .uuid = m->uuid,
					   .to = (char *)to),
				&answer);

	if (rc == 0 && m->volume != NULL && m->volume->reserve && answer.list[0]->volume != NULL &&
	    !answer.list[0]->volume->reserve)
		ctl_note("cannot reserve space for %s/%s, so it is thin now; make room and run "
			 "'twinshore volume set %s/%s --reserve on'",
			 group, to, group, to);
	if (rc == 0 && strcmp(to, m->deletion->name) == 0 &&
	    strcmp(answer.list[0]->uuid, m->uuid) != 0)
		ctl_note(
			"%s/%s has a new UUID, so its next backup is a full one; its own is in use, "
			"or a site may still run 0.9.0",
			group, to);
	return rc;
}

static bool has_volume(const struct snapshot *s, const char *name)
{
	for (size_t i = 0; s->group_count > 0 && i < s->groups[0]->n_volumes; i++)
		if (strcmp(s->groups[0]->volumes[i]->name, name) == 0)
			return true;
	return false;
}

/* The newest of each name that is free. */
static int undelete_members(const struct ctl *ctl, const struct choice *c, const char *group)
{
	struct snapshot s = status_peek(ctl, group);
	int rc = 0;

	for (size_t i = 0; rc == 0 && i < c->all.count; i++) {
		const Adm__Object *m = c->all.list[i];
		bool wanted = !is_group(m) && strcmp(m->group, c->newest->group) == 0 &&
			      !has_volume(&s, m->deletion->name);

		for (size_t k = 0; wanted && k < c->all.count; k++) {
			const Adm__Object *other = c->all.list[k];

			wanted = is_group(other) || strcmp(other->group, m->group) != 0 ||
				 strcmp(other->deletion->name, m->deletion->name) != 0 ||
				 !is_newer(other, m);
		}
		if (wanted)
			rc = undelete_volume(ctl, group, m, m->deletion->name);
	}
	if (rc != 0)
		ctl_note(
			"group %s is undeleted; 'twinshore deleted list %s' shows the volumes that are not",
			group, group);
	return rc;
}

static void note_others(const struct choice *c)
{
	if (c->count > 1)
		ctl_note("%zu entries have that name; chose %s, which was deleted last", c->count,
			 c->newest->uuid);
}

int cmd_group_undelete(struct ctl *ctl, int argc, char **argv)
{
	struct choice c = {0};
	const char *name, *to = NULL;
	bool volumes = false;
	const struct opt opts[] = {
		{"--uuid", &c.uuid}, {"--as", &to}, {"--volumes", NULL, &volumes}, {NULL}};
	int rc = ctl_parse(ctl, argc, argv, opts, 1, 1, &name);

	if (rc != 0 || (rc = ctl_name(ctl, "group", name)) != 0 ||
	    (to != NULL && (rc = ctl_name(ctl, "group", to)) != 0))
		return rc;
	snprintf(c.name.group, sizeof(c.name.group), "%s", name);
	if ((rc = choose(ctl, &c)) != 0)
		return rc;
	note_others(&c);
	to = to != NULL ? to : c.newest->deletion->name;
	rc = undelete_group(ctl, c.newest, to);
	if (rc == 0 && volumes)
		rc = undelete_members(ctl, &c, to);
	return rc != 0 ? rc : ctl_done(ctl, "group", to);
}

int cmd_volume_undelete(struct ctl *ctl, int argc, char **argv)
{
	struct choice c = {0};
	const char *name, *to = NULL, *group;
	const struct opt opts[] = {{"--uuid", &c.uuid}, {"--as", &to}, {NULL}};
	char result[2 * NAME_BYTES_MAX + 2];
	const Adm__Object *deleted_group;
	int rc = ctl_parse(ctl, argc, argv, opts, 1, 1, &name);

	if (rc != 0 || (rc = ctl_split(ctl, name, c.name.group, c.name.volume)) != 0 ||
	    (to != NULL && (rc = ctl_name(ctl, "volume", to)) != 0) || (rc = choose(ctl, &c)) != 0)
		return rc;
	note_others(&c);
	to = to != NULL ? to : c.name.volume;
	group = group_name_of(&c.all, c.newest);
	deleted_group = deleted_group_of(&c.all, c.newest);
	if (deleted_group != NULL && (rc = undelete_group(ctl, deleted_group, group)) != 0) {
		ctl_note(
			"its group was deleted too; run 'twinshore group undelete %s --uuid %s --as NEWNAME' first",
			group, deleted_group->uuid);
		return rc;
	}
	if (deleted_group != NULL)
		ctl_note("undeleted its group %s", group);
	snprintf(result, sizeof(result), "%.63s/%.63s", group, to);
	rc = undelete_volume(ctl, group, c.newest, to);
	return rc != 0 ? rc : ctl_done(ctl, "volume", result);
}

int cmd_deleted_purge(struct ctl *ctl, int argc, char **argv)
{
	struct choice c = {0};
	const char *name;
	const struct opt opts[] = {{"--uuid", &c.uuid}, {NULL}};
	const Adm__Object *m;
	int rc = ctl_parse(ctl, argc, argv, opts, 1, 1, &name);

	if (rc != 0 || (rc = object_name_parse(ctl, name, &c.name)) != 0)
		return rc;
	if (c.name.snapshot[0] != '\0')
		return ctl_usage(ctl, "invalid name '%.200s': expected GROUP or GROUP/VOLUME",
				 name);
	if ((rc = choose(ctl, &c)) != 0)
		return rc;
	if (c.count > 1 && c.uuid == NULL)
		return ctl_fail(ctl, CTL_USAGE, "usage",
				"Choose one of 'twinshore deleted list' with --uuid.",
				"cannot purge %s: %zu entries have that name", name, c.count);
	if (c.uuid == NULL && silent_site(ctl) != NULL)
		return ctl_fail(
			ctl, CTL_USAGE, "usage",
			"Choose one of 'twinshore deleted list' with --uuid.",
			"cannot purge %s: %s does not answer, and may have another entry of that name",
			name, silent_site(ctl));
	m = c.newest;
	if (is_group(m))
		return client_change(ctl,
				     REQUEST_OF(GROUP_DELETE, group_delete, .name = m->group,
						.uuid = m->uuid, .force = true, .purge = true),
				     "group", name);
	return client_change(
		ctl,
		REQUEST_OF(SNAPSHOT_DELETE, snapshot_delete, .group = m->group, .name = m->name),
		"volume", name);
}

/* --- the setting --- */

int keep_deleted_check(const struct ctl *ctl, const char *text)
{
	return quantity_is_unlimited(text)
		       ? ctl_invalid(ctl, "--keep-deleted", text, 0,
				     "expected a duration of at most 3650d, or 'off'")
		       : 0;
}

int cmd_settings_set(struct ctl *ctl, int argc, char **argv)
{
	const char *text = NULL;
	const struct opt opts[] = {{"--keep-deleted", &text}, {NULL}};
	struct setting_draft draft = {SETTING_KEEP_DELETED};
	struct group_options values = {0};
	struct option_remark remark;
	char seconds[16];
	int rc = ctl_parse(ctl, argc, argv, opts, 0, 0, NULL);

	if (rc == 0 && text == NULL)
		return ctl_usage(ctl, "specify --keep-deleted");
	if (rc != 0 || (rc = keep_deleted_check(ctl, text)) != 0)
		return rc;
	if (option_parse(&group_option_table.rows[GROUP_OPTION_KEEP_DELETED], text, &values,
			 &remark) < 0)
		return ctl_invalid(ctl, "--keep-deleted", text, 0, remark.text);
	snprintf(seconds, sizeof(seconds), "%u", values.keep_deleted_s);
	setting_add_text(&draft, "document", strcmp(text, "default") != 0 ? seconds : NULL);
	rc = setting_store(ctl, &draft);
	return rc != 0 ? rc : ctl_done(ctl, NULL, NULL);
}
