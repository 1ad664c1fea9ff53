/* SPDX-License-Identifier: Apache-2.0 */
/*
 * tools/ctl/cmd_quorum.c
 * Purpose.     The commands that change the members of the quorum.
 */
#include <stdio.h>

#include "engine/base/size.h"
#include "engine/uring/address_input.h"
#include "tools/ctl/client.h"
#include "tools/ctl/commands.h"
#include "tools/ctl/ctl.h"

static int members_change(struct ctl *ctl, int argc, char **argv, const char *verb,
			  uint32_t args_min, uint32_t args_max)
{
	const char *args[2] = {NULL, NULL};
	char address[128] = "";
	int rc = ctl_parse(ctl, argc, argv, NULL, args_min, args_max, args);

	if (rc != 0)
		return rc;
	if (!site_name_is_valid(args[0]))
		return ctl_usage(ctl,
				 "invalid member name '%.80s': use 1 to 32 lowercase letters, "
				 "digits or '-'",
				 args[0]);
	if (args[1] != NULL && address_complete(args[1], PORT_QUORUM, false, address) < 0)
		return ctl_invalid(ctl, "address", args[1], 0, "expected HOST or HOST:PORT");
	return client_change(ctl,
			     REQUEST_OF(QUORUM_CHANGE, quorum_change, .what = (char *)verb,
					.name = (char *)args[0], .address = address),
			     "member", args[0]);
}

int cmd_quorum_add(struct ctl *ctl, int argc, char **argv)
{
	return members_change(ctl, argc, argv, "add", 2, 2);
}

int cmd_quorum_remove(struct ctl *ctl, int argc, char **argv)
{
	return members_change(ctl, argc, argv, "remove", 1, 1);
}

int cmd_quorum_replace(struct ctl *ctl, int argc, char **argv)
{
	return members_change(ctl, argc, argv, "replace", 1, 2);
}

int cmd_quorum_voters(struct ctl *ctl, int argc, char **argv)
{
	const char *text = NULL;
	uint64_t count;
	int rc = ctl_parse(ctl, argc, argv, NULL, 1, 1, &text);

	if (rc != 0)
		return rc;
	if (number_parse(text, &count) < 0 || (count != 3 && count != 5))
		return ctl_invalid(ctl, "number of voters", text, 0, "expected 3 or 5");
	return client_change(ctl,
			     REQUEST_OF(QUORUM_CHANGE, quorum_change, .what = (char *)"voters",
					.voters = (uint32_t)count),
			     "voters", text);
}
