/* SPDX-License-Identifier: Apache-2.0 */
/*
 * tools/cmd/ctl/cmd_verify.c
 * Purpose.     The command that has all sites of a group compared.
 */
#include <string.h>

#include "tools/lib/cli/client.h"
#include "tools/cmd/ctl/commands.h"
#include "tools/cmd/ctl/job.h"
#include "tools/lib/cli/ctl.h"
#include "tools/lib/cli/json.h"

static bool all_same(const Adm__VerifyReply *r)
{
	for (size_t i = 0; i < r->n_sites; i++)
		if (ts_verify_state(r->sites[i]) != TS_VERIFY_SAME)
			return false;
	return true;
}

static void show_json(const Adm__VerifyReply *r)
{
	struct json j;

	json_document(&j, stdout);
	json_text(&j, "result", all_same(r) ? "same" : "differs");
	json_fields(&j, &r->base, "group snapshot lsn current deep");
	json_text_or_null(&j, "kept_snapshot", r->kept_snapshot);
	json_array(&j, "sites");
	for (size_t i = 0; i < r->n_sites; i++) {
		json_object(&j, NULL);
		json_text(&j, "site", r->sites[i]->name);
		json_text(&j, "state", r->sites[i]->state);
		json_text_or_null(&j, "digest", r->sites[i]->digest);
		json_fields(&j, &r->sites[i]->base, "snapshot lsn");
		json_close_object(&j);
	}
	json_close_array(&j);
	json_array(&j, "ranges");
	for (size_t i = 0; i < r->n_ranges; i++) {
		json_object(&j, NULL);
		json_fields(&j, &r->ranges[i]->base, "site volume offset bytes");
		json_close_object(&j);
	}
	json_close_array(&j);
	json_bool(&j, "more", r->more);
	json_end(&j);
}

static void show(const Adm__VerifyReply *r)
{
	printf("%-20s %-18s %s\n", "SITE", "DIGEST", "STATE");
	for (size_t i = 0; i < r->n_sites; i++)
		printf("%-20s %-18s %s\n", r->sites[i]->name,
		       r->sites[i]->digest[0] != '\0' ? r->sites[i]->digest : "-",
		       r->sites[i]->state);
	for (size_t i = 0; i < r->n_ranges; i++)
		printf("%s: volume %s, %llu bytes at %llu\n", r->ranges[i]->site,
		       r->ranges[i]->volume, (unsigned long long)r->ranges[i]->bytes,
		       (unsigned long long)r->ranges[i]->offset);
	if (r->more)
		printf("further ranges differ\n");
	if (r->kept_snapshot[0] != '\0')
		printf("Snapshot %s keeps each site's version; run 'twinshore explain %s'.\n",
		       r->kept_snapshot, r->group);
	printf("Compared %s%s%s of group %s at LSN %llu.\n", r->deep ? "the bytes of " : "the checksums of ",
	       r->current ? "the current state" : "snapshot ", r->current ? "" : r->snapshot,
	       r->group, (unsigned long long)r->lsn);
	for (size_t i = 0; i < r->n_sites; i++) {
		const Adm__VerifySite *s = r->sites[i];

		if (s->digest[0] != '\0' && s->snapshot[0] != '\0' && s->lsn != r->lsn)
			printf("%s was compared at its newest snapshot, %s (LSN %llu)%s.\n",
			       s->name, s->snapshot, (unsigned long long)s->lsn,
			       ts_verify_state(s) == TS_VERIFY_LAGS
				       ? ", which matches; it lacks later writes"
				       : "");
		if (ts_verify_state(s) == TS_VERIFY_DAMAGED)
			printf("%s has unrepaired corruption; run 'twinshore status' there.\n",
			       s->name);
	}
}

int cmd_verify(struct ctl *ctl, int argc, char **argv)
{
	char group[NAME_BYTES_MAX + 1], snapshot[NAME_BYTES_MAX + 1] = "";
	Adm__Response *r;
	const char *name;
	bool deep = false, quick = false;
	const struct opt opts[] = {
		{"--deep", NULL, &deep}, {"--quick", NULL, &quick}, {NULL, NULL, NULL}};
	int rc = ctl_parse(ctl, argc, argv, opts, 1, 1, &name);

	if (rc == 0 && strchr(name, '@') != NULL)
		rc = ctl_split_snapshot(ctl, name, group, snapshot);
	else if (rc == 0 && (rc = ctl_name(ctl, "group", name)) == 0)
		snprintf(group, sizeof(group), "%s", name);
	if (rc != 0)
		return rc;
	if (deep && quick)
		return ctl_usage(ctl, "--quick cannot be combined with --deep");
	rc = job_run(ctl,
		     REQUEST_OF(VERIFY, verify, .snapshot = snapshot, .group = group, .deep = !quick),
		     &r);
	if (rc != 0)
		return rc;
	if (r->body_case != ADM__RESPONSE__BODY_VERIFY)
		return client_invalid_response(ctl);
	(ctl->json ? show_json : show)(r->verify);
	return all_same(r->verify) ? CTL_DONE : CTL_FAILED;
}
