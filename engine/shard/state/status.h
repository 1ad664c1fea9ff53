/* SPDX-License-Identifier: Apache-2.0 */
/* The status of groups and volumes as plain data.  Each module fills in its own part. */
#ifndef TS_STATE_STATUS_H
#define TS_STATE_STATUS_H

#include "engine/base/types.h"
#include "engine/base/uuid.h"
#include "engine/quorum/fsm/view.h"
#include "engine/shard/state/limit.h"
#include "engine/shard/state/sickness.h"
#include "proto/volume_options.h"
#include "proto/writer_label.h"

#define REQUEST_TEXT_BYTES 512u
#define KEPT_OBSTACLE_BYTES 288u

enum group_role { GROUP_ROLE_NONE, GROUP_ROLE_PRIMARY, GROUP_ROLE_SECONDARY };
enum group_state { /* words of the command line: group_state_word */
		   GROUP_STARTING,
		   GROUP_SINGLE,
		   GROUP_IN_SYNC,
		   GROUP_DEGRADED,
		   GROUP_RESYNCING,
		   GROUP_SUSPENDED,
		   GROUP_FAILED,
		   GROUP_BLOCKED,
		   GROUP_ASYNC,
		   GROUP_REMOVED,
};

#define FACT_TEXT_BYTES 256u

/* Why an asynchronous link carries no data. */
enum async_fault {
	ASYNC_OK,
	ASYNC_FULL,
	ASYNC_PAUSED, /* these three are seen by the primary */
	ASYNC_UNREACHABLE,
	ASYNC_INCOMPLETE,
	ASYNC_SOURCE_IDLE, /* and these by the replica */
	ASYNC_SOURCE_UNREACHABLE,
	ASYNC_NOT_SENDING,
};

enum split_kind { SPLIT_NONE, SPLIT_LOST, SPLIT_WON, SPLIT_NAME };

/* Why a group that the quorum has forgotten is not registered again. */
enum unregistered {
	UNREGISTERED_PENDING,
	UNREGISTERED_NO_REPLICA,
	UNREGISTERED_SITE_SILENT,
	UNREGISTERED_SITE_UNLISTED,
	UNREGISTERED_STORE_CLOSED,
	UNREGISTERED_OUTDATED,
	UNREGISTERED_MAYBE_DELETED,
	UNREGISTERED_NAME_CONTESTED,
	UNREGISTERED_NEEDS_CONSENT,
};

/* What the primary is sending to a replica, apart from a stream that keeps up. */
struct transfer_status {
	const char *kind; /* journal | compare | full | delta | snapshot; NULL: nothing */
	uint64_t done_bytes, left_bytes;
	double left_seconds;	 /* 0: unknown, or it does not gain on the writers */
	uint64_t link_bytes_s;	 /* after compression; 0: unknown */
	uint64_t needed_bytes_s; /* 0 unless the link is too slow */
	bool stalled, restarts;
};

