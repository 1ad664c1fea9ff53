/* SPDX-License-Identifier: Apache-2.0 */
/* A person is asked; a script, whose input or error output is no terminal, must pass --yes. */
#include "tools/lib/cli/confirm.h"
#include "engine/base/vformat.h"

#include <stdio.h>
#include <string.h>
#include <strings.h>
#include <unistd.h>

int ctl_confirm(const struct ctl *ctl, bool yes, const char *fmt, ...)
{
	char text[1024], answer[64] = "";

	VFORMAT(text, sizeof(text), fmt);
	if (!yes && (ctl->json || !isatty(STDIN_FILENO) || !isatty(STDERR_FILENO)))
		return ctl_fail(ctl, CTL_REFUSED, "refused", "Pass --yes to confirm it.",
				"cannot run '%s' without confirmation: %s", ctl->command->name,
				text);
	fprintf(stderr, "twinshore: warning: %s\n", text);
	if (yes)
		return 0;
	fputs("Continue? [y/N] ", stderr);
	if (fgets(answer, sizeof(answer), stdin) == NULL)
		fputc('\n', stderr);
	answer[strcspn(answer, " \t\r\n")] = '\0';
	if (strcasecmp(answer, "y") == 0 || strcasecmp(answer, "yes") == 0)
		return 0;
	return ctl_fail(ctl, CTL_REFUSED, "refused", "Pass --yes to skip the question.",
			"cannot run '%s': it was not confirmed, and nothing was changed",
			ctl->command->name);
}
