/* SPDX-License-Identifier: Apache-2.0 */
/*
 * `machine replace`.
 *
 * The successor is installed like a new machine, but as machine_restore.c describes it.  The revocation of its predecessor
 * cannot be taken back, so all that can fail is tried first: the logins, the packages, and the search for each
 * group that no running site has.  Until then, the old machine can still be repaired.
 */
#include "engine/os/posix/address_input.h"
#include "tools/cmd/ctl/commands.h"
#include "tools/cmd/ctl/machine.h"

#define FAILOVER_MS 15000U

static bool has_only_copy(const json_t *group, const struct machine *m)
{
	for (const char *const *key = WORDS("primary", "peer", "second_peer"); *key != NULL; key++)
		if (same_text(member_text(group, *key), m->name))
			return member_number(group, "in_sync") == 0;
	return false;
}

/* A primary that has just died is replaced by its peer within seconds. */
static int is_dispensable(struct session *s, struct machine *m)
{
	if (cluster_survey(s) < 0 ||
	    (!s->lacks_quorum && cluster_require_quorum(s, TEXT(s, "replace %s", m->name)) < 0))
		return -1;
	if (cluster_is_connected(s, m) || member_flag(cluster_voter(s, m->name), "reachable"))
		return machine_is_under_way(s, m, "replace")
			       ? 1
			       : FAIL_HINT(
					 &s->error, "in_use",
					 "Stop its daemon first. To retire a working machine, use 'twinshore machine remove'.",
					 "cannot replace %s: it is connected", m->name);
	EACH(g, json_object_get(s->status, "groups"))
	{
		if (same_text(member_text(g, "primary"), m->name) && !has_only_copy(g, m)) {
			error_set(&s->error, "refused", "", "it is still the primary of group %s",
				  member_text(g, "name"));
			return 0;
		}
	}
	return 1;
}

/* The groups as the running sites know them, each with its latest configuration. */
static json_t *known_groups(struct session *s)
{
	json_t *groups = session_keep(s, json_object());

	EACH_MACHINE(s, site)
	{
		if (cluster_site(s, site->name) == NULL || !cluster_is_connected(s, site))
			continue;
		EACH(g, json_object_get(cluster_run(s, site, WORDS("status", "--no-cluster"), NULL),
					"groups"))
		{
			const char *name = member_text(g, "name");

			if (same_text(member_text(g, "primary"),
				      member_text(cluster_group(s, name), "primary")) &&
			    member_number(g, "cfg") >=
				    member_number(json_object_get(groups, name), "cfg"))
				json_object_set(groups, name, g);
		}
	}
	return groups;
}

static bool has_reported(const struct machine *m, const char *uuid)
{
	EACH(reported, json_object_get(m->report, "stores"))
	{
		if (same_text(member_text(reported, "uuid"), uuid))
			return true;
	}
	return false;
}

static const json_t *superblock_of(const json_t *store)
{
	return json_array_get(json_object_get(store, "superblock"), 0);
}

static bool was_used(const json_t *store)
{
	return member_number(superblock_of(store), "incarnation") != 0;
}

static bool is_foreign(const struct machine *m, const json_t *store)
{
	return json_array_size(json_object_get(m->report, "stores")) != 0 && !has_reported(m, "") &&
	       !has_reported(m, member_text(superblock_of(store), "uuid"));
}

/* Disks get mixed up, and devices get other names.  A site must not open the store of another. */
static int identify_store(struct session *s, const struct machine *m, const char *path,
			  const json_t *store)
{
	const char *uuid = member_text(superblock_of(store), "uuid");

	if (!was_used(store)) {
		session_step(s, m, "no data has survived in %s", path);
		return 0;
	}
	EACH_MACHINE(s, other)
	{
		if (!s->force && other->is_member && has_reported(other, uuid) &&
		    !has_reported(m, uuid))
			return FAIL_HINT(
				&s->error, "refused",
				"Attach the right disk, or name it with --store. To use this one anyway, pass --force.",
				"cannot replace %s: %s is a store of %s", m->name, path,
				other->name);
	}
	if (is_foreign(m, store))
		session_warn(s, "%s is not one of the stores that %s had last; it is used as it is",
			     path, m->name);
	else
		session_step(s, m, "the store %s has survived", path);
	return 0;
}

