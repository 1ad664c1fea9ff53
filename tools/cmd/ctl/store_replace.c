/* SPDX-License-Identifier: Apache-2.0 */
/*
 * `store replace`: give a site another disk, and take a working or dead one out of service.
 *
 * The new store joins the site's list first.  A working store is then drained, and leaves the list only when it is
 * empty.  A dead one leaves at once, after we have asked the other sites what they lack.  Nothing is ever written to
 * the old disk.  Each step starts from the machine's configuration file, so a repeated command continues.
 *
 * The site's own files, such as its registry of groups and its backup targets, lie beside the store file that it began
 * with.  The key site_files keeps them in use when that store leaves the list.  They move if their disk leaves too.
 *
 * A store can also be missing because its disk has another name now.  It is then neither given up nor offered for erasure.
 *
 * A reload is enough, unless the daemon is down, has no working store, needs a new path in its sandbox, or those files move.
 */
#include <stdlib.h>
#include <sys/param.h>

#include "engine/base/shell_word.h"
#include "tools/cmd/ctl/commands.h"
#include "tools/cmd/ctl/machine.h"

#define FORMAT_MS (24ULL * 60 * MACHINE_MINUTE_MS) /* a store file is written in full */
#define OPEN_MS (10ULL * MACHINE_MINUTE_MS)
#define FAILOVER_NS (15 * SEC_NS)

struct replacement {
	struct machine *site;
	const char *old, *fresh, *size;
	bool accepts_loss;
	const char *text; /* of the configuration file */
	json_t *listed;	  /* the stores in it */
	json_t *status;	  /* of the site; NULL if its daemon does not answer */
	bool needs_restart;
	const char *site_files; /* the new value of that key, or NULL */
	const char *files_from; /* where they are now if they move, or "" */
	bool files_are_lost;
};

static bool has_text(json_t *list, const char *text)
{
	EACH(item, list)
	{
		if (json_is_string(item) && same_text(json_string_value(item), text))
			return true;
	}
	return false;
}

/* --- what a dead disk takes with it --- */

static void add_contents(struct session *s, const struct machine *m, const json_t *g, json_t *lost)
{
	struct machine *primary = machine_named(s, member_text(g, "primary"));
	const char *name = member_text(g, "name");
	json_t *list = json_object_get(
		cluster_run(s, primary, WORDS("snapshot", "list", name), NULL), "snapshots");

	if (list == NULL)
		json_array_append_new(
			lost, json_sprintf("group %s, whose primary does not answer", name));
	EACH(snapshot, list)
	{
		json_t *sites = json_object_get(snapshot, "sites");

		if (has_text(json_object_get(snapshot, "flags"), "missing") &&
		    json_array_size(sites) == (size_t)has_text(sites, m->name))
			json_array_append_new(lost, json_sprintf("snapshot %s@%s", name,
								 member_text(snapshot, "name")));
	}
	list = json_object_get(item_named(json_object_get(site_status(s, primary), "groups"), name),
			       "peers");
	EACH(peer, list)
	{
		if (same_text(member_text(peer, "site"), m->name) &&
		    json_is_true(json_object_get(peer, "has_branch")))
			json_array_append_new(lost, json_sprintf("the branches of %s", name));
	}
}

/* The cluster's status has a deleted group only if it is named. */
static const char *primary_of(struct session *s, const char *group)
{
	json_t *status = cluster_run(s, NULL, WORDS("status", "--cluster", group), NULL);

	return member_text(item_named(json_object_get(status, "groups"), group), "primary");
}

