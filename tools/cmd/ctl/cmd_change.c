/* SPDX-License-Identifier: Apache-2.0 */
/*
 * tools/cmd/ctl/cmd_change.c
 * Purpose.     The commands that change groups and volumes.
 */
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "engine/base/err.h"
#include "engine/base/size.h"
#include "engine/shard/option/message.h"
#include "proto/protect.h"
#include "tools/cmd/ctl/allow_change.h"
#include "tools/cmd/ctl/cmd_cluster.h"
#include "tools/cmd/ctl/cmd_store_move.h"
#include "tools/cmd/ctl/commands.h"
#include "tools/cmd/ctl/deleted.h"
#include "tools/cmd/ctl/job.h"
#include "tools/cmd/ctl/objects.h"
#include "tools/cmd/ctl/status_query.h"
#include "tools/cmd/ctl/stranded_policies.h"
#include "tools/lib/cli/changed.h"
#include "tools/lib/cli/client.h"
#include "tools/lib/cli/client_config.h"
#include "tools/lib/cli/settings.h"

constexpr size_t SYNC_LIST_BYTES = VG_COPIES_MAX * (SITE_NAME_BYTES_MAX + 1) + 2;

/* The quota is already set, so a failure to read the usage is not an error. */
static void warn_if_over_quota(const struct ctl *ctl, const char *group)
{
	struct snapshot s = status_peek(ctl, group);
	const Adm__Usage *u = s.group_count > 0 ? s.groups[0]->usage : NULL;

	if (u != NULL && u->limit != 0 && u->writable == 0 && u->live + u->reserved > u->limit) {
		ctl_note("group %s already exceeds its quota of %s (%s of data, %s reserved); "
			 "writes that need new space will fail or wait, according to --on-full",
			 group, SIZE_SHORT(u->limit), SIZE_SHORT(u->live), SIZE_SHORT(u->reserved));
	}
}

/*
 * An option that the command has set no longer counts as left out by a recovery, even if its value is the same.
 * The change is made, so a failure here is not one of the command.  `volume` may be "".
 */
static void forget_recovered(const struct ctl *ctl, char *group, char *volume)
{
	const struct settings *s = ctl->settings;
	char *keys[2 * OPTION_ROWS_MAX];
	struct objects found = {};
	struct ctl quiet = *ctl;
	size_t count = 0;

	quiet.quiet = true;
	if (s->given == 0 ||
	    objects_list(&quiet,
			 OBJECT_QUERY(.kind = volume[0] != '\0' ? ADM__OBJECT_KIND__VOLUME
								: ADM__OBJECT_KIND__GROUP,
				      .group = group, .name = volume),
			 &found) != 0)
		return;
	for (size_t i = 0; found.count > 0 && i < found.list[0]->n_labels; i++) {
		char *key = found.list[0]->labels[i]->key;

		if (strncmp(key, PROTECT_OMITTED, strlen(PROTECT_OMITTED)) != 0 &&
		    strncmp(key, PROTECT_PENDING, strlen(PROTECT_PENDING)) != 0)
			continue;
		for (uint64_t mask = s->given; mask != 0; mask &= mask - 1)
			if (strcmp(strchr(key + strlen(PROTECT_PREFIX), '/') + 1,
				   s->table->rows[__builtin_ctzll(mask)].name) == 0)
				keys[count++] = key;
	}
	if (count > 0)
		(void)client_call(&quiet,
				  REQUEST_OF(LABEL_CHANGE, label_change, .group = group,
					     .volume = volume, .remove = keys, .n_remove = count));
}

/* The daemon checks a list of two sites. */
static int take_sync_sites(const struct ctl *ctl, const char *list, char **ret)
{
	*ret = (char *)list;
	return list != NULL && strchr(list, ',') != NULL ? 0 : ctl_site(ctl, list, ret);
}

