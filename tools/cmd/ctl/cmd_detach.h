/* SPDX-License-Identifier: Apache-2.0 */
/* What `attach` shares with `detach`. */
#ifndef TS_CTL_CMD_DETACH_H
#define TS_CTL_CMD_DETACH_H

#include "tools/lib/attach/attachment.h"

bool is_same_file(const char *a, const char *b);
/* End the helper; false: it did not in time. */
bool end_helper(const char *folder, const struct attachment *a, uint32_t timeout_ms);

#endif
