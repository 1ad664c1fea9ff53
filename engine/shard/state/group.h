/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The state of one group that the modules of a shard share: its view, role and records in flight.
 */
#ifndef TS_STATE_GROUP_H
#define TS_STATE_GROUP_H

#include "engine/base/hist.h"
#include "engine/sched/policy/catchup.h"
#include "engine/sched/policy/commit_delay.h"
#include "engine/sched/policy/slow.h"
#include "engine/port/clock.h"
#include "engine/quorum/authority/authority.h"
#include "engine/quorum/rules/move.h"
#include "engine/quorum/rules/rules.h"
#include "engine/repl/repl.h"
#include "engine/shard/state/lag.h"
#include "engine/shard/state/peer_table.h"
#include "engine/shard/state/shard.h"
#include "engine/shard/state/write_schedule.h"
#include "engine/store/labels.h"

#define FLIGHTS_MAX 64u /* records of one group between append and commit */

/* A record between append and commit, with the operations it answers. */
struct flight {
	struct record *record;
	struct list ios; /* struct volume_io.link */
	struct lsn end;
	struct mono_ns at; /* sealed, then: appended and offered to the peer */
	uint32_t blocks;   /* of payload */
	bool timed[IO_STAGE_COUNT];
	bool timed_at[VG_PEERS_MAX];
	struct mono_ns durable_at; /* here; 0: not yet */
	bool orphan; /* its operations were given up when clients had waited too long */
	bool has_piece;	     /* of a split write that a later record completes */
	bool queued_at_peer; /* it was sent behind a queue, or was large itself */
	uint8_t class, unadmitted; /* of its struct write_turn */
	struct list_link link;
};

/* A site that this one, as primary, sends the group to. */
struct group_source {
	uint32_t site;		    /* 0: free */
	struct repl_source *source; /* never NULL while site is not 0 */
	bool at_commit;		    /* J11 */
};

/* What a site was last known to have, while this one is primary. */
struct group_mark {
	uint32_t site;
	struct lsn durable;
};

/* How long records take here and at a peer (slow_peer.c). */
struct group_slow {
	uint64_t begin;
	uint64_t observed, since; /* on a clock that advances by slow_observed_ns() per window */
	uint64_t local_p99_ns, remote_p99_ns; /* of the last one */
	bool told;
};

enum group_open_phase { OPEN_NOT, OPEN_REPLICA, OPEN_COMMIT, OPEN_RECORD, OPEN_DONE };

/* What the step of a group waits for (group.c). */
struct group_waits {
	struct store_floor floor_asked;
	struct completion floor_done, replica_done, close_done;
	struct mono_ns retry_at; /* after a refusal of the store */
	struct mono_ns rules_at; /* when the rules last ran */
	struct timer timer;
	bool floor_busy, replica_busy, close_busy;
};

/* How the group is known to the quorum. */
struct group_registration {
	bool view_seen; /* the authority knew it in this boot */
	bool dropped;	/* the authority has deleted it: replica goes, then this struct */
	bool departed;	/* with dropped: it is on another store now, and the replica here stays */
	struct list_link dropped_link; /* of conductor.dropped */
	struct mono_ns born;
	bool currency_member; /* a confirmed view named this site in this boot */
	uint64_t primary_cfg; /* of the first view that its primary sent in this boot; 0: none */
};

/* The time during which a primary cannot serve (group.c). */
struct group_suspension {
	struct mono_ns suspended_since; /* 0: not */
	bool suspension_counted;	/* somebody waits */
	bool told_shut;			/* that suspend_max is over */
};

/* Flow control (engine/shard/group/flow.c).  All zero is the initial state. */
struct flow {
	struct catchup catchup;
	/* The interval being measured. */
	enum catchup_peer peer;
	struct mono_ns began;
	struct lsn received;
	uint64_t written_bytes; /* group_meter.written_bytes when it began */
	/* As of the group's current step. */
	bool rejoining; /* clients are slowed so that it catches up */
	uint64_t floor_bytes_s;	 /* but not below this rate */
	bool rejoin_paused;	 /* it is taking no records at the moment */
	struct repl_progress progress;
	uint32_t peer_delay_us; /* per record, requested by a peer that writes wait for */
	struct mono_ns peer_full_at;
};

