/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/repl/repl.h: this site's replication with its peers: connections, and one source or one
 * follower per group and peer.  Decides nothing: who may stream what to whom is told by volume.
 *
 * Connections of a pair: link (handshake, pings, leases, small questions), data (attach, records,
 * acknowledgements; all groups), bulk (base blocks).  The site with the smaller id connects, the
 * other accepts (but see callback.c); all three carry one pair session number, and the loss of any ends the session:
 * every source and follower of it is then REPL_CLOSED.
 *
 * Everything reported is polled: repl wakes `wake` ops after a change and the owner looks.
 */
#ifndef TS_REPL_REPL_H
#define TS_REPL_REPL_H

#include "engine/base/op.h"
#include "engine/base/types.h"
#include "engine/base/uuid.h"
#include "engine/port/env.h"
#include "engine/sched/policy/hours.h"
#include "engine/sched/store.h"
#include "engine/store/replica.h"
#include "engine/store/snapshot.h"
#include "proto/block_version.h"
#include "proto/level.h"

struct repl;
struct repl_source;
struct repl_follower;
struct repl_round;

#define REPL_PEERS_MAX (CLUSTER_SITES_MAX - 1u)
#define GROUP_SOURCES_MAX (SITES_MAX - 1u) /* sites to which one group is sent */

/*
 * Each shard of a peer is a link of its own, with its own session.  Wherever this header takes a
 * `site` to address a peer, it takes a link number; that of shard 0 is the site's number.
 */
static inline uint32_t repl_link(uint32_t site, uint32_t shard)
{
	return site | shard << 16;
}

struct repl_peer_opts {
	uint32_t site; /* raft id of its quorum member: 1.. */
	char name[SITE_NAME_BYTES_MAX + 1];
	bool distant;	    /* it or this site has `async: true` */
	struct hours limit; /* for all that this site sends to its asynchronous replicas there */
	char address[128];
	uint32_t timeout_ms; /* of a distant site: the silence that ends a session, if above drop_ms */
	bool uncompressed;   /* send it nothing compressed */
};

/* For tests, to reach what is otherwise rare; all zero in products. */
struct repl_test_switches {
	bool full_copies;	  /* followers never compare */
	bool few_block_versions;  /* two of three repairs are answered as if a write had met the read */
	uint64_t lost_link_kinds; /* a bit for each enum link_kind that is discarded on arrival */
};

struct repl_opts {
	uint32_t site;
	char name[SITE_NAME_BYTES_MAX + 1];
	char listen[128];
	struct uuid store;    /* this store's uuid */
	uint64_t incarnation; /* of this boot */
	uint64_t lineage;     /* watermark_lineage */
	uint64_t drop_ms;     /* a connection silent this long is broken (T_drop) */
	const struct repl_peer_opts *peers;
	uint32_t peer_count;
	uint32_t groups_max;
	uint32_t shard;
	const uint32_t *shard_count; /* of this site, borrowed; NULL: it is not sharded */
	struct op *wake;       /* link messages, attaches, peers up or down */
	struct store *local;   /* its replicas answer peers' repairs; NULL: none does */
	struct sched_store *sched; /* of the store that the sources read; may be NULL */
	uint32_t mutant;       /* enum repl_mutant, for followers; 0 in products */
	enum replica_pin_for pin_for; /* of its sources */
	struct repl_test_switches test;
};

/* -ERR_INVALID, -ERR_IN_USE, -ERR_NOMEM.  Connects and reconnects by itself (100 ms to 1 s). */
MUST_CHECK int repl_open(struct env *env, const struct repl_opts *opts, struct repl **ret_repl);
/* Replace the configured peers.  Sessions with unchanged ones continue. */
void repl_set_peers(struct repl *r, const struct repl_peer_opts *peers, uint32_t count);
/* All sources and followers must have been closed. done fires when every connection is gone. */
void repl_close(struct repl **repl, struct completion *done);
/* A crash in the simulator: free all memory of it, its sources and followers at once; queues,
 * requests, bufs and connections are gone already. */
