/* SPDX-License-Identifier: Apache-2.0 */
/* The body of a function that takes a printf format. */
#ifndef TS_BASE_VFORMAT_H
#define TS_BASE_VFORMAT_H

#include <stdarg.h>
#include <stdio.h>

/* Print `fmt`, the caller's last named parameter, and its variable arguments into `out`. */
#define VFORMAT(out, bytes, fmt)                               \
	do {                                                   \
		va_list vformat_arguments;                     \
		va_start(vformat_arguments, fmt);              \
		vsnprintf(out, bytes, fmt, vformat_arguments); \
		va_end(vformat_arguments);                     \
	} while (0)

#endif
