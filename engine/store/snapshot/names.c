/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Renamed volumes and snapshots.
 *
 * Records and tables keep the name that an object was created with.  A rename sets the label LABEL_NAME,
 * which every query applies.  The new name therefore travels wherever labels do, applies to the volume in
 * its earlier snapshots too, and survives a rollback.
 *
 * A volume can take the name of a deleted one, and an earlier snapshot can hold both.  There the most
 * recent rename keeps the name, and the other volume appears as NAME-XXXXXXXX.
 */
#include "engine/store/snapshot/names.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "engine/base/size.h"
#include "engine/store/labels.h"
#include "engine/store/snapshot/snapshot_state.h"
#include "engine/store/snapshot_catalog.h"
#include "engine/store/state/dormant.h"
#include "engine/store/state/replica_state.h"

/* *ret_rank is 0 if the object has its original name, and greater for later renames. */
static const char *current_name(const struct replica *r, const struct uuid *owner,
				const char *original, uint64_t *ret_rank)
{
	const char *value = replica_label(r, owner, LABEL_NAME);
	const char *name = value != NULL ? strchr(value, ' ') : NULL;
	bool renamed = name != NULL && name_is_valid(name + 1);

	*ret_rank = renamed ? strtoull(value, NULL, 10) + 1 : 0;
	return renamed ? name + 1 : original;
}

const char *snapshot_current_name(const struct snapshot *snap)
{
	if (!snap->r->labels.renamed)
		return snap->name;
	return current_name(snap->r, &snap->uuid, snap->name, &(uint64_t){0});
}

const char *volume_current_name(const struct replica *r, const struct replica_volume *v)
{
	return current_name(r, &v->uuid, v->name, &(uint64_t){0});
}

void volumes_apply_names(const struct replica *r, struct replica_volume *list, uint32_t count)
{
	char name[NAME_BYTES_MAX + 1];
	uint64_t rank[VOLUMES_MAX];

	if (!r->labels.renamed)
		return;
	for (uint32_t i = 0; i < count; i++) {
		memset(name, 0, sizeof(name)); /* names are zero filled in records and frames */
		snprintf(name, sizeof(name), "%s",
			 current_name(r, &list[i].uuid, list[i].name, &rank[i]));
		memcpy(list[i].name, name, sizeof(name));
	}
	for (uint32_t i = 0; i < count; i++) {
		for (uint32_t k = 0; k < count && rank[i] != 0 && !list[i].deleted; k++) {
			if (rank[k] >= rank[i] || strcmp(list[k].name, list[i].name) != 0)
				continue;
			memset(list[k].name, 0, sizeof(list[k].name));
			uuid_qualify_name(&list[k].uuid, list[i].name, list[k].name,
					  sizeof(list[k].name));
		}
	}
}

bool replica_snapshot_name_conflict(const struct replica *r, const struct uuid *snapshot,
				    struct name_conflict *ret)
{
	const struct snapshot *snap = r->labels.renamed ? replica_snap_find(r, snapshot) : NULL;

	for (uint32_t i = 0; snap != NULL && i < snap->volume_count; i++) {
		const struct replica_volume a = snapshot_root(snap, i).volume;

		for (uint32_t k = i + 1; k < snap->volume_count; k++) {
			const struct replica_volume b = snapshot_root(snap, k).volume;

			if (strcmp(volume_current_name(r, &a), volume_current_name(r, &b)) != 0)
				continue;
			snprintf(ret->name, sizeof(ret->name), "%s", volume_current_name(r, &a));
			memcpy(ret->original[0], a.name, sizeof(a.name));
			memcpy(ret->original[1], b.name, sizeof(b.name));
			return true;
		}
	}
	return false;
}

/* Only the last rename of a volume is known, so one that is later than the snapshot may have given up any name. */
bool snapshot_name_has_moved(const struct snapshot *snap, uint32_t slot)
{
	const struct replica *r = snap->r;
	const char *name = "";
	uint64_t rank = 0;

	for (uint32_t i = 0; r->labels.renamed && i < snap->volume_count; i++) {
		const struct replica_volume v = snapshot_root(snap, i).volume;

		if (v.slot == slot)
			name = current_name(r, &v.uuid, "", &rank);
	}
	for (uint32_t i = 0; rank > snap->lsn.v && i < snap->volume_count; i++) {
		const struct replica_volume v = snapshot_root(snap, i).volume;
		uint64_t other_rank;
		const char *other = current_name(r, &v.uuid, v.name, &other_rank);

		if (v.slot != slot && (other_rank > snap->lsn.v || strcmp(other, name) == 0))
			return true;
	}
	return false;
}

void replica_set_name(struct replica *r, const char *name)
{
	replica_activate(r);
	memset(r->name, 0, sizeof(r->name));
	snprintf(r->name, sizeof(r->name), "%s", name);
}
