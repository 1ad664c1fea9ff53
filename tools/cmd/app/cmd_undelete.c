/* SPDX-License-Identifier: Apache-2.0 */
/* The command line and the result of `app undelete`. */
#include "tools/cmd/app/command.h"

static void print_claim(const json_t *claim)
{
	const char *deleted = text_at(claim, "deleted");

	printf("claim        %s: volume %s%s%s\n", text_at(claim, "claim"),
	       text_at(claim, "volume"), is_set(deleted) ? ", deleted at " : "", deleted);
	FOR_ITEMS(name, at(claim, "retained"))
		printf("retained     PersistentVolume %s, which it had instead\n", text_of(name));
}

int run_undelete(struct invocation *v)
{
	struct recovery *r = &v->request;

	if (command_parse(v, NULL, 1, 1) < 0 || command_connect(v) < 0 || recovery_undelete(r) < 0)
		return -1;
	if (command_print_json(v, r->report))
		return 0;
	FOR_ITEMS(claim, at(r->report, "claims"))
		print_claim(claim);
	if (r->dry_run)
		puts("dry run: nothing was changed");
	else if (has_key(r->report, "superseded"))
		printf("request %s has already run for %s, and is not repeated\n", r->once.id,
		       r->namespace);
	else if (has_key(r->report, "unchanged"))
		printf("%s already runs in cluster %s\n", r->namespace, v->cluster->name);
	else if (has_key(r->report, "group"))
		printf("%s runs in cluster %s, and its claims are bound\n", r->namespace,
		       v->cluster->name);
	else
		printf("the claims of %s are bound; it has no capture, so apply its other objects yourself\n",
		       r->namespace);
	return 0;
}
