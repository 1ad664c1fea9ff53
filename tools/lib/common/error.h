/* SPDX-License-Identifier: Apache-2.0 */
/* Bounded text, and errors in the form that the client library uses. */
#ifndef TS_COMMON_ERROR_H
#define TS_COMMON_ERROR_H

#include <stdarg.h>

#include "engine/base/attr.h"
#include "tools/lib/client/twinshore.h"

/* Format or copy into an array, truncating if necessary. */
#define FORMAT(array, ...) format_into(array, sizeof(array), __VA_ARGS__)
#define COPY(array, text) FORMAT(array, "%s", text)
PRINTF_LIKE(3, 4)
void format_into(char *out, size_t bytes, const char *fmt, ...);
/* The same with control characters and invalid UTF-8 escaped.  The arguments may refer to `out`. */
PRINTF_LIKE(3, 0)
void format_escaped(char *out, size_t bytes, const char *fmt, va_list ap);

/* Set the error and evaluate to -1.  The arguments may refer to the error's previous content. */
#define FAIL(error, code, ...) FAIL_HINT(error, code, "", __VA_ARGS__)
#define FAIL_HINT(error, code, hint, ...) (error_set(error, code, hint, __VA_ARGS__), -1)
#define FAIL_ERRNO(error, verb, path) (error_set_errno(error, verb, path), -1)
PRINTF_LIKE(4, 5)
void error_set(struct ts_error *error, const char *code, const char *hint, const char *fmt, ...);
void error_set_errno(struct ts_error *error, const char *verb, const char *path);

#endif