/* The daemon takes only the primary's peers.  The result is `list` if that does not name the primary. */
static const char *without_primary(const char *list, const char *primary, char ret[SYNC_LIST_BYTES])
{
	char needle[SYNC_LIST_BYTES], *found;

	if (snprintf(ret, SYNC_LIST_BYTES, ",%s,", list) >= (int)SYNC_LIST_BYTES)
		return list;
	snprintf(needle, sizeof(needle), ",%s,", primary);
	found = strstr(ret, needle);
	if (found == NULL || primary[0] == '\0')
		return list;
	memmove(found, found + strlen(needle) - 1, strlen(found + strlen(needle) - 1) + 1);
	ret[strlen(ret) - 1] = '\0';
	return ret + 1;
}

/* In a list with several sites, the first primary is that of --primary, this site, or else the first of three. */
static const char *peers_of_new_group(const struct ctl *ctl, const char *list, const char **primary,
				      char ret[SYNC_LIST_BYTES])
{
	static char first[SYNC_LIST_BYTES];
	struct snapshot s;

	if (list == NULL || strchr(list, ',') == NULL)
		return list;
	if (*primary == NULL) {
		s = status_peek(ctl, "");
		snprintf(first, sizeof(first), "%.*s", (int)strcspn(list, ","), list);
		if (s.head != NULL && without_primary(list, s.head->site, ret) != list)
			*primary = s.head->site;
		else if (strchr(list, ',') != strrchr(list, ','))
			*primary = first;
	}
	return *primary != NULL ? without_primary(list, *primary, ret) : list;
}

static const char *peers_of_group(const struct ctl *ctl, const char *group, const char *list,
				  char ret[SYNC_LIST_BYTES])
{
	struct snapshot s = list != NULL && strchr(list, ',') != NULL ? status_peek(ctl, group)
								      : (struct snapshot){0};

	return s.group_count > 0 ? without_primary(list, s.groups[0]->primary, ret) : list;
}

/* Send the request, and then the options that are not settings of the quorum.  `allow` may be NULL. */
static int group_change(struct ctl *ctl, Adm__Request *request, char *name,
			const struct allow_change *allow)
{
	const struct group_options *o = ctl->settings->values;
	const char *quota = ctl->settings->text[GROUP_OPTION_QUOTA];
	const char *keep = ctl->settings->text[GROUP_OPTION_KEEP_DELETED];
	bool has_settings = request->command_case != 0;
	int rc;

	if (!has_settings && ctl->settings->given == 0)
		return ctl_usage(ctl, "specify at least one setting to change");
	if (keep != NULL && (rc = keep_deleted_check(ctl, keep)) != 0)
		return rc;
	if (allow != NULL && (rc = allow_change_check(ctl, allow)) != 0)
		return rc;
	rc = has_settings ? client_call(ctl, request) : 0;
	if (rc == 0 && quota != NULL) {
		rc = client_call(ctl, REQUEST_OF(GROUP_QUOTA, group_quota, .group = name,
						 .bytes = o->quota_bytes));
		if (rc != 0 && has_settings)
			ctl_note("group %s has its other settings, but not the quota; run "
				 "'twinshore group set %s --quota %s' on its primary",
				 name, name, quota);
	}
	if (rc == 0 && o->quota_bytes != 0)
		warn_if_over_quota(ctl, name);
	if (rc == 0 && ctl->settings->text[GROUP_OPTION_RTO] != NULL)
		rc = ctl_set_rto(ctl, name, o->rto_s);
	if (rc == 0 && keep != NULL)
		rc = client_call(ctl, REQUEST_OF(KEEP_DELETED, keep_deleted, .group = name,
						 .seconds = o->keep_deleted_s,
						 .use_default = strcmp(keep, "default") == 0));
	if (rc == 0 && allow != NULL)
		rc = allow_change_enforce(ctl, allow);
	if (rc == 0 && o->config.copies != 0)
		return cluster_show_placed(ctl, name);
	return rc != 0 ? rc : ctl_done(ctl, "group", name);
}

static int mode_take(const struct ctl *ctl, const char *mode, const char *async,
		     protobuf_c_boolean *ret_snapshot)
{
	bool snapshot = false;
	int rc = mode == NULL	 ? 0
		 : async == NULL ? ctl_usage(ctl, "--mode requires --async SITE")
				 : ctl_choice(ctl, "--mode", mode, "stream", "snapshot", &snapshot);

	*ret_snapshot = snapshot;
	return rc;
}

