/* SPDX-License-Identifier: Apache-2.0 */
/*
 * `twinshore report`: one tar archive for a bug report.
 *
 * Each member is the output of a query that a viewer may run, made by running this program again, so
 * the archive cannot contain volume data or a secret setting.  A query that fails leaves its error in
 * the member.  We add each site's recent log, and of this machine
 * the journal, the attachments and the configuration, without the webhook's URL.
 */
#include <limits.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

#include "engine/config/config.h"
#include "tools/cmd/ctl/cluster_listing.h"
#include "tools/cmd/ctl/commands.h"
#include "tools/cmd/ctl/report_archive.h"
#include "tools/cmd/ctl/status_query.h"
#include "tools/lib/service/definition.h"

#define EXPLAINED_MAX 32U
#define WORDS(...) ((const char *const[]){__VA_ARGS__, NULL})

struct report {
	struct ctl ctl; /* prints nothing */
	struct report_archive archive;
	const char *config; /* of this machine, or NULL */
	char program[PATH_MAX];
	struct name_list omitted;
};

/* `site` is NULL for a query that covers the whole scope of the report. */
static void add_query(struct report *r, const char *site, const char *name,
		      const char *const *words)
{
	const char *argv[2 * CTL_VALUES_MAX + CTL_ARGS_MAX] = {r->program, "--json"};
	char path[REPORT_NAME_BYTES];
	size_t count = 2;

	while (*words != NULL)
		argv[count++] = *words++;
	for (int i = 0; i < r->ctl.value_count; i++) {
		if (strcmp(r->ctl.values[i].option, "--config") == 0)
			continue;
		argv[count++] = r->ctl.values[i].option;
		argv[count++] = r->ctl.values[i].text;
	}
	if (site != NULL && r->ctl.cluster) {
		argv[count++] = "--on";
		argv[count++] = site;
	}
	snprintf(path, sizeof(path), "%s%s%s%s.json", site != NULL ? "sites/" : "",
		 site != NULL ? site : "", site != NULL ? "/" : "", name);
	report_add_output(&r->archive, path, argv, 4 * (uint64_t)r->ctl.timeout_ms);
}

static void add_log(struct report *r, const char *site)
{
	struct ts_error error = {.message = "invalid response"};
	char path[REPORT_NAME_BYTES];
	struct ctl there = r->ctl;
	Adm__Response *response;

	there.on = r->ctl.cluster ? site : r->ctl.on;
	there.last_error = &error;
	snprintf(path, sizeof(path), "sites/%s/log.txt", site);
	if (client_ask(&there, REQUEST_OF(LOG, log), ADM__RESPONSE__BODY_LOG, &response) == 0)
		report_add(&r->archive, path, (const char *)response->log->text.data,
			   response->log->text.len);
	else
		report_add(&r->archive, path, error.message, strlen(error.message));
}

static void add_site(struct report *r, const char *site)
{
	add_log(r, site);
	add_query(r, site, "status", WORDS("status", "--no-cluster"));
	add_query(r, site, "events", WORDS("events", "--no-cluster"));
	add_query(r, site, "df", WORDS("df", "--no-cluster"));
	add_query(r, site, "clients", WORDS("clients", "--no-cluster", "--interval=100ms"));
}

/* A witness has no admin port, so only a report on its own machine has its log. */
static void note_witnesses(struct report *r, struct ts_cluster *cluster)
{
	const Adm__Quorum *quorum = NULL;
	const struct ts_site *site;

	for (size_t i = 0; quorum == NULL && (site = ts_cluster_site(cluster, i)) != NULL; i++)
		if (site->response_count != 0 &&
		    site->responses[0]->body_case == ADM__RESPONSE__BODY_STATUS &&
		    strcmp(site->responses[0]->status->quorum->authority, "members") == 0)
			quorum = site->responses[0]->status->quorum;
	for (size_t i = 0; quorum != NULL && i < quorum->n_members; i++) {
		char text[SITE_NAME_BYTES_MAX + 64];

		snprintf(text, sizeof(text), "the log of %s (run 'twinshore report' there)",
			 quorum->members[i]->name);
		if (ts_cluster_site_named(cluster, quorum->members[i]->name) == NULL)
			name_list_add(&r->omitted, text);
	}
}

/* Returns the groups, of which there are none if no daemon answers. */
static struct snapshot add_sites(struct report *r)
{
	struct ts_cluster *cluster;
	const struct ts_site *site;
	struct ts_error error;
	struct snapshot s;

	if ((r->ctl.cluster ? cluster_snapshot(&r->ctl, &s) : status_query(&r->ctl, "", &s)) != 0) {
		name_list_add(&r->omitted, "the daemon, which does not answer");
		s = (struct snapshot){0};
	} else if (!r->ctl.cluster) {
		add_site(r, s.head->site);
	} else {
		cluster = cluster_handle(&r->ctl, &error);
		note_witnesses(r, cluster);
		for (size_t i = 0; (site = ts_cluster_site(cluster, i)) != NULL; i++)
			if (site->failed)
				name_list_add(&r->omitted, site->name);
			else
				add_site(r, site->name);
	}
	return s;
}

