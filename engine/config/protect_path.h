/* SPDX-License-Identifier: Apache-2.0 */
/* Where the daemon and the command-line tool find twinshore-protect. */
#ifndef TS_CONFIG_PROTECT_PATH_H
#define TS_CONFIG_PROTECT_PATH_H

#include <limits.h>

/* The result is a bare name, for a search of $PATH, if the program is not near the running one. */
void protect_path(char ret[PATH_MAX]);
void companion_path(const char *module, char ret[PATH_MAX]); /* the same for twinshore-MODULE */

#endif
