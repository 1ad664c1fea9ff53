/* SPDX-License-Identifier: Apache-2.0 */
/* Where an attachment is, as `attach` and `attached` show it. */
#ifndef TS_CTL_CMD_ATTACHED_H
#define TS_CTL_CMD_ATTACHED_H

#include "tools/lib/attach/attachment.h"
#include "tools/lib/cli/json.h"

const char *attached_place(const struct attachment *a); /* its device, or else its socket */
void attached_places_json(struct json *j, const struct attachment *a);

#endif
