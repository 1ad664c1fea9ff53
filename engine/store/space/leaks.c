/* SPDX-License-Identifier: Apache-2.0 */
/* A list of leaked references.  The offline check fills it, and the next open drops them. */
#include <stdlib.h>
#include <string.h>

#include "engine/base/err.h"
#include "engine/store/space/leaks.h"
#include "engine/store/space/space_audit.h"
#include "engine/store/space/space_tables.h"

#define LEAKS_STEP 1024u

int leaks_add(struct leaks *l, const struct leak *leak)
{
	if (l->count == l->max) {
		size_t max = l->max + l->max / 2 + LEAKS_STEP;
		struct leak *more = realloc(l->at, max * sizeof(*more));

		if (more == NULL)
			return -ERR_NOMEM;
		l->at = more;
		l->max = max;
	}
	l->at[l->count++] = *leak;
	return 0;
}

void leaks_fini(struct leaks *l)
{
	free(l->at);
	memset(l, 0, sizeof(*l));
}

int leaks_drop(const struct leaks *l, struct space *sp)
{
	for (size_t i = 0; i < l->count; i++)
		if (space_refs(sp, l->at[i].at) != l->at[i].counted)
			return -ERR_CORRUPT;
	for (size_t i = 0; i < l->count; i++)
		for (uint64_t b = 0; b < l->at[i].blocks; b++)
			space_lower_refs(sp, l->at[i].at + b * BLOCK_BYTES, l->at[i].reached);
	space_set_overflow_pages(sp, l->overflow_pages);
	return 0;
}