/* A primary that could be replaced has been, so a group that still has this site as its primary has no other current copy. */
static json_t *list_losses(struct session *s, const struct replacement *r)
{
	const char *site = r->site->name;
	json_t *lost = session_keep(s, json_array()), *own = json_object_get(r->status, "groups");
	json_t *kept = json_object_get(
		cluster_run(s, r->site, WORDS("deleted", "list", "--no-cluster"), NULL), "deleted");
	json_t *drain = cluster_run(s, NULL, WORDS("site", "drain", site, "--dry-run"), NULL);

	drain = drain != NULL ? drain : s->refusal;
	EACH(g, json_object_get(drain, "groups"))
	{
		bool is_listed = false;

		EACH(entry, kept)
		{
			is_listed |=
				same_text(member_text(entry, "kept_in"), member_text(g, "name"));
		}
		if (!is_listed && cluster_group(s, member_text(g, "name")) == NULL &&
		    item_named(own, member_text(g, "name")) == NULL &&
		    same_text(primary_of(s, member_text(g, "name")), site))
			json_array_append_new(
				lost, json_sprintf("the deleted group %s", member_text(g, "name")));
	}
	EACH(g, json_object_get(s->status, "groups"))
	{
		if (site_has_working_copy(s, r->status, member_text(g, "name")))
			continue;
		if (same_text(member_text(g, "primary"), site))
			json_array_append_new(lost,
					      json_sprintf("group %s", member_text(g, "name")));
		else if (same_text(member_text(g, "peer"), site) ||
			 same_text(member_text(g, "second_peer"), site) ||
			 item_named(own, member_text(g, "name")) != NULL)
			add_contents(s, r->site, g, lost);
	}
	EACH(g, own)
	{
		if (!site_has_working_copy(s, r->status, member_text(g, "name")) &&
		    cluster_group(s, member_text(g, "name")) == NULL)
			json_array_append_new(
				lost, json_sprintf("the copy of %s, which the quorum does not list",
						   member_text(g, "name")));
	}
	return lost;
}

static int check_losses(struct session *s, const struct replacement *r)
{
	uint64_t deadline_ns = monotonic_ns() + FAILOVER_NS;
	const char *names = "";
	json_t *lost;

	if (cluster_require_quorum(s, TEXT(s, "give up %s", r->old)) < 0)
		return -1;
	while (json_array_size(lost = list_losses(s, r)) != 0 && monotonic_ns() < deadline_ns) {
		sleep_ns(FAILOVER_NS / 5);
		if (cluster_survey(s) < 0)
			return -1;
	}
	json_object_set(s->result, "lost", lost);
	EACH(item, lost)
	{
		session_warn(s, "only the dead store has %s", json_string_value(item));
		names = TEXT(s, "%s%s%s", names, names[0] != '\0' ? "; " : "",
			     json_string_value(item));
	}
	if (names[0] == '\0' || r->accepts_loss)
		return 0;
	return FAIL_HINT(
		&s->error, "refused",
		"Repair or mount the disk, and reload. If it is lost for good, add --accept-loss.",
		"cannot give up %s: it has the only current copy of %s", r->old, names);
}

/* --- the configuration file --- */

/* As for a site on block devices. */
static const char *own_files(struct session *s, const struct replacement *r)
{
	return TEXT(s, "/var/lib/twinshore/%s", r->site->name);
}

static bool has_key(const char *line, const char *key)
{
	line += strspn(line, "\"'");
	return starts_with(line, key) &&
	       line[strlen(key) + strspn(line + strlen(key), "\"' ")] == ':';
}

/* A key's line, and the lines of its value, give way to one line.  Comments elsewhere stay. */
static const char *with_stores(struct session *s, const struct replacement *r)
{
	const char *text = "", *list = session_own(s, json_dumps(r->listed, 0));
	char *rest = TEXT(s, "%s", r->text);
	bool is_value = false;

	for (const char *line; (line = strsep(&rest, "\n")) != NULL;) {
		bool is_list = has_key(line, "store") || has_key(line, "stores");

		is_value = is_list || (r->site_files != NULL && has_key(line, "site_files")) ||
			   (is_value && line[0] != '\0' && strchr(" -]", line[0]) != NULL);
		if (is_list)
			text = TEXT(s, "%sstores: %s\n", text, list);
		else if (!is_value && (rest != NULL || line[0] != '\0'))
			text = TEXT(s, "%s%s\n", text, line);
	}
	return r->site_files != NULL ? TEXT(s, "%ssite_files: \"%s\"\n", text, r->site_files)
				     : text;
}

static json_t *other_keys(struct session *s, const char *text)
{
	json_t *tree = yaml_tree(s, text);

	for (const char *const *key = WORDS("store", "stores", "site_files"); *key != NULL; key++)
		json_object_del(tree, *key);
	return tree;
}

static int check_layout(struct session *s, const struct replacement *r)
{
	const char *text = with_stores(s, r);

	if (json_equal(other_keys(s, text), other_keys(s, r->text)) &&
	    json_equal(json_object_get(yaml_tree(s, text), "stores"), r->listed))
		return 0;
	return FAIL_HINT(&s->error, "config",
			 "Give that key a line of its own, and repeat this command.",
			 "cannot edit the stores in the configuration of %s", r->site->name);
}

