/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/quorum/member/qlink.h: sessions of one member with the others, over engine/port/net.h.
 *
 * One session per pair of members; the one with the greater raft id connects.  A session delivers
 * frames in order or ends; with it goes everything queued in both directions, so the raft library
 * never sees a message of an older session.  Frames: proto/quorum.md.
 */
#ifndef TS_QUORUM_QLINK_H
#define TS_QUORUM_QLINK_H

#include "engine/base/attr.h"
#include "engine/base/list.h"
#include "engine/base/loss.h"
#include "engine/base/op.h"
#include "proto/quorum.h"

struct env;
struct qlinks;
struct roster;

#define QLINK_ADDRESS_BYTES 128u

struct qlinks_opts {
	uint32_t self;	/* raft id */
	uint32_t count; /* the greatest one */
	const char *listen;
	const char *address[QUORUM_PEERS_MAX + 1]; /* by raft id; copied */
	const char *name[QUORUM_PEERS_MAX + 1];
	bool is_site;	  /* told in HELLO */
	bool join;	  /* while empty, it connects to nobody */
	bool distant;	  /* it offers connections (qlink_offer.c) */
	const char *const *contacts; /* with `distant`, as in member_opts; copied */
	uint32_t ping_ms; /* while a session is open */
	uint32_t dead_ms; /* nothing heard: the session ends */
	/* Allocates the payload of a SUMMARY, and returns its size or an error. */
	int (*summarize)(struct op *owner, uint8_t **ret_payload);
	struct op
		*owner; /* woken when a frame came, a session opened or ended, or all is stopped */
};

/* What we tell in our hello and demand of others. The owner keeps it up to date. */
struct qlinks_identity {
	struct uuid disk, cluster; /* cluster nil: not formed */
	uint64_t lsn, seq;
	bool empty;
	uint64_t members_hash;
	uint32_t fsm_version;
	uint32_t site;
	const struct quorum_standing *standing; /* borrowed */
	const struct roster *roster; /* borrowed; sites that it has removed are told so */
	bool searching;		     /* there is no leader, so every member is tried */
	struct {
		bool idle;  /* neither end votes, so no session is needed */
		bool quiet; /* one end does not vote, so fewer pings will do */
		bool known; /* formed: this is the disk it must have */
		struct uuid disk;
		struct quorum_position at_least; /* lower: rolled back, refused */
	} peer[QUORUM_PEERS_MAX + 1];
};

struct qlink_peer {
	bool open;
	bool duplicated;     /* a copy of it is being refused */
	bool too_old;	     /* the reason for `refusal`: there is no common level */
	uint64_t generation; /* of the session, counts up */
	struct quorum_hello hello;
	struct uuid cluster;		 /* it told */
	struct quorum_position position; /* newest told; kept after the session */
	struct mono_ns heard;		 /* last frame of a session; 0: none since we started */
	uint32_t arriving_bytes;	 /* the size of the frame that is partly received */
	struct loss_meter loss;
	char refusal[160]; /* why the last attempt failed by refusal (ours or its), "" */
};

/* What came of qlinks_call. */
struct qlinks_answer {
	bool busy; /* not yet answered */
	int rc;	   /* -ERR_UNREACHABLE: nobody, or nobody who understands; -ERR_REFUSED */
	struct quorum_hello hello; /* rc 0: who is there */
	char why[96];		   /* rc < 0: in words, or "" */
	struct qlink_frame *summary; /* if it was asked for and has come; valid until the next call */
};

/* Of the sites that keep calling and are refused, the one with the newest roster. */
struct qlinks_stranger {
	char name[QUORUM_NAME_BYTES];
	uint64_t roster_version;
	struct mono_ns heard;
};

struct qlink_frame {
	struct list_link link; /* private */
	uint32_t from;
	uint64_t generation;
	uint16_t
		type; /* PROPOSE, RAFT, HEADS, LEAD, RENEW, RENEWED; INVITE: from and generation are 0 */
	struct uuid cluster; /* INVITE, SUMMARY: of who sent it */
	uint32_t bytes;
	uint8_t payload[];
};

/* Errors of net_listen, -ERR_NOMEM.  No session is made before the first qlinks_identify. */
MUST_CHECK int qlinks_open(struct env *env, const struct qlinks_opts *opts, struct qlinks **ret_l);
void qlinks_identify(struct qlinks *l, const struct qlinks_identity *identity);
void qlinks_moved(struct qlinks *l, uint64_t lsn, uint64_t seq); /* our position */
bool qlinks_was_removed(const struct qlinks *l); /* a member said so about our site */
const struct qlink_peer *qlinks_peer(const struct qlinks *l, uint32_t id);

/* The members are others now: a session with one that changed, or all if self did, ends.  name "": no such member;
 * address "": not known; is_new: another disk, whose position is not known. */
struct qlinks_seat {
	const char *name, *address;
	bool is_new;
};
void qlinks_seats(struct qlinks *l, uint32_t self,
		  const struct qlinks_seat seat[QUORUM_PEERS_MAX + 1]);

/* Ask who is at an address, or invite it; one at a time.  The owner is woken; qlinks_answer tells.  false: not now. */
bool qlinks_call(struct qlinks *l, const char *name, const char *address,
		 const struct quorum_invite *invite);
const struct qlinks_answer *qlinks_answer(const struct qlinks *l);
const struct qlinks_stranger *qlinks_stranger(const struct qlinks *l); /* NULL: none */

/* The oldest received frame of a session that is still open, to be freed by the caller; or NULL. */
struct qlink_frame *qlinks_take(struct qlinks *l);

/* Queue a frame (bytes copied). false: that session is over, or its queue is full (dropped). */
bool qlinks_send(struct qlinks *l, uint32_t to, uint64_t generation, uint16_t type,
		 const void *payload, uint32_t bytes);

/* Send what is queued, within a deadline, and end all sessions.  The owner is woken until qlinks_idle. */
void qlinks_stop(struct qlinks *l);
bool qlinks_idle(const struct qlinks *l);
void qlinks_close(struct qlinks **l);	/* idle only */
void qlinks_discard(struct qlinks **l); /* for simulators: the network is dead */

#endif
