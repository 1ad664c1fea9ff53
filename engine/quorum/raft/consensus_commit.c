/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Telling followers at once that an entry is committed.
 *
 * The Raft library sends the commit index only with the next entry or heartbeat, so every decision
 * would reach the other sites up to a heartbeat late.  After each step, the leader therefore sends an
 * empty AppendEntries to each follower that has the committed entries and has not been told.  To the
 * follower, and for its answer, this is an ordinary heartbeat.
 */
#include "engine/base/saturate.h"
#include "engine/quorum/raft/consensus_state.h"

void consensus_note_append(struct consensus *c, const struct raft_message *m)
{
	const struct raft_append_entries *a = &m->append_entries;

	c->append_version = a->version;
	if (m->server_id <= QUORUM_PEERS_MAX)
		c->commit_told[m->server_id] =
			min_u64(a->leader_commit, a->prev_log_index + a->n_entries);
}

static bool awaits_commit(const struct consensus *c, raft_id id, raft_index commit)
{
	raft_index match;

	return id != c->id && id <= QUORUM_PEERS_MAX && c->commit_told[id] < commit &&
	       raft_match_index(&c->raft, id, &match) == 0 && match >= commit;
}

int consensus_announce_commit(struct consensus *c)
{
	const struct raft_configuration *members = &c->raft.configuration;
	raft_index commit = raft_commit_index(&c->raft);
	const struct quorum_entry *last = consensus_entry(c, commit);
	int rc = 0;

	if (c->raft.state != RAFT_LEADER || last == NULL)
		return 0;
	for (unsigned i = 0; i < members->n && rc == 0; i++) {
		const struct raft_message m = {
			.type = RAFT_APPEND_ENTRIES,
			.server_id = members->servers[i].id,
			.append_entries = {.version = c->append_version,
					   .term = raft_current_term(&c->raft),
					   .prev_log_index = commit,
					   .prev_log_term = last->term,
					   .leader_commit = commit}};

		if (awaits_commit(c, m.server_id, commit))
			rc = consensus_send(c, &m);
	}
	return rc;
}