struct group_peer_status {
	uint32_t site;
	bool is_async;
	const char *
		state; /* streaming | catching-up | resyncing | joining | connecting | down | paused */
	bool durable_known;
	bool connected;
	bool is_distant, unlisted; /* outside the quorum; not in this site's configuration */
	bool too_old;		   /* it is rejected for its release */
	bool rejected;		   /* it runs, but one end has refused the handshake */
	char link_error[128];	   /* why it is not connected */
	enum async_fault fault;
	bool rpo_missed, rpo_at_risk;
	const char *ship_limit; /* static text: why no snapshot can be made for it; or NULL */
	bool lag_unknown;	/* lag_bytes is only a lower bound */
	uint32_t
		recovery_site; /* the asynchronous end of this link; 0: no recovery point is reported */
	struct wall_ns recovery_time; /* it has every write acknowledged until then; 0: unknown */
	bool store_down; /* the site is connected, but this group's store is absent or has failed */
	bool has_branch;
	double recovery_age_seconds;
	struct lsn durable;
	uint64_t lag_bytes;    /* as last known, also while it is away */
	double lag_seconds;    /* age of the oldest write that it lacks */
	struct wall_ns newest; /* the newest write that it has; 0: not known */
	uint64_t resync_bytes_left;
	double resync_eta_seconds;
	struct transfer_status transfer;
	uint32_t ship_every_s;	 /* at either end of a link in snapshot mode; otherwise 0 */
	uint64_t site_limit;	 /* replication.bandwidth, while it applies to this link */
	const char *resync_rung; /* journal | compare | full | delta; "" when none is under way */
	uint64_t hold_down_ms;	 /* until it may be added again */
	uint64_t
		missing_bytes; /* of room in its store, without which it cannot follow; 0: none is */
	uint64_t ack_p99_ns;   /* of its acknowledgements, in the last seconds; 0: not known */
	uint64_t
		limit; /* bytes per second that may go there, 0: as many as can; at these minutes of the day */
	uint16_t limit_from_min, limit_to_min; /* equal: always */
	bool limit_holds;		       /* now */
	struct {
		bool active;
		const char *obstacle; /* static text: why it lags without rounds; or NULL */
		uint64_t completed;
		uint32_t lacking_snapshots;
		char newest_lacking[NAME_BYTES_MAX + 1];
	} rounds;
	bool ships; /* it gets snapshots; said by the primary: */
	char shipped[NAME_BYTES_MAX +
		     1];	     /* the newest that is complete there; "": not known, or none */
	struct wall_ns shipped_time; /* when it was taken */
	double shipped_age_seconds;
	struct wall_ns ship_next;     /* when the next will be; 0: as soon as it is there */
	const char *rpo_word;	      /* ok | late | missed; "" when nothing is promised */
	struct wall_ns last_verified; /* to hold the same, by this boot; 0: not yet */
};

/* The first service of a group to which something applies. */
struct service_fact {
	char name[NAME_BYTES_MAX + 1], detail[FACT_TEXT_BYTES];
};

#define WAITING_NAMES_MAX 3u

/* The client writes of a group that wait for space. */
struct waiting_writes {
	uint64_t bytes;
	uint32_t full_site; /* 0: they wait at the quota */
	char volumes[WAITING_NAMES_MAX * (NAME_BYTES_MAX + 2) + 16];
};

