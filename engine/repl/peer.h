/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/repl/peer.h: the three connections of one pair, private to the room.
 *
 * A pair session begins when all three are handshaken and ends when one is lost; then peer_down
 * tells every source and follower.  Frames are dispatched by peer.c: to the follower or source of
 * their group session, or kept (attaches, link messages) until the owner of repl takes them.
 */
#ifndef TS_REPL_PEER_H
#define TS_REPL_PEER_H

#include "engine/base/duplicate.h"
#include "engine/sched/policy/bucket.h"
#include "engine/sched/policy/uplink.h"
#include "engine/port/clock.h"
#include "engine/repl/conn.h"
#include "engine/repl/path.h"
#include "engine/repl/repl.h"
#include "engine/repl/schedule.h"
#include "engine/repl/transit.h"

#define PEER_BUCKETS 64u
#define PEER_INDEX 251u
#define REPL_CONNS_PENDING_MAX (REPL_PEERS_MAX * FRAME_CONN_COUNT + 3u)
#define REPL_STALL_NS (10ull * SEC_NS) /* a follower that cannot take a frame for so long fails */

/* A block being read for the peer. */
struct repair_serve {
	struct op op;
	struct repl_peer *peer;
	bool busy;
	uint64_t session, question;
	struct uuid group;
	uint32_t crc, found;
	struct block_version version; /* before the read */
	struct buf *buf;
	struct snapshot *snap; /* NULL: a live volume is read */
	struct replica_read read;
};

enum peer_state {
	PEER_IDLE,	 /* no connection; the connector waits for retry_at */
	PEER_CONNECTING, /* some of the three are connected or handshaken */
	PEER_UP,
};

struct peer_dormancy {
	bool unused, peer_unused;
	bool sparse, peer_sparse; /* it accepts fewer keepalives on the data and bulk connections */
	bool quiet, peer_quiet;	  /* it accepts the keepalives of a quiet link */
	bool announce;	      /* the peer has yet to be told of a change */
	struct mono_ns used;  /* last, by a group or a command */
	struct mono_ns woken; /* silence before it was permitted */
};

struct repl_peer {
	struct repl *repl;
	struct env *env;
	struct repl_peer_opts opts;
	uint32_t shard;
	bool absent;	/* the site has fewer shards now */
	bool retired;	/* removed from the configuration (peer_list.c) */
	bool connector; /* this site opens the current session, or the next one */
	bool call_failed; /* our last attempt did not lead to a session */
	/* These two are kept for the whole site, at its first shard. */
	bool asked_to_call;
	struct uplink uplink;

	struct op op;
	struct timer timer;
	bool timer_running;
	struct peer_schedule schedule;
	struct transit transit;
	struct peer_receipts receipts;
	struct peer_path path;
	bool tick_late;
	struct peer_dormancy dormancy;
	struct repeats *sent_repeats, *received_repeats;
	struct list_link indexed; /* of repl.index */
	struct list_link waiting; /* of repl.link_messages */
	enum peer_state state;
	struct conn *conns[FRAME_CONN_COUNT];
	bool hello_sent[FRAME_CONN_COUNT], shaken[FRAME_CONN_COUNT];
	uint64_t session;      /* of the connections there are */
	uint64_t session_seen; /* the largest ever used or seen with this peer in this boot */
	uint64_t session_agreed; /* the largest that was not just an unanswered call of ours */
	struct mono_ns retry_at, connect_deadline;
	uint32_t retry_ms;
	bool is_slow; /* a handshake has timed out since the last session, on a path that was not cut */
	struct mono_ns first_accepted, reached; /* as in struct repl_peer_status */
	struct duplicate_guard duplicates;
	char duplicate_from[64]; /* address of the last one */
	bool calls_us_duplicate; /* in its last answer to our HELLO */
	struct mono_ns contested_until; /* that answer was undecided */
	struct peer_probe {
		bool wanted, sent;
		struct conn *conn;
		struct mono_ns due; /* of the answer, or of the next probe */
	} probe;

	struct mono_ns full_at; /* when it last reported a full journal, of any group */
	struct mono_ns last_heard;
	uint64_t heard_frames[FRAME_CONN_COUNT];
	struct uuid store;
	uint64_t incarnation;
	uint64_t lineage;
	struct level level;
	bool sharded;
	uint64_t closed_by; /* see repl_peer_status */
	char error[128];
	struct mono_ns lost_at; /* probe.c: since when there is no session */
	struct {
		struct mono_ns until, too_old_until;
		char text[128];
	} rejection; /* rejection.c */

