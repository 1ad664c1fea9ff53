/* SPDX-License-Identifier: Apache-2.0 */
/*
 * tools/ctl/cmd_change.c
 * Purpose.     The commands that change groups and volumes.
 */
#include <limits.h>
#include <pwd.h>
#include <string.h>
#include <strings.h>
#include <sys/stat.h>
#include <time.h>

#include "engine/admin/frame.h"
#include "engine/base/allow.h"
#include "engine/base/err.h"
#include "engine/base/size.h"
#include "proto/volume_options.h"
#include "tools/ctl/client.h"
#include "tools/ctl/ctl.h"
#include "tools/ctl/job.h"
#include "tools/ctl/objects.h"
#include "tools/ctl/status_query.h"

/* A copy that protobuf-c may point to. */
static char *keep(char *to, size_t bytes, const char *text)
{
	snprintf(to, bytes, "%s", text == NULL ? "" : text);
	return to;
}

/* What group create and group set have in common. */
struct policy {
	const char *ack, *on_peer_loss, *on_full, *min_isr, *strict_reads, *solo, *quota, *rto;
	bool received, stop, full_stop, strict, lease;
	uint64_t min, quota_bytes;
	uint32_t rto_s;
};

static int policy_check(const struct ctl *ctl, struct policy *p)
{
	int rc = 0;

	if (p->ack != NULL)
		rc = ctl_choice(ctl, "--ack", p->ack, "journaled", "received", &p->received);
	if (rc == 0 && p->on_peer_loss != NULL)
		rc = ctl_choice(ctl, "--on-peer-loss", p->on_peer_loss, "continue", "stop",
				&p->stop);
	if (rc == 0 && p->on_full != NULL)
		rc = ctl_choice(ctl, "--on-full", p->on_full, "enospc", "stop", &p->full_stop);
	if (rc == 0 && p->strict_reads != NULL)
		rc = ctl_bool(ctl, "--strict-reads", p->strict_reads, &p->strict);
	if (rc == 0 && p->solo != NULL)
		rc = ctl_choice(ctl, "--solo", p->solo, "quorum-free", "lease", &p->lease);
	if (rc == 0 && p->rto != NULL && !quantity_is_off(p->rto))
		rc = ctl_seconds(ctl, "--rto", p->rto, &p->rto_s);
	if (rc == 0 && p->quota != NULL && !quantity_is_off(p->quota) &&
	    !quantity_is_unlimited(p->quota) && size_parse(p->quota, &p->quota_bytes) < 0)
		rc = ctl_invalid(ctl, "--quota", p->quota, 0, "expected a size (100GiB) or 'off'");
	if (rc == 0 && p->min_isr != NULL &&
	    (number_parse(p->min_isr, &p->min) < 0 || p->min < 1 || p->min > 2))
		rc = ctl_usage(ctl, "invalid --min-isr '%.40s': expected 1 or 2", p->min_isr);
	return rc;
}

/* The quota is already set, so a failure to read the usage is not an error. */
static void warn_if_over_quota(const struct ctl *ctl, const char *group)
{
	char quota[SIZE_TEXT_BYTES], live[SIZE_TEXT_BYTES], reserved[SIZE_TEXT_BYTES];
	const Adm__Usage *u = NULL;
	struct ctl quiet = *ctl;
	struct snapshot s;
	struct arena arena;

	quiet.quiet = true;
	if (status_query(&quiet, group, &arena, &s) == 0 && s.group_count > 0)
		u = s.groups[0]->usage;
	if (u != NULL && u->limit != 0 && u->writable == 0 && u->live + u->reserved > u->limit) {
		size_format_short(u->limit, quota);
		size_format_short(u->live, live);
		size_format_short(u->reserved, reserved);
		ctl_note("group %s already exceeds its quota of %s (%s of data, %s reserved); "
			 "writes that need new space will fail or wait, according to --on-full",
			 group, quota, live, reserved);
	}
	arena_fini(&arena);
}