/* The facts for engine/shard/diagnosis.  Times count from now.  A site of 0, NULL and "" mean none. */
struct group_outlook {
	uint64_t suspended_ms; /* this primary serves nobody for so long; 0: it serves */
	uint64_t close_ms;     /* until its clients are disconnected; 0: they are */
	uint64_t drop_ms;      /* until it may go on without the silent peer; 0: it may */
	uint64_t claim_ms;     /* until this secondary may take over; 0: it may */
	uint64_t
		peer_wait_ms; /* until this restarted site stops waiting for its peer; 0: no wait */
	uint64_t grace_ms;    /* from the loss of a primary to a takeover, at least */
	uint32_t site_ahead;  /* a replica that has writes which this primary lacks; 0: none */
	uint32_t best_copy;   /* a site that should be promoted rather than this one (R21) */
	bool best_is_distant;
	bool undrained;	      /* demoted, and this replica may lack writes */
	bool no_quorum_role;  /* the primary decides without a quorum */
	bool primary_silent;  /* this secondary has no connection to it */
	bool never_heard;     /* ... and had none since it started */
	bool waits_memory;    /* J12: for the other member's answer, however long */
	bool no_watermark;    /* ... because a reboot has erased the journal watermark */
	bool forked;	      /* J7 */
	bool journal_corrupt; /* damage.c */
	bool outsider;	      /* the group has no copy at this site any more */
	bool last_copy;	      /* ... and no in-sync site is available */
	bool forgotten;	      /* by a quorum that was formed anew (forgotten.c) */
	bool store_replaced;  /* the group counts on another store at this site */
	bool peer_replaced;   /* this rebooted site waits for a peer whose store was replaced */
	bool last_replaced;   /* the store of the only in-sync site was replaced */
	bool all_replaced;    /* the stores of all sites were replaced */
	bool superseded;      /* its primary has lost it, and has reused its name */
	bool lost_by_etcd;    /* etcd has an older record of the group, or none */
	bool primary_store_down; /* the primary's site is connected, but not through this group's store */
	bool awaits_quorum;    /* the peer is back, but only the quorum can restore the pair */
	bool no_takeover;      /* in sync, and no quorum would be left without the primary */
	bool single_copy;      /* it could have two, and nobody has chosen one */
	uint32_t awaited_peer; /* the likely site of a second copy that has yet to be added */
	/* This site's copy. */
	bool store_unavailable; /* then no other fact is known, except for: */
	char store_error[FACT_TEXT_BYTES];
	bool store_timed_out;
	char fixed_helper
		[FACT_TEXT_BYTES]; /* a client that would not find the group after a move */
	char excluded_client[FACT_TEXT_BYTES]; /* one that the allow list would now refuse */
	char locked_out_volume[NAME_BYTES_MAX +
			       1]; /* the first whose displaced client has come back */
	char locked_out_client[FACT_TEXT_BYTES];
	char silent_holder[FACT_TEXT_BYTES]; /* the first that has been silent for a minute */
	struct service_fact service_down, service_failing, service_alone, service_stopped;
	struct service_fact service_unfit, service_maintenance, service_overdue;
	bool branch_failed, beyond_hole, map_corrupt;
	const char *repair_obstacle;	     /* of map_corrupt; NULL: none */
	uint32_t repair_target;		     /* a switchover to this site would remove it */
	bool repair_lacks_space;	     /* it is that a second copy does not fit here */
	char plain_clients[FACT_TEXT_BYTES]; /* that would not follow that switchover */
	char corrupt_snapshot[NAME_BYTES_MAX + 1];
	uint64_t stale_bytes; /* committed writes that the store lacks */
	const char *retired;  /* static text: why a replica that was replaced is kept */
	char unique_data[FACT_TEXT_BYTES]; /* what only this former replica has */
	char duplicate[FACT_TEXT_BYTES];   /* two processes that run with one identity */
	bool is_duplicate;		   /* this process is the copy */
	/* The role. */
	bool view_stale, surveying, ahead_is_distant;
	bool awaits_peer; /* after a restart */
	bool isolated;	  /* T7 */
	bool old_lease,
		no_lease; /* the quorum's: the old primary still has one; this one has none */
	bool exempt;	  /* from --on-peer-loss stop */
	uint32_t switching_to;
	enum unregistered unregistered; /* if `forgotten` */
	uint32_t unregistered_site;
	enum split_kind split;
	uint32_t rival;
	char branch[NAME_BYTES_MAX + 1]; /* that awaits inspection here */
	uint32_t branch_site;		 /* another site that has such a branch */
	bool branch_of_split;
	/* Space. */
	bool full_here, no_journal_space;
	uint32_t audit_percent; /* of an audit that keeps deleted data here; 0: none does */
	struct waiting_writes waiting;
	bool dispensable;			 /* writes can continue without this replica */
	bool awaits_purge;			 /* kept data can free what `absent` lacks */
	bool old_replica_fills;			 /* the group's data alone would fit there */
	char kept_obstacle[KEPT_OBSTACLE_BYTES]; /* names kept data that cannot be purged, or "" */
	/* The pair. */
	uint32_t absent;			/* the site that is out of sync, or else the peer */
	uint64_t missing_bytes;			/* in its store */
	const char *resync_method, *resync_why; /* static texts */
	bool peer_catches_up, copy_fails, peer_slow, cannot_catch_up, throttled;
	uint64_t remote_p99_ns, local_p99_ns;
	double applied_mib_s, written_mib_s;
	uint32_t copies_snapshots,
		lacks_snapshots;		 /* a site that is copying them, or has stopped */
	char same_zone[SITE_NAME_BYTES_MAX + 1]; /* that has both copies */
};

struct group_usage {
	uint64_t live_bytes, journal_bytes, reserved_bytes, provisioned_bytes, writable_bytes;
	uint64_t quota_bytes; /* 0: none */
	uint64_t snapshot_bytes;
	bool snapshots_known, snapshots_pending;
	bool quota_reached, store_full, peer_full;
	const char *destage_stall; /* static text: the cause and the remedy; NULL: none */
};

/* What the primary is doing about the sites of a group. */
enum group_relocation {
	GROUP_RELOCATION_NONE,
	GROUP_RELOCATION_WAITING, /* it will proceed without a command */
	GROUP_RELOCATION_COPYING,
	GROUP_RELOCATION_BLOCKED,
};

#define DIFFERENCE_SNAPSHOT "replicas-differ"
#define STATUS_UNREADABLE_MAX 16u

struct unreadable_status {
	char volume[NAME_BYTES_MAX + 1], snapshot[NAME_BYTES_MAX + 1]; /* "": the live volume */
	uint64_t offset, bytes;
};

