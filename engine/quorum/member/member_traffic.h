/* SPDX-License-Identifier: Apache-2.0 */
/* What a member has in transit, so that a slow link carries it once; see member_traffic.c. */
#ifndef TS_QUORUM_MEMBER_TRAFFIC_H
#define TS_QUORUM_MEMBER_TRAFFIC_H

#include "engine/quorum/fsm/view.h"
#include "proto/quorum.h"

struct member;

/* Starts zeroed. */
struct member_traffic {
	struct in_transit {
		uint64_t key, until_ms;
	} commands[VG_COUNT_MAX];
	struct link_traffic {
		uint64_t drained_ms; /* when the slowest supported link will have carried it all */
		struct log_range {
			struct in_transit transit;
			uint64_t begin, end;
		} append, install;
	} links[QUORUM_PEERS_MAX + 1];
};

/* Remove the commands that are in transit from an entry.  Returns its new size; 0: none is left. */
uint32_t traffic_filter_proposal(struct member *m, uint8_t *entry, uint32_t bytes);
void traffic_proposed(struct member *m, const uint8_t *entry, uint32_t bytes);
void traffic_applied(struct member *m, const struct vg_cmd *cmd);

/* False: the Raft message repeats what is still in transit, and is to be dropped. */
bool traffic_admit_message(struct member *m, uint32_t to, const uint8_t *payload, uint32_t bytes);
void traffic_received(struct member *m, uint32_t from, uint32_t bytes); /* a proposal */

/* Before a timeout: count a member that is silent only because of a transfer as heard. */
void traffic_excuse_silence(struct member *m);

#endif
