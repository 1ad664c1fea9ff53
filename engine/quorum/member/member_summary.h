/* SPDX-License-Identifier: Apache-2.0 */
/* What one member knows, as it tells a recovery; see member_summary.c. */
#ifndef TS_QUORUM_MEMBER_SUMMARY_H
#define TS_QUORUM_MEMBER_SUMMARY_H

#include "engine/quorum/member/member_state.h"

struct member_seat {
	char name[QUORUM_NAME_BYTES]; /* "": no such member */
	char address[QLINK_ADDRESS_BYTES];
};

struct member_summary {
	struct uuid cluster;
	uint64_t term, index; /* of the last entry of its log; 0: it has no log */
	uint64_t applied;
	struct fsm *state; /* after that entry, whether or not it is committed */
	struct member_seat seats[QUORUM_PEERS_MAX + 1]; /* by raft id; only with a log */
};

/* For qlinks_opts.summarize.  Returns the size of a payload that the caller frees, or an error. */
MUST_CHECK int member_summary_encode(struct op *member_op, uint8_t **ret_payload);
/* The heads in the payload are learned at once.  -ERR_CORRUPT, -ERR_VERSION, -ERR_NOMEM. */
MUST_CHECK int member_summary_decode(struct member *m, const struct uuid *cluster,
				     const uint8_t *payload, uint32_t bytes,
				     struct member_summary **ret);
void member_summary_free(struct member_summary **summary);
bool member_summary_is_newer(const struct member_summary *a, const struct member_summary *b);

/* member_seats.c: the members of a Raft configuration, at the addresses that `m` would use. */
MUST_CHECK int member_seats_list(const struct member *m, const void *conf, uint32_t bytes,
				 struct member_seat ret[QUORUM_PEERS_MAX + 1]);

#endif