enum copy { COPY_MISSING, COPY_DOUBTFUL, COPY_CURRENT };

/* `store` is from `store inspect`.  A site saves each configuration of a group as its floor. */
static enum copy judge_copy(const struct machine *m, const json_t *store, const char *name,
			    const json_t *known)
{
	EACH(g, json_object_get(store, "groups"))
	{
		const char *uuid = member_text(g, "uuid");

		if (known != NULL ? !same_text(uuid, member_text(known, "uuid"))
				  : !same_text(member_text(g, "group"), name))
			continue;
		EACH(floor, json_object_get(store, "floors"))
		{
			if (same_text(member_text(floor, "group"), uuid) &&
			    (member_number(floor, "epoch") < member_number(known, "epoch") ||
			     member_number(floor, "cfg") < member_number(known, "cfg")))
				return COPY_DOUBTFUL;
		}
		return is_foreign(m, store) ? COPY_DOUBTFUL : COPY_CURRENT;
	}
	return COPY_MISSING;
}

static int refuse_without_copy(struct session *s, const struct machine *m, const char *group,
			       const char *finding)
{
	return FAIL_HINT(
		&s->error, "refused",
		TEXT(s,
		     "Attach and mount its data disk; if the path has changed, pass --store. If another dead site has the copy, replace that first. Only if the data is lost for good, see 'twinshore explain %s'.",
		     group),
		"cannot replace %s: no running site has a current copy of group %s, and %s",
		m->name, group, finding);
}

static int find_copies(struct session *s, struct machine *m, json_t *stores, const char *names)
{
	json_t *groups = known_groups(s);

	EACH_WORD(s, name, names)
	{
		enum copy best = COPY_MISSING;

		EACH(store, stores)
		{
			enum copy found = judge_copy(m, json_object_get(store, "content"), name,
						     json_object_get(groups, name));

			best = found > best ? found : best;
		}
		if (best == COPY_MISSING)
			return refuse_without_copy(s, m, name,
						   "the successor's stores do not have it");
		if (best == COPY_DOUBTFUL && !s->force)
			return FAIL_HINT(
				&s->error, "refused",
				"Give the successor the disk that was last in use. If this is that disk, pass --force.",
				"cannot replace %s: the successor's copy of group %s is older than the group's last change, or is from another site",
				m->name, name);
		session_step(s, m, "its store has the only current copy of group %s", name);
	}
	return 0;
}

/* The status leaves out deleted groups.  They are no reason to refuse, because they may be purged at any time. */
static void name_deleted_groups(struct session *s, const struct machine *m)
{
	const json_t *answer =
		cluster_run(s, NULL, WORDS("site", "drain", m->name, "--dry-run"), NULL);

	EACH(g, json_object_get(answer != NULL ? answer : s->refusal, "groups"))
	{
		if (cluster_group(s, member_text(g, "name")) == NULL)
			session_warn(
				s,
				"%s had a copy of the deleted group %s; if that was the only one, 'group undelete' needs its store",
				m->name, member_text(g, "name"));
	}
}

/* A command that continues does this again, because its options or the disks may have changed. */
static int examine_stores(struct session *s, struct admission *a)
{
	struct machine *m = a->plan.machine;
	const char *names = "";
	bool lacks_store = false;
	json_t *stores;

	if (m->kind != MACHINE_SITE || cluster_is_connected(s, m))
		return 0;
	EACH(g, json_object_get(s->status, "groups"))
	{
		if (has_only_copy(g, m))
			names = TEXT(s, "%s%s ", names, member_text(g, "name"));
	}
	if (s->output != NULL)
		return s->force || names[0] == '\0' || machine_is_under_way(s, m, "replace")
			       ? 0
			       : refuse_without_copy(
					 s, m, words_take(s, &names),
					 "without SSH only --force can say that the successor has it");
	if (server_call(s, a, names[0] != '\0' ? "list_copies" : "list_stores", "read the stores") <
	    0)
		return -1;
	if (remote_fact(s, "running")[0] != '\0')
		return 0;
	if (remote_fact(s, "unread")[0] != '\0' && s->dry_run) {
		session_step(s, m, "look for %s in its surviving stores, which needs the packages",
			     names[0] != '\0' ? words_shown(s, names) : "data");
		return 0;
	}
	stores = session_keep(s, json_loads(TEXT(s, "[%s null]", remote_fact(s, "json")), 0, NULL));
	EACH(store, stores)
	{
		const json_t *content = json_object_get(store, "content");

		if (content != NULL &&
		    identify_store(s, m, member_text(store, "path"), content) < 0)
			return -1;
		lacks_store |= content != NULL && !was_used(content);
	}
	if (lacks_store && !s->lacks_quorum)
		name_deleted_groups(s, m);
	return names[0] != '\0' ? find_copies(s, m, stores, names) : 0;
}

