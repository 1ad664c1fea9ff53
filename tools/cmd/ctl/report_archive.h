/* SPDX-License-Identifier: Apache-2.0 */
/* The tar archive of `twinshore report`; see report_archive.c. */
#ifndef TS_CTL_REPORT_ARCHIVE_H
#define TS_CTL_REPORT_ARCHIVE_H

#include <stdio.h>

#include "tools/lib/common/error.h"

#define REPORT_NAME_BYTES 100U

struct report_archive {
	FILE *file;
	const char *path;
};

/* The file must not exist.  `path` is borrowed. */
MUST_CHECK int report_open(struct report_archive *a, const char *path, struct ts_error *error);
void report_add(struct report_archive *a, const char *name, const char *data, size_t bytes);
/* Adds the standard output of a program, or why there is none. */
void report_add_output(struct report_archive *a, const char *name, const char *const *argv,
		       uint64_t timeout_ms);
/* Reports any failed write, and then removes the file. */
MUST_CHECK int report_close(struct report_archive *a, struct ts_error *error);

#endif
