/* SPDX-License-Identifier: Apache-2.0 */
/* Claims that were bound after the last capture.  Nothing here does I/O. */
#ifndef TS_APP_LATE_CLAIMS_H
#define TS_APP_LATE_CLAIMS_H

#include "tools/cmd/app/object.h"

/* Add them and their PersistentVolumes to the capture.  `volumes` is the result of group_list. */
void late_claims_add(json_t *capture, json_t *volumes, const char *driver);

#endif
