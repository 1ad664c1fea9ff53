/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The label table of a checkpoint.
 *
 * Each page holds labels of one group, so a change usually rewrites only that group's pages.  The
 * pages are encoded in one step at the capture, because labels keep changing while they are written.
 */
#include <stdlib.h>

#include "engine/base/err.h"
#include "engine/store/checkpoint/tables.h"
#include "engine/store/state/replica_state.h"
#include "engine/store/state/store_state.h"

static struct disk_labels *page_add(struct label_pages *p)
{
	if (p->count == p->capacity) {
		uint32_t capacity = 2 * p->capacity + 1;
		struct disk_labels *pages = realloc(p->pages, capacity * sizeof(*pages));

		if (pages == NULL)
			return NULL;
		p->pages = pages;
		p->capacity = capacity;
	}
	return memset(&p->pages[p->count++], 0, sizeof(*p->pages));
}

int label_pages_capture(struct store *s, struct label_pages *p)
{
	uint32_t group = 0;

	LIST_FOR_EACH(link, &s->entries) {
		const struct replica *r = container_of(link, struct replica_entry, link)->r;

		for (uint32_t next = 0; next < r->labels.set.count && !r->staging;) {
			struct disk_labels *page = page_add(p);

			if (page == NULL)
				return -ERR_NOMEM;
			page->group = group;
			page->bytes = label_set_encode(&r->labels.set, &next, page->changes,
						       sizeof(page->changes));
		}
		group++;
	}
	s->labels.wanted |= p->count > 0;
	s->labels.changed = false;
	return 0;
}

int label_pages_load(struct label_pages *p, const struct disk_labels *page, uint32_t groups)
{
	struct disk_labels *copy;

	if (page->group >= groups || page->bytes > sizeof(page->changes))
		return -ERR_CORRUPT;
	copy = page_add(p);
	if (copy == NULL)
		return -ERR_NOMEM;
	*copy = *page;
	return 0;
}

int label_pages_attach(const struct label_pages *p, uint32_t group, struct replica *r)
{
	int rc = 0;

	for (uint32_t i = 0; i < p->count && rc == 0; i++)
		if (p->pages[i].group == group)
			rc = label_set_apply(&r->labels.set, p->pages[i].changes,
					     p->pages[i].bytes);
	r->labels.version = ++r->s->labels.version;
	return rc;
}

void label_pages_free(struct label_pages *p)
{
	free(p->pages);
	*p = (struct label_pages){0};
}