/* Send the request, and then the quota and the RTO, which are not settings of the quorum. */
static int group_change(struct ctl *ctl, Adm__Request *request, char *name, const struct policy *p)
{
	Adm__GroupQuota m = ADM__GROUP_QUOTA__INIT;
	bool has_settings = request->command_case != 0;
	int rc;

	if (!has_settings && p->quota == NULL && p->rto == NULL)
		return ctl_usage(ctl, "specify at least one setting to change");
	request->require_admin = p->quota != NULL; /* so that an operator changes nothing */
	rc = has_settings ? client_call(ctl, request) : 0;
	m.group = name;
	m.bytes = p->quota_bytes;
	request->command_case = ADM__REQUEST__COMMAND_GROUP_QUOTA;
	request->group_quota = &m;
	if (rc == 0 && p->quota != NULL) {
		rc = client_call(ctl, request);
		if (rc != 0 && has_settings)
			ctl_note("group %s has its other settings, but not the quota; run "
				 "'twinshore group set %s --quota %s' on its primary",
				 name, name, p->quota);
	}
	request->group_quota = NULL;
	if (rc == 0 && p->quota_bytes != 0)
		warn_if_over_quota(ctl, name);
	if (rc == 0 && p->rto != NULL)
		rc = ctl_set_rto(ctl, name, p->rto_s);
	return rc != 0 ? rc : ctl_done(ctl, "group", name);
}

static int site_check(const struct ctl *ctl, const char *site)
{
	if (site == NULL || site_name_is_valid(site))
		return 0;
	return ctl_usage(ctl,
			 "invalid site name '%.80s': use 1 to 32 lowercase letters, digits "
			 "or '-'",
			 site);
}

/* A time of a second or more, in seconds; NULL: 0. */
static int seconds_check(const struct ctl *ctl, const char *option, const char *text,
			 uint32_t *ret_seconds)
{
	*ret_seconds = 0;
	return text == NULL ? 0 : ctl_seconds(ctl, option, text, ret_seconds);
}

static bool is_no_limit(const char *text)
{
	return quantity_is_off(text) || quantity_is_unlimited(text);
}

static int allow_take(const struct ctl *ctl, char list[ALLOW_BYTES_MAX + 1]);

static bool is_same_file(const char *path, const struct stat *file)
{
	struct stat st;

	return stat(path, &st) == 0 && st.st_dev == file->st_dev && st.st_ino == file->st_ino;
}

/* The daemon knows a store only by its configured path: find that for a relative one. */
static int store_resolve(const struct ctl *ctl, const char *path, char ret[PATH_MAX])
{
	struct snapshot s;
	struct arena arena;
	struct stat file;
	int rc;

	keep(ret, PATH_MAX, path);
	if (path == NULL || path[0] == '/' || stat(path, &file) < 0)
		return 0;
	rc = status_query(ctl, "", &arena, &s);
	if (rc == 0 && is_same_file(s.head->store->path, &file))
		keep(ret, PATH_MAX, s.head->store->path);
	for (size_t i = 0; rc == 0 && i < s.head->n_stores; i++)
		if (is_same_file(s.head->stores[i]->path, &file))
			keep(ret, PATH_MAX, s.head->stores[i]->path);
	arena_fini(&arena);
	return rc;
}

static int placement_take(const struct ctl *ctl, const char *store, const char *near,
			  char path[PATH_MAX], Adm__GroupCreate *m)
{
	struct snapshot s;
	struct arena arena;
	int rc;

	if (store != NULL && near != NULL)
		return ctl_usage(ctl, "specify either --store or --near");
	if (near == NULL) {
		m->store = path;
		return store_resolve(ctl, store, path);
	}
	m->near = (char *)near;
	rc = status_query(ctl, near, &arena, &s); /* the daemon takes it as a mere hint */
	arena_fini(&arena);
	return rc;
}

