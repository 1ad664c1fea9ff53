/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A small set of site ids.
 *
 * Ids are permanent and go up to 65535, so they cannot index a bit mask.  The sets that concern one group
 * are small, and are kept as sorted arrays.  All zero is the empty set.
 */
#ifndef TS_BASE_SITE_SET_H
#define TS_BASE_SITE_SET_H

#include <string.h>

#include "engine/base/types.h"

#define SITE_SET_CAPACITY 8u /* part of the format of a view */

struct site_set {
	uint16_t count;
	uint16_t ids[SITE_SET_CAPACITY]; /* ascending */
};

static inline bool site_set_has(const struct site_set *s, uint32_t site)
{
	for (uint32_t i = 0; i < s->count; i++)
		if (s->ids[i] == site)
			return true;
	return false;
}

/* Whether the set contains a site other than this one. */
static inline bool site_set_has_other(const struct site_set *s, uint32_t site)
{
	return s->count > 1 || (s->count == 1 && s->ids[0] != site);
}

/* Returns false, and changes nothing, if the set is full. */
static inline bool site_set_add(struct site_set *s, uint32_t site)
{
	uint32_t at = s->count;

	if (site_set_has(s, site))
		return true;
	if (s->count == SITE_SET_CAPACITY)
		return false;
	for (; at > 0 && s->ids[at - 1] > site; at--)
		s->ids[at] = s->ids[at - 1];
	s->ids[at] = (uint16_t)site;
	s->count++;
	return true;
}

static inline void site_set_remove(struct site_set *s, uint32_t site)
{
	const struct site_set all = *s;

	memset(s, 0, sizeof(*s));
	for (uint32_t i = 0; i < all.count; i++)
		if (all.ids[i] != site)
			s->ids[s->count++] = all.ids[i];
}

/* The set of one site; empty for 0. */
static inline struct site_set site_set_of(uint32_t site)
{
	return (struct site_set){.count = site != 0, .ids = {(uint16_t)site}};
}

#endif