static bool is_same_file(const char *path, const struct stat *file)
{
	struct stat st;

	return stat(path, &st) == 0 && st.st_dev == file->st_dev && st.st_ino == file->st_ino;
}

/* The daemon knows a store only by its configured path: find that for a relative one. */
int store_resolve(const struct ctl *ctl, const char *path, char ret[PATH_MAX])
{
	struct snapshot s;
	struct stat file;
	int rc;

	snprintf(ret, PATH_MAX, "%s", path != NULL ? path : "");
	if (path == NULL || path[0] == '/' || stat(path, &file) < 0)
		return 0;
	rc = status_query(ctl, "", &s);
	if (rc == 0 && is_same_file(s.head->store->path, &file))
		snprintf(ret, PATH_MAX, "%s", s.head->store->path);
	for (size_t i = 0; rc == 0 && i < s.head->n_stores; i++)
		if (is_same_file(s.head->stores[i]->path, &file))
			snprintf(ret, PATH_MAX, "%s", s.head->stores[i]->path);
	return rc;
}

static int placement_take(const struct ctl *ctl, const char *store, const char *near,
			  char path[PATH_MAX], Adm__GroupCreate *m)
{
	struct snapshot s;

	if (store != NULL && near != NULL)
		return ctl_usage(ctl, "specify either --store or --near");
	if (near == NULL) {
		m->store = path;
		return store_resolve(ctl, store, path);
	}
	m->near = (char *)near;
	return status_query(ctl, near, &s); /* the daemon takes it as a mere hint */
}

static uint32_t rto_of(const struct ctl *ctl, const char *group)
{
	struct objects found = {0};
	struct ctl quiet = *ctl;

	quiet.quiet = true;
	if (objects_list(&quiet,
			 OBJECT_QUERY(.kind = ADM__OBJECT_KIND__GROUP, .group = (char *)group),
			 &found) != 0 ||
	    found.count == 0)
		return 0;
	for (size_t i = 0; i < found.list[0]->n_labels; i++)
		if (strcmp(found.list[0]->labels[i]->key, PROTECT_RTO) == 0)
			return (uint32_t)strtoul(found.list[0]->labels[i]->value, NULL, 10);
	return 0;
}

static int refuse_difference(const struct ctl *ctl, uint64_t mask, const void *has,
			     const char *name)
{
	const struct settings *s = ctl->settings;
	struct option_refusal refusal;

	if (!options_refuse_creation(s->table, s->given & mask, has, s->values, name, &refusal))
		return 0;
	return ctl_fail(ctl, CTL_FAILED, "exists", "", "%s", refusal.text);
}

/*
 * The daemon compares a repeated creation too.  But the request has no form for some values, such as `--iops off`,
 * and the quota follows in a request of its own.  Only the daemon knows whether --on-full was ever set.
 */
static int check_existing(const struct ctl *ctl, const char *group, const char *volume,
			  const char *name)
{
	struct snapshot s =
		ctl->settings->given != 0 ? status_peek(ctl, group) : (struct snapshot){0};
	const Adm__Group *g = s.group_count > 0 ? s.groups[0] : NULL;
	uint64_t skipped = OPTION_BIT(GROUP_OPTION_ON_FULL);
	struct volume_options options = {0};
	struct group_options has;
	const char *keep;

	for (size_t i = 0; g != NULL && volume != NULL && i < g->n_volumes; i++) {
		if (strcmp(g->volumes[i]->name, volume) != 0)
			continue;
		options_from_status(&volume_option_table, &g->volumes[i]->base, &options);
		return refuse_difference(ctl, UINT64_MAX, &options, name);
	}
	if (g == NULL || volume != NULL)
		return 0;
	has = group_options_of(g);
	if (ctl->settings->text[GROUP_OPTION_RTO] != NULL)
		has.rto_s = rto_of(ctl, group);
	keep = ctl->settings->text[GROUP_OPTION_KEEP_DELETED];
	if (keep != NULL && strcmp(keep, "default") == 0)
		skipped |= OPTION_BIT(GROUP_OPTION_KEEP_DELETED);
	return refuse_difference(ctl, ~skipped, &has, name);
}

