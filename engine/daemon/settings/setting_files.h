/* SPDX-License-Identifier: Apache-2.0 */
/* The files in which a site keeps the cluster's settings; see setting_files.c. */
#ifndef TS_SETTINGS_SETTING_FILES_H
#define TS_SETTINGS_SETTING_FILES_H

#include "engine/daemon/settings/setting_set.h"

/* All return the errors of engine/os/posix/file.h.  This one also returns -ERR_CORRUPT. */
MUST_CHECK int setting_files_load(const char *path, struct setting_set *ret);
MUST_CHECK int setting_files_save(const char *path, const struct setting_set *set);
/* Writes the fields into the agent's state directory. */
MUST_CHECK int setting_files_export(const char *state, const Adm__Settings *list);
/* Writes the revocation lists that `cas` have signed.  Returns 1 if the file has changed. */
MUST_CHECK int setting_files_export_crls(const char *path, const Adm__Settings *list,
					 struct pem_text cas);

#endif