void repl_abandon(struct repl **repl);

void repl_set_sharded(struct repl *r, const uint32_t *shard_count); /* see repl_opts */
/* shards.c: connect to so many shards of a peer. */
void repl_set_shards(struct repl *r, uint32_t site, uint32_t count);
/* The process behind a link as of its last handshake, or 0 if that was not sharded. */
uint64_t repl_shard_incarnation(const struct repl *r, uint32_t link);
/* Take a connection whose HELLO was read by the site's listener (acceptor.h). */
struct frame_hello;
struct net_conn;
void repl_adopt(struct repl *r, struct net_conn **net, const struct frame_hello *hello);

/* Grows whenever a session begins or ends, or a link is added or removed. */
uint64_t repl_link_changes(const struct repl *r);
/* dormant.c: a link that neither side uses notices silence late, unless it is woken. */
bool repl_link_is_dormant(const struct repl *r, uint32_t link);
/* A link to a distant site on which both ends send as little as possible while idle. */
bool repl_link_is_quiet(const struct repl *r, uint32_t link);
#define REPL_QUIET_NS (2 * SEC_NS) /* between its signs of life */
void repl_link_wake(struct repl *r, uint32_t link);

/* Keep calls_us_duplicate and contests_us current also for peers that connect to this site. */
void repl_probe_peers(struct repl *r);

struct repl_peer_status {
	bool up;		   /* all three connections are handshaken */
	uint64_t session;	   /* grows with each time it came up; the current one when up */
	struct mono_ns last_heard; /* any valid frame */
	struct mono_ns reached;	   /* its last part in a handshake; 0: never */
	struct mono_ns first_accepted; /* a connection, which a proxy or a frozen site does too; 0: never */
	uint64_t ping_transit_ns;  /* for how long its last ping may have traveled */
	struct uuid store;	   /* as told in the last handshake */
	uint64_t incarnation;
	uint64_t lineage;   /* watermark_lineage of its store */
	uint64_t closed_by; /* the last incarnation to close its session and not return; 0: none */
	struct level level; /* of the last handshake; 0: there was none */
	bool sharded;	    /* the same: the link leads to only some groups of its site */
	const char *duplicate_from; /* address of a copy of it that is being refused; NULL: none */
	bool calls_us_duplicate;
	bool contests_us; /* it still has a session with another process of this site */
	bool rejected; /* it runs, but one end has refused the last handshake */
	bool too_old;  /* the reason for that: it has no level in common with this site */
	char error[128]; /* why it is not up, in words; "" when up */
};
/* -ERR_NOT_FOUND */
MUST_CHECK int repl_peer_status(const struct repl *r, uint32_t site, struct repl_peer_status *ret);

/* What is known of the network path to a peer, also between sessions (path.c). */
struct repl_path {
	uint8_t loss_percent;	  /* as loss_percent() */
	bool drops_large_packets; /* while small ones pass */
	uint32_t retransmit_ms;	  /* what TCP's timeouts may now add to an answer (path.c) */
	uint32_t link_stall_ms;	  /* for how long they have held up link messages, but no others */
	uint64_t peer_health;	  /* its last HEALTH; 0: none */
};
/* `own_health` is sent to the peer in each session, and when it changes. */
struct repl_path repl_path_exchange(struct repl *r, uint32_t link, uint64_t own_health);
/* Keep silent sessions for at least this long, because a new one costs work for every group. */
void repl_set_patience(struct repl *r, uint64_t ms);

/* --- link messages: small, unordered against data --- */

