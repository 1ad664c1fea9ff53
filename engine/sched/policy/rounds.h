/* SPDX-License-Identifier: Apache-2.0 */
/* When an asynchronous replica changes between the stream and rounds; see rounds.c. */
#ifndef TS_POLICY_ROUNDS_H
#define TS_POLICY_ROUNDS_H

#include <stdint.h>

#define ROUNDS_BACKLOG_BYTES_MIN (1U << 20) /* a smaller backlog is always streamed */

/* One moment of a primary.  All counters only grow. */
struct rounds_sample {
	uint64_t now_ns;
	uint64_t head_lsn;
	uint64_t payload_bytes; /* that clients have written */
};

/* All zero is the initial state.  The fields are private. */
struct rounds_policy {
	struct rounds_sample window; /* the start of the current measurement */
	uint64_t window_received_lsn, received_lsn, advanced_ns;
	uint32_t advances;
	uint64_t session_began_ns;
	bool is_losing;		  /* the backlog has grown in this window */
	uint32_t losing_sessions; /* in a row, each too short to be judged */
	uint64_t stream_lsn_s;	  /* what the stream carried when it last fell behind */
	uint64_t round_bytes_s;	  /* uncompressed, in the last round */
	bool round_was_short;	  /* so that its rate is only a lower bound */
	uint64_t began_ns, ended_ns, calm_ns;
	uint32_t relapses;
};

enum rounds_verdict { ROUNDS_UNDECIDED, ROUNDS_KEEPS_UP, ROUNDS_LAGS };

/* Judge a stream.  With `keeps_history`, a backlog that shrinks is streamed however large it is. */
enum rounds_verdict rounds_policy_judge(struct rounds_policy *p, const struct rounds_sample *s,
					uint64_t received_lsn, bool keeps_history);
void rounds_policy_interrupt(struct rounds_policy *p); /* the stream has no session */
void rounds_policy_begin(struct rounds_policy *p, const struct rounds_sample *s);
void rounds_policy_delivered(struct rounds_policy *p, uint64_t data_bytes, uint64_t copy_ns);
/* Have clients written so little since `delivered` that the rounds will become shorter? */
bool rounds_policy_converges(const struct rounds_policy *p, const struct rounds_sample *s,
			     const struct rounds_sample *delivered);
/* Between two rounds: can a stream continue from `delivered`? */
bool rounds_policy_may_stream(struct rounds_policy *p, const struct rounds_sample *s,
			      const struct rounds_sample *delivered);
void rounds_policy_end(struct rounds_policy *p, uint64_t now_ns);

#endif