static void add_cluster(struct report *r)
{
	const char *scope = r->ctl.cluster ? "--cluster" : "--no-cluster";
	struct snapshot s = add_sites(r);

	add_query(r, NULL, "cluster", WORDS("status", "--cluster"));
	add_query(r, NULL, "settings", WORDS("settings", "list", scope));
	add_query(r, NULL, "policies", WORDS("policy", "list", scope));
	add_query(r, NULL, "doctor",
		  WORDS("doctor", scope, r->config != NULL ? "--config" : NULL, r->config));
	for (size_t i = 0, count = 0; i < s.group_count && count < EXPLAINED_MAX; i++) {
		char name[NAME_BYTES_MAX + sizeof("explain/")];

		if (s.groups[i]->reason[0] == '\0')
			continue;
		snprintf(name, sizeof(name), "explain/%s", s.groups[i]->name);
		add_query(r, NULL, name, WORDS("explain", s.groups[i]->name, scope));
		count++;
	}
}

/* The effective configuration has no comments, where a password might be. */
static void add_configuration(struct report *r)
{
	static struct config config;
	struct config_error error;
	char *text = NULL;
	size_t bytes = 0;
	FILE *out;

	out = config_load(r->config, CONFIG_SITE, &config, &error) == 0 ||
			      config_load(r->config, CONFIG_WITNESS, &config, &error) == 0
		      ? open_memstream(&text, &bytes)
		      : NULL;
	if (out == NULL) {
		name_list_add(&r->omitted, r->config);
		return;
	}
	if (config.webhook.url[0] != '\0')
		snprintf(config.webhook.url, sizeof(config.webhook.url), "REDACTED");
	config_print(&config, out);
	fclose(out);
	report_add(&r->archive, "machine/configuration.yaml", text, bytes);
	free(text);
}

static void add_machine(struct report *r)
{
	const uint64_t timeout_ms = r->ctl.timeout_ms;

	report_add_output(&r->archive, "machine/version.txt", WORDS(r->program, "--version"),
			  timeout_ms);
	report_add_output(&r->archive, "machine/kernel.txt", WORDS("uname", "-srvm"), timeout_ms);
	report_add_output(&r->archive, "machine/attached.json",
			  WORDS(r->program, "--json", "attached"), timeout_ms);
	if (r->config != NULL)
		add_configuration(r);
	else if (access(ATTACHMENT_FOLDER, F_OK) < 0 && access(SERVICE_CONFIG_DIRECTORY, F_OK) < 0)
		return;
	report_add_output(&r->archive, "machine/units.txt",
			  WORDS("systemctl", "--no-pager", "--all", "list-units", "twinshore*"),
			  timeout_ms);
	report_add_output(&r->archive, "machine/journal.txt",
			  WORDS("journalctl", "--no-pager", "--output=short-iso-precise",
				"--lines=20000", "--unit=twinshore*"),
			  timeout_ms);
}

int cmd_report(struct ctl *ctl, int argc, char **argv)
{
	const char *usual = ctl_on_witness() ? WITNESS_CONFIG : SITE_CONFIG;
	struct report r = {.config = access(usual, F_OK) == 0 ? usual : NULL};
	const struct opt opts[] = {{"--config", &r.config}, {NULL}};
	char dated[64];
	const char *path = dated;
	struct ts_error error;
	int rc = ctl_parse(ctl, argc, argv, opts, 0, 1, &path);

	if (rc != 0)
		return rc;
	strftime(dated, sizeof(dated), "twinshore-report-%Y%m%dT%H%M%SZ.tar",
		 gmtime_r(&(time_t){time(NULL)}, &(struct tm){0}));
	if (readlink("/proc/self/exe", r.program, sizeof(r.program) - 1) < 0)
		snprintf(r.program, sizeof(r.program), "twinshore");
	if (report_open(&r.archive, path, &error) < 0)
		return client_report(ctl, &error);
	r.ctl = *ctl;
	r.ctl.quiet = true;
	add_machine(&r);
	add_cluster(&r);
	if (r.omitted.count != 0) {
		report_add(&r.archive, "omitted.txt", r.omitted.text, strlen(r.omitted.text));
		ctl_note("the report leaves out %s", r.omitted.text);
	}
	if (report_close(&r.archive, &error) < 0)
		return client_report(ctl, &error);
	if (ctl->json)
		return ctl_done(ctl, "file", path);
	printf("wrote %s; it has names, addresses and labels, but no keys or volume data\n", path);
	return CTL_DONE;
}