int cmd_group_create(struct ctl *ctl, int argc, char **argv)
{
	struct label_args labels = {0};
	const char *label = NULL;
	char allow_list[ALLOW_BYTES_MAX + 1];
	const char *allow = NULL;
	struct policy p = {0};
	const char *sync = NULL, *primary = NULL, *async = NULL, *mode = NULL, *every = NULL, *name;
	const char *store = NULL, *near = NULL;
	bool snapshot = false;
	const struct opt opts[] = {{"--sync", &sync, NULL, false},
				   {"--primary", &primary, NULL, false},
				   {"--store", &store, NULL, false},
				   {"--near", &near, NULL, false},
				   {"--label", &label, NULL, false},
				   {"--quota", &p.quota, NULL, false},
				   {"--ack", &p.ack, NULL, false},
				   {"--on-peer-loss", &p.on_peer_loss, NULL, false},
				   {"--on-full", &p.on_full, NULL, false},
				   {"--min-isr", &p.min_isr, NULL, false},
				   {"--async", &async, NULL, false},
				   {"--mode", &mode, NULL, false},
				   {"--every", &every, NULL, false},
				   {"--allow", &allow, NULL, false},
				   {NULL, NULL, NULL, false}};
	char texts[4][NAME_BYTES_MAX + 1], path[PATH_MAX];
	Adm__Request request = ADM__REQUEST__INIT;
	Adm__GroupCreate m = ADM__GROUP_CREATE__INIT;
	int rc = ctl_parse(ctl, argc, argv, opts, 1, 1, &name);

	if (rc != 0 || (rc = ctl_name(ctl, "group", name)) != 0 ||
	    (rc = policy_check(ctl, &p)) != 0 || (rc = site_check(ctl, sync)) != 0 ||
	    (rc = site_check(ctl, primary)) != 0 || (rc = site_check(ctl, async)) != 0)
		return rc;
	if (mode != NULL && async == NULL)
		return ctl_usage(ctl, "--mode requires --async SITE");
	if (mode != NULL &&
	    (rc = ctl_choice(ctl, "--mode", mode, "stream", "snapshot", &snapshot)) != 0)
		return rc;
	if (every != NULL && !snapshot)
		return ctl_usage(ctl, "--every requires --mode snapshot");
	if ((rc = seconds_check(ctl, "--every", every, &m.every_seconds)) != 0 ||
	    (rc = allow_take(ctl, allow_list)) != 0)
		return rc;
	m.name = keep(texts[0], sizeof(texts[0]), name);
	m.sync_site = keep(texts[1], sizeof(texts[1]), sync);
	m.primary_site = keep(texts[2], sizeof(texts[2]), primary);
	m.async_site = keep(texts[3], sizeof(texts[3]), async);
	if ((rc = placement_take(ctl, store, near, path, &m)) != 0)
		return rc;
	m.mode_snapshot = snapshot;
	m.ack_received = p.received;
	m.on_peer_loss_stop = p.stop;
	m.on_full_stop = p.full_stop;
	m.min_isr = (uint32_t)p.min;
	m.allow = allow_list;
	request.command_case = allow != NULL ? ADM__REQUEST__COMMAND_GROUP_CREATE_RESTRICTED
					     : ADM__REQUEST__COMMAND_GROUP_CREATE;
	request.group_create = &m;
	if (label != NULL)
		request.command_case = ADM__REQUEST__COMMAND_GROUP_ENSURE;
	rc = label_args_take(ctl, &labels);
	m.labels = labels.list;
	m.n_labels = labels.count;
	return rc != 0 ? rc : group_change(ctl, &request, m.name, &p);
}

/* A time, a size or "off". */
static int history_check(const struct ctl *ctl, const char *text, Adm__GroupSet *m)
{
	uint64_t value;
	int rc;

	m->set_history = true;
	if (quantity_is_off(text) || strcmp(text, "0") == 0)
		return 0;
	if (duration_parse(text, &value) != -ERR_INVALID)
		return ctl_seconds(ctl, "--history", text, &m->history_seconds);
	rc = size_parse(text, &m->history_bytes);
	if (rc < 0 || m->history_bytes == 0)
		return ctl_invalid(ctl, "--history", text, rc,
				   "expected a duration (1h), a size (10GiB) or 'off'");
	if (duration_parse_seconds(text, &value) == 0 || text[strlen(text) - 1] == 'M')
		ctl_note("--history %s read as %llu bytes; for a duration, use s, min, h or d",
			 text, (unsigned long long)m->history_bytes);
	return 0;
}

/* Whole hours, "off": for ever. */
static int branches_check(const struct ctl *ctl, const char *text, Adm__GroupSet *m)
{
	uint64_t ns, hour = 3600 * SEC_NS;
	int rc;

	if (text == NULL)
		return 0;
	m->set_branch_keep = true;
	m->branch_keep_hours = UINT16_MAX;
	if (strcasecmp(text, "off") == 0 || quantity_is_unlimited(text))
		return 0;
	rc = duration_parse_seconds(text, &ns);
	if (rc < 0 || ns < hour || ns / hour >= UINT16_MAX)
		return ctl_invalid(ctl, "--keep-branches", text, rc,
				   "expected a duration from 1h to 2730d, or 'forever'");
	m->branch_keep_hours = (uint32_t)(ns / hour);
	if (ns % hour != 0)
		ctl_note("--keep-branches %s rounded down to %uh", text, m->branch_keep_hours);
	return 0;
}

