/* SPDX-License-Identifier: Apache-2.0 */
/* The facts that produce each cause at the site east, for causes_test.c and ../admin/cause_scrapes.c. */
#ifndef TS_TESTS_DIAGNOSIS_CASES_H
#define TS_TESTS_DIAGNOSIS_CASES_H

#include <string.h>

#include "engine/shard/diagnosis/cluster.h"
#include "engine/shard/diagnosis/group.h"

enum { EAST = 1, WEST, WITNESS };

struct group_case {
	enum cause cause;
	enum group_state state;
	struct group_outlook o;
	struct group_peer_status west;
	struct group_status g;
	struct authority_status q;
	bool secondary, no_quorum, no_view, out_of_sync, alone;
};

#define ASYNC(...) GROUP_ASYNC, .west = {.is_async = true, .recovery_site = WEST, __VA_ARGS__}
#define FORGOTTEN(why)                                                \
	GROUP_SUSPENDED,                                              \
	{                                                             \
		.forgotten = true, .unregistered = UNREGISTERED_##why \
	}
#define VOTER(...) .q = {.member_count = 1, .member = {{__VA_ARGS__}}}

static const struct group_case groups[] = {
	{CAUSE_DUPLICATE_SITE, GROUP_IN_SYNC, .o.duplicate = "x"},
	{CAUSE_DUPLICATE_REFUSED, GROUP_BLOCKED, .o.is_duplicate = true},
	{CAUSE_ONLY_STORE_UNAVAILABLE, GROUP_FAILED, .o.store_unavailable = true,
	 .out_of_sync = true},
	{CAUSE_STORE_UNAVAILABLE, GROUP_FAILED, .o.store_unavailable = true},
	{CAUSE_BRANCH_FAILED, GROUP_FAILED, .o.branch_failed = true},
	{CAUSE_DIVERGED, GROUP_FAILED, .o.forked = true},
	{CAUSE_STORE_TIMED_OUT, GROUP_FAILED, .o.store_timed_out = true},
	{CAUSE_STORE_FAILED, GROUP_FAILED},
	{CAUSE_LAST_COPY, GROUP_REMOVED, .o.last_copy = true, .o.unique_data = "x"},
	{CAUSE_UNIQUE_DATA, GROUP_REMOVED, .o.unique_data = "x"},
	{CAUSE_RETIRED, GROUP_REMOVED, .o.retired = "x", .g.relocation = GROUP_RELOCATION_WAITING},
	{CAUSE_SUPERSEDED, GROUP_ASYNC, .o.superseded = true},
	{CAUSE_COPY_ELSEWHERE, GROUP_BLOCKED, .o.all_replaced = true, .o.site_ahead = WEST},
	{CAUSE_ALL_STORES_REPLACED, GROUP_BLOCKED, .o.all_replaced = true},
	{CAUSE_JOURNAL_CORRUPT, GROUP_BLOCKED, .o.journal_corrupt = true},
	{CAUSE_ONLY_STORE_STALE, GROUP_SUSPENDED, .o.store_replaced = true, .g.head.v = 1,
	 .alone = true},
	{CAUSE_STORE_STALE, GROUP_BLOCKED, .o.stale_bytes = 1},
	{CAUSE_PRIMARY_OUTDATED, GROUP_ASYNC, .o.site_ahead = WEST},
	{CAUSE_REPLICA_AHEAD, GROUP_BLOCKED, .o.site_ahead = WEST, .secondary = true},
	{CAUSE_LAST_STORE_STALE, GROUP_BLOCKED, .o.last_replaced = true, .o.store_replaced = true,
	 .g.head.v = 1},
	{CAUSE_LAST_STORE_REPLACED, GROUP_BLOCKED, .o.last_replaced = true},
	{CAUSE_LINK_REJECTED, GROUP_BLOCKED, .west.rejected = true, .secondary = true},
	{CAUSE_PRIMARY_STORE_DOWN, GROUP_BLOCKED, .o.primary_store_down = true, .secondary = true},
	{CAUSE_PEER_STORE_DOWN, GROUP_SUSPENDED, .west.store_down = true},
	{CAUSE_PEER_STORE_DROPPED, GROUP_DEGRADED, .west.store_down = true},
	{CAUSE_PRIMARY_NOT_LISTED, GROUP_BLOCKED, .west.unlisted = true, .secondary = true},
	{CAUSE_MEMBER_STATE_LOST, GROUP_DEGRADED, VOTER(WEST, "west", .needs_replacing = true)},
	{CAUSE_DISK_STALLS, GROUP_IN_SYNC, .g.sickness = {SICKNESS_DISK}},
	{CAUSE_PACKET_LOSS, GROUP_IN_SYNC, .g.sickness = {SICKNESS_NETWORK}},
	{CAUSE_PATH_LOSS, GROUP_IN_SYNC, .g.sickness = {SICKNESS_PATH}},
	{CAUSE_PATH_MTU, GROUP_IN_SYNC, .g.sickness = {SICKNESS_MTU}},
	{CAUSE_PRIMARY_MOVING, GROUP_IN_SYNC, .g.sickness = {SICKNESS_DISK, SICKNESS_SWITCHING}},
	{CAUSE_PRIMARY_STAYS, GROUP_IN_SYNC, .g.sickness = {SICKNESS_DISK, SICKNESS_PLAIN_CLIENT}},
	{CAUSE_LINK_DOWN, GROUP_DEGRADED, VOTER(WEST, "west", .reachable = true, .heard.v = 1)},
	{CAUSE_PEER_TOO_OLD, GROUP_DEGRADED, .west.rejected = true, .west.too_old = true},
	{CAUSE_CHECKING_PROMOTION, GROUP_STARTING, .o.surveying = true},
	{CAUSE_SWITCHING_OVER, GROUP_SUSPENDED, .o.switching_to = WEST, .g.demoted = true},
	{CAUSE_DEMOTED_PRIMARY_LOST, GROUP_SUSPENDED, .o.undrained = true, .g.demoted = true,
	 .secondary = true},
	{CAUSE_DEMOTED_NO_QUORUM, GROUP_SUSPENDED, .g.demoted = true, .no_quorum = true},
	{CAUSE_DEMOTED, GROUP_SUSPENDED, .g.demoted = true},
	{CAUSE_SPLIT_BRAIN_LOST, GROUP_ASYNC, .o.split = SPLIT_LOST, .o.branch = "b"},
	{CAUSE_SPLIT_BRAIN, GROUP_ASYNC, .o.split = SPLIT_WON},
	{CAUSE_NAME_CONFLICT, GROUP_ASYNC, .o.split = SPLIT_NAME},
	{CAUSE_NO_JOURNAL_SPACE, GROUP_STARTING, .o.no_journal_space = true},
	{CAUSE_REPLICA_AWAITS_PURGE, GROUP_DEGRADED, .o.missing_bytes = 1, .o.awaits_purge = true},
	{CAUSE_KEPT_DATA_BLOCKED, GROUP_DEGRADED, .o.missing_bytes = 1, .o.kept_obstacle = "x"},
	{CAUSE_OLD_REPLICA_FILLS, GROUP_DEGRADED, .o.missing_bytes = 1,
	 .o.old_replica_fills = true},
	{CAUSE_REPLICA_NEEDS_SPACE, GROUP_DEGRADED, .o.missing_bytes = 1},
	{CAUSE_WRITES_WAITING, GROUP_IN_SYNC, .o.waiting = {4096, 1, "db"}},
	{CAUSE_WRITES_WAITING_QUOTA, GROUP_IN_SYNC, .o.waiting = {4096, 0, "db"}},
	{CAUSE_STORE_FULL, GROUP_IN_SYNC, .o.full_here = true},
	{CAUSE_REPLICA_STORE_FULL, GROUP_IN_SYNC, .o.full_here = true, .o.dispensable = true},
	{CAUSE_QUOTA_REACHED, GROUP_IN_SYNC, .g.usage.quota_reached = true},
	{CAUSE_DESTAGE_STALLED, GROUP_SINGLE, .g.usage.destage_stall = "x"},
	{CAUSE_MAYBE_DELETED, FORGOTTEN(MAYBE_DELETED)},
	{CAUSE_UNREGISTERED_WAITING, FORGOTTEN(SITE_SILENT)},
	{CAUSE_UNREGISTERED_OUTDATED, FORGOTTEN(OUTDATED)},
	{CAUSE_RECOVERY_NEEDS_CONSENT, FORGOTTEN(NEEDS_CONSENT)},
	{CAUSE_UNREGISTERED_CONFLICT, FORGOTTEN(NAME_CONTESTED)},
	{CAUSE_UNREGISTERED, FORGOTTEN(PENDING)},
	{CAUSE_ORPHAN, GROUP_STARTING, .g.orphan = true, .no_view = true},
	{CAUSE_REMOVED, GROUP_REMOVED},
	{CAUSE_PEER_STORE_REPLACED, GROUP_SUSPENDED, .o.peer_replaced = true,
	 .o.no_watermark = true},
	{CAUSE_PRIMARY_STORE_REPLACED, GROUP_SUSPENDED, .o.store_replaced = true,
	 .west.is_async = true},
	{CAUSE_STORE_RESTORED, GROUP_SUSPENDED, .o.store_replaced = true, .o.primary_silent = true,
	 .g.head.v = 1},
	{CAUSE_STORE_REPLACED, GROUP_SUSPENDED, .o.store_replaced = true},
	{CAUSE_RESTART_UNRECORDED, GROUP_SUSPENDED, .o.awaits_quorum = true, .no_quorum = true},
	{CAUSE_POLICY_NEEDS_PEER, GROUP_SUSPENDED, .g.config.min_isr = 2},
	{CAUSE_POLICY_AND_NO_QUORUM, GROUP_SUSPENDED, .g.config.min_isr = 2, .no_quorum = true},
	{CAUSE_OLD_LEASE, GROUP_SUSPENDED, .o.old_lease = true},
	{CAUSE_LEASE_LOST_BY_ETCD, GROUP_SUSPENDED, .o.no_lease = true, .q.forgot = true},
	{CAUSE_NO_LEASE, GROUP_SUSPENDED, .o.no_lease = true},
	{CAUSE_NO_WATERMARK, GROUP_SUSPENDED, .o.no_watermark = true, .o.awaits_peer = true},
	{CAUSE_PEER_WAIT, GROUP_SUSPENDED, .o.awaits_peer = true},
	{CAUSE_MEMBER_ISOLATED, GROUP_SUSPENDED, .o.isolated = true},
	{CAUSE_MEMORY_LOST, GROUP_SUSPENDED, .o.awaits_peer = true,
	 .g.config.ack = VG_ACK_RECEIVED},
	{CAUSE_SUSPENDED_BY_ETCD, GROUP_SUSPENDED, .o.lost_by_etcd = true},
	{CAUSE_NO_QUORUM, GROUP_SUSPENDED, .no_quorum = true},
	{CAUSE_SUSPENDED_HERE, GROUP_SUSPENDED, .g.sickness = {SICKNESS_DISK, SICKNESS_OBSERVING}},
	{CAUSE_SUSPENDED, GROUP_SUSPENDED},
	{CAUSE_PRIMARY_UNREACHABLE, GROUP_BLOCKED, .secondary = true},
	{CAUSE_NEWER_COPY, GROUP_BLOCKED, .o.best_copy = WEST, .secondary = true},
	{CAUSE_STATE_UNKNOWN, GROUP_STARTING, .no_view = true},
	{CAUSE_STARTING_ALONE, GROUP_STARTING, .q.told = true, .secondary = true},
	{CAUSE_ROLE_UNCONFIRMED, GROUP_STARTING, .no_quorum = true},
	{CAUSE_STARTING, GROUP_STARTING},
	{CAUSE_PRIMARY_SILENT, GROUP_IN_SYNC, .o.primary_silent = true, .secondary = true},
	{CAUSE_RESYNC_FAILING, GROUP_RESYNCING, .o.copy_fails = true},
	{CAUSE_REJOIN_UNRECORDED, GROUP_RESYNCING, .o.awaits_quorum = true},
	{CAUSE_COPYING_SNAPSHOTS, GROUP_RESYNCING, .o.copies_snapshots = WEST},
	{CAUSE_CATCH_UP_TOO_SLOW, GROUP_RESYNCING, .o.cannot_catch_up = true},
	{CAUSE_PEER_SLOW, GROUP_IN_SYNC, .o.peer_slow = true},
	{CAUSE_SLOW_PEER_DROPPED, GROUP_DEGRADED, .o.peer_slow = true, .out_of_sync = true},
	{CAUSE_RESYNCING, GROUP_RESYNCING},
	{CAUSE_PEER_DOWN, GROUP_DEGRADED},
	{CAUSE_RESYNC_PENDING, GROUP_DEGRADED, .west.connected = true},
	{CAUSE_THROTTLED, GROUP_RESYNCING, .o.throttled = true},
	{CAUSE_SERVING_ALONE, GROUP_DEGRADED, .o.exempt = true},
	{CAUSE_ETCD_READ_ONLY, GROUP_IN_SYNC, .o.no_takeover = true, .q.foreign = true,
	 .q.read_only = true, .q.notice = "x"},
	{CAUSE_LOST_BY_ETCD, GROUP_IN_SYNC, .o.no_takeover = true, .o.lost_by_etcd = true,
	 .q.foreign = true},
	{CAUSE_ETCD_UNREACHABLE, GROUP_IN_SYNC, .o.no_takeover = true, .q.foreign = true},
	{CAUSE_NO_AUTOMATIC_FAILOVER, GROUP_IN_SYNC, .o.no_takeover = true,
	 VOTER(WITNESS, "witness")},
	{CAUSE_VOTER_CANNOT_WRITE, GROUP_IN_SYNC, .o.no_takeover = true, .q.member_count = 1,
	 .q.member = {{WITNESS, "witness", .reachable = true, .disk_fault = DISK_FAULT_STALLED}}},
	{CAUSE_SNAPSHOTS_MISSING, GROUP_IN_SYNC, .o.lacks_snapshots = WEST},
	{CAUSE_RELOCATION_BLOCKED, GROUP_IN_SYNC, .g.relocation = GROUP_RELOCATION_BLOCKED,
	 .g.relocation_text = "x"},
	{CAUSE_RELOCATING, GROUP_IN_SYNC, .g.relocation = GROUP_RELOCATION_COPYING,
	 .g.relocation_text = "x"},
	{CAUSE_CLIENT_DISPLACED, GROUP_IN_SYNC, .o.locked_out_volume = "db",
	 .o.locked_out_client = "10.0.0.7"},
	{CAUSE_HOLDER_SILENT, GROUP_IN_SYNC, .o.silent_holder = "x"},
	{CAUSE_SERVICE_DOWN, GROUP_IN_SYNC, .o.service_down = {"db", "x"}},
	{CAUSE_SERVICE_FAILING, GROUP_IN_SYNC, .o.service_failing = {"db", "x"}},
	{CAUSE_SERVICE_UNFIT, GROUP_IN_SYNC, .o.service_unfit = {"db", "x"}},
	{CAUSE_SERVICE_OVERDUE, GROUP_IN_SYNC, .o.service_overdue = {"db"}},
	{CAUSE_SERVICE_MAINTENANCE, GROUP_IN_SYNC, .o.service_maintenance = {"db"}},
	{CAUSE_SERVICE_NO_STANDBY, GROUP_IN_SYNC, .o.service_alone = {"db"}},
	{CAUSE_SERVICE_STOPPED, GROUP_IN_SYNC, .o.service_stopped = {"db"}},
	{CAUSE_FIXED_HELPER, GROUP_IN_SYNC, .o.fixed_helper = "x"},
	{CAUSE_CLIENT_EXCLUDED, GROUP_IN_SYNC, .o.excluded_client = "x"},
	{CAUSE_SINGLE_COPY, GROUP_SINGLE, .o.single_copy = true},
	{CAUSE_SECOND_COPY_MISSING, GROUP_DEGRADED, .o.awaited_peer = 2},
	{CAUSE_SAME_ZONE, GROUP_IN_SYNC, .o.same_zone = "one"},
	{CAUSE_SOURCE_IDLE, ASYNC(.fault = ASYNC_SOURCE_IDLE), .secondary = true},
	{CAUSE_SOURCE_UNREACHABLE, ASYNC(.fault = ASYNC_SOURCE_UNREACHABLE), .secondary = true},
	{CAUSE_SOURCE_NOT_SENDING, ASYNC(.fault = ASYNC_NOT_SENDING), .secondary = true},
	{CAUSE_SHIPPING_BLOCKED, ASYNC(.ship_limit = "x")},
	{CAUSE_PAUSED, ASYNC(.fault = ASYNC_PAUSED)},
	{CAUSE_REPLICA_UNREACHABLE, ASYNC(.fault = ASYNC_UNREACHABLE)},
	{CAUSE_REPLICA_FULL, ASYNC(.fault = ASYNC_FULL)},
	{CAUSE_ROUNDS_BLOCKED, ASYNC(.rounds.obstacle = "there is no space")},
	{CAUSE_TRANSFER_STALLED, ASYNC(.transfer.stalled = true)},
	{CAUSE_LINK_TOO_SLOW, ASYNC(.transfer.needed_bytes_s = 1 << 20)},
	{CAUSE_REPLICA_INCOMPLETE, ASYNC(.fault = ASYNC_INCOMPLETE)},
	{CAUSE_BANDWIDTH_LIMITED, ASYNC(.rpo_missed = true, .limit_holds = true)},
	{CAUSE_SITE_BANDWIDTH_LIMITED, ASYNC(.rpo_missed = true, .site_limit = 1 << 20)},
	{CAUSE_RPO_MISSED, ASYNC(.rpo_missed = true)},
	{CAUSE_RPO_AT_RISK, ASYNC(.rpo_at_risk = true)},
	{CAUSE_MAP_CORRUPT, GROUP_IN_SYNC, .o.map_corrupt = true},
	{CAUSE_DATA_LOST_AT_PRIMARY, GROUP_IN_SYNC, .o.map_corrupt = true, .o.repair_obstacle = "x",
	 .o.repair_target = WEST},
	{CAUSE_DATA_LOST_NO_SPACE, GROUP_IN_SYNC, .o.map_corrupt = true, .o.repair_obstacle = "x",
	 .o.repair_lacks_space = true},
	{CAUSE_DATA_LOST, GROUP_IN_SYNC, .o.map_corrupt = true, .o.repair_obstacle = "restore it"},
	{CAUSE_SNAPSHOT_CORRUPT, GROUP_IN_SYNC, .o.corrupt_snapshot = "s"},
	{CAUSE_BRANCH_KEPT, GROUP_IN_SYNC, .o.branch = "b"},
	{CAUSE_BRANCH_AT_PEER, GROUP_IN_SYNC, .o.branch_site = WEST},
	{CAUSE_INCONSISTENT, GROUP_IN_SYNC, .g.integrity.inconsistent = true},
	{CAUSE_REPLICAS_DIFFER, GROUP_IN_SYNC, .g.integrity.replicas_differ = true},
	{CAUSE_UNREADABLE_BLOCKS, GROUP_IN_SYNC, .g.integrity.range_count = 1},
};