static int save_stores(struct session *s, struct replacement *r)
{
	const char *from = r->files_from;

	r->text = with_stores(s, r);
	r->files_from = "";
	return remote_run(s, r->site,
			  &(struct remote_call){
				  r->needs_restart ? "set_stores_and_restart" : "set_stores",
				  "change the list of stores",
				  WORDS("old", r->old != NULL ? r->old : "/", "from", from, "to",
					own_files(s, r), "lost", r->files_are_lost ? "yes" : ""),
				  .files = WORDS("config.yaml", r->text), .timeout_ms = OPEN_MS});
}

static void unlist(struct replacement *r, const char *path)
{
	for (size_t i = json_array_size(r->listed); i-- > 0;)
		if (same_text(json_string_value(json_array_get(r->listed, i)), path))
			json_array_remove(r->listed, i);
}

/* --- the steps --- */

static const char *listed_lines(struct session *s, const struct replacement *r)
{
	const char *lines = "";

	EACH(path, r->listed)
	{
		lines = TEXT(s, "%s%s\n", lines, json_string_value(path));
	}
	return lines;
}

/* Turns any name of a disk into that of the configuration. */
static int resolve_old(struct session *s, struct replacement *r)
{
	const char *present, *former = device_recorded_name(s, r->site, r->old);

	if (has_text(r->listed, r->old))
		return 0;
	if ((present = device_stable_name(s, r->site, r->old, listed_lines(s, r))) == NULL)
		return -1;
	if (has_text(r->listed, present) && has_text(r->listed, former) &&
	    !same_text(present, former))
		return FAIL_HINT(
			&s->error, "invalid", "Pass one of those two names.",
			"cannot replace %s: that was the name of %s, and is now that of %s", r->old,
			former, present);
	r->old = has_text(r->listed, present)  ? present
		 : has_text(r->listed, former) ? former
					       : r->old;
	return 0;
}

/* A new disk that has taken the kernel name of a dead one gets its own link. */
static int resolve_fresh(struct session *s, struct replacement *r)
{
	bool succeeds = r->old != NULL && same_text(r->old, r->fresh) &&
			site_working_store(s, r->status, r->old) == NULL;
	const char *name =
		device_stable_name(s, r->site, r->fresh, succeeds ? "" : listed_lines(s, r));

	if (name == NULL)
		return -1;
	if (name[0] == '\0')
		name = device_recorded_name(s, r->site, r->fresh);
	r->site->new_store = r->fresh = name[0] != '\0' ? name : r->fresh;
	return 0;
}

/* A listed store that is drained counts as missing too, because an old disk can have taken the name of its successor. */
static int check_renamed_store(struct session *s, const struct replacement *r)
{
	const char *missing = NULL;

	EACH(item, r->listed)
	{
		const char *path = json_string_value(item);
		const json_t *store = site_working_store(s, r->status, path);

		if ((store == NULL || member_flag(store, "draining")) &&
		    (missing == NULL || (r->old != NULL && same_text(path, r->old))))
			missing = path;
	}
	if (missing == NULL)
		return 0;
	return remote_run(
		s, r->site,
		&(struct remote_call){"find_missing_store", "replace a store",
				      WORDS("missing", missing, "new", r->fresh, "listed",
					    listed_lines(s, r), "force", s->force ? "yes" : ""),
				      .timeout_ms = OPEN_MS});
}

static bool has_fact(struct session *s, const char *key)
{
	return remote_fact(s, key)[0] != '\0';
}

/* The registry knows which groups were promoted without the quorum.  That matters for those on other stores. */
static int give_up_site_files(struct session *s, struct replacement *r)
{
	if (json_array_size(r->listed) > 1 && !r->accepts_loss)
		return FAIL_HINT(
			&s->error, "refused",
			"Repair or mount the disk, and reload. If it is lost for good, add --accept-loss.",
			"cannot give up %s: it has the site's registry, which its other stores need",
			r->old);
	session_warn(
		s,
		"the site's own files are lost with %s; add again any backup target that only %s had",
		r->old, r->site->name);
	r->files_are_lost = true;
	return 0;
}