/* Words that look like keywords are valid certificate names, so they only get a note. */
static void allow_note_keyword(const char *client)
{
	if (strcasecmp(client, "all") == 0 || strcasecmp(client, "any") == 0 ||
	    strcasecmp(client, "everyone") == 0 || strcmp(client, "*") == 0)
		ctl_note("--allow '%s' read as a certificate name; use '--allow 0.0.0.0/0,::/0' "
			 "for every address, or '--allow off' to remove the list",
			 client);
	else if (strcasecmp(client, "none") == 0 || strcasecmp(client, "off") == 0)
		ctl_note("--allow '%s' read as a certificate name, so unlisted TCP clients are "
			 "denied; use '--allow off' to remove the list",
			 client);
}

/* Convert CLIENT:rw and uid:USERNAME to the stored form, which every version understands. */
static int allow_normalize(const struct ctl *ctl, const char *text, char entry[ALLOW_ENTRY_BYTES])
{
	bool read_only;
	char *suffix;
	size_t at;

	read_only = allow_strip_read_only(keep(entry, ALLOW_ENTRY_BYTES, text));
	suffix = strrchr(entry, ':');
	if (!read_only && suffix != NULL && strcmp(suffix, ":rw") == 0)
		*suffix = '\0';
	if (strncmp(entry, "uid:", 4) == 0 && allow_kind(entry) == ALLOW_BAD) {
		const struct passwd *user = getpwnam(entry + 4);

		if (user == NULL)
			return ctl_invalid(ctl, "--allow", text, 0, "no such user on this machine");
		snprintf(entry, ALLOW_ENTRY_BYTES, "uid:%u", (unsigned)user->pw_uid);
		ctl_note("--allow %s read as %s; this number applies at every site", text, entry);
	}
	allow_note_keyword(entry);
	at = strlen(entry);
	keep(entry + at, ALLOW_ENTRY_BYTES - at, read_only ? ALLOW_READ_ONLY : "");
	return 0;
}

static int allow_append(const struct ctl *ctl, const char *text, char list[ALLOW_BYTES_MAX + 1])
{
	char entry[ALLOW_ENTRY_BYTES];
	size_t at = strlen(list);
	int rc = allow_normalize(ctl, text, entry);

	if (rc != 0)
		return rc;
	if (strcmp(entry, "*") != 0 && allow_is_mistyped_address(entry))
		return ctl_invalid(ctl, "--allow", entry, 0,
				   "not a valid IP address; write a network as 10.1.0.0/16");
	if (allow_kind(entry) == ALLOW_BAD)
		return ctl_invalid(ctl, "--allow", entry, 0,
				   "expected a certificate name, an address, a network such as "
				   "10.1.0.0/16, uid:N or 'off'");
	if (at + strlen(entry) + 1 > ALLOW_BYTES_MAX)
		return ctl_usage(ctl,
				 "the allow list is limited to %u characters; use a network "
				 "instead of many addresses",
				 ALLOW_BYTES_MAX);
	snprintf(list + at, ALLOW_BYTES_MAX + 1 - at, "%s%s", at > 0 ? "," : "", entry);
	return 0;
}

/* Every --allow, each of one or several entries, as one list; "off" alone: everybody. */
static int allow_take(const struct ctl *ctl, char list[ALLOW_BYTES_MAX + 1])
{
	char entry[ALLOW_ENTRY_BYTES];
	const char *value;
	int arg = 0, rc = 0;

	list[0] = '\0';
	while (rc == 0 && (value = ctl_next(ctl, "--allow", &arg)) != NULL) {
		if (strcmp(value, "off") == 0)
			continue;
		if (value[0] == '\0') /* as of a variable that is not set: not everybody */
			return ctl_usage(ctl, "--allow is empty; use 'off' to remove the list");
		while (rc == 0 && allow_next(&value, entry))
			rc = allow_append(ctl, entry + strspn(entry, " "), list);
	}
	return rc;
}