static const struct {
	enum cause cause;
	struct remote_group_facts facts;
} remote_groups[] = {
	{CAUSE_ALL_SITES_FENCED,
	 {.loss = &(const struct loss_facts){.awaits_recovery = true, .fenced = "a"}}},
	{CAUSE_SITE_FENCED,
	 {.loss = &(const struct loss_facts){.awaits_recovery = true,
					     .fenced = "a",
					     .running = "b"}}},
	{CAUSE_NOT_RESUMED,
	 {.loss = &(const struct loss_facts){.awaits_recovery = true, .running = "b"}}},
	{CAUSE_ONLY_FORMER_COPY,
	 {.loss = &(const struct loss_facts){.holder = "a", .running = "b"}}},
	{CAUSE_NO_IN_SYNC_COPY, {.loss = &(const struct loss_facts){.running = "b"}}},
	{CAUSE_SEARCHING_COPIES, {.loss = &(const struct loss_facts){.searching = true}}},
	{CAUSE_FORMER_SITE_DOWN, {.loss = &(const struct loss_facts){.former = "a"}}},
	{CAUSE_ALL_SITES_DOWN, {.loss = &(const struct loss_facts){0}}},
	{CAUSE_NO_PRIMARY,
	 {.primary_down = true, .reported = &(const struct group_health){.serves = true}}},
	{CAUSE_AWAITING_PEER, {.peer_down = true}},
	{CAUSE_COPY_MISSING, {.lacks_copy = true}},
	{CAUSE_REPORTED, {.reported = &(const struct group_health){false, 9, "later", "x"}}},
};

