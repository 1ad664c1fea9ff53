/* SPDX-License-Identifier: Apache-2.0 */
/* The facts that produce each cause, and the rules that hold for all combinations of them.  This site is east. */
#include <check.h>
#include <stdio.h>
#include <string.h>

#include "engine/diagnosis/cluster.h"
#include "engine/diagnosis/group.h"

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
#define MEMBER(...) .q = {.member_count = 1, .member = {{__VA_ARGS__}}}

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
	{CAUSE_PRIMARY_NOT_LISTED, GROUP_BLOCKED, .west.unlisted = true, .secondary = true},
	{CAUSE_MEMBER_STATE_LOST, GROUP_DEGRADED, MEMBER(WEST, "west", .needs_replacing = true)},
	{CAUSE_DISK_STALLS, GROUP_IN_SYNC, .g.sickness = {SICKNESS_DISK}},
	{CAUSE_PACKET_LOSS, GROUP_IN_SYNC, .g.sickness = {SICKNESS_NETWORK}},
	{CAUSE_PATH_LOSS, GROUP_IN_SYNC, .g.sickness = {SICKNESS_PATH}},
	{CAUSE_PATH_MTU, GROUP_IN_SYNC, .g.sickness = {SICKNESS_MTU}},
	{CAUSE_PRIMARY_MOVING, GROUP_IN_SYNC, .g.sickness = {SICKNESS_DISK, SICKNESS_SWITCHING}},
	{CAUSE_PRIMARY_STAYS, GROUP_IN_SYNC, .g.sickness = {SICKNESS_DISK, SICKNESS_PLAIN_CLIENT}},
	{CAUSE_LINK_DOWN, GROUP_DEGRADED, MEMBER(WEST, "west", .reachable = true, .heard.v = 1)},
	{CAUSE_PEER_TOO_OLD, GROUP_DEGRADED, .west.too_old = true},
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
	{CAUSE_REPLICA_NEEDS_SPACE, GROUP_DEGRADED, .o.missing_bytes = 1},
	{CAUSE_STORE_FULL, GROUP_SUSPENDED, .o.held = true},
	{CAUSE_REPLICA_STORE_FULL, GROUP_IN_SYNC, .o.full_here = true, .o.dispensable = true},
	{CAUSE_QUOTA_REACHED, GROUP_SUSPENDED, .o.held = true, .g.usage.quota_reached = true},
	{CAUSE_DESTAGE_STALLED, GROUP_SINGLE, .g.usage.destage_stall = "x"},
	{CAUSE_MAYBE_DELETED, FORGOTTEN(MAYBE_DELETED)},
	{CAUSE_UNREGISTERED_OUTDATED, FORGOTTEN(OUTDATED)},
	{CAUSE_RECOVERY_NEEDS_CONSENT, FORGOTTEN(NEEDS_CONSENT)},
	{CAUSE_UNREGISTERED_CONFLICT, FORGOTTEN(NAME_CONTESTED)},
	{CAUSE_UNREGISTERED_WAITING, FORGOTTEN(SITE_OLDER)},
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
	 MEMBER(WITNESS, "witness")},
	{CAUSE_VOTER_CANNOT_WRITE, GROUP_IN_SYNC, .o.no_takeover = true, .q.member_count = 1,
	 .q.member = {{WITNESS, "witness", .reachable = true, .disk_fault = DISK_FAULT_STALLED}}},
	{CAUSE_SNAPSHOTS_MISSING, GROUP_IN_SYNC, .o.lacks_snapshots = WEST},
	{CAUSE_RELOCATION_BLOCKED, GROUP_IN_SYNC, .g.relocation = GROUP_RELOCATION_BLOCKED,
	 .g.relocation_text = "x"},
	{CAUSE_RELOCATING, GROUP_IN_SYNC, .g.relocation = GROUP_RELOCATION_COPYING,
	 .g.relocation_text = "x"},
	{CAUSE_HOLDER_SILENT, GROUP_IN_SYNC, .o.silent_holder = "x"},
	{CAUSE_FIXED_HELPER, GROUP_IN_SYNC, .o.fixed_helper = "x"},
	{CAUSE_CLIENT_EXCLUDED, GROUP_IN_SYNC, .o.excluded_client = "x"},
	{CAUSE_SAME_ZONE, GROUP_IN_SYNC, .o.same_zone = "one"},
	{CAUSE_SOURCE_IDLE, ASYNC(.fault = ASYNC_SOURCE_IDLE), .secondary = true},
	{CAUSE_SOURCE_UNREACHABLE, ASYNC(.fault = ASYNC_SOURCE_UNREACHABLE), .secondary = true},
	{CAUSE_SOURCE_NOT_SENDING, ASYNC(.fault = ASYNC_NOT_SENDING), .secondary = true},
	{CAUSE_SHIPPING_BLOCKED, ASYNC(.ship_limit = "x")},
	{CAUSE_PAUSED, ASYNC(.fault = ASYNC_PAUSED)},
	{CAUSE_REPLICA_UNREACHABLE, ASYNC(.fault = ASYNC_UNREACHABLE)},
	{CAUSE_REPLICA_FULL, ASYNC(.fault = ASYNC_FULL)},
	{CAUSE_REPLICA_INCOMPLETE, ASYNC(.fault = ASYNC_INCOMPLETE)},
	{CAUSE_BANDWIDTH_LIMITED, ASYNC(.rpo_missed = true, .limit_holds = true)},
	{CAUSE_RPO_MISSED, ASYNC(.rpo_missed = true)},
	{CAUSE_RPO_AT_RISK, ASYNC(.rpo_at_risk = true)},
	{CAUSE_MAP_CORRUPT, GROUP_IN_SYNC, .o.map_corrupt = true},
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
	CAUSE_RESTART_AT_RISK,	     CAUSE_CONFIG_REJECTED,    CAUSE_CONFIG_PENDING,
	CAUSE_NETWORK_NOT_LISTENING, CAUSE_PROTECTION_STOPPED, CAUSE_STORE_LIMITED,
	CAUSE_WEBHOOK_FAILING,	     CAUSE_ACCESS_OPEN,	       CAUSE_SETTINGS_FAILING,
	CAUSE_CRL_FOREIGN,	     CAUSE_ACCESS_CLOSED,      CAUSE_ACCESS_DIFFERS,
	CAUSE_MEMORY_OVER_LIMIT,     CAUSE_CLIENT_CERTIFICATE, CAUSE_STORE_DELETED};