int cmd_group_create(struct ctl *ctl, int argc, char **argv)
{
	const char *name, *sync = NULL, *primary = NULL, *async = NULL, *mode = NULL;
	const char *store = NULL, *near = NULL, *label = NULL;
	bool if_new = false;
	const struct opt opts[] = {
		{"--sync", &sync}, {"--primary", &primary},	{"--store", &store},
		{"--near", &near}, {"--label", &label},		{"--async", &async},
		{"--mode", &mode}, {"--if-new", NULL, &if_new}, {NULL}};
	struct settings s = {&group_option_table, &(struct group_options){.rto_s = 0}};
	struct label_args labels = {0};
	Adm__GroupCreate m = ADM__GROUP_CREATE__INIT;
	Adm__Request request = ADM__REQUEST__INIT;
	char path[PATH_MAX], peers[SYNC_LIST_BYTES];
	int rc;

	ctl->settings = &s;
	if ((rc = ctl_parse(ctl, argc, argv, opts, 1, 1, &name)) != 0 ||
	    (rc = ctl_name(ctl, "group", name)) != 0 ||
	    (rc = take_sync_sites(ctl, peers_of_new_group(ctl, sync, &primary, peers),
				  &m.sync_site)) != 0 ||
	    (rc = ctl_site(ctl, primary, &m.primary_site)) != 0 ||
	    (rc = ctl_site(ctl, async, &m.async_site)) != 0 ||
	    (rc = mode_take(ctl, mode, async, &m.mode_snapshot)) != 0)
		return rc;
	if (s.text[GROUP_OPTION_EVERY] != NULL && !m.mode_snapshot)
		return ctl_usage(ctl, "--every requires --mode snapshot");
	if (if_new && status_peek(ctl, name).group_count > 0) {
		changed_locally(false);
		return ctl_done(ctl, "group", name);
	}
	if ((if_new && (rc = deleted_refuse_namesake(ctl, name, NULL)) != 0) ||
	    (if_new && (rc = ctl_check_new_group(ctl, name)) != 0) ||
	    (rc = placement_take(ctl, store, near, path, &m)) != 0 ||
	    (rc = label_args_take(ctl, &labels)) != 0 ||
	    (rc = check_existing(ctl, name, NULL, name)) != 0)
		return rc;
	m.name = (char *)name;
	m.labels = labels.list;
	m.n_labels = labels.count;
	settings_put(&s, &request, &m.base);
	request.command_case = m.n_options != 0	    ? ADM__REQUEST__COMMAND_GROUP_CREATE_OPTIONS
			       : label != NULL	    ? ADM__REQUEST__COMMAND_GROUP_ENSURE
			       : m.allow[0] != '\0' ? ADM__REQUEST__COMMAND_GROUP_CREATE_RESTRICTED
						    : ADM__REQUEST__COMMAND_GROUP_CREATE;
	return group_change(ctl, &request, m.name, NULL);
}