/* The daemon names these where it meets them, so they have no facts. */
static const enum cause named_by_daemon[] = {
	CAUSE_RESTART_AT_RISK,	       CAUSE_CONFIG_REJECTED,	    CAUSE_CONFIG_PENDING,
	CAUSE_NETWORK_ADDRESS_MISSING, CAUSE_NETWORK_NOT_LISTENING, CAUSE_PROTECTION_STOPPED,
	CAUSE_STORE_LIMITED,	       CAUSE_WEBHOOK_FAILING,	    CAUSE_ACCESS_OPEN,
	CAUSE_SETTINGS_FAILING,	       CAUSE_ACCESS_LOCAL_ONLY,	    CAUSE_CRL_FOREIGN,
	CAUSE_ACCESS_CLOSED,	       CAUSE_ACCESS_DIFFERS,	    CAUSE_MEMORY_OVER_LIMIT,
	CAUSE_CLIENT_CERTIFICATE,      CAUSE_STORE_DELETED};

/* Fills in `g` and `q` from the other members. */
static inline void complete_group_case(struct group_case *c)
{
	memcpy(c->g.name, "pg", 3);
	c->q.has_quorum = !c->no_quorum;
	c->g.state = c->state;
	c->g.outlook = c->o;
	c->g.role = c->secondary ? GROUP_ROLE_SECONDARY : GROUP_ROLE_PRIMARY;
	if (!c->no_view)
		c->g.primary = c->secondary ? WEST : EAST;
	c->g.in_sync = (struct site_set){c->out_of_sync ? 1 : 2, {EAST, WEST}};
	c->west.site = WEST;
	if (!c->alone)
		c->g.peers[c->g.peer_count++] = c->west;
}

static inline struct remote_group_facts complete_remote_case(size_t index)
{
	struct remote_group_facts facts = remote_groups[index].facts;

	facts.self = facts.name = facts.primary = facts.peer = "x";
	facts.config = &groups[0].g.config;
	return facts;
}

#endif
