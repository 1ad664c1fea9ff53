/* SPDX-License-Identifier: Apache-2.0 */
/*
 * How the `machine` commands query and change the running cluster.
 *
 * They run the ordinary commands with --json.  With an administrator's certificate from the same CA, those
 * run here.  A cluster without remote administration is reached over SSH instead, on the admin socket of a
 * site, which is found through the addresses in the CA's certificates.
 */
#include <stdlib.h>
#include <unistd.h>

#include "engine/base/version.h"
#include "engine/os/posix/address_input.h"
#include "tools/cmd/ctl/machine.h"
#include "tools/lib/cli/client.h"
#include "tools/lib/common/child.h"

#define WORDS_MAX (CTL_VALUES_MAX + 16U)
#define COMMAND_MS (60ULL * MACHINE_MINUTE_MS) /* a backstop; each command has its own timeout */

static json_t *parse_answer(struct session *s, const char *const *words, const char *text)
{
	json_t *answer = session_keep(s, json_loads(text, JSON_DISABLE_EOF_CHECK, NULL));
	const json_t *error = json_object_get(answer, "error");

	if (answer == NULL)
		error_set(&s->error, "failed", "", "'twinshore %s %s' gave no result", words[0],
			  words[1] != NULL ? words[1] : "");
	else if (json_is_object(error))
		error_set(&s->error, member_text(error, "code"), member_text(error, "hint"), "%s",
			  member_text(error, "message"));
	s->refusal = json_is_object(error) ? answer : NULL;
	return json_is_object(error) ? NULL : answer;
}

json_t *command_run(struct session *s, const char *const *words)
{
	/* The path stays valid after an upgrade has replaced this program. */
	const char *argv[WORDS_MAX] = {"sh", "-c", "exec \"$0\" --json \"$@\" 2>/dev/null",
				       TEXT(s, "/proc/%d/exe", getpid())};
	struct child child = {"twinshore", argv, .timeout_ms = COMMAND_MS,
			      .output = session_transcript(s), .output_bytes = TRANSCRIPT_BYTES};

	for (size_t i = 0; words[i] != NULL && i + 5 < WORDS_MAX; i++)
		argv[4 + i] = words[i];
	if (child_run(&child, &s->error) < 0 && child.exit_status == CHILD_NO_STATUS)
		return NULL;
	return parse_answer(s, words, s->transcript);
}

static json_t *run_here(struct session *s, const struct machine *site, const char *const *words,
			const char *file)
{
	static const char *const passed[] = {"--admin",	    "--admin-ca",  "--admin-cert",
					     "--admin-key", "--admin-crl", "--client-config"};
	const char *all[WORDS_MAX] = {NULL}, *value;
	size_t count = 0;

	if (file != NULL && file[0] == '-')
		file = TEXT(s, "./%s", file);
	for (; words[count] != NULL; count++)
		all[count] = file != NULL && same_text(words[count], "FILE") ? file : words[count];
	if (site != NULL || (s->as_typed && s->ctl->on != NULL))
		all[count++] = TEXT(s, "--on=%s", site != NULL ? site->name : s->ctl->on);
	else
		all[count++] = !s->as_typed || s->ctl->cluster ? "--cluster" : "--no-cluster";
	for (size_t i = 0; i < ARRAY_COUNT(passed); i++)
		for (int at = 0;
		     count + 8 < WORDS_MAX && (value = ctl_next(s->ctl, passed[i], &at)) != NULL;)
			all[count++] = TEXT(s, "%s=%s", passed[i], value);
	return command_run(s, all);
}

int machine_require_version(struct session *s, const struct machine *m, const char *version)
{
	if (version[0] == '\0' || strverscmp(version, TWINSHORE_PREVIOUS_VERSION) >= 0)
		return 0;
	return FAIL_HINT(&s->error, "version", VERSION_UPGRADE_HINT,
			 "%s has version %s, and version " TWINSHORE_VERSION
			 " needs " TWINSHORE_PREVIOUS_VERSION " or later",
			 m->name, version);
}

json_t *cluster_run(struct session *s, struct machine *site, const char *const *words,
		    const char *file)
{
	const char *line = "";

	s->refusal = NULL;
	if (s->direct)
		return run_here(s, site != NULL ? site : s->via, words, file);
	site = site != NULL ? site : s->entry;
	for (size_t i = 0; words[i] != NULL; i++)
		line = TEXT(s, "%s %s", line, shell_quote(s, words[i]));
	if (machine_identify(s, site) < 0 || machine_require_version(s, site, site->version) < 0 ||
	    remote_run(
		    s, site,
		    &(struct remote_call){
			    "run_command", "run twinshore",
			    WORDS("words", line, "socket", yaml_text(site->config, NULL, "admin")),
			    WORDS("FILE", file != NULL ? session_read(s, file) : ""),
			    .timeout_ms = COMMAND_MS}) < 0)
		return NULL;
	return parse_answer(s, words, remote_fact(s, "json"));
}

