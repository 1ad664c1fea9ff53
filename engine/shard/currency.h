/* SPDX-License-Identifier: Apache-2.0 */
/* Whether this site's views of its groups are current enough to act on; see currency.c. */
#ifndef TS_VOLUME_CURRENCY_H
#define TS_VOLUME_CURRENCY_H

#include <stdbool.h>
#include <stdint.h>

#include "engine/base/op.h"

struct conductor;
struct group;
struct uuid;
struct vg_view;
struct volume_info;

struct currency {
	bool established;  /* the groups were examined since the table became current */
	bool floors_dirty; /* a floor was removed in memory only */
	struct completion floors_written;
};

/* The table contains everything that the quorum had decided when this process started. */
bool currency_is_established(const struct conductor *c);
/* It does not yet, but is expected to soon: commands wait. */
bool currency_is_pending(const struct conductor *c);
/* The view that may be acted on, or NULL. */
const struct vg_view *currency_view(const struct conductor *c, const struct uuid *group);
/* The group's view was confirmed since the start, and nothing newer is known to exist. */
bool currency_confirms(const struct group *g);
/* The table has no view of the group: delete the local replica or keep it as an orphan. */
void currency_view_missing(struct group *g);
void currency_forget_floor(struct conductor *c, const struct uuid *group);
void currency_progress(struct conductor *c);
/* Fill in who may open an export of the group. */
void currency_access(const struct group *g, struct volume_info *ret);

#endif