static bool clock_parse(const char *text, uint32_t *ret_minute)
{
	struct tm tm = {0};
	const char *end = strcmp(text, "24:00") == 0 ? "" : strptime(text, " %H:%M ", &tm);

	*ret_minute = (uint32_t)(tm.tm_hour * 60 + tm.tm_min);
	return end != NULL && *end == '\0';
}

/* A size, at some hours or always, or "off". */
static int bandwidth_check(const struct ctl *ctl, const char *text, Adm__GroupSet *m)
{
	char rate[64], hours[64];
	char *at, *to;
	int rc;

	if (text == NULL)
		return 0;
	m->set_bandwidth = true;
	if (is_no_limit(text))
		return 0;
	snprintf(rate, sizeof(rate), "%s", text);
	at = strchr(rate, '@');
	if (at != NULL)
		*at++ = '\0';
	snprintf(hours, sizeof(hours), "%s", at != NULL ? at : "");
	to = strchr(hours, '-');
	if (to != NULL)
		*to++ = '\0';
	rc = strlen(text) < sizeof(rate) ? rate_parse(rate, &m->bandwidth_bytes_s) : -ERR_INVALID;
	if (rc < 0 || m->bandwidth_bytes_s < 1024)
		return ctl_invalid(ctl, "--bandwidth", rate, rc,
				   "expected a rate of at least 1KiB/s, such as 50MiB/s, or 'off'");
	if (at != NULL && (to == NULL || !clock_parse(hours, &m->bandwidth_from_min) ||
			   !clock_parse(to, &m->bandwidth_to_min) ||
			   m->bandwidth_from_min == m->bandwidth_to_min))
		return ctl_invalid(ctl, "--bandwidth", text, 0,
				   "expected two different times, as in 50MiB/s@08:00-18:00");
	return 0;
}

/* How snapshots go to a distant site. */
struct ship_options {
	const char *mode, *every, *rpo, *keep;
};

static int ship_check(const struct ctl *ctl, const struct ship_options *o, const char *async,
		      Adm__GroupSet *m)
{
	bool snapshot = false;
	uint64_t keep = 0;
	int rc = 0;

	if (o->mode != NULL && async == NULL)
		return ctl_usage(ctl, "--mode requires --async SITE");
	if (o->mode != NULL)
		rc = ctl_choice(ctl, "--mode", o->mode, "stream", "snapshot", &snapshot);
	if (rc == 0)
		rc = seconds_check(ctl, "--every", o->every, &m->every_seconds);
	m->set_rpo = o->rpo != NULL;
	if (rc == 0 && o->rpo != NULL && !is_no_limit(o->rpo))
		rc = seconds_check(ctl, "--rpo", o->rpo, &m->rpo_seconds);
	if (rc == 0 && o->keep != NULL &&
	    (number_parse(o->keep, &keep) < 0 || keep < 1 || keep > 1000))
		rc = ctl_usage(ctl, "invalid --keep-shipped '%.40s': expected 1 to 1000", o->keep);
	m->ship_keep = (uint32_t)keep;
	m->mode_snapshot = snapshot;
	return rc;
}

