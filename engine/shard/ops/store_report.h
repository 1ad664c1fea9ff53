/* SPDX-License-Identifier: Apache-2.0 */
/* The figures of a store, or the total of several, for status and metrics. */
#ifndef TS_OPS_STORE_REPORT_H
#define TS_OPS_STORE_REPORT_H

#include "engine/shard/ops/command.h"

struct store_report {
	struct uuid uuid;
	uint64_t incarnation;
	bool failed, full, disk_is_sick;
	uint32_t stalled_replicas; /* that cannot be destaged */
	uint32_t room_level;	   /* 0: normal, 1: low, 2: almost full */
	const char *room;	   /* as conductor_room_word */
	uint64_t bytes, used_bytes, journal_bytes, journal_used_bytes, index_entries;
	struct {
		uint64_t live, snapshots, journal, metadata, reserved, writable, provisioned, limit;
	} usage;
	uint64_t reclaimable_bytes, duplicate_bytes;
	uint32_t map_miss_percent;
	uint64_t snapshot_volumes, snapshot_volumes_max;
	const char *snapshot_limit; /* why no snapshot can be created, or NULL */
	uint64_t grow_done_bytes, grow_total_bytes;
	struct scrub_status scrub;
	struct site_set too_old; /* the first peers that are refused for their release */
};

void store_report_read(const struct conductor *c, const struct store *store,
		       struct store_report *ret);
/* A total starts zeroed.  It has the identity of its first store and the state of the worst. */
void store_report_add(struct store_report *total, const struct store_report *r);

#endif