/* The last steps before the revocation.  `lost` has the addresses of the predecessor. */
static int secure_survivors(struct session *s, struct admission *a, const struct machine *lost,
			    const char *clients)
{
	struct machine *m = a->plan.machine;

	EACH_MACHINE(s, site)
	{
		if (a->plan.moved && m->kind == MACHINE_SITE && s->output == NULL &&
		    cluster_site(s, site->name) != NULL && cluster_is_connected(s, site) &&
		    machine_identify(s, site) < 0)
			return -1;
	}
	EACH_WORD(s, name, clients)
	{
		if (holders_check(s, machine_named(s, name), lost) < 0)
			return -1;
	}
	/* Only the programs can tell whether a store is usable. */
	if (machine_provide_packages(s, m) < 0 ||
	    (s->release != NULL && server_call(s, a, "check_server", "set up the daemon") < 0) ||
	    examine_stores(s, a) < 0 || machine_remember(s, m, WORDS("clients", clients)) < 0)
		return -1;
	EACH_WORD(s, name, clients)
	{
		struct machine *client = machine_named(s, name);

		if (client->kind != MACHINE_CLIENT)
			continue;
		if (holders_separate(s, client, lost) < 0 || machine_reissue(s, client) < 0 ||
		    (machine_is_at(s, lost, machine_destination(s, client)) &&
		     machine_remember(s, client, WORDS("ssh", machine_destination(s, m))) < 0))
			return -1;
	}
	return session_wait(s, FAILOVER_MS, is_dispensable, m); /* it may have returned meanwhile */
}

/* Without a quorum, the site's own files were the only record of its groups' options. */
static void name_unregistered(struct session *s, struct machine *m)
{
	m->probed = false;
	EACH(g, json_object_get(cluster_run(s, m, WORDS("status", "--no-cluster"), NULL), "groups"))
	{
		const char *name = member_text(g, "name");

		if (member_flag(g, "orphan"))
			session_warn(
				s,
				"group %s has survived without its options, and is not served; unless another site serves it, run 'twinshore group adopt %s --force --on %s', and set --allow and --async again with 'group set'",
				name, name, m->name);
	}
}

static int choose_zone(struct session *s, struct admission *a, const char *zone)
{
	const struct machine *m = a->plan.machine;
	const char *reported = yaml_text(m->report, "config", "zone");

	a->plan.zone = zone != NULL ? zone : machine_zone(s, m);
	if (zone == NULL && a->plan.zone[0] == '\0' && site_name_is_valid(reported)) {
		a->plan.zone = reported;
		restore_claim(s, &a->plan, true, TEXT(s, "its zone is %s", reported));
	}
	if (zone != NULL || !server_lacks_zone(s, a))
		return 0;
	return FAIL_HINT(
		&s->error, "invalid", "Name it with --zone, or pass --zone '' if it has none.",
		"cannot replace %s: its zone is not known, and other sites have one", m->name);
}

