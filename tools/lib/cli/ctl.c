/* SPDX-License-Identifier: Apache-2.0 */
/*
 * tools/lib/cli/ctl.c
 * Purpose.     Arguments in, results and errors out, the same way for every command.
 */
#include "tools/lib/cli/ctl.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "engine/base/err.h"
#include "engine/base/size.h"
#include "engine/base/utf8.h"
#include "engine/base/vformat.h"
#include "tools/lib/cli/json.h"

#define TIMEOUT_DEFAULT_MS 30000u

void ctl_init(struct ctl *ctl)
{
	*ctl = (struct ctl){.admin = getenv("TWINSHORE_ADMIN"),
			    .timeout_ms = TIMEOUT_DEFAULT_MS,
			    .progress = isatty(STDERR_FILENO) != 0};
	if (ctl->admin == NULL || ctl->admin[0] == '\0')
		ctl->admin = ADMIN_DEFAULT;
}

int ctl_exit_status(int rc)
{
	if (rc == CTL_HELP_SHOWN)
		rc = CTL_DONE;
	if ((fflush(stdout) != 0 || ferror(stdout)) && rc == 0) {
		fputs("twinshore: cannot write to standard output\n", stderr);
		rc = CTL_FAILED;
	}
	return rc;
}

/* On a terminal, the line replaces any unfinished progress line. */
static void print_escaped(const char *prefix, const char *text)
{
	char shown[4096];

	utf8_escape(text, shown, sizeof(shown));
	fprintf(stderr, "%s%s%s\n", isatty(STDERR_FILENO) ? "\033[K" : "", prefix, shown);
}

bool ctl_on_witness(void)
{
	return access(SITE_CONFIG, F_OK) != 0 && access(WITNESS_CONFIG, F_OK) == 0;
}

bool ctl_on_client(void)
{
	return access(SITE_CONFIG, F_OK) != 0 && access(WITNESS_CONFIG, F_OK) != 0 &&
	       access(CLIENT_CONFIG_SYSTEM, F_OK) == 0;
}

int ctl_require_access(const struct ctl *ctl, const char *directory)
{
	if (access(directory, R_OK | X_OK) == 0 || errno != EACCES)
		return 0;
	return ctl_fail(ctl, CTL_FAILED, "permission", "Run the command with sudo.",
			"cannot read %s: permission denied", directory);
}

void ctl_note(const char *fmt, ...)
{
	char text[1024];

	VFORMAT(text, sizeof(text), fmt);
	print_escaped("twinshore: note: ", text);
}

int ctl_fail(const struct ctl *ctl, int exit_code, const char *code, const char *hint,
	     const char *fmt, ...)
{
	char text[1024];
	size_t at = 0;

	if (ctl->error_subject != NULL)
		at = (size_t)snprintf(text, sizeof(text), "%.500s: ", ctl->error_subject);
	if (ctl->error_hint != NULL && hint[0] == '\0')
		hint = ctl->error_hint;
	VFORMAT(text + at, sizeof(text) - at, fmt);
	if (ctl->quiet)
		return exit_code;
	fflush(stdout);
	if (ctl->json) {
		json_fail(code, text, hint, ctl->error_remedies);
		return exit_code;
	}
	print_escaped("twinshore: ", text);
	if (hint[0] != '\0')
		print_escaped("  ", hint);
	return exit_code;
}

uint64_t ctl_now_ms(void)
{
	struct timespec t;

	clock_gettime(CLOCK_MONOTONIC, &t);
	return (uint64_t)t.tv_sec * 1000 + (uint64_t)t.tv_nsec / MS_NS;
}

int ctl_usage(const struct ctl *ctl, const char *fmt, ...)
{
	char text[512], hint[512] = "Run 'twinshore --help' for usage.";

	VFORMAT(text, sizeof(text), fmt);
	if (ctl->command != NULL)
		snprintf(hint, sizeof(hint), "Usage: twinshore %s %s (see --help)",
			 ctl->command->name, ctl->command->synopsis);
	return ctl_fail(ctl, CTL_USAGE, "usage", hint, "%s", text);
}

void ctl_begin_done(struct json *j)
{
	json_document(j, stdout);
	json_text(j, "result", "done");
}

int ctl_done(const struct ctl *ctl, const char *key, const char *value)
{
	struct json j;

	if (!ctl->json) {
		printf("done\n");
		return CTL_DONE;
	}
	ctl_begin_done(&j);
	if (key != NULL)
		json_text(&j, key, value);
	json_end(&j);
	return CTL_DONE;
}

int ctl_name(const struct ctl *ctl, const char *what, const char *text)
{
	if (name_is_valid(text))
		return 0;
	return ctl_usage(ctl,
			 "invalid %s name '%.80s': use 1 to 63 letters, digits, '.', '_' or '-', "
			 "starting with a letter or digit",
			 what, text);
}

static int split(const struct ctl *ctl, const char *text, char mark, char *group, char *name)
{
	const char *at = strchr(text, mark);

	if (at == NULL)
		return ctl_usage(ctl, "invalid argument '%.140s': expected GROUP%cNAME", text,
				 mark);
	if (at - text > (int)NAME_BYTES_MAX || strlen(at + 1) > NAME_BYTES_MAX)
		return ctl_usage(ctl, "invalid argument '%.140s': a name has at most %u characters",
				 text, NAME_BYTES_MAX);
	snprintf(group, NAME_BYTES_MAX + 1, "%.*s", (int)(at - text), text);
	snprintf(name, NAME_BYTES_MAX + 1, "%s", at + 1);
	return ctl_name(ctl, "group", group) != 0 ||
			       ctl_name(ctl, mark == '@' ? "snapshot" : "volume", name) != 0
		       ? CTL_USAGE
		       : 0;
}

int ctl_split(const struct ctl *ctl, const char *text, char group[NAME_BYTES_MAX + 1],
	      char name[NAME_BYTES_MAX + 1])
{
	return split(ctl, text, '/', group, name);
}

int ctl_split_snapshot(const struct ctl *ctl, const char *text, char group[NAME_BYTES_MAX + 1],
		       char name[NAME_BYTES_MAX + 1])
{
	return split(ctl, text, '@', group, name);
}