/* What the write path measures and enforces for a primary (fanout.c). */
struct group_meter {
	struct group_mark marks[SITES_MAX];
	struct lag lag;
	struct hist acks[VG_PEERS_MAX][2]; /* of the current window of slow_peer.c: here, there */
	struct slow_wait waits[VG_PEERS_MAX];
	uint64_t written_bytes; /* in this epoch */
	uint64_t payload_bytes; /* the same without the headers of records */
};

/* Replication from this site (group_repl.c). */
struct group_sending {
	struct group_source sources[GROUP_SOURCES_MAX]; /* as primary */
	bool away_kept;			/* away.c */
	struct site_set paused;				/* by an operator */
	struct repl_source *fetch_source;		/* J4: somebody fetches our tail */
};

/* Replication to this site (group_repl.c). */
struct group_following {
	struct repl_follower *follower;
	bool follower_fetches;
	uint32_t follower_site;
	struct mono_ns base_missing; /* since when the follower has no use for a CLONE; 0: it has */
	uint64_t follower_epoch;
	enum repl_state follower_state;
	struct mono_ns follow_next; /* back-off after a refusal */
	bool forked;		    /* J7: stopped */
	bool rebuild;		    /* by an operator, or for lost data: until it streams again */
	bool rebuild_asked;	    /* ... by an operator */
	bool imported;		    /* the replica came from an archive and has not streamed yet */
	bool branch_told;	    /* what this follower kept as a branch */
	int branch_rc;		    /* why no branch can be made; 0: it can */
	struct mono_ns
		refused; /* when the log was told that the primary refuses this follower; 0: it does not */
};

/* What an operator has requested.  Each request expires. */
struct group_wishes {
	uint64_t solo_asked; /* session.c: cfg at which --solo lease was proposed; 0: never */
	uint32_t let_go; /* the site that shall leave the in-sync set, request_site.c; 0: none */
	struct mono_ns let_go_until;
	uint32_t switch_to; /* R7: the site that shall be primary; 0: none */
	struct mono_ns switch_until, take_over_until;
	struct mono_ns
		loss_accepted_until; /* J12: what only the other member may have is given up */
	struct mono_ns
		journaled_until; /* an operator waits for the end of acknowledgements from memory */
};

/* The comparison of journals before a claim, rule J4 (tail_query.c). */
struct group_claim {
	uint64_t tail_question;
	uint64_t boot_cfg;     /* floor as it was found at boot */
	uint64_t promised_cfg; /* T4 */
	bool whole; /* J12: this boot has had all that was acknowledged, once: and so has it ever since */
};

struct tail_query {
	enum rules_tail state;
	uint64_t question; /* answers to earlier ones are ignored */
	struct mono_ns asked, again;
	bool trimmed; /* what the other has more begins before its journal */
	bool unfit;   /* and this: it refers to a snapshot that is not here */
	bool whole;   /* its answer */
	/* With three members. */
	uint64_t cfg, incarnation;
	bool eligible, has_precedence;
	uint64_t epoch;	      /* the last of this site's journal when it answered */
	struct lsn epoch_end; /* in its durable journal; 0: it lacks that epoch */
};

/* One site of vg_peers.  It keeps its index while it is a peer, and starts zeroed. */
struct sync_peer {
	uint32_t site; /* 0: free */
	/* As claimant. */
	struct tail_query tail;
	uint64_t empty_incarnation; /* the one that answered without a replica; 0: none */
	/* As primary. */
	uint64_t floor_cfg;	  /* in its newest grant */
	uint64_t confirmed;	  /* ping.c PG2: mark of the newest ping that it granted in this epoch */
	uint64_t round_trip_ns;	  /* of the last ping; 0: none */
	bool is_new;		  /* R12: its membership was granted to another process */
	bool predecessor_may_run; /* nothing shows that this other process has ended */
	bool away_lost;		  /* away.c */
	struct mono_ns unstable_since; /* J12: it has records in memory, without progress */
	struct lsn unstable_at;
	struct {
		uint64_t cfg;
		struct mono_ns since;
	} store_move; /* SM4 */
	struct group_slow slow;
	struct flow flow;
};

#define FOR_EACH_SYNC_PEER(p, g)                                                            \
	for (__typeof__(&(g)->peers[0]) p = (g)->peers; p < (g)->peers + VG_PEERS_MAX; p++) \
		if (p->site == 0) {                                                         \
		} else

/* Answers to the pings of a primary (ping.c). */
struct group_lease {
	uint64_t confirm_asked; /* PG2: mark of the newest ping that was sent for reads */
	uint64_t round_trip_ns; /* the longest of the peers; 0: none */
};