static int replace_server(struct session *s, struct machine *m, const char *address,
			  const char *zone)
{
	struct admission a = {
		{m, .async = cluster_is_async(s, m->name), .uses_report = m->report != NULL},
		"replace",
		.replacing = true};
	const char *before = machine_address(s, m, 0), *clients;
	struct machine lost = *m;

	s->lacks_quorum = cluster_has_authority(s, "site");
	if (member_flag(s->status, "partial"))
		session_warn(
			s,
			"only the groups of %s are known; any other needs a surviving store or a backup",
			member_text(s->status, "site"));
	lost.login = TEXT(s, "%s",
			  member_text(m->record, "ssh")[0] != '\0' ? member_text(m->record, "ssh")
								   : machine_destination(s, m));
	a.plan.former_host = TEXT(s, "%s",
				  member_text(m->record, "former_host")[0] != '\0'
					  ? member_text(m->record, "former_host")
					  : m->host);
	a.former_nbd = member_text(m->record, "former_nbd")[0] != '\0'
			       ? TEXT(s, "%s", member_text(m->record, "former_nbd"))
			       : machine_endpoint(s, m, "nbd", PORT_NBD);
	if (address != NULL && machine_parse_address(s, m, address) < 0)
		return -1;
	a.plan.moved = !same_text(before, machine_address(s, m, 0)) ||
		       member_text(m->record, "moved")[0] != '\0';
	if (!same_text(lost.host, m->host))
		machine_redirect(s, m);
	if (restore_addresses(s, &a.plan) < 0 ||
	    session_wait(s, FAILOVER_MS, is_dispensable, m) < 0 || choose_zone(s, &a, zone) < 0)
		return -1;
	clients = holders_names_at(s, &lost, &a.plan);
	if (server_prepare(s, &a) < 0 ||
	    (machine_is_under_way(s, m, "replace")
		     ? machine_provide_packages(s, m) < 0 || examine_stores(s, &a) < 0
		     : secure_survivors(s, &a, &lost, clients) < 0))
		return -1;
	if (server_install(s, &a) < 0)
		return -1;
	if (s->lacks_quorum && m->is_distant && cluster_is_connected(s, m))
		name_unregistered(s, m);
	return 0;
}

/* Directories of 0.3.0 and earlier have the certificate only with the machine's files. */
static int require_certificate(struct session *s, const struct machine *m)
{
	if (ca_read(s, m->name, ".pem")[0] != '\0')
		return 0;
	return FAIL_HINT(
		&s->error, "not_found",
		TEXT(s, "Copy its certificate to %s/%s.pem.", s->ca_dir, m->name),
		"cannot replace %s: the CA's directory lacks the certificate that must be revoked",
		m->name);
}

static int replace(struct session *s, const char *text, const char *zone)
{
	const char *address;
	struct machine *m;

	if (zone != NULL && zone[0] != '\0' && !site_name_is_valid(zone))
		return FAIL(&s->error, "usage",
			    "invalid --zone '%.80s': use 1 to 32 lowercase letters, digits or '-'",
			    zone);
	if (session_open(s) < 0 || (m = machine_parse_name(s, text, &address)) == NULL ||
	    cluster_open(s, m->name) < 0)
		return -1;
	if (m->kind == MACHINE_CLIENT)
		return client_install(s, m, address, true);
	/* The quorum drops a voter before it admits the successor. */
	if (!m->is_member && member_text(m->record, "witness")[0] != '\0') {
		m->kind = MACHINE_WITNESS;
		m->is_member = true;
	}
	if (address == NULL && member_text(m->record, "address")[0] != '\0')
		address = TEXT(s, "%s", member_text(m->record, "address"));
	if (!m->is_member || machine_is_pending(m, "add"))
		return FAIL_HINT(
			&s->error, "not_found",
			"Use 'twinshore machine add' for a new or removed machine.",
			"cannot replace %s: it is not a site, witness or client of the cluster",
			m->name);
	return require_certificate(s, m) < 0 ? -1 : replace_server(s, m, address, zone);
}

int cmd_machine_replace(struct ctl *ctl, int argc, char **argv)
{
	struct session s = {ctl};
	const char *zone = NULL, *repeated, *args[2];
	const struct opt opts[] = {{"--yes", NULL, &s.yes},
				   {"--force", NULL, &s.force},
				   SERVER_OPTIONS(s, zone, repeated),
				   {NULL}};
	int rc = ctl_parse(ctl, argc, argv, opts, 2, 2, args);

	if (rc != 0)
		return rc;
	s.directory = args[0];
	return session_close(&s, replace(&s, args[1], zone));
}