int cmd_group_set(struct ctl *ctl, int argc, char **argv)
{
	struct policy p = {0};
	struct ship_options ship = {0};
	const char *name, *history = NULL, *branches = NULL, *sync = NULL, *async = NULL,
			  *remove = NULL, *allow = NULL, *bandwidth = NULL;
	char allowed[ALLOW_BYTES_MAX + 1];
	const struct opt opts[] = {{"--ack", &p.ack, NULL, false},
				   {"--on-peer-loss", &p.on_peer_loss, NULL, false},
				   {"--on-full", &p.on_full, NULL, false},
				   {"--min-isr", &p.min_isr, NULL, false},
				   {"--history", &history, NULL, false},
				   {"--quota", &p.quota, NULL, false},
				   {"--sync", &sync, NULL, false},
				   {"--async", &async, NULL, false},
				   {"--remove", &remove, NULL, false},
				   {"--solo", &p.solo, NULL, false},
				   {"--strict-reads", &p.strict_reads, NULL, false},
				   {"--bandwidth", &bandwidth, NULL, false},
				   {"--mode", &ship.mode, NULL, false},
				   {"--every", &ship.every, NULL, false},
				   {"--rpo", &ship.rpo, NULL, false},
				   {"--rto", &p.rto, NULL, false},
				   {"--keep-shipped", &ship.keep, NULL, false},
				   {"--allow", &allow, NULL, false},
				   {"--keep-branches", &branches, NULL, false},
				   {"--suspend-max", NULL, NULL, true},
				   {"--space", &p.on_full, NULL, false},
				   {"--branch-keep", &branches, NULL, false},
				   {NULL, NULL, NULL, false}};
	char texts[4][NAME_BYTES_MAX + 1];
	Adm__Request request = ADM__REQUEST__INIT;
	Adm__GroupSet m = ADM__GROUP_SET__INIT;
	int rc = ctl_parse(ctl, argc, argv, opts, 1, 1, &name);

	if (rc != 0 || (rc = ctl_name(ctl, "group", name)) != 0 ||
	    (rc = policy_check(ctl, &p)) != 0 || (rc = site_check(ctl, sync)) != 0 ||
	    (rc = site_check(ctl, async)) != 0 || (rc = site_check(ctl, remove)) != 0)
		return rc;
	if (history != NULL && (rc = history_check(ctl, history, &m)) != 0)
		return rc;
	if ((rc = branches_check(ctl, branches, &m)) != 0 ||
	    (rc = bandwidth_check(ctl, bandwidth, &m)) != 0 ||
	    (rc = allow_take(ctl, allowed)) != 0 || (rc = ship_check(ctl, &ship, async, &m)) != 0)
		return rc;
	m.name = keep(texts[0], sizeof(texts[0]), name);
	if (allow == NULL && p.ack == NULL && p.on_peer_loss == NULL && p.on_full == NULL &&
	    p.min_isr == NULL && p.strict_reads == NULL && p.solo == NULL && history == NULL &&
	    branches == NULL && bandwidth == NULL && sync == NULL && async == NULL &&
	    remove == NULL && ship.every == NULL && ship.rpo == NULL && ship.keep == NULL)
		return group_change(ctl, &request, m.name, &p);
	m.sync_site = keep(texts[1], sizeof(texts[1]), sync);
	m.async_site = keep(texts[2], sizeof(texts[2]), async);
	m.remove_site = keep(texts[3], sizeof(texts[3]), remove);
	m.set_allow = allow != NULL;
	m.allow = allowed;
	m.ack_received = p.received;
	m.set_ack = p.ack != NULL;
	m.set_on_peer_loss = p.on_peer_loss != NULL;
	m.set_on_full = p.on_full != NULL;
	m.set_strict_reads = p.strict_reads != NULL;
	m.strict_reads = p.strict;
	m.set_solo = p.solo != NULL;
	m.solo_lease = p.lease;
	m.on_peer_loss_stop = p.stop;
	m.on_full_stop = p.full_stop;
	m.min_isr = (uint32_t)p.min;
	request.command_case = ADM__REQUEST__COMMAND_GROUP_SET;
	request.group_set = &m;
	return group_change(ctl, &request, m.name, &p);
}

int cmd_group_delete(struct ctl *ctl, int argc, char **argv)
{
	bool force = false;
	const char *name;
	const struct opt opts[] = {{"--force", NULL, &force, false}, {NULL, NULL, NULL, false}};
	char text[NAME_BYTES_MAX + 1];
	Adm__Request request = ADM__REQUEST__INIT;
	Adm__GroupDelete m = ADM__GROUP_DELETE__INIT;
	int rc = ctl_parse(ctl, argc, argv, opts, 1, 1, &name);

	if (rc != 0 || (rc = ctl_name(ctl, "group", name)) != 0)
		return rc;
	m.name = keep(text, sizeof(text), name);
	m.force = force;
	request.command_case = ADM__REQUEST__COMMAND_GROUP_DELETE;
	request.group_delete = &m;
	return client_change(ctl, &request, "group", name);
}

