/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Parsers for the values that people type: one per type, shared by the command line and the
 * configuration.  docs/reference/input.md lists the accepted forms.
 *
 * Each parser reads the whole text, ignoring surrounding white space.  It returns 0, -ERR_INVALID
 * or -ERR_TOO_BIG, and leaves the result untouched on failure.  Fractions of a byte or nanosecond
 * are rounded up.
 */
#ifndef TS_BASE_QUANTITY_H
#define TS_BASE_QUANTITY_H

#include <stdint.h>

#include "engine/base/attr.h"

/* "4096", "1.5T", "10Gi", "10 GiB" (binary), "10GB" (decimal), "1e9", "0x1000", "1G 512M". */
MUST_CHECK int size_parse(const char *text, uint64_t *ret_bytes);

/* A size with an optional "/s", or a bit rate: "200MiB/s", "100Mbit/s", "1Gbps". */
MUST_CHECK int rate_parse(const char *text, uint64_t *ret_bytes_s);

/* "500ms", "1h30m", "1.5 hours", "PT15M".  Only "0" needs no unit. */
MUST_CHECK int duration_parse(const char *text, uint64_t *ret_ns);

/* Like duration_parse, but a number without a unit is a count of seconds. */
MUST_CHECK int duration_parse_seconds(const char *text, uint64_t *ret_ns);

/* Operations per second, with decimal multiples: "5000", "5k", "5000/s". */
MUST_CHECK int iops_parse(const char *text, uint64_t *ret_iops);

/* "25%" or "12.5 %", rounded up to a whole percentage. */
MUST_CHECK int percent_parse(const char *text, uint64_t *ret_percent);

/* true/false, yes/no, on/off, y/n, t/f, 1/0 or enabled/disabled, in any case. */
MUST_CHECK int bool_parse(const char *text, bool *ret_value);

/* Whether the text switches a setting off: "off", "none", "no", "false" or "disabled". */
bool quantity_is_off(const char *text);

/* Whether the text means no bound: "infinity", "unlimited", "max" or "forever". */
bool quantity_is_unlimited(const char *text);

/* Explain why a parser returned `rc`.  Returns `expected` if there is no more specific cause. */
const char *quantity_problem(const char *text, int rc, const char *expected);

#endif