static struct diagnosis result;
static bool produced[CAUSE_COUNT];

static const char *site_name(const void *sites, uint32_t id)
{
	return id == EAST ? "east" : "west";
}

static void diagnose(struct group_case c)
{
	const struct group_facts facts = {&c.g, &c.q, !c.no_quorum, "east", site_name};
	char next[FINDING_TEXT_BYTES];

	memcpy(c.g.name, "pg", 3);
	c.q.has_quorum = !c.no_quorum;
	c.g.state = c.state;
	c.g.outlook = c.o;
	c.g.role = c.secondary ? GROUP_ROLE_SECONDARY : GROUP_ROLE_PRIMARY;
	if (!c.no_view)
		c.g.primary = c.secondary ? WEST : EAST;
	c.g.in_sync = (struct site_set){c.out_of_sync ? 1 : 2, {EAST, WEST}};
	c.west.site = WEST;
	if (!c.alone)
		c.g.peers[c.g.peer_count++] = c.west;
	diagnose_group(&facts, &result);
	diagnosis_forecast(&facts, &result, next);
	ck_assert_str_ne(next, "");
}

/* A placeholder without a value leaves a space too many. */
static bool is_complete(const char *text)
{
	return text[0] > ' ' && strstr(text, "  ") == NULL && strstr(text, " ,") == NULL &&
	       text[strlen(text) - 1] != ' ';
}

static void expect(enum cause cause)
{
	const struct finding *f = result.findings;

	while (f < result.findings + result.count && f->cause != cause)
		f++;
	ck_assert_msg(f < result.findings + result.count, "%s is not found",
		      cause_info(cause)->name);
	ck_assert_msg(is_complete(f->text) && is_complete(f->advice), "%s; %s", f->text, f->advice);
	ck_assert_msg(strstr(f->advice, "--on '") == NULL &&
			      strstr(f->last_resort, "--on '") == NULL,
		      "%s names no site", f->name);
	produced[cause] = true;
}

