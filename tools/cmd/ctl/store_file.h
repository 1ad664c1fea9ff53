/* SPDX-License-Identifier: Apache-2.0 */
/* Checks and preparation of a regular file that is to become a store. */
#ifndef TS_CTL_STORE_FILE_H
#define TS_CTL_STORE_FILE_H

#include "tools/lib/cli/ctl.h"

/* Refuse a file among the device nodes.  0, or an exit code after the error is printed. */
MUST_CHECK int store_file_check_place(const struct ctl *ctl, const char *path);
/* Allocate an existing file, which may lose its content.  1 if it must now be written in full,
 * 0 if it was ready or is a device, or a negative error code. */
MUST_CHECK int store_file_reserve(const char *path);
/* Give a regular file the mode 0600.  0, also for a device, or a negative code. */
int store_file_restrict(const char *path);

#endif