enum link_kind {
	LINK_PING = 1, /* primary -> peer: asks for a lease (QUORUM R2) and tells heads */
	LINK_PONG,     /* its answer: grants */
	LINK_TAIL_ASK, /* claimer -> other: J4 */
	LINK_TAIL_TOLD,
	LINK_FAILED,   /* my store has failed: claim without waiting */
	LINK_GOODBYE,  /* clean stop of the daemon */
	LINK_VIEW,     /* what the quorum says of a group, for a site that is no member of it */
	LINK_VIEW_ASK, /* that site: what it knows, wants to know better, and of what else */
	LINK_TAKEN,    /* a group was taken without the quorum: its view, to everybody */
	LINK_VERIFY_ASK =
		12, /* about the content of a snapshot; opaque here (engine/shard/ops/verify.h) */
	LINK_VERIFY_TOLD = 13,
	LINK_ROOM,		 /* follower -> primary: has its store room for the group? */
	LINK_ROOM_NEEDED,	 /* the answer: what the group takes at the primary */
	LINK_SNAPS_ASK = 20,	 /* follower -> primary: which snapshots are there? */
	LINK_SNAPS_TOLD = 21,	 /* both opaque here (engine/shard/group/earlier.h) */
	LINK_SNAPS_DELETED = 24, /* these snapshots of the receiver's list were deleted */
	LINK_TOMBSTONES = 25,	 /* opaque here (engine/shard/group/tombstone_sync.c) */
	LINK_ROUTES = 44,	 /* which shard has which group (engine/shard/group/route.c) */
	LINK_ENDPOINTS = 55,	 /* the sender's client addresses (engine/shard/core/endpoints.c) */
	LINK_SETTINGS = 61,	 /* opaque here (engine/shard/core/settings_exchange.c) */
	LINK_RELAY = 40,	 /* replica -> primary; opaque here (engine/shard/ops/relay.h) */
	LINK_CLUSTER = 48,	 /* placement; opaque here (engine/shard/controller/cluster_report.c) */
};

#define LINK_VIEW_BYTES_MAX 512u
#define LINK_LARGE_VIEW_BYTES_MAX 752u /* only views */

#define LINK_GROUPS_MAX 32u /* groups in one ping; more groups: more pings */

struct link_group {
	struct uuid group;
	uint64_t epoch; /* the epoch the sender serves (PING) or accepts (PONG) */
	uint64_t cfg;
	struct lsn head, commit; /* PING: the primary's */
	uint32_t granted;	 /* PONG: 1: lease granted for it */
	uint32_t role;		 /* PING: 1 = sender is primary of it and asks a lease */
};

struct link_tail {
	struct uuid group;
	uint64_t question; /* echoed */
	struct lsn tail, durable, commit, fold;
	uint64_t tail_chain;
	uint64_t incarnation;
	uint32_t recovering; /* 1: not known yet, ask again */
	uint32_t has_hole;
	uint32_t known; /* 0: no such replica here */
	struct epoch_entry epochs[EPOCHS_MAX];
	uint32_t epoch_count;
};

/* ROOM and ROOM_NEEDED: of the sender's store. */
#define LINK_SNAPS_MAX 32u

struct link_room {
	struct uuid group;
	uint32_t is_short; /* ROOM: 1: it cannot follow */
	uint64_t free;	   /* bytes that data may still take */
	uint64_t used;	   /* by the group's volumes */
	uint64_t reserve;  /* that must stay free */
	/* Snapshots that the follower has: those that the primary has no more are marked in its answer. */
	uint32_t snap_count, gone;
	struct uuid snaps[LINK_SNAPS_MAX];
};

struct link_msg {
	enum link_kind kind;
	uint32_t site;	     /* taken: who sent it */
	uint32_t shard;	     /* taken: of that site */
	uint64_t session;    /* taken: in which pair session */
	struct mono_ns sent; /* PING: the sender's clock; PONG: echo of it */
	uint64_t lease_ms;   /* PING: L */
	uint32_t group_count;
	struct link_group groups[LINK_GROUPS_MAX];
	uint32_t
		view_bytes; /* VIEW, TAKEN, VERIFY_*, SNAPS_*: 1.., opaque here (engine/quorum/fsm/fsm.h) */
	uint8_t view[LINK_LARGE_VIEW_BYTES_MAX];
	struct link_room room;
	/* TAIL_TOLD and TAIL_ASK: valid until the next take; borrowed by send. */
	struct link_tail *tail;
};