int cmd_group_set(struct ctl *ctl, int argc, char **argv)
{
	const char *name, *sync = NULL, *async = NULL, *remove = NULL, *mode = NULL;
	struct group_options values = {0};
	bool force = false;
	const struct opt opts[] = {{"--sync", &sync},	{"--force", NULL, &force},
				   {"--async", &async}, {"--remove", &remove},
				   {"--mode", &mode},	{NULL}};
	struct settings s = {&group_option_table, &values};
	Adm__GroupSet m = ADM__GROUP_SET__INIT;
	Adm__Request request = ADM__REQUEST__INIT;
	char peers[SYNC_LIST_BYTES];
	int rc;

	ctl->settings = &s;
	if ((rc = ctl_parse(ctl, argc, argv, opts, 1, 1, &name)) != 0 ||
	    (rc = ctl_name(ctl, "group", name)) != 0 ||
	    (rc = take_sync_sites(ctl, peers_of_group(ctl, name, sync, peers), &m.sync_site)) !=
		    0 ||
	    (rc = ctl_site(ctl, async, &m.async_site)) != 0 ||
	    (rc = ctl_site(ctl, remove, &m.remove_site)) != 0 ||
	    (rc = mode_take(ctl, mode, async, &m.mode_snapshot)) != 0)
		return rc;
	m.name = (char *)name;
	if (settings_put(&s, &request, &m.base) || sync != NULL || async != NULL || remove != NULL)
		request.command_case = m.n_options != 0 ? ADM__REQUEST__COMMAND_GROUP_SET_OPTIONS
							: ADM__REQUEST__COMMAND_GROUP_SET;
	if ((s.given & OPTION_BIT(GROUP_OPTION_ALLOW)) == 0)
		rc = force ? ctl_usage(ctl, "--force requires --allow")
			   : group_change(ctl, &request, m.name, NULL);
	else
		rc = group_change(
			ctl, &request, m.name,
			&(struct allow_change){name, values.config.allow, .force = force});
	if (rc == 0)
		forget_recovered(ctl, m.name, (char *)"");
	if (rc == 0 && m.remove_site[0] != '\0')
		stranded_policies_note(ctl, m.name, m.remove_site);
	return rc;
}

/*
 * At a site that has left a group, `group delete` removes only the local copy.  A default from the
 * client configuration must not send that command on to the primary, even if the copy is already gone.
 */
static int limit_deletion(struct ctl *ctl)
{
	if (!ctl->cluster || ctl->cluster_given)
		return 0;
	if (ctl->admin != ctl->config->addresses || strchr(ctl->admin, '/') != NULL) {
		ctl->cluster = false;
		ctl->elsewhere_hint = "To delete the group at all of its sites, pass --cluster.";
	} else if (access(ADMIN_DEFAULT, F_OK) == 0) {
		return ctl_usage(ctl,
				 "this machine is a site; pass --cluster to delete the group, or "
				 "use 'group delete-copy' for a copy that has left it");
	}
	return 0;
}

int cmd_group_delete(struct ctl *ctl, int argc, char **argv)
{
	bool force = false, lost = false, purge = false;
	const char *name;
	const struct opt opts[] = {{"--force", NULL, &force},
				   {"--lost", NULL, &lost},
				   {"--purge", NULL, &purge},
				   {NULL}};
	int rc = ctl_parse(ctl, argc, argv, opts, 1, 1, &name);

	if (rc != 0 || (rc = ctl_name(ctl, "group", name)) != 0)
		return rc;
	if (lost && !force)
		return ctl_usage(ctl,
				 "--lost requires --force, because it gives up the group's data");
	if (lost)
		return client_change(
			ctl,
			REQUEST_OF(GROUP_DELETE_LOST, group_delete_lost, .group = (char *)name),
			"group", name);
	if ((rc = limit_deletion(ctl)) != 0)
		return rc;
	return client_change(ctl,
			     REQUEST_OF(GROUP_DELETE, group_delete, .name = (char *)name,
					.force = force, .purge = purge),
			     "group", name);
}

int cmd_group_delete_copy(struct ctl *ctl, int argc, char **argv)
{
	bool force = false;
	const char *name;
	const struct opt opts[] = {{"--force", NULL, &force}, {NULL}};
	int rc = ctl_parse(ctl, argc, argv, opts, 1, 1, &name);

	if (rc != 0 || (rc = ctl_name(ctl, "group", name)) != 0)
		return rc;
	if (ctl->on == NULL)
		return ctl_usage(ctl, "name the site of the copy with --on");
	return client_change(
		ctl, REQUEST_OF(COPY_DELETE, copy_delete, .group = (char *)name, .force = force),
		"group", name);
}

/* Without a value, --exclusive means "on".  No value looks like an option or a volume. */
static void complete_exclusive(int argc, char **argv)
{
	static char on[] = "--exclusive=on";

	for (int i = 0; i < argc; i++)
		if (strcmp(argv[i], "--exclusive") == 0 &&
		    (i + 1 == argc || argv[i + 1][0] == '-' || strchr(argv[i + 1], '/') != NULL))
			argv[i] = on;
}

