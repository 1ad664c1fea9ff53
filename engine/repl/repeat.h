/* SPDX-License-Identifier: Apache-2.0 */
/* Link messages that are sent as a reference to an earlier one; see repeat.c. */
#ifndef TS_REPL_REPEAT_H
#define TS_REPL_REPEAT_H

#include "engine/repl/conn.h"

/* One direction of one session.  NULL is an empty table; release it with free(). */
struct repeats;

/* As conn_send, for an encoded link message. */
MUST_CHECK int repeat_send(struct repeats **table, struct conn *c, struct frame_header *h,
			   const uint8_t *message, uint32_t bytes);
/* Replaces the head of any LINK frame with its whole message.  -ERR_PROTOCOL, -ERR_NOMEM. */
MUST_CHECK int repeat_resolve(struct repeats **table, struct conn_frame *f);

#endif
