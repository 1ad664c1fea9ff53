/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The changed pages of a table, as of one capture.
 *
 * Snapshots and labels go on changing while a checkpoint is written, so their pages are encoded in one
 * step and kept until then.  Only pages that may have changed are encoded, and only those that did are
 * written.
 */
#include "engine/store/checkpoint/table_capture.h"

#include <stdlib.h>

#include "engine/base/crc.h"

struct captured_page {
	uint32_t number;
	uint8_t *image;
};

void *table_capture_add(struct table_capture *c, uint32_t page)
{
	uint8_t *image;

	if (c->count == c->capacity) {
		uint32_t capacity = 2 * c->capacity + 16;
		struct captured_page *more = realloc(c->pages, capacity * sizeof(*more));

		if (more == NULL)
			return NULL;
		c->pages = more;
		c->capacity = capacity;
	}
	image = calloc(1, PAGE_BYTES);
	if (image != NULL)
		c->pages[c->count++] = (struct captured_page){page, image};
	return image;
}

static int page_compare(const void *a, const void *b)
{
	uint32_t x = ((const struct captured_page *)a)->number;
	uint32_t y = ((const struct captured_page *)b)->number;

	return (x > y) - (x < y);
}

int table_capture_assign(struct table_capture *c, struct table *t, struct space *sp, uint32_t pages)
{
	int rc = table_resize(t, sp, pages);

	if (c->count > 0)
		qsort(c->pages, c->count, sizeof(*c->pages), page_compare);
	for (uint32_t i = 0; i < c->count && c->pages[i].number < pages && rc == 0; i++) {
		struct table_page *p = &t->pages[0][c->pages[i].number];
		uint64_t content = crc64(0, c->pages[i].image + PAGE_HEADER_BYTES,
					 PAGE_BYTES - PAGE_HEADER_BYTES);

		if (p->ref.address == DISK_NONE || p->content != content)
			rc = table_freshen(t, sp, c->pages[i].number);
		p->content = content;
	}
	return rc;
}

const void *table_capture_page(const struct table_capture *c, uint32_t page)
{
	const struct captured_page key = {.number = page};
	const struct captured_page *found =
		bsearch(&key, c->pages, c->count, sizeof(key), page_compare);

	assert(found != NULL);
	return found->image;
}

void table_capture_free(struct table_capture *c)
{
	for (uint32_t i = 0; i < c->count; i++)
		free(c->pages[i].image);
	free(c->pages);
	*c = (struct table_capture){0};
}