/* For --min-size; NULL if there is no such volume. */
static const Adm__Volume *existing_volume(const struct ctl *ctl, const char *group,
					  const char *name)
{
	struct snapshot s = status_peek(ctl, group);

	for (size_t i = 0; s.group_count > 0 && i < s.groups[0]->n_volumes; i++)
		if (strcmp(s.groups[0]->volumes[i]->name, name) == 0)
			return s.groups[0]->volumes[i];
	return NULL;
}

int cmd_volume_create(struct ctl *ctl, int argc, char **argv)
{
	struct label_args labels = {0};
	const char *label = NULL;
	const char *name, *size = NULL, *min_size = NULL, *block = NULL;
	struct settings s = {&volume_option_table, &(struct volume_options){0},
			     .switches_are_flags = true};
	bool yes = false;
	const struct opt opts[] = {{"--size", &size, NULL},	   {"--min-size", &min_size, NULL},
				   {"--block-size", &block, NULL}, {"--yes", NULL, &yes},
				   {"--label", &label, NULL},	   {NULL, NULL, NULL}};
	char group[NAME_BYTES_MAX + 1], volume[NAME_BYTES_MAX + 1];
	Adm__Request request = ADM__REQUEST__INIT;
	Adm__VolumeCreate m = ADM__VOLUME_CREATE__INIT;
	uint64_t block_bytes = 4096;
	const Adm__Volume *old;
	int rc;

	complete_exclusive(argc, argv);
	ctl->settings = &s;
	if ((rc = ctl_parse(ctl, argc, argv, opts, 1, 1, &name)) != 0 ||
	    (rc = ctl_split(ctl, name, group, volume)) != 0)
		return rc;
	if (size != NULL && min_size != NULL)
		return ctl_usage(ctl, "specify either --size or --min-size");
	size = size != NULL ? size : min_size;
	if (size == NULL)
		return ctl_usage(ctl, "--size is required");
	if ((rc = ctl_size(ctl, size, &m.bytes)) != 0)
		return rc;
	if (block != NULL &&
	    (size_parse(block, &block_bytes) < 0 || (block_bytes != 512 && block_bytes != 4096)))
		return ctl_usage(ctl, "invalid --block-size '%.40s': expected 512 or 4096", block);
	if ((rc = ctl_round_size(ctl, size, block_bytes, &m.bytes)) != 0 ||
	    (rc = check_existing(ctl, group, volume, name)) != 0)
		return rc;
	m.group = group;
	m.name = volume;
	m.block_bytes = block != NULL ? (uint32_t)block_bytes : 0;
	old = min_size != NULL ? existing_volume(ctl, group, volume) : NULL;
	if (old != NULL && old->size < m.bytes &&
	    (block == NULL || old->block_size == block_bytes)) {
		if (label != NULL)
			return ctl_usage(ctl, "cannot grow %s and set labels in one command", name);
		return client_reserve(ctl,
				      REQUEST_OF(VOLUME_RESIZE, volume_resize, .group = group,
						 .name = volume, .bytes = m.bytes),
				      yes, name);
	}
	if (min_size != NULL && old == NULL &&
	    (rc = deleted_refuse_namesake(ctl, group, volume)) != 0)
		return rc;
	m.bytes = old != NULL ? old->size : m.bytes;
	request.command_case = settings_put(&s, &request, &m.base) || label != NULL
				       ? ADM__REQUEST__COMMAND_VOLUME_ENSURE
				       : ADM__REQUEST__COMMAND_VOLUME_CREATE;
	if (m.n_options != 0)
		request.command_case = ADM__REQUEST__COMMAND_VOLUME_CREATE_OPTIONS;
	rc = label_args_take(ctl, &labels);
	m.labels = labels.list;
	m.n_labels = labels.count;
	return rc != 0 ? rc : client_reserve(ctl, &request, yes, name);
}

