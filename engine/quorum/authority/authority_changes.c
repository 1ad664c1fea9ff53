/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Following the changes of an authority's views.
 *
 * A group's view comes from the quorum's table or from the site's own file, so a cursor has a
 * position in the change log of each.  All views appear at once when both have been loaded.
 */
#include "engine/base/change_log.h"
#include "engine/quorum/authority/authority_state.h"

bool authority_changes_overran(const struct authority *a, struct authority_cursor *cursor)
{
	bool overran = change_log_overran(fsm_changes(a->fsm), &cursor->base);

	if (a->own != NULL && change_log_overran(fsm_changes(a->own->fsm), &cursor->own))
		overran = true;
	if (cursor->loaded != authority_is_loaded(a))
		overran = true;
	cursor->loaded = authority_is_loaded(a);
	return overran;
}

bool authority_next_change(const struct authority *a, struct authority_cursor *cursor,
			   struct uuid *ret_group)
{
	return change_log_next(fsm_changes(a->fsm), &cursor->base, ret_group) ||
	       (a->own != NULL &&
		change_log_next(fsm_changes(a->own->fsm), &cursor->own, ret_group));
}
