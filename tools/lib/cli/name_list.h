/* SPDX-License-Identifier: Apache-2.0 */
/* Names for a message, separated by commas.  A list that is too long ends with "...". */
#ifndef TS_CTL_NAME_LIST_H
#define TS_CTL_NAME_LIST_H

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

static inline bool name_list_has(const struct name_list *list, const char *name)
{
	for (const char *at = list->text; *at != '\0'; at += strspn(at, ", ")) {
		size_t bytes = strcspn(at, ",");

		if (bytes == strlen(name) && strncmp(at, name, bytes) == 0)
			return true;
		at += bytes;
	}
	return false;
}

#endif