/* The current size and block size of a volume, or of the store at path `volume` if `group` is "". */
static int current_size(const struct ctl *ctl, const char *group, const char *volume,
			uint64_t *ret_bytes, uint64_t *block_bytes)
{
	struct snapshot s;
	int rc = status_query(ctl, group, &s);

	*ret_bytes = rc == 0 && group[0] == '\0' ? s.head->store->size : 0;
	for (size_t i = 0; rc == 0 && group[0] == '\0' && i < s.head->n_stores; i++)
		if (strcmp(s.head->stores[i]->path, volume) == 0 && s.head->stores[i]->size != 0)
			*ret_bytes = s.head->stores[i]->size;
	for (size_t i = 0; rc == 0 && s.group_count > 0 && i < s.groups[0]->n_volumes; i++) {
		if (strcmp(s.groups[0]->volumes[i]->name, volume) == 0) {
			*ret_bytes = s.groups[0]->volumes[i]->size;
			*block_bytes = s.groups[0]->volumes[i]->block_size;
		}
	}
	if (rc == 0 && *ret_bytes == 0)
		return ctl_fail(ctl, CTL_NOT_FOUND, "not_found", "", "group %s has no volume %s",
				group, volume);
	return rc;
}

/* Resolve SIZE or +SIZE to whole blocks. */
static int grown_size(const struct ctl *ctl, const char *text, const char *group,
		      const char *volume, uint64_t *ret_bytes)
{
	bool relative = text[0] == '+';
	uint64_t current = 0, block_bytes = BLOCK_BYTES;
	int rc = ctl_size(ctl, relative ? text + 1 : text, ret_bytes);

	if (rc == 0 && (relative || *ret_bytes % BLOCK_BYTES != 0))
		rc = current_size(ctl, group, volume, &current, &block_bytes);
	if (rc == 0 && relative && !u64_add(current, *ret_bytes, ret_bytes))
		rc = ctl_invalid(ctl, "size", text, -ERR_TOO_BIG, "");
	return rc != 0 ? rc : ctl_round_size(ctl, text, block_bytes, ret_bytes);
}

/* Report the result of +SIZE. */
static void note_new_size(const char *what, const char *size, uint64_t bytes)
{
	if (size != NULL && size[0] == '+')
		ctl_note("the size of %s is now %s", what, SIZE_EXACT(bytes));
}

int cmd_volume_resize(struct ctl *ctl, int argc, char **argv)
{
	const char *name, *size = NULL;
	bool yes = false;
	const struct opt opts[] = {{"--size", &size, NULL}, {"--yes", NULL, &yes}, {NULL}};
	char group[NAME_BYTES_MAX + 1], volume[NAME_BYTES_MAX + 1];
	uint64_t bytes;
	int rc = ctl_parse(ctl, argc, argv, opts, 1, 1, &name);

	if (rc != 0 || (rc = ctl_split(ctl, name, group, volume)) != 0)
		return rc;
	if (size == NULL)
		return ctl_usage(ctl, "--size is required");
	if ((rc = grown_size(ctl, size, group, volume, &bytes)) != 0)
		return rc;
	rc = client_reserve(ctl,
			    REQUEST_OF(VOLUME_RESIZE, volume_resize, .group = group, .name = volume,
				       .bytes = bytes),
			    yes, name);
	if (rc == 0)
		note_new_size(name, size, bytes);
	return rc;
}

int cmd_volume_set(struct ctl *ctl, int argc, char **argv)
{
	struct settings s = {&volume_option_table, &(struct volume_options){0}};
	char group[NAME_BYTES_MAX + 1], volume[NAME_BYTES_MAX + 1];
	Adm__Request request = ADM__REQUEST__INIT;
	Adm__VolumeSet m = ADM__VOLUME_SET__INIT;
	bool yes = false;
	const struct opt opts[] = {{"--yes", NULL, &yes}, {NULL}};
	const char *name;
	int rc;

	ctl->settings = &s;
	if ((rc = ctl_parse(ctl, argc, argv, opts, 1, 1, &name)) != 0 ||
	    (rc = ctl_split(ctl, name, group, volume)) != 0)
		return rc;
	if (!settings_put(&s, &request, &m.base))
		return ctl_usage(ctl, "specify at least one setting to change");
	m.group = group;
	m.name = volume;
	request.command_case = m.n_options != 0 ? ADM__REQUEST__COMMAND_VOLUME_SET_OPTIONS
			       : m.set_reserve	? ADM__REQUEST__COMMAND_VOLUME_RESERVE
						: ADM__REQUEST__COMMAND_VOLUME_SET;
	rc = client_reserve(ctl, &request, yes, name);
	if (rc == 0)
		forget_recovered(ctl, group, volume);
	return rc;
}

