/* SPDX-License-Identifier: Apache-2.0 */
/* Copies the figures of a store into plain data, which can leave the store's thread and be added up. */
#include "engine/shard/ops/store_report.h"

#include "engine/shard/state/shard.h"
#include "engine/shard/volume/room_warning.h"
#include "engine/store/admission.h"
#include "engine/store/snapshot.h"
#include "engine/store/store.h"

static struct site_set too_old_peers(const struct conductor *c)
{
	struct repl_peer_status link;
	struct site_set set = {0};

	for (uint32_t i = 0; c->repl != NULL && i < c->peer_count; i++)
		if (repl_peer_status(c->repl, c->peers[i].site, &link) == 0 && link.too_old)
			site_set_add(&set, c->peers[i].site);
	return set;
}

void store_report_read(const struct conductor *c, const struct store *store,
		       struct store_report *ret)
{
	enum snapshot_limit limit = store_snapshot_limit(store, 0, 1, SNAPSHOT_BY_USER);
	struct store_growth growth;
	struct store_status st;
	struct store_usage u;

	store_status(store, &st);
	store_usage(store, &u);
	store_growth(store, &growth);
	*ret = (struct store_report){
		.uuid = st.uuid,
		.incarnation = st.incarnation,
		.failed = st.failed,
		.full = room_warns_of_full(c),
		.disk_is_sick = conductor_disk_is_sick(c),
		.stalled_replicas = st.stalled_replicas,
		.room_level = room_warning_level(c),
		.room = conductor_room_word(c),
		.bytes = st.bytes,
		.reclaimable_bytes = conductor_reclaimable_bytes(c),
		.used_bytes = st.used_bytes,
		.duplicate_bytes = st.duplicate_bytes,
		.map_miss_percent = st.map_miss_percent,
		.journal_bytes = st.journal_bytes,
		.journal_used_bytes = st.journal_used_bytes,
		.index_entries = st.index_entries,
		.snapshot_volumes = store_snapshot_volumes(store),
		.snapshot_volumes_max = SNAPSHOT_VOLUMES_MAX,
		.snapshot_limit = limit != SNAPSHOT_LIMIT_NONE ? snapshot_limit_text(limit) : NULL,
		.usage = {u.live_bytes, u.snapshot_bytes, u.journal_bytes, u.metadata_bytes,
			  u.reserved_bytes, u.writable_bytes, u.provisioned_bytes,
			  u.provision_limit_bytes},
		.too_old = too_old_peers(c),
	};
	conductor_scrub_status(c, &ret->scrub);
	if (growth.busy && growth.to > growth.from) {
		ret->grow_done_bytes = growth.written;
		ret->grow_total_bytes = growth.to - growth.from;
	}
}

void store_report_add(struct store_report *total, const struct store_report *r)
{
	if (total->bytes == 0) {
		*total = *r;
		return;
	}
	if (r->full || (!total->full && r->room_level > total->room_level)) {
		total->room = r->room;
		total->room_level = r->room_level;
	}
	if (r->scrub.last_success_s < total->scrub.last_success_s)
		total->scrub.last_success_s = r->scrub.last_success_s;
	for (uint32_t i = 0; i < r->too_old.count; i++)
		site_set_add(&total->too_old, r->too_old.ids[i]);
	total->failed |= r->failed;
	total->full |= r->full;
	total->disk_is_sick |= r->disk_is_sick;
	total->stalled_replicas += r->stalled_replicas;
	total->bytes += r->bytes;
	total->reclaimable_bytes += r->reclaimable_bytes;
	total->used_bytes += r->used_bytes;
	total->duplicate_bytes += r->duplicate_bytes;
	if (r->map_miss_percent > total->map_miss_percent)
		total->map_miss_percent = r->map_miss_percent;
	total->journal_bytes += r->journal_bytes;
	total->journal_used_bytes += r->journal_used_bytes;
	total->index_entries += r->index_entries;
	total->snapshot_volumes += r->snapshot_volumes;
	total->snapshot_volumes_max += r->snapshot_volumes_max;
	if (r->snapshot_limit != NULL)
		total->snapshot_limit = r->snapshot_limit;
	total->grow_done_bytes += r->grow_done_bytes;
	total->grow_total_bytes += r->grow_total_bytes;
	total->scrub.done_bytes += r->scrub.done_bytes;
	total->scrub.total_bytes += r->scrub.total_bytes;
	if (r->scrub.audit_percent != 0 && (total->scrub.audit_percent == 0 ||
					    r->scrub.audit_percent < total->scrub.audit_percent))
		total->scrub.audit_percent = r->scrub.audit_percent;
	total->scrub.audit_keeps_space |= r->scrub.audit_keeps_space;
	total->scrub.repairs += r->scrub.repairs;
	total->scrub.repair_bytes += r->scrub.repair_bytes;
	if (r->scrub.repair_obstacle[0] != '\0')
		memcpy(total->scrub.repair_obstacle, r->scrub.repair_obstacle,
		       sizeof(r->scrub.repair_obstacle));
	total->usage.live += r->usage.live;
	total->usage.snapshots += r->usage.snapshots;
	total->usage.journal += r->usage.journal;
	total->usage.metadata += r->usage.metadata;
	total->usage.reserved += r->usage.reserved;
	total->usage.writable += r->usage.writable;
	total->usage.provisioned += r->usage.provisioned;
	total->usage.limit += r->usage.limit;
}
