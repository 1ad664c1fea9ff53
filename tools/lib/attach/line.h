/* SPDX-License-Identifier: Apache-2.0 */
/*
 * tools/lib/attach/line.h: a connection to one site, made again and again.
 *
 *	IDLE -> CONNECT -> TALK -> READY -> SERVE -> ENDING -> IDLE
 *
 * With `tls` the connection is sealed in TALK, before the volume is named.
 * With `local_path` it then moves to a Unix socket if the site offers one.  If that fails, the attempt ends, and the
 * next one stays with TLS.
 * Any state may end.  The owner is woken at every change.  Only in SERVE, and in ENDING after it, does a line touch the
 * errands and their bufs: before another line serves, this one must be IDLE.
 *
 * With `reuse`, a line whose site does not serve the volume yet becomes IDLE but keeps its connection, and the next
 * line_open asks again over it.  line_end closes that connection.  Otherwise all clients of a failed site would
 * repeat their TLS handshakes with every other site many times a second, and delay the failover that they wait for.
 */
#ifndef TS_ATTACH_LINE_H
#define TS_ATTACH_LINE_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/uio.h>

#include "engine/base/op.h"
#include "engine/port/env.h"
#include "engine/port/net.h"
#include "proto/nbd.h"
#include "tools/lib/attach/errand.h"
#include "tools/lib/attach/talk.h"
#include "tools/lib/attach/write_through.h"

struct tls;

#define LINE_STAGE_BYTES (256u << 10)
#define LINE_SEND_MAX 64u /* requests in one send */
#define LINE_FAULT_BYTES (TALK_MESSAGE_BYTES + 96u)

enum line_state { LINE_IDLE, LINE_CONNECT, LINE_TALK, LINE_READY, LINE_SERVE, LINE_ENDING };

struct line {
	/* fields may be read; only line.c writes them, but for those that are the owner's */
	struct op op;
	const struct env *env;
	struct op *owner;
	char address[128];
	struct tls *tls; /* the owner's: to the site only over it; NULL: in clear */
	bool local_path; /* the owner's */
	bool for_kernel; /* the owner's: it ends with line_take, not line_serve */
	struct talk_handoff handoff; /* the owner's, with for_kernel */
	enum talk_purpose purpose; /* the owner's */
	bool reuse;		   /* the owner's */
	bool resumes;		   /* the owner's: the session has had the volume before */
	bool keeps_reservation;	   /* the owner's: the site must not take the end for a detach */
	bool detaches;		   /* the owner's: the end is announced as one */
	struct talk_terms terms;   /* the owner's */
	enum line_state state;
	struct mono_ns began; /* this state */
	struct mono_ns due;   /* the owner's: IDLE, when to try again */
	bool unwanted;	      /* CONNECT: to be closed as soon as it is there */
	struct talk talk;
	char fault[LINE_FAULT_BYTES]; /* why it ended last */
	uint32_t refusal; /* the site's, if it was that; TLS_REQD: the two cannot agree on TLS */

	struct net_connect_req connect;
	struct net_conn *net;
	struct mono_ns reuse_until; /* of `net` */
	uint32_t reuses_left;
	bool switching;		       /* to the local path, on which nothing has arrived yet */
	struct mono_ns fallback_until; /* a connection that begins before then stays with TLS */
	bool disconnecting;	       /* ENDING: NBD_CMD_DISC is being sent */
	struct net_io_req recv, send;
	struct iovec recv_iov[2], send_iov[2 * LINE_SEND_MAX];
	bool recv_busy, send_busy;
	uint32_t recv_data_bytes; /* of recv_iov[0], when it is data of `fill` */
	uint32_t stage_at, stage_end;
	uint8_t *stage;
	union {
		uint8_t out[TALK_OUT_BYTES];
		uint8_t heads[LINE_SEND_MAX][NBD_EXT_REQUEST_BYTES];
	};

	struct errands *errands;
	struct errand *fill; /* READ whose data is coming */
	uint8_t *fill_at;
	uint32_t fill_bytes; /* missing */
	bool fill_last;
	struct mono_ns answered; /* the last of: */
	struct write_through write_through;
	uint64_t answers; /* since it serves, but for errors */
};

/* env, owner and stage (LINE_STAGE_BYTES) are borrowed for life. */
void line_init(struct line *l, const struct env *env, struct op *owner, uint8_t *stage,
	       const char *address);
/* IDLE, for a line that was given no stage: it gets one now, which the owner frees.  False without memory. */
MUST_CHECK bool line_set_address(struct line *l, const char *address);
void line_open(struct line *l, const char *volume, const struct uuid *session,
	       uint64_t gen);				  /* IDLE */
void line_serve(struct line *l, struct errands *errands); /* READY */
/* READY: whether its socket carries plain NBD, which is so unless TLS encrypts it. */
bool line_is_plain(const struct line *l);
/* The site has answered all options but the last, which opens the volume. */
bool line_is_held(const struct line *l);
/* READY, for_kernel, plain: the socket is the caller's, the line IDLE.  `talk` says what was agreed on. */
struct net_conn *line_take(struct line *l);
void line_end(struct line *l, const char *why);
/* From the first answer of a handshake until the next line_open: whether the site is on this host. */
bool line_site_is_local(const struct line *l);
const char *line_path(const struct line *l); /* READY, SERVE: one of NBD_PATH_... */
/* SERVE: there may be more to send. */
static inline void line_poke(struct line *l)
{
	op_wake(&l->op);
}

#endif