static void expect_at_remote_site(Adm__SiteState__Code state, Adm__ServiceMode__Code mode,
				  enum cause cause)
{
	diagnose_remote_site(
		&(Adm__ClusterSite){.name = (char *)"west", .state_code = state, .mode_code = mode},
		&result);
	ck_assert_uint_eq(result.count, 1);
	expect(cause);
}

static void expect_of_task(const char *kind, Adm__TaskState__Code state, enum cause cause)
{
	Adm__ProtectTask task = ADM__PROTECT_TASK__INIT, *tasks = &task;

	task.kind = task.policy = (char *)kind;
	task.state_code = state;
	diagnosis_init(&result);
	diagnose_tasks(&(Adm__Group){.name = (char *)"pg",
				     .primary = (char *)"east",
				     .n_tasks = 1,
				     .tasks = &tasks},
		       &result);
	expect(cause);
}

static void produce_site_causes(void)
{
	char x[] = "x";
	Adm__Member *member = &(Adm__Member){.name = x};
	Adm__StoreMoveState *move = &(Adm__StoreMoveState){.group = x, .blocked = true};
	Adm__Quorum quorum = {.state = x, .notice = x, .n_members = 1, .members = &member};
	Adm__Store store = {.path = x, .problem = x, .room = (char *)"low", .size = 1};
	Adm__StatusReply status = {.site = x,
				   .quorum = &quorum,
				   .store = &store,
				   .certificate_end_ns = 2,
				   .n_store_moves = 1,
				   .store_moves = &move};

	diagnosis_init(&result);
	diagnose_site(&status, (struct wall_ns){1}, &result);
	diagnose_event_loops(status.site, 100 * MS_NS, 0, &result);
	ck_assert_uint_eq(result.count, 7);
	diagnose_event_loops(status.site, 1200 * MS_NS, 60, &result);
	expect(CAUSE_CPU_STARVED);
	expect(CAUSE_EVENT_LOOP_BLOCKED);
	expect(CAUSE_QUORUM_LOST);
	expect(CAUSE_QUORUM_NOTICE);
	expect(CAUSE_QUORUM_MEMBER_DOWN);
	expect(CAUSE_STORE_OUT_OF_SERVICE);
	expect(CAUSE_STORE_LOW);
	expect(CAUSE_STORE_MOVE_BLOCKED);
	expect(CAUSE_CERTIFICATE_EXPIRING);
	quorum.state_code = ADM__QUORUM_STATE__CODE__FAILED;
	diagnose_site(&status, (struct wall_ns){2}, &result);
	expect(CAUSE_QUORUM_FAILED);
	expect(CAUSE_CERTIFICATE_EXPIRED);
	quorum.authority = x;
	quorum.n_members = 2;
	quorum.members = (Adm__Member *[]){member, member};
	diagnosis_init(&result);
	diagnose_site(&status, (struct wall_ns){2}, &result);
	expect(CAUSE_QUORUM_TWO_VOTERS);
	member->disk_fault = member->restart_fault = quorum.weak_zone = x;
	diagnosis_init(&result);
	diagnose_site(&status, (struct wall_ns){2}, &result);
	expect(CAUSE_QUORUM_DISK_FAULT);
	expect(CAUSE_MEMBER_RESTART_AT_RISK);
	expect(CAUSE_QUORUM_WEAK_ZONE);
	expect_at_remote_site(ADM__SITE_STATE__CODE__DOWN, ADM__SERVICE_MODE__CODE__NORMAL,
			      CAUSE_SITE_DOWN);
	expect_at_remote_site(ADM__SITE_STATE__CODE__NO_SPACE, ADM__SERVICE_MODE__CODE__NORMAL,
			      CAUSE_SITE_FULL);
	expect_at_remote_site(ADM__SITE_STATE__CODE__OLDER_VERSION, ADM__SERVICE_MODE__CODE__NORMAL,
			      CAUSE_SITE_OLDER);
	expect_at_remote_site(ADM__SITE_STATE__CODE__DOWN, ADM__SERVICE_MODE__CODE__MAINTENANCE,
			      CAUSE_SITE_MAINTENANCE);
	expect_of_task("backup", ADM__TASK_STATE__CODE__FAILING, CAUSE_PROTECTION_FAILING);
	expect_of_task("backup", ADM__TASK_STATE__CODE__OVERDUE, CAUSE_PROTECTION_OVERDUE);
	expect_of_task("backup", ADM__TASK_STATE__CODE__PAUSED, CAUSE_PROTECTION_PAUSED);
	expect_of_task("standby", ADM__TASK_STATE__CODE__FAILING, CAUSE_STANDBY_FAILING);
	expect_of_task("standby", ADM__TASK_STATE__CODE__OVERDUE, CAUSE_STANDBY_STALE);
	expect_of_task("ownership", ADM__TASK_STATE__CODE__FAILING, CAUSE_OWNERSHIP_UNKNOWN);
}