static int plan_site_files(struct session *s, struct replacement *r, bool works)
{
	const json_t *config = r->site->config;
	const char *state = yaml_text(config, "quorum", "state"), *found;
	bool vote_is_beside = state[0] == '\0' &&
			      json_object_get(json_object_get(config, "quorum"), "members") != NULL;
	bool is_lost, must_stay;

	if (remote_run(s, r->site,
		       &(struct remote_call){"locate_site_files", "find the site's own files",
					     WORDS("old", r->old, "stores", listed_lines(s, r),
						   "state", state, "own", own_files(s, r),
						   "site_files",
						   member_text(config, "site_files"))}) < 0)
		return -1;
	found = remote_fact(s, "found");
	is_lost = !works && has_fact(s, "lost");
	must_stay = has_fact(s, "state_on_disk") ||
		    (vote_is_beside && (is_lost || has_fact(s, "on_disk")));
	if (!works && (has_fact(s, "state_lost") || (is_lost && must_stay)))
		return FAIL_HINT(&s->error, "invalid",
				 TEXT(s, "Stop twinshored there, and run %s.",
				      session_command(s, "machine replace",
						      TEXT(s, "%s --store %s", r->site->name,
							   SHELL_WORD(r->fresh)))),
				 "cannot replace %s: the site's vote is lost with it", r->old);
	if (must_stay) {
		session_warn(
			s,
			"do not remove the disk of %s, which still has the site's own files or its vote; see \"The site's own files\" in twinshored(8)",
			r->old);
	} else if (is_lost || has_fact(s, "on_disk")) {
		r->files_from = found;
		r->site_files = own_files(s, r);
		r->needs_restart = true;
		return is_lost ? give_up_site_files(s, r) : 0;
	}
	if ((same_text(found, r->old) || !has_text(r->listed, found)) &&
	    !(path_is_device(found) && path_is_device(r->fresh)))
		r->site_files = found;
	return 0;
}

/* What the volumes of a store in the answer of `df` have written or reserved. */
static int64_t held_bytes(const json_t *space, const json_t *store)
{
	int64_t bytes = member_number(store, "live") + member_number(store, "snapshots");

	EACH(g, json_object_get(space, "groups"))
	{
		if (same_text(member_text(g, "store"), member_text(store, "path")))
			bytes += member_number(g, "reserved");
	}
	return bytes;
}

/*
 * The daemon moves a group only to a store that keeps an eighth free.  The new store does not exist yet, so we guess its
 * overhead from the old one's.  That grows more slowly than the size.  The guess errs toward room, so a refusal is certain.
 */
static int check_room(struct session *s, const struct replacement *r, int64_t size)
{
	json_t *space = cluster_run(s, r->site, WORDS("df", "--no-cluster"), NULL),
	       *stores = json_object_get(space, "stores"), *drain;
	int64_t needed = 0, held = 0, room = 0;

	if (space == NULL)
		return -1;
	EACH(store, stores != NULL ? stores : session_keep(s, json_pack("[O]", space)))
	{
		int64_t bytes = member_number(store, "size"),
			writable = member_number(store, "writable");

		if (stores == NULL || same_text(member_text(store, "path"), r->old)) {
			double share = size < bytes ? (double)size / (double)bytes : 1;

			held = held_bytes(space, store);
			writable = size - (int64_t)(share * (double)(bytes - writable - held));
			bytes = size;
		}
		room += MAX(writable - bytes / 8, 0);
	}
	drain = cluster_run(s, r->site, WORDS("store", "drain", r->old, "--dry-run"), NULL);
	EACH(g, json_object_get(drain != NULL ? drain : s->refusal, "groups"))
	{
		needed += member_number(g, "bytes");
	}
	needed = MIN(needed, held); /* clones share blocks */
	if (needed <= room)
		return 0;
	return FAIL_HINT(
		&s->error, "full",
		"Use a larger disk, add another one first, or free that much space.",
		"cannot move the groups of %s: at least %s is missing, because they need %s and each store keeps an eighth free",
		r->old, SIZE_SHORT((uint64_t)(needed - room)), SIZE_SHORT((uint64_t)needed));
}