/* Which peers the next ping tells about this group (ping_list.c). */
struct group_ping_list {
	struct list_link link;	 /* of shard_pings.groups */
	uint32_t due, due_again; /* bits by index in the view */
	struct quiet_peer {
		uint32_t site;
		uint64_t session; /* in which it agreed to omissions */
		uint64_t entry_digest; /* of the last entry for it */
		struct mono_ns changed_at;
	} quiet[GROUP_PEERS_MAX];
	bool offered; /* a peer may be relying on omissions */
};

struct group_fence {
	uint64_t labels_version; /* whose deny list has been enforced */
	bool closing;		 /* fenced clients are still attached */
};

/* Fences that have been lifted (volume/fence_history.c). */
struct group_fence_history {
	uint32_t serial; /* of the last fence that has been enforced */
	bool due;	 /* the label of a volume is outdated */
};

/* The writers of volumes (volume/writer.c). */
struct group_writers {
	bool clients_wait;	     /* for their admission */
	bool due;		     /* a label may be outdated */
	uint64_t previous_epoch;     /* in the group's history; 0: none */
	struct list changes;	     /* that wait for a claim, struct volume_io.link */
	uint64_t passes;	     /* over that list */
	bool probes;		     /* a writer's connections may be probed */
	uint64_t labels_version, undated_digest; /* volume/displaced.c */
	struct mono_ns learned;
};

/* Client operations and the records that carry them (engine/shard/volume). */
struct group_io {
	struct group_fence fence;
	struct group_fence_history fence_history;
	struct group_writers writers;
	struct mono_ns redirected_at; /* when an attachment was last sent to another site's primary */
	struct sched_queue queued; /* operations ready for the next record, io_state.entry */
	uint32_t waiting_count;	   /* of writes that wait for space (space_wait.c) */
	struct mono_ns waiting_retry_at;
	uint32_t queued_blocks;
	uint32_t queued_sparse, queued_deep; /* operations */
	struct volume_io *split;	     /* a queued write of which a part has an LSN */
	struct write_schedule schedule;
	uint32_t ios;	     /* operations of clients in flight, any phase */
	struct list flights; /* in LSN order */
	uint32_t flight_count, sparse_flights;
	uint64_t flight_blocks; /* payload of the records in flight */
	uint32_t orphans;	/* flights that nobody waits for any more */
	struct flight flight_pool[FLIGHTS_MAX];
	struct list flights_free;
	struct record *stuck; /* sealed, refused by a full journal; its flight is flights' last */
	struct list unstable; /* J12: flushes and FUA writes, in order of io_state.stable */
	struct list
		parked; /* reads that wait for a lease or its confirmation, struct volume_io.link */
	struct op op; /* for writes that only advance; the group's own operation runs the rules */
	struct mono_ns pace_until;
	struct timer pace;
	struct completion space_done;
	bool space_busy;
	struct commit_delay commit_delay;
	struct lsn told_commit;
	struct lsn acknowledged; /* R13: nothing beyond it may be reported as done */
	struct {
		uint64_t epoch;	   /* that was being served at the last step; 0: none */
		uint64_t since_ns; /* on the clock of conductor.silence */
	} silence;
};

/* Volumes and snapshots. */
struct group_content {
	struct lsn volumes_at;	 /* refresh volumes when commit passes it; UINT64_MAX: no need */
	struct lsn volumes_last; /* end of the newest VOLUME, SNAP, RESTORE or CLONE record */
	struct list volumes;
	uint32_t volume_count;
	struct list exports;		    /* struct export.link */
	uint32_t export_ios;		    /* of clients of snapshots; no role waits for them */
	struct conductor_request *rollback; /* nobody is let in meanwhile */
	struct lsn restore_end;		    /* of a RESTORE record that is not committed; 0: none */
	bool restoring; /* RESTORE committed, not folded: volumes change when it is */
};

/* The last known position of the primary (engine/shard/group/heard.c). */
struct group_primary {
	struct mono_ns heard; /* secondary: last ping of the primary */
	struct lsn heard_head, heard_commit;
	uint64_t heard_cfg;
	uint64_t heard_epoch; /* in which it said so */
	struct wall_ns heard_wall;
	bool heard_final; /* it has stopped serving since, and head is the end of what it wrote */
	uint64_t quiet_session; /* in which its pings may omit the group while it is idle; 0: none */
	struct head head_told; /* heard.c */
	struct mono_ns head_told_at;
	struct wall_ns synced; /* as primary: when the pair last was in sync; heard.c */
};

