/* SPDX-License-Identifier: Apache-2.0 */
/* The part of `detach` that ends a kernel device; see detach_device.c. */
#ifndef TS_CTL_DETACH_DEVICE_H
#define TS_CTL_DETACH_DEVICE_H

#include "tools/lib/attach/attachment.h"
#include "tools/lib/cli/ctl.h"

/* Returns 0, or an exit code after it has printed the error.  `no_flush` applies only with `force`. */
int detach_device(const struct ctl *ctl, const char *folder, const struct attachment *a, bool force,
		  bool no_flush);
/* The same for an attachment without a device.  Only `force` gives up writes that wait for space. */
int detach_socket(const struct ctl *ctl, const char *folder, const struct attachment *a,
		  bool force);

#endif