static void expect_with_lost_state(Adm__QuorumState__Code state, enum cause cause)
{
	Adm__Member self = ADM__MEMBER__INIT, empty = ADM__MEMBER__INIT;
	Adm__StatusReply status = ADM__STATUS_REPLY__INIT;
	Adm__Quorum quorum = ADM__QUORUM__INIT;

	self.reachable = empty.state_lost = true;
	status.site = self.name = (char *)"east";
	empty.name = (char *)"west";
	quorum.state = (char *)"lost";
	quorum.state_code = state;
	quorum.n_members = 3;
	quorum.members = (Adm__Member *[]){&self, &empty, &empty};
	status.quorum = &quorum;
	diagnosis_init(&result);
	diagnose_site(&status, (struct wall_ns){1}, &result);
	expect(cause);
}

START_TEST(every_cause_has_facts_that_produce_it)
{
	for (size_t i = 0; i < ARRAY_COUNT(groups); i++) {
		diagnose(groups[i]);
		expect(groups[i].cause);
	}
	for (size_t i = 0; i < ARRAY_COUNT(remote_groups); i++) {
		struct remote_group_facts facts = remote_groups[i].facts;

		facts.self = facts.name = facts.primary = facts.peer = "x";
		facts.config = &groups[0].g.config;
		ck_assert(diagnose_remote_group(&facts, &result) == facts.lacks_copy);
		expect(remote_groups[i].cause);
	}
	produce_site_causes();
	for (size_t i = 0; i < ARRAY_COUNT(named_by_daemon); i++) {
		diagnosis_init(&result);
		diagnosis_add(&result, &(struct cause_subject){.self = "east"},
			      &(struct cause_arguments){named_by_daemon[i]});
		expect(named_by_daemon[i]);
	}
	expect_with_lost_state(ADM__QUORUM_STATE__CODE__OK, CAUSE_QUORUM_MEMBER_EMPTY);
	expect_with_lost_state(ADM__QUORUM_STATE__CODE__LOST, CAUSE_QUORUM_STATE_LOST);
	expect_with_lost_state(ADM__QUORUM_STATE__CODE__FORMING, CAUSE_QUORUM_OWN_STATE_LOST);
	for (enum cause cause = 0; cause < CAUSE_COUNT; cause++) {
		ck_assert_msg(produced[cause], "nothing produces %s", cause_info(cause)->name);
		ck_assert_uint_lt(strlen(cause_info(cause)->name), CAUSE_NAME_BYTES);
		for (enum cause other = 0; other < cause; other++)
			if (strcmp(cause_info(cause)->name, cause_info(other)->name) == 0)
				ck_assert_str_eq(cause_info(cause)->text, cause_info(other)->text);
	}
}
END_TEST

START_TEST(no_facts_make_an_unhealthy_state_look_healthy)
{
	bool stopped = _i == GROUP_SUSPENDED || _i == GROUP_BLOCKED || _i == GROUP_FAILED;
	bool healthy = _i == GROUP_IN_SYNC || _i == GROUP_ASYNC || _i == GROUP_SINGLE;

	diagnose((struct group_case){.state = (enum group_state)_i});
	ck_assert_uint_eq(result.count, !healthy);
	for (size_t i = 0; i < ARRAY_COUNT(groups) * ARRAY_COUNT(groups) && !healthy; i++) {
		struct group_case c = groups[i / ARRAY_COUNT(groups)];

		c.o = groups[i % ARRAY_COUNT(groups)].o;
		c.state = (enum group_state)_i;
		diagnose(c);
		ck_assert_int_ge(diagnosis_severity(&result),
				 stopped ? SEVERITY_ERROR : SEVERITY_NOTICE);
	}
}
END_TEST

