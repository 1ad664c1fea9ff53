/* SPDX-License-Identifier: Apache-2.0 */
/* Rolling back one volume of a group. */
#ifndef TS_CTL_VOLUME_ROLLBACK_H
#define TS_CTL_VOLUME_ROLLBACK_H

#include "tools/lib/cli/ctl.h"

/* `text` is GROUP/VOLUME@SNAPSHOT.  Prints the result or the error, and returns the exit code. */
int volume_rollback(const struct ctl *ctl, const char *text, bool force);

#endif