/* A distant site outside the quorum cannot describe the cluster, but it knows its links and its own groups. */
static json_t *survey_from_outside(struct session *s)
{
	json_t *sites =
		json_object_get(cluster_run(s, NULL, WORDS("settings", "list"), NULL), "sites");
	struct machine self = {.name = member_text(json_array_get(sites, 0), "name")};
	json_t *status = sites != NULL ? cluster_run(s, s->direct ? &self : NULL,
						     WORDS("status", "--no-cluster"), NULL)
				       : NULL;

	EACH(site, sites)
	{
		if (!same_text(member_text(site, "state"), "down"))
			json_object_set_new(
				site, "state",
				json_string(same_text(member_text(site, "name"), self.name)
						    ? "async"
						    : "up"));
	}
	EACH(g, json_object_get(status, "groups"))
	{
		json_object_set_new(
			g, "in_sync",
			json_integer(!same_text(
				member_text(item_named(sites, member_text(g, "primary")), "state"),
				"down")));
	}
	json_object_set(status, "sites", sites);
	json_object_set_new(status, "partial", json_true());
	json_object_set_new(status, "quorum", json_pack("{ss}", "authority", "site"));
	return status;
}

int cluster_survey(struct session *s)
{
	size_t height;
	json_t *status, *quorum = NULL;

	if (!s->direct && machine_identify(s, s->entry) < 0)
		return -1;
	height = s->memory.height; /* a wait surveys many times */
	status = cluster_run(s, NULL, WORDS("status", "--cluster"), NULL);
	if (status != NULL)
		quorum = cluster_run(s, NULL, WORDS("quorum", "status"), NULL);
	else if (ts_error_is(&s->error, "unsupported"))
		quorum = status = survey_from_outside(s);
	if (quorum != NULL) {
		json_decref(s->status);
		json_decref(s->quorum);
		s->status = json_incref(status);
		s->quorum = json_incref(json_object_get(quorum, "quorum"));
	}
	s->refusal = NULL;
	region_release(&s->memory, height);
	return quorum != NULL ? 0 : -1;
}

json_t *item_named(json_t *items, const char *name)
{
	EACH(item, items)
	{
		if (same_text(member_text(item, "name"), name))
			return item;
	}
	return NULL;
}

json_t *cluster_site(const struct session *s, const char *name)
{
	return item_named(json_object_get(s->status, "sites"), name);
}

json_t *cluster_group(const struct session *s, const char *name)
{
	return item_named(json_object_get(s->status, "groups"), name);
}

json_t *cluster_voter(const struct session *s, const char *name)
{
	return same_text(member_text(s->quorum, "authority"), "members")
		       ? item_named(json_object_get(s->quorum, "members"), name)
		       : NULL;
}

json_t *cluster_follower(const struct session *s, const char *name)
{
	return item_named(json_object_get(s->quorum, "followers"), name);
}

bool cluster_is_connected(const struct session *s, const struct machine *m)
{
	const json_t *site = cluster_site(s, m->name);

	if (site == NULL)
		return member_flag(cluster_voter(s, m->name), "reachable");
	return !same_text(member_text(site, "state"), "down") &&
	       !same_text(member_text(site, "state"), "unknown");
}

bool cluster_has_authority(const struct session *s, const char *kind)
{
	return same_text(member_text(s->quorum, "authority"), kind);
}

/* A survey from outside the quorum has only the state. */
bool cluster_is_async(const struct session *s, const char *name)
{
	return member_flag(cluster_site(s, name), "async") ||
	       same_text(member_text(cluster_site(s, name), "state"), "async");
}

struct machine *cluster_other_voter(struct session *s, const struct machine *except)
{
	for (struct machine *m = s->machines; m != NULL; m = m->next)
		if (m != except && cluster_site(s, m->name) != NULL && cluster_is_connected(s, m) &&
		    member_flag(cluster_voter(s, m->name), "vote"))
			return m;
	return NULL;
}

int cluster_require_quorum(struct session *s, const char *purpose)
{
	if (member_flag(s->status, "partial"))
		return FAIL_HINT(&s->error, "no_quorum",
				 "Start the other sites, or use 'twinshore machine replace'.",
				 "cannot %s: only the distant site %s answers", purpose,
				 member_text(s->status, "site"));
	if (cluster_has_authority(s, "site"))
		return FAIL_HINT(
			&s->error, "no_quorum",
			"Without one, edit the sites' files; see ADDING AND REMOVING SITES in twinshore(7).",
			"cannot %s: %s has no quorum in its configuration", purpose,
			member_text(s->status, "site"));
	if (member_flag(s->status, "confirmed"))
		return 0;
	return FAIL_HINT(
		&s->error, "no_quorum",
		"Start more members. If a majority is lost, use 'twinshore quorum recover'.",
		"cannot %s: the cluster has no quorum", purpose);
}

