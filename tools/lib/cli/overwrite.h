/* SPDX-License-Identifier: Apache-2.0 */
/* Protection of stores and state files from commands that write to a path. */
#ifndef TS_CTL_OVERWRITE_H
#define TS_CTL_OVERWRITE_H

/* Why `path` must not be overwritten or replaced, as a clause; NULL if it may be. */
const char *overwrite_obstacle(const char *path);

#endif