/* What is known about the content at this site (engine/shard/ops/integrity.c). */
struct group_integrity {
	bool inconsistent;	 /* it has LABEL_INCONSISTENT */
	bool replicas_differ;	 /* it has DIFFERENCE_SNAPSHOT */
	const char *deep_verify; /* "pending", "running" or NULL */
	uint64_t verify_done_bytes, verify_total_bytes;
	uint64_t unreadable_bytes;
	uint32_t range_count;
	struct unreadable_status ranges[STATUS_UNREADABLE_MAX];
};

struct group_status {
	char name[NAME_BYTES_MAX + 1];
	struct uuid uuid;
	enum group_role role;
	enum group_state state;
	char reason[REQUEST_TEXT_BYTES];    /* from engine/shard/diagnosis; "" when healthy */
	char guarantee[REQUEST_TEXT_BYTES]; /* what is acknowledged survives, in a sentence */
	uint32_t primary;		    /* site id; 0 unknown */
	uint64_t epoch, cfg;
	struct site_set in_sync, ack_sites;
	struct lsn head, commit, stable, fold; /* stable: durable wherever it has to be */
	struct vg_config config;
	bool deleted;	       /* it is kept for undelete, and left out of listings */
	bool has_keep_deleted; /* otherwise the cluster's setting applies */
	uint32_t keep_deleted_s;
	uint64_t content_generation;
	const char *checksum; /* of new writes */
	struct group_peer_status peers[SITES_MAX];
	uint32_t peer_count;
	uint32_t volume_count, snapshot_count;
	struct group_usage usage;
	enum group_limit limited_by;
	struct group_sickness sickness;
	uint64_t resync_done_bytes, resync_total_bytes; /* at a secondary */
	uint64_t failover_ns;	/* duration of the last takeover by this site; 0: unknown or none */
	uint64_t state_age_ms;	/* secondary: how old what it knows of the primary is */
	uint64_t history_kept;	/* bytes of journal kept to go back in; 0: none is wanted */
	bool history_short;	/* there is no room for all that is wanted */
	bool history_reachable; /* a snapshot can be made of a moment from these on: */
	struct lsn history_lsn;
	struct wall_ns history_time;
	bool taken; /* without the quorum: its primary decides alone until it is given back */
	bool demoted, split_brain;
	bool orphan;		    /* in the store, unknown to the authority: never served */
	struct wall_ns newest_time; /* newest record here */
	struct group_outlook outlook;
	struct group_integrity integrity;
	enum group_relocation relocation;
	char relocation_text[REQUEST_TEXT_BYTES]; /* from engine/shard/plan; "": nothing to say */
	const char *mode; /* of this site: sync, async or snapshot; NULL: not a site of the group */
};

/* The most severe finding of a primary, for other sites. */
struct group_health {
	bool serves;
	uint8_t severity; /* enum severity of engine/shard/diagnosis */
	char cause[32], text[REQUEST_TEXT_BYTES];
	struct oldest_replica {	 /* of the asynchronous ones */
		uint32_t site;	 /* 0: there is none */
		uint64_t age_ms; /* of its recovery point; UINT64_MAX: unknown */
	} oldest;
};

struct volume_status {
	char name[NAME_BYTES_MAX + 1];
	struct uuid uuid;
	uint64_t bytes, used_bytes;
	uint32_t block_bytes;
	uint32_t clients;
	struct volume_options options;
	char waiting[WAITING_TEXT_BYTES]; /* why its writes wait for space, or "" */
	char writer[144],
		displaced
			[WRITER_LIST_BYTES]; /* the client that has the claim; plain ones that have lost it */
};
enum io_op {
	IO_OP_READ,
	IO_OP_WRITE,
	IO_OP_FLUSH,
	IO_OP_TRIM,
	IO_OP_COUNT
}; /* TRIM: zeroes, too */
enum io_stage {
	IO_STAGE_TOTAL,	  /* submission to answer */
	IO_STAGE_JOURNAL, /* submission to durable here; writes and trims */
	IO_STAGE_REMOTE,  /* submission to the peer's acknowledgement */
	IO_STAGE_NETWORK, /* the part of that which is the round trip of the link */
	IO_STAGE_COUNT,
};

#endif
