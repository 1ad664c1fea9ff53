/* SPDX-License-Identifier: Apache-2.0 */
/* Errors of the client library.  Local failures use the same codes as the daemon's errors. */
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "tools/lib/client/connection.h"

bool ts_error_is(const struct ts_error *error, const char *code)
{
	return strcmp(error->code, code) == 0;
}

int tsi_fail(struct ts_error *error, const char *code, const char *hint, const char *fmt, ...)
{
	va_list args;

	memset(error, 0, sizeof(*error));
	snprintf(error->code, sizeof(error->code), "%s", code);
	snprintf(error->hint, sizeof(error->hint), "%s", hint);
	va_start(args, fmt);
	/* NOLINTNEXTLINE(clang-analyzer-valist.Uninitialized): false for a file with two builds */
	vsnprintf(error->message, sizeof(error->message), fmt, args);
	va_end(args);
	error->exit_code = ts_error_is(error, "timeout") ? 5 : ts_error_is(error, "usage") ? 2 : 1;
	return -1;
}

int tsi_fail_remote(struct ts_error *error, const Adm__Error *remote)
{
	tsi_fail(error, remote->code, remote->hint, "%s", remote->message);
	if (remote->exit_code != 0 && remote->exit_code <= UINT8_MAX)
		error->exit_code = (int)remote->exit_code;
	return -1;
}

int tsi_fail_ambiguous(struct ts_error *error, const char *command)
{
	return tsi_fail(error, "usage", "Pass only the address of that site, or name it with --on.",
			"cannot choose among several addresses: %s acts on one site", command);
}