int cmd_volume_create(struct ctl *ctl, int argc, char **argv)
{
	struct label_args labels = {0};
	const char *label = NULL;
	const char *name, *size = NULL, *block = NULL;
	bool reserve = false;
	const struct opt opts[] = {{"--size", &size, NULL, false},
				   {"--block-size", &block, NULL, false},
				   {"--label", &label, NULL, false},
				   {"--reserve", NULL, &reserve, false},
				   {NULL, NULL, NULL, false}};
	char group[NAME_BYTES_MAX + 1], volume[NAME_BYTES_MAX + 1];
	Adm__Request request = ADM__REQUEST__INIT;
	Adm__VolumeCreate m = ADM__VOLUME_CREATE__INIT;
	uint64_t block_bytes = 4096;
	int rc = ctl_parse(ctl, argc, argv, opts, 1, 1, &name);

	if (rc != 0 || (rc = ctl_split(ctl, name, group, volume)) != 0)
		return rc;
	if (size == NULL)
		return ctl_usage(ctl, "--size is required");
	if ((rc = ctl_size(ctl, size, &m.bytes)) != 0)
		return rc;
	if (block != NULL &&
	    (size_parse(block, &block_bytes) < 0 || (block_bytes != 512 && block_bytes != 4096)))
		return ctl_usage(ctl, "invalid --block-size '%.40s': expected 512 or 4096", block);
	if ((rc = ctl_round_size(ctl, size, block_bytes, &m.bytes)) != 0)
		return rc;
	m.group = group;
	m.name = volume;
	m.block_bytes = (uint32_t)block_bytes;
	m.reserve = reserve;
	request.command_case =
		reserve ? ADM__REQUEST__COMMAND_VOLUME_ENSURE : ADM__REQUEST__COMMAND_VOLUME_CREATE;
	request.volume_create = &m;
	if (label != NULL)
		request.command_case = ADM__REQUEST__COMMAND_VOLUME_ENSURE;
	rc = label_args_take(ctl, &labels);
	m.labels = labels.list;
	m.n_labels = labels.count;
	return rc != 0 ? rc : client_change(ctl, &request, "volume", name);
}

/* The current size and block size of a volume, or of the store at path `volume` if `group` is "". */
static int current_size(const struct ctl *ctl, const char *group, const char *volume,
			uint64_t *ret_bytes, uint64_t *block_bytes)
{
	struct snapshot s;
	struct arena arena;
	int rc = status_query(ctl, group, &arena, &s);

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
	arena_fini(&arena);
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
	char text[SIZE_TEXT_BYTES];

	if (size == NULL || size[0] != '+')
		return;
	size_format(bytes, text);
	ctl_note("the size of %s is now %s", what, text);
}

int cmd_volume_resize(struct ctl *ctl, int argc, char **argv)
{
	const char *name, *size = NULL;
	const struct opt opts[] = {{"--size", &size, NULL, false}, {NULL, NULL, NULL, false}};
	char group[NAME_BYTES_MAX + 1], volume[NAME_BYTES_MAX + 1];
	Adm__Request request = ADM__REQUEST__INIT;
	Adm__VolumeResize m = ADM__VOLUME_RESIZE__INIT;
	int rc = ctl_parse(ctl, argc, argv, opts, 1, 1, &name);

	if (rc != 0 || (rc = ctl_split(ctl, name, group, volume)) != 0)
		return rc;
	if (size == NULL)
		return ctl_usage(ctl, "--size is required");
	if ((rc = grown_size(ctl, size, group, volume, &m.bytes)) != 0)
		return rc;
	m.group = group;
	m.name = volume;
	request.command_case = ADM__REQUEST__COMMAND_VOLUME_RESIZE;
	request.volume_resize = &m;
	rc = client_change(ctl, &request, "volume", name);
	if (rc == 0)
		note_new_size(name, size, m.bytes);
	return rc;
}

/* A number of something per second, at least `least`, or "off". */
static int limit_check(const struct ctl *ctl, const char *option, const char *text, uint64_t least,
		       uint64_t *ret)
{
	bool counts = least == VOLUME_IOPS_MIN;
	int rc;

	*ret = 0;
	if (text == NULL || is_no_limit(text))
		return 0;
	rc = counts ? iops_parse(text, ret) : rate_parse(text, ret);
	if (rc == 0 && counts && *ret > UINT32_MAX)
		rc = -ERR_TOO_BIG;
	if (rc == 0 && *ret >= least)
		return 0;
	return ctl_invalid(ctl, option, text, rc,
			   counts ? "expected at least 20 operations per second, or 'off'"
				  : "expected a rate of at least 2MiB/s, or 'off'");
}