	struct list followers, sources; /* of the session that is up; by repl_member.all */
	struct list follower_buckets[PEER_BUCKETS], source_buckets[PEER_BUCKETS];
	struct list room_waiters; /* members that met a full queue */
	struct list attach_buckets[PEER_BUCKETS]; /* not answered yet, by group */
	struct list new_attaches;		  /* those not taken yet, oldest first */
	uint32_t attach_count;

	/* repair.c */
	uint64_t questions; /* asked in this boot */
	struct list asked;  /* repl_repair.link */
	uint32_t question_count;
	struct repair_serve serves[REPL_REPAIRS_MAX];
};

/* A source or follower as its peer sees it. */
struct repl_member {
	struct list_link all, bucket;
	struct list_link life;	/* of repl until it is freed */
	struct repl_peer *peer; /* NULL once the pair session or the member has ended */
	uint64_t group_session;
	struct uuid group;
	struct op *op;	 /* woken when room was freed and when the session ended */
	struct list_link room; /* of repl_peer.room_waiters: woken once when a queue has room */
};

struct attach_pending {
	struct list_link bucket, new_link;
	struct repl_attach attach; /* what volume sees */
	uint64_t group_session;
	struct frame_attach body;
};

struct repl {
	struct env *env;
	struct repl_opts opts;
	uint64_t patience_ms; /* repl_set_patience */
	struct repl_peer_opts peer_opts[REPL_PEERS_MAX];
	struct repl_peer peers[REPL_PEERS_MAX * SHARDS_MAX];
	uint32_t peer_count;
	uint32_t site_count;		 /* of the cluster, with this one */
	struct list index[PEER_INDEX]; /* the peers by link number */
	uint64_t link_changes;
	bool told_no_bbr;
	bool attach_arrived; /* since repl_attach_take last found none */

	struct op op;
	struct timer timer;
	struct net_listener *listener;
	struct net_accept_req accept;
	bool accepting, timer_running;
	struct list pending; /* accepted, no HELLO yet */
	struct list dying;   /* broken, or refused and about to be */
	uint32_t pending_count;
	bool closing;
	struct completion *close_done;

	uint64_t sessions;	 /* made by us as connector in this boot */
	uint64_t group_sessions; /* made by us as follower */
	uint64_t tickets;
	struct list all_sources, all_followers; /* by repl_member.life; closing ones too */
	struct list group_sources[PEER_BUCKETS]; /* the same sources, hashed by group */
	struct list link_messages;		/* peers that may have one, served in turn */
	struct link_tail link_tail;
};

void peer_init(struct repl_peer *p, struct repl *r, const struct repl_peer_opts *opts);
void peer_start(struct repl_peer *p); /* first step soon */
/* The session ends, or what there is of one; `why` is for people. */
void peer_down(struct repl_peer *p, const char *why);
/* Takes *c, an accepted connection whose HELLO is `hello`.  Answers it, or refuses. */
void probe_step(struct repl_peer *p);
void probe_end(struct repl_peer *p);
void probe_take_verdict(struct repl_peer *p, int rc); /* of a refused HELLO */
void peer_take_hello(struct repl_peer *p, struct conn **c, const struct frame_hello *hello);

/* callback.c */
bool callback_is_caller(const struct repl_peer *p); /* for the next session */
bool callback_may_call_us(const struct repl_peer *p);
bool callback_is_wanted(const struct repl_peer *p);
void callback_take_refusal(struct repl_peer *p, int rc);
bool callback_yields(struct repl_peer *p); /* to a new session that the peer opens */

/* rejection.c */
void rejection_note(struct repl_peer *p, const char *why);
/* The peer has named itself in a HELLO of a release that is not supported. */
void rejection_note_too_old(struct repl_peer *p);
bool rejection_is_too_old(const struct repl_peer *p);
void rejection_note_refusal(struct repl_peer *p, const struct frame_refuse *m);
/* `c` is a connection to the peer's address that has ended during the handshake. */
void rejection_note_failure(struct repl_peer *p, const struct conn *c, bool was_open);

void peer_add_follower(struct repl_peer *p, struct repl_member *m);
void peer_add_source(struct repl_peer *p, struct repl_member *m);
void peer_remove(struct repl_member *m); /* no effect when it is removed already */

/* Headers of frames of a member: session, group and group session are filled in. */
void member_header(const struct repl_member *m, enum frame_kind kind, uint64_t epoch,
		   struct lsn lsn, struct frame_header *ret);