int cmd_volume_readmit(struct ctl *ctl, int argc, char **argv)
{
	char group[NAME_BYTES_MAX + 1], volume[NAME_BYTES_MAX + 1];
	const char *args[2] = {NULL, NULL};
	int rc = ctl_parse(ctl, argc, argv, NULL, 1, 2, args);

	if (rc != 0 || (rc = ctl_split(ctl, args[0], group, volume)) != 0)
		return rc;
	return client_change(ctl,
			     REQUEST_OF(VOLUME_READMIT, volume_readmit, .group = group,
					.name = volume,
					.client = (char *)(args[1] != NULL ? args[1] : "")),
			     "volume", args[0]);
}

int cmd_volume_delete(struct ctl *ctl, int argc, char **argv)
{
	const char *name;
	char group[NAME_BYTES_MAX + 1], volume[NAME_BYTES_MAX + 1];
	bool purge = false;
	const struct opt opts[] = {{"--purge", NULL, &purge}, {NULL}};
	int rc = ctl_parse(ctl, argc, argv, opts, 1, 1, &name);

	if (rc != 0 || (rc = ctl_split(ctl, name, group, volume)) != 0)
		return rc;
	return client_change(ctl,
			     REQUEST_OF(VOLUME_DELETE, volume_delete, .group = group,
					.name = volume, .purge = purge),
			     "volume", name);
}

/* Advice cannot name a path.  A store whose disk is unchanged refuses, which counts only if all do. */
static int grow_all_stores(struct ctl *ctl, const Adm__StatusReply *status)
{
	struct ts_error error = {};
	struct ctl quiet = *ctl;
	bool has_grown = false, has_failed = false;

	quiet.quiet = true;
	quiet.last_error = &error;
	for (size_t i = 0; !has_failed && i < status->n_stores; i++) {
		Adm__Response *response;

		if (status->stores[i]->size == 0)
			continue; /* out of service */
		if (job_run(&quiet,
			    REQUEST_OF(STORE_GROW, store_grow, .store = status->stores[i]->path),
			    &response) == 0)
			has_grown = true;
		else
			has_failed = strcmp(error.code, "invalid") != 0;
	}
	if (has_grown && !has_failed)
		return ctl_done(ctl, "store", "grow");
	if (error.code[0] == '\0')
		return ctl_fail(ctl, 1, "failed", "", "cannot grow a store: none has answered");
	return ctl_fail(ctl, error.exit_code, error.code, error.hint, "%s", error.message);
}

int cmd_store_grow(struct ctl *ctl, int argc, char **argv)
{
	const char *size = NULL, *store = NULL;
	const struct opt opts[] = {
		{"--size", &size, NULL}, {"--store", &store, NULL}, {NULL, NULL, NULL}};
	Adm__StoreGrow m = ADM__STORE_GROW__INIT;
	char path[PATH_MAX];
	Adm__Response *response;
	struct snapshot s;
	int rc = ctl_parse(ctl, argc, argv, opts, 0, 0, NULL);

	if (rc == 0 && size == NULL && store == NULL && (rc = status_query(ctl, "", &s)) == 0 &&
	    s.head->n_stores > 1)
		return grow_all_stores(ctl, s.head);
	if (rc == 0)
		rc = store_resolve(ctl, store, path);
	m.store = path;
	if (rc != 0 || (size != NULL && (rc = grown_size(ctl, size, "", m.store, &m.bytes)) != 0))
		return rc;
	rc = job_run(ctl, REQUEST(STORE_GROW, store_grow, &m), &response);
	if (rc == 0)
		note_new_size("the store", size, m.bytes);
	return rc != 0 ? rc : ctl_done(ctl, "store", "grow");
}