int cmd_volume_set(struct ctl *ctl, int argc, char **argv)
{
	const char *name, *iops = NULL, *bandwidth = NULL, *exclusive = NULL, *reserve = NULL;
	const struct opt opts[] = {{"--iops", &iops, NULL, false},
				   {"--bandwidth", &bandwidth, NULL, false},
				   {"--exclusive", &exclusive, NULL, false},
				   {"--reserve", &reserve, NULL, false},
				   {NULL, NULL, NULL, false}};
	char group[NAME_BYTES_MAX + 1], volume[NAME_BYTES_MAX + 1];
	Adm__Request request = ADM__REQUEST__INIT;
	Adm__VolumeSet m = ADM__VOLUME_SET__INIT;
	uint64_t ios = 0;
	bool on = false;
	int rc = ctl_parse(ctl, argc, argv, opts, 1, 1, &name);

	if (rc != 0 || (rc = ctl_split(ctl, name, group, volume)) != 0 ||
	    (rc = limit_check(ctl, "--iops", iops, VOLUME_IOPS_MIN, &ios)) != 0 ||
	    (rc = limit_check(ctl, "--bandwidth", bandwidth, VOLUME_BANDWIDTH_MIN,
			      &m.bandwidth_bytes_s)) != 0)
		return rc;
	if (exclusive != NULL && (rc = ctl_bool(ctl, "--exclusive", exclusive, &on)) != 0)
		return rc;
	if (iops == NULL && bandwidth == NULL && exclusive == NULL && reserve == NULL)
		return ctl_usage(ctl, "specify at least one setting to change");
	m.group = group;
	m.name = volume;
	m.iops = (uint32_t)ios;
	m.set_iops = iops != NULL;
	m.set_bandwidth = bandwidth != NULL;
	m.set_exclusive = exclusive != NULL;
	m.exclusive = on;
	if (reserve != NULL && (rc = ctl_bool(ctl, "--reserve", reserve, &on)) != 0)
		return rc;
	m.set_reserve = reserve != NULL;
	m.reserve = on;
	request.command_case = reserve != NULL ? ADM__REQUEST__COMMAND_VOLUME_RESERVE
					       : ADM__REQUEST__COMMAND_VOLUME_SET;
	request.volume_set = &m;
	return client_change(ctl, &request, "volume", name);
}

int cmd_volume_delete(struct ctl *ctl, int argc, char **argv)
{
	const struct opt opts[] = {{NULL, NULL, NULL, false}};
	const char *name;
	char group[NAME_BYTES_MAX + 1], volume[NAME_BYTES_MAX + 1];
	Adm__Request request = ADM__REQUEST__INIT;
	Adm__VolumeDelete m = ADM__VOLUME_DELETE__INIT;
	int rc = ctl_parse(ctl, argc, argv, opts, 1, 1, &name);

	if (rc != 0 || (rc = ctl_split(ctl, name, group, volume)) != 0)
		return rc;
	m.group = group;
	m.name = volume;
	request.command_case = ADM__REQUEST__COMMAND_VOLUME_DELETE;
	request.volume_delete = &m;
	return client_change(ctl, &request, "volume", name);
}

int cmd_store_grow(struct ctl *ctl, int argc, char **argv)
{
	const char *size = NULL, *store = NULL;
	const struct opt opts[] = {{"--size", &size, NULL, false},
				   {"--store", &store, NULL, false},
				   {NULL, NULL, NULL, false}};
	Adm__Request request = ADM__REQUEST__INIT;
	Adm__StoreGrow m = ADM__STORE_GROW__INIT;
	char path[PATH_MAX];
	Adm__Response *response;
	struct arena arena;
	int rc = ctl_parse(ctl, argc, argv, opts, 0, 0, NULL);

	if (rc == 0)
		rc = store_resolve(ctl, store, path);
	m.store = path;
	if (rc != 0 || (size != NULL && (rc = grown_size(ctl, size, "", m.store, &m.bytes)) != 0))
		return rc;
	request.command_case = ADM__REQUEST__COMMAND_STORE_GROW;
	request.store_grow = &m;
	arena_init(&arena, FRAME_ARENA_BYTES);
	rc = job_run(ctl, &request, &arena, &response);
	arena_fini(&arena);
	if (rc == 0)
		note_new_size("the store", size, m.bytes);
	return rc != 0 ? rc : ctl_done(ctl, "store", "grow");
}