static int prepare_store(struct session *s, struct replacement *r)
{
	json_t *known = site_stores(s, r->status != NULL ? r->status : r->site->report);
	struct server_plan plan = {.stores = ""};
	uint64_t bytes = 0;

	EACH(store, known)
	{
		if (member_number(store, "size") != 0 &&
		    (bytes == 0 ||
		     (r->old != NULL && same_text(member_text(store, "path"), r->old))))
			bytes = (uint64_t)member_number(store, "size");
	}
	if (server_plan_add_store(s, &plan, session_keep(s, json_array()), r->fresh, bytes) < 0 ||
	    remote_run(s, r->site,
		       &(struct remote_call){"check_new_store", "check the new store",
					     WORDS("stores", plan.stores)}) < 0)
		return -1;
	if (r->old != NULL && site_working_store(s, r->status, r->old) != NULL &&
	    check_room(s, r, strtoll(remote_fact(s, "size"), NULL, 10)) < 0)
		return -1;
	if (!session_step(s, r->site, "format %s", r->fresh))
		return 0;
	if (remote_run(s, r->site,
		       &(struct remote_call){"create_new_store", "format the new store",
					     WORDS("stores", plan.stores),
					     .timeout_ms = FORMAT_MS}) < 0)
		return -1;
	r->needs_restart |= remote_fact(s, "sandbox")[0] != '\0';
	return 0;
}

static int is_in_service(struct session *s, struct machine *m)
{
	error_set(&s->error, "failed", "", "the store %s is not in service", m->new_store);
	return site_working_store(s, site_status(s, m), m->new_store) != NULL;
}

static int vacate(struct session *s, struct machine *m)
{
	if (machine_vacate_site(s, m) == 0)
		return 0;
	if (!s->force)
		return FAIL_HINT(&s->error, "in_use",
				 "Correct that, or accept the pause with --force.", "%s",
				 TEXT(s, "%s", s->error.message));
	session_warn(s, "%s will pause for its restart", m->name);
	return 0;
}

/* Everything that may need a restart. */
static int add_store(struct session *s, struct replacement *r, bool drops_old)
{
	bool serves = site_working_store(s, r->status, NULL) != NULL, is_new;

	if (drops_old)
		unlist(r, r->old);
	is_new = !has_text(r->listed, r->fresh);
	if (is_new)
		json_array_append_new(r->listed, json_string(r->fresh));
	if (check_layout(s, r) < 0 || (is_new && prepare_store(s, r) < 0) ||
	    (r->needs_restart && serves && vacate(s, r->site) < 0))
		return -1;
	return session_step(s, r->site, "put it into service%s",
			    r->files_from[0] != '\0'
				    ? ", and keep the site's own files in /var/lib/twinshore"
				    : "")
		       ? save_stores(s, r)
		       : 0;
}

/* `machine replace` gives these stores to a successor. */
static int record_stores(struct session *s, const struct replacement *r)
{
	json_t *known = site_stores(s, site_status(s, r->site));
	const char *lines = "";

	EACH(item, r->listed)
	{
		const char *path = json_string_value(item);
		int64_t bytes = 0;

		EACH(store, known)
		{
			if (same_text(member_text(store, "path"), path) && !path_is_device(path))
				bytes = member_number(store, "size");
		}
		lines = TEXT(s, "%s%lld %s\n", lines, (long long)bytes, path);
	}
	return machine_remember_stores(s, r->site, lines);
}

/* Adds the cause to the error of `store drain`. */
static int fail_drain(struct session *s)
{
	EACH(g, json_object_get(s->refusal, "groups"))
	{
		if (member_flag(g, "blocked"))
			return FAIL_HINT(&s->error, "busy",
					 "Correct that, and repeat this command.", "%s; %s: %s",
					 TEXT(s, "%s", s->error.message), member_text(g, "name"),
					 member_text(g, "note"));
	}
	return -1;
}

static int drop_store(struct session *s, struct replacement *r, bool works)
{
	while (works &&
	       session_step(s, r->site, "move the groups of %s to the other stores", r->old) &&
	       cluster_run(s, r->site,
			   WORDS("store", "drain", r->old, "--wait", "--timeout", "30m"),
			   NULL) == NULL)
		if (s->refusal == NULL || !ts_error_is(&s->error, "timeout") ||
		    s->ctl->timeout_given)
			return ts_error_is(&s->error, "busy") ? fail_drain(s) : -1;
	unlist(r, r->old);
	r->needs_restart = r->status == NULL;
	if (check_layout(s, r) < 0)
		return -1;
	return session_step(s, r->site, "take %s out of service; its content stays as it is",
			    r->old)
		       ? save_stores(s, r)
		       : 0;
}