/* 0; -ERR_CLOSED (not up), -ERR_BUSY (queue full: it is dropped, which is always allowed). */
int repl_link_send(struct repl *r, uint32_t site, const struct link_msg *msg);
bool repl_link_take(struct repl *r, struct link_msg *ret_msg); /* false: none */

/* --- following: this site receives group `group` from peer `site` --- */

enum repl_purpose {
	REPL_STREAM = 1,
	REPL_FETCH = 2,	 /* J4: until the other's durable tail, then DONE */
	REPL_EARLIER = 3 /* a snapshot that was made before this site had the group; then DONE */
};

enum repl_state {
	REPL_ATTACHING,
	REPL_REFUSED,	  /* the other does not serve that epoch (now): close and try later */
	REPL_CATCHING_UP, /* records from the source's journal */
	REPL_STAGING,	/* a copy: base (or what differs) and records, beside the visible replica */
	REPL_SWITCHING, /* the staging replica becomes the visible one */
	REPL_STREAMING, /* caught up with the head once */
	REPL_DONE,	/* FETCH: has all that the other had durable */
	REPL_FORKED,	/* J7: common LSN below own commit: nothing was cut; stop the group */
	REPL_FAILED,	/* store failed, or the peer broke the protocol (rc) */
	REPL_CLOSED,	/* pair session ended */
};

/* How a follower gets what it lacks; the first that is possible. */
enum repl_rung {
	REPL_RUNG_NONE,	   /* not decided yet */
	REPL_RUNG_JOURNAL, /* the journal from the last common LSN on */
	REPL_RUNG_COMPARE, /* what differs from its own copy */
	REPL_RUNG_FULL,	   /* everything */
	REPL_RUNG_DELTA,   /* a snapshot: what differs from the one it has */
};

struct repl_follow_spec {
	uint32_t site; /* from whom */
	struct uuid group;
	char name[NAME_BYTES_MAX + 1]; /* of the group, for a replica that is missing */
	/* The session's epoch as the authority's view says; frames of others are refused. */
	struct epoch epoch;
	enum repl_purpose purpose;
	bool want_full; /* a copy even though the histories agree: see wants_full below */
	/* With want_full, what is here is doubted: everything is compared or copied, and what only this site has is
	 * kept as a branch instead of FORKED. */
	bool rebuild;
	bool keep_branch; /* no operator has accepted the loss of what a branch would hold */
	bool asked; /* with rebuild: by an operator; the source is told */
	bool quiet; /* a refusal was in the log not long ago */
	bool measure; /* a comparison only counts the differing blocks, and fails with -ERR_FULL */
	bool dense; /* a copy of everything, though there is something to compare with */
	/* EARLIER: it becomes this snapshot of the replica here, which goes on; `like`: one that is here, to begin with. */
	struct replica_stage_snapshot earlier;
	struct lsn earlier_lsn;
	struct uuid like;
	bool like_is_base; /* ask for the delta from `like` instead of a comparison */
	struct op *wake;
	struct op *progress; /* woken instead if a stream has only advanced; NULL: `wake` */
};

/* Precondition (volume): floor {epoch, cfg} is durable, nothing of an older session is in flight.
 * Sends ATTACH {epoch table, tail, chain, commit, fold}, obeys START (cut beyond the common LSN
 * when that is not below own commit, J6/J7) or FULL (J8), appends records after checking session,
 * epoch, chain, checksums; acknowledges a cumulative durable LSN (STREAM: nothing is durable while
 * staging); raises the replica's commit to min(told in this session, own durable) (J2).
 * -ERR_CLOSED: peer not up; -ERR_NOMEM. */
MUST_CHECK int repl_follow(struct repl *r, const struct repl_follow_spec *spec, struct store *store,
			   struct repl_follower **ret_follower);

