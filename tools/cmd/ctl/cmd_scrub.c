/* SPDX-License-Identifier: Apache-2.0 */
/*
 * tools/cmd/ctl/cmd_scrub.c
 * Purpose.     The command that has everything read and checked.
 */
#include "engine/base/plural.h"
#include "engine/base/size.h"
#include "tools/lib/cli/client.h"
#include "tools/cmd/ctl/commands.h"
#include "tools/lib/cli/ctl.h"
#include "tools/cmd/ctl/job.h"
#include "tools/lib/cli/json.h"

static void show(const struct ctl *ctl, const Adm__ScrubReply *n)
{
	struct json j;

	if (!ctl->json) {
		printf("%s checked, %llu corrupt block%s, %llu repaired, %llu unrepairable\n",
		       SIZE_SHORT(n->bytes), (unsigned long long)n->bad, plural(n->bad),
		       (unsigned long long)n->repaired, (unsigned long long)n->unrepairable);
		return;
	}
	ctl_begin_done(&j);
	json_fields(&j, &n->base, "bytes bad repaired unrepairable");
	json_end(&j);
}

int cmd_scrub(struct ctl *ctl, int argc, char **argv)
{
	const char *name = NULL;
	Adm__Response *r;
	int rc = ctl_parse(ctl, argc, argv, NULL, 0, 1, &name);

	if (rc != 0 || (name != NULL && (rc = ctl_name(ctl, "group", name)) != 0))
		return rc;
	rc = job_run(ctl, REQUEST_OF(SCRUB, scrub, .group = (char *)name), &r);
	if (rc != 0)
		return rc;
	if (r->body_case != ADM__RESPONSE__BODY_SCRUB)
		return client_invalid_response(ctl);
	show(ctl, r->scrub);
	return r->scrub->unrepairable > 0 ? CTL_FAILED : CTL_DONE;
}