/* An old copy of the CA's directory may know none of the present sites. */
static struct machine *find_unknown_entry(struct session *s)
{
	const char *text;

	for (int at = 0; s->output == NULL && (text = ctl_next(s->ctl, "--ssh", &at)) != NULL;) {
		const char *name = TEXT(s, "%.*s", (int)strcspn(text, "="), text);

		if (!site_name_is_valid(name) || ca_read(s, name, ".pem")[0] != '\0')
			continue;
		s->entry = machine_named(s, name);
		if (cluster_survey(s) == 0)
			return s->entry;
	}
	return NULL;
}

/* A site that has a quorum, or else one that waits for it, or else any that answers. */
static int find_entry(struct session *s, const char *avoid)
{
	struct machine *answered = NULL;
	struct ts_error first = {.message = "the CA has no certificate of a site"};
	bool tried = false;

	for (struct machine *m = s->machines; m != NULL && s->output == NULL; m = m->next) {
		if (m->kind != MACHINE_SITE || same_text(m->name, avoid) ||
		    machine_is_revoked(s, m))
			continue;
		s->entry = m;
		if (cluster_survey(s) == 0) {
			if (answered == NULL || !member_flag(s->status, "partial"))
				answered = m;
			if (member_flag(s->status, "confirmed"))
				return 0;
		} else if (!tried) {
			first = s->error;
			tried = true;
		}
	}
	s->entry = answered != NULL ? answered : find_unknown_entry(s);
	if (s->entry != NULL)
		return cluster_survey(s);
	if (s->output != NULL)
		return FAIL_HINT(
			&s->error, "unreachable",
			"Set up remote administration with 'twinshore pki admin', or omit --output.",
			"cannot reach the cluster without SSH: there is no administrator's certificate from the CA in %s",
			s->ca_dir);
	if (ts_error_is(&first, "version")) {
		s->error = first;
		return -1;
	}
	return FAIL_HINT(&s->error, "unreachable", first.hint, "cannot reach any site: %s",
			 first.message);
}

/* The quorum has a member's present address, which a certificate may not. */
static struct machine *mark_member(struct session *s, const char *name, enum machine_kind kind)
{
	const json_t *place =
		cluster_voter(s, name) != NULL ? cluster_voter(s, name) : cluster_follower(s, name);
	struct machine *m = machine_named(s, name);
	struct address address;

	if (address_parse(member_text(place, "address"), &address) == 0) {
		m->host = TEXT(s, "%s", address.host);
		m->port_offset = address.port - PORT_QUORUM;
	}
	m->probed &= m->kind == kind;
	m->kind = kind;
	m->is_member = true;
	return m;
}

/* SSH still works when the sites' certificates have expired, or our addresses for them are stale. */
static int reach(struct session *s, const char *avoid)
{
	struct ts_error first;

	if (!s->direct)
		return find_entry(s, avoid);
	if (cluster_survey(s) == 0)
		return 0;
	first = s->error;
	s->direct = false;
	if (find_entry(s, avoid) < 0) {
		s->error = first;
		return -1;
	}
	session_warn(s, "%s; using the admin socket of %s instead", first.message, s->entry->name);
	return 0;
}

bool cluster_is_direct(struct session *s)
{
	const struct ts_options own = client_options(s->ctl);

	return own.tls_ca != NULL && own.tls_cert != NULL &&
	       strstr(session_read(s, own.tls_ca), s->ca_cert) != NULL;
}

int cluster_open(struct session *s, const char *avoid)
{
	machines_load(s);
	s->direct = cluster_is_direct(s);
	if (reach(s, avoid) < 0 || records_merge(s) < 0)
		return -1;
	EACH(site, json_object_get(s->status, "sites"))
	{
		struct machine *m = mark_member(s, member_text(site, "name"), MACHINE_SITE);

		/* The others may forget the zone of a dead site when they restart. */
		if (cluster_is_connected(s, m) && !member_flag(s->status, "partial") &&
		    machine_remember(s, m, WORDS("zone", member_text(site, "zone"))) < 0)
			return -1;
	}
	EACH(member, json_object_get(s->quorum, "members"))
	{
		const char *name = member_text(member, "name");

		if (cluster_voter(s, name) != NULL && cluster_site(s, name) == NULL)
			mark_member(s, name, MACHINE_WITNESS);
	}
	EACH_MACHINE(s, m)
	{
		/* A distant site does not know the quorum of the others. */
		if (member_flag(s->status, "partial") &&
		    same_text(member_text(m->record, "role"), "witness") &&
		    !machine_is_revoked(s, m))
			mark_member(s, m->name, MACHINE_WITNESS);
		if (m->is_member &&
		    machine_remember(
			    s, m, WORDS("role", m->kind == MACHINE_SITE ? "site" : "witness")) < 0)
			return -1;
	}
	return machines_check_logins(s);
}