/* An attach of the current session that is not answered yet, or NULL. */
struct attach_pending *peer_find_attach(struct repl_peer *p, const struct repl_attach *attach);
void peer_remove_attach(struct repl_peer *p, struct attach_pending *a); /* the caller frees it */
void peer_free_attaches(struct repl_peer *p);
struct repl_member *member_find(struct list *buckets, const struct frame_header *h); /* or NULL */
void member_wait_for_room(struct repl_member *m);
/* Small frames of a member on one of its peer's connections: 0, -ERR_BUSY (it waits for room),
 * -ERR_CLOSED. */
MUST_CHECK int member_send(struct repl_member *m, enum frame_conn conn, struct frame_header *h,
			   const void *head, uint32_t head_bytes);
/* FRAME_STOP or FRAME_DETACH; best effort: where it does not fit the pair session ends. */
void member_send_stop(struct repl_member *m, enum frame_kind kind, uint64_t epoch, int rc,
		      const char *text);

/* repl.c: give a connection to be closed and freed; takes *c. */
void repl_bury(struct repl *r, struct conn **c, uint64_t linger_ms);
void repl_misnamed(char *text, size_t bytes, const struct repl *r, const struct repl_peer *p,
		   const char *name);
void repl_refuse(struct repl *r, struct conn **c, uint64_t session_seen, int rc, const char *text);
void repl_hello(const struct repl_peer *p, enum frame_conn conn, uint64_t session,
		struct frame_hello *ret);
void repl_wake(struct repl *r);
/* Takes `c`: gives it to the peer that sent `hello`, or refuses it. */
void repl_greet(struct repl *r, struct conn *c, const struct frame_hello *hello);
/* peer_list.c: the peer for that shard, created if necessary. */
struct repl_peer *peer_slot(struct repl *r, const struct repl_peer_opts *opts, uint32_t shard);
void peer_index(struct repl_peer *p); /* after its site or shard has changed */
/* dormant.c */
bool dormant_is(const struct repl_peer *p);
bool dormant_is_quiet(const struct repl_peer *p);
void dormant_end(struct repl_peer *p);
void dormant_begin(struct repl_peer *p); /* a session */
void dormant_wake(struct repl_peer *p);
void dormant_wake_all(struct repl *r);
void dormant_note_message(struct repl_peer *p, const struct link_msg *m); /* sent or received */
void dormant_tick(struct repl_peer *p);
/* The flags of a keepalive on the link connection. */
uint64_t dormant_flags(const struct repl_peer *p);
void dormant_told(struct repl_peer *p, uint64_t flags);
/* For how long nothing may have been sent before a keepalive is due. */
uint64_t dormant_quiet_ns(const struct repl_peer *p, enum frame_conn conn);
uint64_t dormant_interval_ns(const struct repl_peer *p); /* between the ticks of a dormant link */
/* The connection has been silent for too long; `timeout_ns` applies to a link in use. */
bool dormant_is_overdue(const struct repl_peer *p, enum frame_conn conn, uint64_t timeout_ns);
/* shards.c */
void shards_take_hello(struct repl_peer *first, struct conn **c, const struct frame_hello *hello);
void shards_refused(struct repl_peer *p, struct frame_refuse *m);
uint32_t shards_count(const struct repl *r); /* of this site; 0: it is not sharded */
void shards_connected(struct repl_peer *p);
/* Keep the journal of this source's replica from where its slowest source reads. */
void repl_pin(const struct repl_source *changed);
void repl_check_closed(struct repl *r); /* a source or follower was freed */

/* repair.c */
struct conn_frame;
void repair_init(struct repl_peer *p);
bool repair_is_idle(const struct repl_peer *p); /* nothing is read for the peer */
void repair_tick(struct repl_peer *p, struct mono_ns now);
void repair_session_ended(struct repl_peer *p);
int repair_asked(struct repl_peer *p, const struct conn_frame *f);
int repair_told(struct repl_peer *p, const struct conn_frame *f);
struct repl_peer *repl_find_peer(const struct repl *r, uint32_t link); /* peer_list.c */

/* source.c, follower.c: frames of the group session.  0: done with it; -ERR_AGAIN: show it again
 * after the member woke the peer; the rest ends in the member's own state. */
struct conn_frame;
int source_frame(struct repl_member *m, const struct conn_frame *f);
int follower_frame(struct repl_member *m, const struct conn_frame *f);
void source_session_ended(struct repl_member *m);
void follower_session_ended(struct repl_member *m);
void source_abandon_all(struct repl *r);
void follower_abandon_all(struct repl *r);

#endif