/* A fork that became a branch before this follower went on (QUORUM J6). */
struct repl_branch_report {
	bool made; /* in this session; the rest is about it */
	char name[NAME_BYTES_MAX + 1];
	uint64_t bytes;		    /* of journal that only this site has */
	uint32_t ranges;	    /* of blocks that its records wrote */
	struct wall_ns first, last; /* of those records; 0: not known */
	bool whole;		    /* false: ranges and times are of a part of it */
};

struct repl_follower_status {
	enum repl_state state;
	int rc;
	struct lsn durable;	/* own, as acknowledged */
	struct lsn source_head; /* last heard */
	struct lsn source_commit;
	struct mono_ns last_frame;
	uint64_t base_bytes; /* received in a full copy */
	enum repl_rung rung;
	uint64_t cut_bytes; /* discarded as never acknowledged fork */
	struct repl_branch_report branch;
	bool branch_failed; /* FAILED (rc): no branch can be made, so nothing is followed and nothing is cut */
	bool can_measure, measured; /* see repl_follow_spec.measure; the result follows */
	uint64_t differing_bytes;
	struct uuid better_base; /* EARLIER, CLOSED: follow again with this as `like`; else nil */
	bool had_all;	 /* it had all that the source had committed, whatever it has now */
	bool wants_full; /* FAILED: a record needs what is not in this store (the base of a clone) */
};
/* The source does not wait for the receipt of small records, so one ACK when they are durable will do. */
void repl_follower_ack_durable_only(struct repl_follower *f, bool only);
void repl_follower_status(const struct repl_follower *f, struct repl_follower_status *ret);
/* Bytes copied or compared by the running resync; both are 0 if there is none, and for a delta. */
void repl_follower_progress(const struct repl_follower *f, uint64_t *ret_done, uint64_t *ret_total);
/* If a shipped snapshot's data is in place but its record is not, set *commit back to before it. */
bool repl_follower_awaits_snapshot(const struct repl_follower *f, struct lsn *commit);
/* R5: accept no more frames, now.  done fires when nothing of it is in flight (appends, cuts,
 * imports); then f is freed and *f NULL already. */
void repl_follower_close(struct repl_follower **f, struct completion *done);

/* --- sourcing: this site sends group `group` to peer `site` --- */

struct repl_attach {
	uint32_t site, shard;
	uint64_t session; /* pair session */
	struct uuid group;
	uint64_t epoch_number; /* the session epoch the follower accepts */
	enum repl_purpose purpose;
	uint64_t incarnation; /* follower's boot */
	uint64_t ticket;      /* names this request */
	bool known;	      /* it has a replica of the group: */
	struct epoch last_epoch;
	struct wall_ns newest; /* of its last committed record; 0: unknown */
	struct lsn tail, commit;
	struct uuid snapshot; /* EARLIER: which */
};

/* The next ATTACH that volume must answer by repl_source_open or repl_attach_refuse. */
bool repl_attach_take(struct repl *r, struct repl_attach *ret);
void repl_attach_refuse(struct repl *r, const struct repl_attach *a, const char *why);

/*
 * A snapshot in the place of the stream (ship.c): the follower becomes what `to` holds, and has it as a snapshot, too;
 * then the source has nothing more to say: STREAMING, durable beyond to's LSN.  `from`: a snapshot at the
 * follower's end (attach.tail is its LSN or the end of its record); NULL: none, or the follower has nothing.
 * Both are opened by replica_snapshot_open; the source closes them, if it is opened.
 * EARLIER: `to` is what was attached for, by replica_snapshot_peek, and only its content goes there.
 */
struct repl_ship {
	struct snapshot *to, *from;
	const struct repl_round *round; /* round.h; copied.  NULL: snapshot mode */
};

