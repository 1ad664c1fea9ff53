/* SPDX-License-Identifier: Apache-2.0 */
/* The allocation map of an attached volume. */
#ifndef TS_CSI_ALLOCATION_H
#define TS_CSI_ALLOCATION_H

#include "tools/cmd/csi/call.h"
#include "tools/lib/attach/attachment.h"

/* Visit, in ascending order, the byte ranges that may hold data.  Stops when `visit` fails. */
MUST_CHECK int allocation_scan(struct call *call, const struct attachment *attachment,
			       int (*visit)(uint64_t begin, uint64_t end, void *arg), void *arg);

#endif
