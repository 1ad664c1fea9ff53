/* SPDX-License-Identifier: Apache-2.0 */
/* A region is a stack of items, each with the function that releases it. */
#include "tools/lib/common/util.h"

struct region_item {
	void *item;
	void (*release)(void *item);
};

void *region_own(struct region *r, void *item, void (*release)(void *item))
{
	if (item != NULL)
		*APPEND(r->items, r->height) = (struct region_item){item, release};
	return item;
}

void *region_allocate(struct region *r, size_t bytes)
{
	void *memory = allocate(bytes);

	region_own(r, memory, free);
	return memory;
}

char *region_vformat(struct region *r, const char *fmt, va_list ap)
{
	va_list copy;
	size_t bytes;
	char *text;

	va_copy(copy, ap);
	bytes = (size_t)vsnprintf(NULL, 0, fmt, copy) + 1;
	va_end(copy);
	text = region_allocate(r, bytes);
	vsnprintf(text, bytes, fmt, ap);
	return text;
}

char *region_format(struct region *r, const char *fmt, ...)
{
	va_list ap;
	char *text;

	va_start(ap, fmt);
	text = region_vformat(r, fmt, ap);
	va_end(ap);
	return text;
}

void region_release(struct region *r, size_t height)
{
	while (r->height > height) {
		r->height--;
		r->items[r->height].release(r->items[r->height].item);
	}
	if (height == 0) {
		free(r->items);
		r->items = NULL;
	}
}