struct repl_source_spec {
	struct repl_attach attach;
	struct repl_ship ship; /* to NULL: a stream */
	struct epoch epoch;    /* STREAM: the open epoch, sent in START and every frame */
	struct replica *replica;
	struct store *store;
	struct op *wake;
	struct op *progress; /* woken instead if a stream has only advanced; NULL: `wake` */
	bool at_commit;	 /* STREAM: records go out only when committed (J11: an async site) */
	bool joins_pair; /* with at_commit: it becomes synchronous once it has caught up */
	bool sends_lost_pages; /* a resync sends their ranges as unreadable, instead of failing */
	uint32_t mutant; /* enum repl_mutant; 0 in products */
};

enum repl_mutant {
	REPL_MUTANT_NONE,
	REPL_MUTANT_CUT_BELOW_COMMIT,	/* J7 skipped at the follower */
	REPL_MUTANT_ACK_BEFORE_DURABLE, /* follower acknowledges at receipt */
	REPL_MUTANT_SKIP_CHAIN,		/* follower does not check the chain */
	REPL_MUTANT_ACK_WHILE_STAGING,	/* J8: durable told before the switch */
	REPL_MUTANT_OLD_EPOCH,		/* R4: frames of an older epoch are accepted */
	REPL_MUTANT_REPAIR_UNVERIFIED,	/* Q1: any content is given, and taken, for a bad block */
	REPL_MUTANT_BEYOND_COMMIT,	/* J11: an async site gets records that are not committed */
	REPL_MUTANT_SKIP_UNKNOWN,    /* children of a page are compared by digests that are stale */
	REPL_MUTANT_FORGET_DISCARDS, /* what the source has not is left as it was */
	REPL_MUTANT_SWITCH_EARLY,    /* S4: not committed up to E */
	REPL_MUTANT_NO_BRANCH,	     /* J6: a copy replaces what only the follower had */
	REPL_MUTANT_CUT_FORCED,	     /* J6: what a forced takeover left behind is cut */
	REPL_MUTANT_STARVE_BULK,     /* a copy gets no share of the link */
	REPL_MUTANT_SHIP_EARLY,	     /* a shipped snapshot is visible before all of it has come */
	REPL_MUTANT_WATERMARK_LATE,  /* J4: a follower acknowledges before it raises its watermark */
};

/* Finds the last common LSN by epoch table and chain, then START (tail) or FULL (base at the
 * commit LSN of now, tail along). */
MUST_CHECK int repl_source_open(
	struct repl *r, const struct repl_source_spec *spec,
	struct repl_source **ret_source); /* -ERR_CLOSED: the session is gone */

/* A record was appended here (in order): sent from memory when the source is caught up, else it
 * will be read back from the journal.  Takes its own reference if it needs one. */
void repl_source_record(struct repl_source *s, struct record *rec);
/* The commit LSN moved: told with the next record, or within 20 ms. */
void repl_source_commit(struct repl_source *s, struct lsn commit);
/* The journal may have grown, for a source that is not given the records. */
void repl_source_wake(struct repl_source *s);

/* Bytes per second that may go to this follower, records and copies, from now on; 0: no limit (the beginning). */
void repl_source_limit(struct repl_source *s, uint64_t bytes_s);
/* Whether repl_peer_opts.limit applies to it, and its claim to that (sched/policy/uplink.h). */
void repl_source_share(struct repl_source *s, bool limited, uint64_t slack_ns, bool behind);
uint64_t repl_site_limit(const struct repl *r, uint32_t site); /* at this hour; 0: none */
/* Divide those limits among the stores.  Call it several times a second. */
struct uplink_ledgers;
void repl_exchange_limits(struct repl *r, struct uplink_ledgers *site);

/* While `on`, the follower pins no more of the journal than an asynchronous one may. */
void repl_source_limit_pin(struct repl_source *s, bool on);

