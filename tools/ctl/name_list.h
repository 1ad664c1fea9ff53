/* SPDX-License-Identifier: Apache-2.0 */
/* Names for a message, separated by commas.  A list that is too long ends with "...". */
#ifndef TS_CTL_NAME_LIST_H
#define TS_CTL_NAME_LIST_H

#include <stdbool.h>
#include <stdio.h>
#include <string.h>

struct name_list {
	size_t count;
	bool full;
	char text[800];
};

static inline void name_list_add(struct name_list *list, const char *name)
{
	size_t used = strlen(list->text);
	bool fits = used + strlen(name) + sizeof(", , ...") <= sizeof(list->text);

	if (!list->full)
		snprintf(list->text + used, sizeof(list->text) - used, "%s%s",
			 used != 0 ? ", " : "", fits ? name : "...");
	list->full |= !fits;
	list->count++;
}

#endif