/* Any module may read a member, but only one writes it.  tools/dev/tidy checks that. */
struct group {
	/* Written by engine/shard/group. */
	struct op op;
	struct conductor *c;
	struct uuid uuid;
	struct rules rules;
	struct rules_effects eff;
	struct vg_view view; /* copy of what was stepped last; cfg 0: none */
	enum group_open_phase open_phase;
	uint64_t open_epoch;	  /* the epoch we serve; 0: none */
	struct lsn opened_at;	  /* the end of its EPOCH record */
	struct store_floor floor; /* durable */
	struct route routes[GROUP_PEERS_MAX];
	struct sync_peer peers[VG_PEERS_MAX];
	struct group_waits wait;
	struct group_registration known;
	struct group_suspension suspension;
	struct group_sending send;
	struct group_following follow;
	struct group_claim claim;
	struct group_lease lease;
	struct group_ping_list ping;
	struct group_primary primary;
	const struct group_upcalls *upcalls;
	struct group_features *features; /* opaque outside engine/shard/group */
	/* Written by engine/shard/core. */
	struct list_link link;	 /* of conductor, name order */
	struct list_link bucket; /* of conductor.buckets */
	struct list_link changed; /* of shard_changes.groups */
	char name[NAME_BYTES_MAX + 1];
	struct group_gossip *gossip;	 /* opaque outside engine/shard/core */
	struct group_ops_state *ops;	 /* opaque outside engine/shard/ops */
	struct group_cluster *cluster;	 /* opaque below engine/shard/controller */
	/* Written by engine/shard/volume. */
	struct group_io io;
	struct group_content catalog;
	struct group_meter meter;
	/* Written by engine/shard/ops. */
	struct group_wishes wish;
	struct group_services *services; /* one allocation of service.c, or NULL */
};

static inline struct replica *group_replica(const struct group *g)
{
	return replica_find(g->c->store, &g->uuid);
}

/* Its sites are changing, or can change without a command. */
static inline bool group_may_relocate(const struct group *g)
{
	return g->view.config.copies != 0 || g->view.config.relocation.kind != VG_RELOCATION_NONE;
}

/* The number of groups up to which a store takes new ones.  It is the same at every site. */
static inline uint32_t conductor_group_limit(const struct conductor *c)
{
	return c->o.groups_max - c->o.groups_spare;
}

/* lookup.c */
struct group *conductor_group(struct conductor *c, const struct uuid *uuid);
struct group *conductor_group_named(struct conductor *c, const char *name, uint32_t bytes);
/* The index in conductor.by_name of the first group whose name does not sort before this one. */
uint32_t conductor_name_index(const struct conductor *c, const char *name, uint32_t bytes);
struct peer_site *conductor_peer(struct conductor *c, uint32_t site);
struct sync_peer *group_sync_peer(const struct group *g, uint32_t site); /* NULL: it is none */
/* The site that status should name: the primary, or at the primary its worst-off peer.  0: none. */
uint32_t group_critical_peer(const struct group *g);
bool group_is_imported(const struct group *g);
PRINTF_LIKE(8, 9)
void conductor_event(struct conductor *c, enum event_kind kind, const struct group *g,
		     const char *from, const char *to, uint64_t bytes, double seconds,
		     const char *fmt, ...);
struct replica_status group_local_status(const struct group *g); /* zeroed without a replica */

/* proposal.c */
/* Propose in the entry of this turn; a command that finds no room is proposed again (R8). */
void conductor_propose(struct conductor *c, const struct vg_cmd *cmd);
void conductor_propose_all(struct conductor *c);

/* view.c */
/* The groups whose view names that store of that site. */
uint32_t conductor_groups_at(const struct conductor *c, uint32_t site, const struct uuid *store);
struct store_floor conductor_floor(const struct conductor *c, const struct uuid *group);
/* The table contains everything that the quorum had decided when this process started. */
bool currency_is_established(const struct conductor *c);
/* The view that may be acted on, or NULL. */
const struct vg_view *currency_view(const struct conductor *c, const struct uuid *group);
/* The group's view was confirmed since the start, and nothing newer is known to exist. */
bool currency_confirms(const struct group *g);
/* Outside both the quorum and the group, this site has the view only from a secondary, which may lag. */
bool currency_is_secondhand(const struct group *g);
/* This site is the primary and holds its lease, or needs none. */
bool group_is_current(const struct group *g);

#endif