START_TEST(a_site_that_rejects_us_is_not_to_be_failed_over)
{
	diagnose((struct group_case){
		.state = GROUP_BLOCKED, .west.rejected = true, .secondary = true});
	ck_assert_uint_eq(result.count, 2);
	ck_assert_str_eq(result.findings[1].advice, result.findings[0].advice);
	ck_assert_ptr_null(strstr(result.findings[1].advice, "failover"));
	ck_assert_uint_eq(diagnosis_reason_code(&result, GROUP_BLOCKED),
			  ADM__REASON__CODE__PRIMARY_UNREACHABLE);
}
END_TEST

START_TEST(no_advice_promotes_this_site_while_another_has_a_better_copy)
{
	uint32_t promotions = 0;

	for (size_t i = 0; i < ARRAY_COUNT(groups); i++) {
		struct group_case c = groups[i];

		c.o.best_copy = WEST;
		c.o.best_is_distant = true;
		diagnose(c);
		for (uint32_t k = 0; k < result.count; k++) {
			const struct finding *f = &result.findings[k];
			const char *first = strstr(f->advice, "failover pg --to ");

			/* The first offers a choice of histories; the others concern a primary that serves. */
			if (first == NULL || f->cause == CAUSE_PRIMARY_OUTDATED ||
			    f->cause == CAUSE_LOST_BY_ETCD)
				continue;
			ck_assert_msg(
				strstr(first, "failover pg --to west --without-quorum --on west") ==
					first,
				"%s: %s", f->name, f->advice);
			promotions++;
		}
	}
	ck_assert_uint_ge(promotions, 20);
}
END_TEST

static void check_commands(const char *text, bool may_give_up_data)
{
	static const char *const destructive[] = {
		"group delete", "volume delete", "snapshot delete", "rollback",
		"--force",	"--accept-loss", "--in-place"};
	char command[FINDING_TEXT_BYTES];

	while (text != NULL && (text = strstr(text, "'twinshore ")) != NULL) {
		text++;
		snprintf(command, sizeof(command), "%.*s", (int)strcspn(text, "'"), text);
		ck_assert_msg(strstr(command, " --on ") != NULL ||
				      strstr(command, " --cluster") != NULL ||
				      strstr(command, " pki ") != NULL,
			      "'%s' needs --on", command);
		for (size_t i = 0; i < ARRAY_COUNT(destructive) && !may_give_up_data; i++)
			ck_assert_msg(strstr(command, destructive[i]) == NULL,
				      "'%s' belongs in .last_resort", command);
	}
}

START_TEST(advice_names_its_site_and_keeps_data)
{
	for (enum cause cause = 0; cause < CAUSE_COUNT; cause++) {
		check_commands(cause_info(cause)->text, false);
		check_commands(cause_info(cause)->advice, false);
		check_commands(cause_info(cause)->with_peer, false);
		check_commands(cause_info(cause)->last_resort, true);
	}
}
END_TEST

int main(void)
{
	Suite *s = suite_create("diagnosis");
	TCase *t = tcase_create("causes");
	SRunner *r = srunner_create(s);
	int failed;

	tcase_set_timeout(t, 60);
	tcase_add_test(t, every_cause_has_facts_that_produce_it);
	tcase_add_loop_test(t, no_facts_make_an_unhealthy_state_look_healthy, GROUP_STARTING,
			    GROUP_REMOVED + 1);
	tcase_add_test(t, a_site_that_rejects_us_is_not_to_be_failed_over);
	tcase_add_test(t, no_advice_promotes_this_site_while_another_has_a_better_copy);
	tcase_add_test(t, advice_names_its_site_and_keeps_data);
	suite_add_tcase(s, t);
	srunner_run_all(r, CK_NORMAL);
	failed = srunner_ntests_failed(r);
	srunner_free(r);
	return failed == 0 ? 0 : 1;
}
