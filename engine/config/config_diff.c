/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Comparing and copying configurations key by key.
 *
 * The rows of config.tbl locate each value in struct config.  Values are compared after their defaults have
 * been filled in, so writing out a default is not a change.
 */
#include "engine/config/config_diff.h"

#include <string.h>

static uint32_t count_of(const struct config_list *list, const struct config *c)
{
	uint32_t count = 1;

	if (list != NULL)
		memcpy(&count, (const char *)c + list->count_offset, sizeof(count));
	return count;
}

bool config_key_differs(const struct config_row *row, const struct config *a,
			const struct config *b)
{
	const struct config_list *list = config_list_of(row, a->kind);

	if ((row->who & a->kind) == 0)
		return false;
	if (count_of(list, a) != count_of(list, b))
		return true;
	for (uint32_t i = 0; i < count_of(list, a); i++) {
		size_t at = row->offset + (list != NULL ? i * list->stride : 0);
		const char *x = (const char *)a + at, *y = (const char *)b + at;

		if ((row->type <= CONFIG_TYPE_TEXT ? strcmp(x, y) : memcmp(x, y, row->bytes)) != 0)
			return true;
	}
	return false;
}

void config_key_copy(const struct config_row *row, struct config *to, const struct config *from)
{
	const struct config_list *list = config_list_of(row, to->kind);

	for (uint32_t i = 0; i < count_of(list, from); i++) {
		size_t at = row->offset + (list != NULL ? i * list->stride : 0);

		memcpy((char *)to + at, (const char *)from + at, row->bytes);
	}
	if (list != NULL)
		memcpy((char *)to + list->count_offset, (const char *)from + list->count_offset,
		       sizeof(uint32_t));
}
