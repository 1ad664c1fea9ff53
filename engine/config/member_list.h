/* SPDX-License-Identifier: Apache-2.0 */
/* The quorum's present members, for code that cannot ask it; see member_list.c. */
#ifndef TS_CONFIG_MEMBER_LIST_H
#define TS_CONFIG_MEMBER_LIST_H

#include "engine/config/config.h"

struct member_list {
	uint32_t count;
	struct config_place members[CONFIG_MEMBERS_MAX];
};

/* The saved list, or `quorum.members` if there is none. */
void member_list_load(const struct config *c, struct member_list *ret);
MUST_CHECK int member_list_save(const struct config *c,
				const struct member_list *list); /* -ERR_IO */

#endif
