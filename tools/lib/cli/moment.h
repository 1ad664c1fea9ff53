/* SPDX-License-Identifier: Apache-2.0 */
/*
 * tools/lib/cli/moment.h: a moment of the past as people write it.
 *
 *   LSN         digits only: a position in the group's journal
 *   TIME        see timestamp.h
 *   AGE         -10m, '10 minutes ago' or 'now'
 */
#ifndef TS_CTL_MOMENT_H
#define TS_CTL_MOMENT_H

#include <stdbool.h>
#include <stdint.h>

#include "engine/base/attr.h"

enum moment_kind { MOMENT_LSN = 1, MOMENT_TIME = 2, MOMENT_AGE = 3 }; /* as SnapshotCreate.at */

struct moment {
	enum moment_kind kind;
	uint64_t lsn;
	uint64_t time_ns; /* since 1970, UTC */
	uint64_t age_ns;
	bool assumed; /* see struct timestamp */
};

/* 0; -ERR_INVALID: none of these forms, or no such time. */
MUST_CHECK int moment_parse(const char *text, struct moment *ret);

/* Why moment_parse() rejected the text. */
const char *moment_problem(const char *text);

#endif
