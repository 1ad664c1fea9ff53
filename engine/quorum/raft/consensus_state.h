/* SPDX-License-Identifier: Apache-2.0 */
/* engine/quorum/raft/consensus_state.h: the inside of struct consensus, shared by consensus*.c only. */
#ifndef TS_QUORUM_CONSENSUS_STATE_H
#define TS_QUORUM_CONSENSUS_STATE_H

#include <raft.h>

#include "engine/quorum/raft/consensus.h"
#include "engine/quorum/raft/memlog.h"

#define CONSENSUS_CONF_BYTES_MAX 19456u /* of a CHANGE that we write */
_Static_assert(16 + QUORUM_PEERS_MAX * (9 + CONSENSUS_TEXT_BYTES) <= CONSENSUS_CONF_BYTES_MAX &&
		       CONSENSUS_CONF_BYTES_MAX + 64 <= QUORUM_INVITE_BYTES_MAX,
	       "a CHANGE and an invitation hold every seat");

struct range {
	uint64_t first, last; /* last < first: nothing to report */
};

struct consensus {
	struct raft raft;
	uint32_t id;
	struct memlog log;
	uint64_t commit, applied;
	struct consensus_snapshot snapshot; /* newest durable; index 0: none */
	struct consensus_snapshot taking;   /* index 0: none under way */
	bool taking_void;		    /* K6 */
	struct consensus_snapshot incoming;
	struct raft_configuration incoming_conf;
	bool installing;
	uint8_t *conf; /* of the last applied CHANGE */
	uint32_t conf_bytes;
	uint64_t conf_index;
	struct range *appends; /* ring */
	uint32_t append_first, append_count;
	struct consensus_effects effects;
	uint32_t message_capacity;
	uint64_t leader_heard_ms; /* K13 */
	bool change_early;
	bool stale; /* the AppendEntries being stepped is of an older term: K9 */
	char address[QUORUM_PEERS_MAX + 1][8];
	uint64_t commit_told[QUORUM_PEERS_MAX + 1]; /* consensus_commit.c: by raft id */
	unsigned char append_version;
};

/* One event into the library, its update into c->effects. */
int consensus_step(struct consensus *c, struct raft_event *event);

/* One more message into c->effects. */
int consensus_send(struct consensus *c, const struct raft_message *m);
void consensus_note_append(struct consensus *c, const struct raft_message *m);
int consensus_announce_commit(struct consensus *c);

bool consensus_has_vote(const struct consensus *c, uint32_t id);
int consensus_without_vote(const struct consensus *c, const struct quorum_entry *change,
			   uint8_t ret[CONSENSUS_CONF_BYTES_MAX]); /* K11: its size, or an error */
void consensus_cut_append(const struct consensus *c, struct quorum_raft *q); /* K10 */

/* consensus_election.c */
int consensus_answer_candidate(struct consensus *c, struct raft_event *event);
void consensus_withhold_demotion(const struct consensus *c, raft_id to, struct quorum_raft *q);

#endif
