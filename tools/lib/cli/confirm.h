/* SPDX-License-Identifier: Apache-2.0 */
/* Asking before a change that cannot be undone. */
#ifndef TS_CTL_CONFIRM_H
#define TS_CTL_CONFIRM_H

#include "tools/lib/cli/ctl.h"

/* State the consequence.  Unless `yes` is set, ask whether to continue, or refuse without a terminal
 * or with --json.  Returns 0, or an exit code after printing the error. */
PRINTF_LIKE(3, 4)
int ctl_confirm(const struct ctl *ctl, bool yes, const char *fmt, ...);

#endif