struct repl_source_status {
	enum repl_state
		state; /* ATTACHING, CATCHING_UP, STAGING, STREAMING, DONE, FAILED, CLOSED */
	int rc;
	struct lsn durable;  /* acknowledged in this session; 0 while staging */
	struct lsn received; /* it has in memory or in staging */
	struct lsn sent;
	enum repl_rung rung;
	bool record_lost; /* FAILED: the record of the snapshot to be shipped cannot be read */
	bool asked;	  /* it is rebuilt by an operator's word */
	const char *why;  /* the journal is not enough, in words; "" when it is */
	uint64_t base_bytes_left; /* estimate, of a full copy or a comparison */
	uint64_t base_left_ns; /* the same in time, at the rate so far; 0: not known, or nothing */
	uint64_t sent_bytes;   /* in this session, records and base */
	uint64_t link_bytes;   /* what has arrived of them, after compression; an estimate */
	uint64_t base_bytes_done;
	struct mono_ns copy_begun; /* tells one attempt from the next */
	bool ships;		   /* it sends a snapshot, so later writes do not prolong it */
	struct mono_ns last_ack; /* when the last acknowledgement came */
	uint64_t incarnation;	 /* of the follower */
	uint64_t pair_session;
	uint32_t delay_us; /* pause per record that the follower's journal asks for */
	/* When the site last reported a full journal, which holds up all its groups; 0: never. */
	struct mono_ns full_at;
};
void repl_source_status(const struct repl_source *s, struct repl_source_status *ret);
void repl_source_close(struct repl_source **s); /* at once; tells the follower if the link is up */

/* --- the budget that all sources of a peer share (schedule.c) --- */

/* Whether writes wait for this follower.  If so, none of its records is held back. */
void repl_source_require(struct repl_source *s, bool required);
/* For the turns of the group's writes.  It wakes repl_source_spec.wake. */
struct sched_flow *repl_source_write_flow(struct repl_source *s);
void repl_visit_budgets(const struct repl *r, sched_visitor *visit, void *arg); /* of the sessions */
/* A record that is appended at `tail` can be charged, and is then sent without a further turn. */
bool repl_source_is_at_head(const struct repl_source *s, struct lsn tail);
void repl_source_charge(struct repl_source *s, const struct record *rec, enum sched_class class);

struct repl_progress {
	bool backlog; /* either side has a queue for the other */
	bool sending;
	/* When the peer last got on with this source's records, or with those ahead of them. */
	struct mono_ns at;
	uint64_t stalled_ns;
	uint64_t base_ns, latency_ns; /* without a queue, and recently */
	uint64_t journal_ns;	      /* the part of latency_ns that the peer's disk takes */
};
/* Call it several times per peer_drop while records are outstanding. */
void repl_source_poll(struct repl_source *s, struct repl_progress *ret);

/* --- repair: one block that is bad here, from a peer --- */

#define REPL_REPAIRS_MAX 8u /* questions in flight, each way and peer */
#define REPL_REPAIR_NS SEC_NS

struct repl_peer;

/* Borrowed until done.  done.rc: 0, data has the checksum crc; -ERR_NOT_FOUND (it has not that
 * content, now), -ERR_CORRUPT (bad there, too), -ERR_BUSY, -ERR_TIMEOUT, -ERR_CLOSED. */
struct repl_repair {
	struct completion done;
	struct uuid group, snapshot; /* snapshot zero: the live volumes */
	uint32_t volume, crc;
	uint64_t block;
	uint8_t *data; /* BLOCK_BYTES */
	struct block_version version; /* out: of a live block, if the peer states it */
	/* fields below are private */
	struct list_link link;
	struct repl_peer *peer; /* NULL: not asked */
	uint64_t question;
	struct mono_ns deadline;
};
/* Now, without effect and with done still armed: -ERR_CLOSED (not up), -ERR_BUSY (REPL_REPAIRS_MAX), -ERR_NOMEM. */
MUST_CHECK int repl_repair_ask(struct repl *r, uint32_t site, struct repl_repair *q);
/* Asked or not: nothing of it is used any more, and done does not fire. */
void repl_repair_cancel(struct repl_repair *q);

#endif
