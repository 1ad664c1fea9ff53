/* SPDX-License-Identifier: Apache-2.0 */
/* The controller's current list of pools and sites. */
#ifndef TS_CSI_DISCOVERY_H
#define TS_CSI_DISCOVERY_H

#include "tools/cmd/csi/pool.h"

/* Look for the first time.  The pools of `config` must be open. */
void discovery_start(const struct csi_config *config);
/* Look again in the background if that is due.  Returns the milliseconds until the next tick, or -1. */
int discovery_tick(void);
/* The configuration for a new call, which stays valid for ever; `initial` until something changes. */
const struct csi_config *discovery_config(const struct csi_config *initial);
/* Fails only if a configured site answers, and is too old for this driver.  The pool need not be open. */
int discovery_check_versions(struct call *call, const struct pool *pool);

#endif
