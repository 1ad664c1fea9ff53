/* SPDX-License-Identifier: Apache-2.0 */
/* Comparing and copying configurations key by key. */
#ifndef TS_CONFIG_CONFIG_DIFF_H
#define TS_CONFIG_CONFIG_DIFF_H

#include "engine/config/config_table.h"

/* A key of a list covers every element, and their number. */
bool config_key_differs(const struct config_row *row, const struct config *a,
			const struct config *b);
void config_key_copy(const struct config_row *row, struct config *to, const struct config *from);

#endif
