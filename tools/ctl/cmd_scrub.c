/* SPDX-License-Identifier: Apache-2.0 */
/*
 * tools/ctl/cmd_scrub.c
 * Purpose.     The command that has everything read and checked.
 */
#include "engine/admin/frame.h"
#include "engine/base/plural.h"
#include "engine/base/size.h"
#include "tools/ctl/client.h"
#include "tools/ctl/commands.h"
#include "tools/ctl/ctl.h"
#include "tools/ctl/job.h"
#include "tools/ctl/json.h"

static void show(const struct ctl *ctl, const Adm__ScrubReply *n)
{
	char size[SIZE_TEXT_BYTES];
	struct json j;

	if (!ctl->json) {
		size_format_short(n->bytes, size);
		printf("%s checked, %llu corrupt block%s, %llu repaired, %llu unrepairable\n", size,
		       (unsigned long long)n->bad, plural(n->bad), (unsigned long long)n->repaired,
		       (unsigned long long)n->unrepairable);
		return;
	}
	ctl_begin_done(&j);
	json_number(&j, "bytes", n->bytes);
	json_number(&j, "bad", n->bad);
	json_number(&j, "repaired", n->repaired);
	json_number(&j, "unrepairable", n->unrepairable);
	json_close_object(&j);
	json_end(&j);
}

int cmd_scrub(struct ctl *ctl, int argc, char **argv)
{
	const char *name = NULL;
	Adm__Scrub m = ADM__SCRUB__INIT;
	Adm__Response *r;
	struct arena arena;
	int rc = ctl_parse(ctl, argc, argv, NULL, 0, 1, &name);

	if (rc != 0 || (name != NULL && (rc = ctl_name(ctl, "group", name)) != 0))
		return rc;
	if (name != NULL)
		m.group = (char *)name;
	arena_init(&arena, FRAME_ARENA_BYTES);
	rc = job_run(ctl, CTL_REQUEST(SCRUB, scrub, &m), &arena, &r);
	if (rc == 0 && r->body_case != ADM__RESPONSE__BODY_SCRUB) {
		rc = client_invalid_response(ctl);
	} else if (rc == 0) {
		show(ctl, r->scrub);
		rc = r->scrub->unrepairable > 0 ? CTL_FAILED : CTL_DONE;
	}
	arena_fini(&arena);
	return rc;
}
