/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The label table of a checkpoint.
 *
 * Each page holds labels of one group, or none.  A capture frees the pages of the groups whose labels
 * or index have changed, and encodes those groups into the lowest free pages.  Other groups cost nothing.
 */
#include <stdlib.h>

#include "engine/base/err.h"
#include "engine/store/checkpoint/tables.h"
#include "engine/store/state/replica_state.h"
#include "engine/store/state/store_state.h"

#define MEMORY_PER_PAGE (3ull * PAGE_BYTES) /* short labels take more in memory than encoded */
#define PAGE_RELEASED UINT32_MAX /* during a capture: free, but not yet empty on the disk */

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

static bool is_stale(const struct store *s, uint32_t group)
{
	const struct replica_label_state *labels;

	if (group >= s->entry_count)
		return true;
	if (!list_linked(&s->by_index[group]->activity.link))
		return false; /* dormant */
	labels = &s->by_index[group]->r->labels;
	return labels->table_group != group + 1 || labels->table_version != labels->version;
}

/* Take the lowest free page from *page on, which may extend the table. */
static int page_take(struct store_labels *all, uint32_t *page, uint32_t group)
{
	while (*page < all->page_count && all->page_groups[*page] != 0 &&
	       all->page_groups[*page] != PAGE_RELEASED)
		(*page)++;
	if (*page == all->page_count) {
		uint32_t *more = realloc(all->page_groups, (*page + 1) * sizeof(*more));

		if (more == NULL)
			return -ERR_NOMEM;
		all->page_groups = more;
		all->page_count++;
	}
	all->page_groups[*page] = group + 1;
	return 0;
}

static int set_capture(struct replica *r, const struct label_set *set, struct table_capture *c,
		       uint32_t *page)
{
	uint32_t group = r->entry->index;

	for (uint32_t next = 0; next < set->count;) {
		struct disk_labels *d = page_take(&r->s->labels, page, group) < 0
						? NULL
						: table_capture_add(c, *page);

		if (d == NULL)
			return -ERR_NOMEM;
		d->group = group;
		d->bytes = label_set_encode(set, &next, d->changes, sizeof(d->changes));
	}
	return 0;
}

static int group_capture(struct replica *r, struct table_capture *c, uint32_t *page)
{
	struct label_set local = {0};
	int rc = unreadable_to_labels(r, &local);

	if (rc == 0)
		rc = set_capture(r, &r->labels.set, c, page);
	if (rc == 0)
		rc = set_capture(r, &local, c, page);
	label_set_clear(&local);
	if (rc < 0)
		return rc;
	r->labels.table_group = r->entry->index + 1;
	r->labels.table_version = r->labels.version;
	return 0;
}

/* Drop free pages from the end, and empty the others that were released. */
static int released_capture(struct store_labels *all, struct table_capture *c)
{
	uint32_t used = 0;

	for (uint32_t i = all->page_count; i-- > 0;) {
		bool released = all->page_groups[i] == PAGE_RELEASED;

		if (released)
			all->page_groups[i] = 0;
		used += all->page_groups[i] != 0;
		if (used == 0)
			all->page_count = i;
		else if (released && table_capture_add(c, i) == NULL)
			return -ERR_NOMEM;
	}
	all->memory_bytes = used * MEMORY_PER_PAGE;
	return 0;
}

int labels_capture(struct store *s, struct table_capture *c, struct table *t)
{
	struct store_labels *all = &s->labels;
	uint32_t page = 0;
	int rc = 0;

	if (!all->changed && !s->snapshots_changed) /* which also tells that groups have moved */
		return 0;
	for (uint32_t i = 0; i < all->page_count; i++)
		if (all->page_groups[i] != 0 && is_stale(s, all->page_groups[i] - 1))
			all->page_groups[i] = PAGE_RELEASED;
	FOR_EACH_ACTIVE(e, s)
		if (rc == 0 && is_stale(s, e->index) && !e->r->staging)
			rc = group_capture(e->r, c, &page);
	if (rc == 0)
		rc = released_capture(all, c);
	all->changed = false;
	return rc < 0 ? rc : table_capture_assign(c, t, s->space, all->page_count);
}

int label_pages_note(const struct label_pages *p, struct store *s)
{
	s->labels.page_groups = calloc(p->count + 1, sizeof(*s->labels.page_groups));
	if (s->labels.page_groups == NULL)
		return -ERR_NOMEM;
	s->labels.page_count = p->count;
	s->labels.memory_bytes = p->count * MEMORY_PER_PAGE;
	for (uint32_t i = 0; i < p->count; i++)
		s->labels.page_groups[i] = p->pages[i].bytes != 0 ? p->pages[i].group + 1 : 0;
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
		if (r->s->labels.page_groups[i] == group + 1)
			rc = label_set_apply(&r->labels.set, p->pages[i].changes,
					     p->pages[i].bytes);
	unreadable_from_labels(r);
	r->labels.table_version = r->labels.version = ++r->s->labels.version;
	r->labels.renamed = label_set_get(&r->labels.set, NULL, LABEL_RENAMED) != NULL;
	r->labels.table_group = group + 1;
	return rc;
}

void label_pages_free(struct label_pages *p)
{
	free(p->pages);
	*p = (struct label_pages){0};
}