static int read_site(struct session *s, struct replacement *r, const char *name)
{
	if (session_open(s) < 0 || cluster_open(s, name) < 0)
		return -1;
	if (cluster_site(s, name) == NULL)
		return FAIL(&s->error, "not_found", "the cluster has no site %.80s", name);
	r->site = machine_named(s, name);
	if (machine_identify(s, r->site) < 0 ||
	    remote_run(s, r->site, &(struct remote_call){"probe", "read the configuration"}) < 0)
		return -1;
	r->text = remote_fact(s, "config");
	r->listed = session_keep(s, json_deep_copy(site_listed_stores(s, r->site)));
	r->status = site_status(s, r->site);
	r->needs_restart = site_working_store(s, r->status, NULL) == NULL;
	if (r->status == NULL && cluster_is_connected(s, r->site))
		return FAIL(&s->error, "unreachable",
			    "cannot ask %s for its stores, although it is running", name);
	return 0;
}

static int replace_store(struct session *s, struct replacement *r, const char *name)
{
	bool drops, works, adds;

	if (r->fresh == NULL)
		return FAIL(&s->error, "usage", "name the new disk with --store");
	if (read_site(s, r, name) < 0 || (r->old != NULL && resolve_old(s, r) < 0) ||
	    resolve_fresh(s, r) < 0)
		return -1;
	drops = r->old != NULL && has_text(r->listed, r->old);
	works = drops && site_working_store(s, r->status, r->old) != NULL;
	if (works && same_text(r->old, r->fresh))
		return FAIL_HINT(
			&s->error, "invalid",
			"If this repeats a replacement, that has finished. Otherwise name the new disk by another path.",
			"cannot replace %s by itself: it is in service", r->old);
	adds = !has_text(r->listed, r->fresh) || (drops && same_text(r->old, r->fresh));
	if (r->old != NULL && !drops && adds)
		return FAIL_HINT(
			&s->error, "not_found",
			TEXT(s, "Its stores are %s.", session_own(s, json_dumps(r->listed, 0))),
			"%s has no store %.200s", name, r->old);
	if ((adds || (drops && !works)) && check_renamed_store(s, r) < 0)
		return -1;
	if (drops && (plan_site_files(s, r, works) < 0 || (!works && check_losses(s, r) < 0)))
		return -1;
	adds |= r->files_from[0] != '\0';
	if (s->dry_run && works && !adds &&
	    cluster_run(s, r->site, WORDS("store", "drain", r->old, "--dry-run"), NULL) == NULL)
		return fail_drain(s);
	if (adds && add_store(s, r, drops && !works) < 0)
		return -1;
	if (!s->dry_run &&
	    (session_wait(s, OPEN_MS, is_in_service, r->site) < 0 ||
	     (member_text(r->site->record, "maintenance")[0] != '\0' &&
	      (machine_await_health(s, r->site) < 0 || machine_restore_site(s, r->site) < 0))))
		return -1;
	if ((drops && (works || !adds) && drop_store(s, r, works) < 0) || record_stores(s, r) < 0)
		return -1;
	if (!s->ctl->json && !s->dry_run)
		printf("%s uses %s%s\n", name, r->fresh,
		       drops && !works ? "; its groups are copied there in the background" : "");
	return 0;
}

int cmd_store_replace(struct ctl *ctl, int argc, char **argv)
{
	const char *repeated, *words[3] = {NULL};
	struct replacement r = {.files_from = ""};
	struct session s = {ctl};
	const struct opt opts[] = {{"--store", &r.fresh},
				   {"--store-size", &r.size},
				   {"--accept-loss", NULL, &r.accepts_loss},
				   {"--force", NULL, &s.force},
				   {"--ssh", &repeated},
				   {"--dry-run", NULL, &s.dry_run},
				   {NULL}};
	int rc = ctl_parse(ctl, argc, argv, opts, 2, 3, words);

	s.directory = words[0];
	r.old = words[2];
	return rc != 0 ? rc : session_close(&s, replace_store(&s, &r, words[1]));
}
