/* SPDX-License-Identifier: Apache-2.0 */
/* The quality of the network path to a peer; see path.c.  Private to engine/repl. */
#ifndef TS_REPL_PATH_H
#define TS_REPL_PATH_H

#include "engine/base/loss.h"
#include "engine/base/types.h"

#define PATH_LOSSY_TIMEOUT_FACTOR 8U

struct repl_peer;

/* Recent packets of the link connection. */
struct link_losses {
	struct packet_counts seen;
	uint32_t sent, lost;
	struct mono_ns at; /* of the last loss in either direction; 0: none */
};

struct peer_path {
	uint32_t retransmitted; /* packets of the data and bulk connections */
	struct mono_ns repairs_until;
	struct link_losses recent;
	struct loss_meter loss;
	struct mono_ns sampled_at;
	uint64_t payload_bytes; /* of this session, at that time */
	bool large_packet_is_stuck;
	uint32_t stuck_sessions; /* that have recently ended so */
	struct mono_ns stuck_at;
	uint64_t sent_health, peer_health, peer_health_incarnation;
};

void path_session_began(struct repl_peer *p);
void path_session_ended(struct repl_peer *p);
void path_tick(struct repl_peer *p);
bool path_expects_loss(const struct repl_peer *p);
/* It loses enough packets to stall a connection now and then, but few enough to be of use. */
bool path_has_mild_loss(const struct repl_peer *p);

#endif
