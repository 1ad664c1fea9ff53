/* SPDX-License-Identifier: Apache-2.0 */
/* The state of the quorum's links and of each connection.  Private to qlink*.c. */
#ifndef TS_QUORUM_QLINK_STATE_H
#define TS_QUORUM_QLINK_STATE_H

#include "engine/base/duplicate.h"
#include "engine/port/clock.h"
#include "engine/port/net.h"
#include "engine/quorum/fsm/members_ask.h"
#include "engine/quorum/member/qlink.h"

enum conn_state { CONN_CONNECT, CONN_HELLO, CONN_OPEN, CONN_ENDING };
enum { WAIT_CONNECT = 1, WAIT_RECV = 2, WAIT_SEND = 4, WAIT_TICK = 8 };

struct out_frame {
	struct list_link link;
	uint32_t bytes;
	uint8_t data[];
};

struct qlink_offer {
	bool pending;	    /* there is a connection for it */
	struct mono_ns due; /* of the next one; 0: none is wanted */
};

struct qconn {
	struct op op;
	struct list_link link;
	struct qlinks *links;
	enum conn_state state;
	uint32_t peer; /* 0: accepted, not known yet, or a call */
	bool call;     /* says INVITE in the place of HELLO, and ends with the answer */
	bool wants_summary, in_summary;	    /* a call asks for one; it is being sent or received */
	struct qlink_offer *offer;	    /* we opened it, but act as if we had accepted it */
	char offered_by[QUORUM_NAME_BYTES]; /* the reverse, until we use it */
	struct net_conn *conn;
	struct net_connect_req connect;
	struct net_io_req recv, send;
	struct iovec recv_iov, send_iov;
	struct timer tick;
	bool connecting, receiving, sending, ticking; /* started, result not yet looked at */
	bool paused, end_after_send;
	uint64_t nonce, session, generation;
	struct mono_ns heard, born;
	uint8_t head[QUORUM_FRAME_BYTES];
	uint32_t head_have, payload_have;
	struct quorum_frame frame;
	struct qlink_frame *in; /* being received */
	struct list out;
	uint64_t out_bytes;
};

struct qlinks {
	struct env *env;
	struct op accept_op, dial_op;
	struct net_listener *listener;
	struct net_accept_req accept;
	bool accepting, stopping, identified, removed;
	struct mono_ns drain_until; /* while stopping: the deadline for queued frames */
	struct timer dial_timer;
	struct qlinks_opts opts;
	char address[QUORUM_PEERS_MAX + 1][QLINK_ADDRESS_BYTES];
	char name[QUORUM_PEERS_MAX + 1][QUORUM_NAME_BYTES];
	char own_name[QUORUM_NAME_BYTES]; /* an old log may give our raft id to another member */
	struct qlinks_identity identity;
	struct qlink_peer peer[QUORUM_PEERS_MAX + 1];
	struct qconn *current[QUORUM_PEERS_MAX + 1]; /* dialing or open */
	struct mono_ns dial_at[QUORUM_PEERS_MAX + 1];
	uint32_t backoff_ms[QUORUM_PEERS_MAX + 1];
	char contacts[QUORUM_MEMBERS_MAX][QLINK_ADDRESS_BYTES];
	struct qlink_offer member_offers[QUORUM_PEERS_MAX + 1], contact_offers[QUORUM_MEMBERS_MAX];
	uint64_t generations;
	uint32_t process; /* random, never 0: the upper half of every nonce that we send */
	struct duplicate_guard duplicates[QUORUM_PEERS_MAX + 1];
	struct list conns;
	uint32_t conn_count;
	struct list inbox;
	uint32_t inbox_count;
	struct qlinks_answer answer;
	struct qlinks_stranger stranger;
	uint8_t invite[QUORUM_INVITE_BYTES_MAX]; /* of the call under way */
	uint32_t invite_bytes;
};

/* qlink.c */
struct qconn *qconn_dial(struct qlinks *l, const char *address); /* NULL: too many connections */

/* qlink_check.c */
/* A member that has lost its state states the id in its file, but a recovery may have given it another. */
uint32_t qlinks_seat_of(const struct qlinks *l, const struct quorum_hello *h,
			const struct uuid *cluster);
const char *qlinks_hello_fault(const struct qlinks *l, const struct quorum_hello *h,
			       const struct uuid *cluster);
const char *qconn_duplicate_fault(struct qconn *c, const struct quorum_hello *h, const char *fault,
				  char *text, size_t bytes);

/* qlink_offer.c */
struct mono_ns qlinks_make_offers(struct qlinks *l); /* when to call it again, or UINT64_MAX */
void qconn_offer_ended(struct qconn *c);
bool qconn_take_offer(struct qconn *c, const uint8_t *payload, uint32_t bytes); /* false: invalid */
struct qconn *qlinks_use_offer(struct qlinks *l, const char *name); /* NULL: it has made none */

/* qlink_call.c */
/* Takes the HELLO that answers a call.  Returns true if a SUMMARY follows. */
bool qconn_answered(struct qconn *c, const void *payload, uint32_t bytes);
void qconn_note_stranger(struct qconn *c, const struct quorum_hello *h);

#endif
