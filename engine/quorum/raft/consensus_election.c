/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Elections while a change of the voters has reached only some members.
 *
 * The library lets a member vote and stand for election only if its own newest configuration gives
 * it a vote.  If the leader is lost during a change, the others may need that member, and no leader
 * would ever be elected.
 *
 * K13  A member without a vote answers a candidate as a voter would.  The candidate asks and counts
 *      only the voters of its own configuration, which may be newer.
 * K14  A voter receives the entry that demotes it only after that entry is committed.  Otherwise it
 *      could refuse the shorter logs of the others, and be unable to stand for election itself.
 */
#include "engine/quorum/raft/consensus_state.h"

static struct raft_server *server_of(const struct raft_configuration *conf, raft_id id)
{
	for (unsigned i = 0; i < conf->n; i++)
		if (conf->servers[i].id == id)
			return &conf->servers[i];
	return NULL;
}

static bool is_voter(const struct raft_configuration *conf, raft_id id)
{
	const struct raft_server *server = server_of(conf, id);

	return server != NULL && server->role == RAFT_VOTER;
}

int consensus_answer_candidate(struct consensus *c, struct raft_event *event)
{
	struct raft_server *self = server_of(&c->raft.configuration, c->id);
	int role, rc;

	if (self == NULL || self->role == RAFT_VOTER || c->raft.state != RAFT_FOLLOWER)
		return consensus_step(c, event);
	/* Only a voter forgets a silent leader, by becoming a candidate. */
	if (event->time >= c->leader_heard_ms + c->raft.election_timeout)
		event->receive.message->request_vote.disrupt_leader = true;
	role = self->role;
	self->role = RAFT_VOTER;
	rc = consensus_step(c, event); /* a request for a vote never replaces the configuration */
	self->role = role;
	return rc;
}

void consensus_withhold_demotion(const struct consensus *c, raft_id to, struct quorum_raft *q)
{
	uint64_t change = c->raft.configuration_uncommitted_index;

	if (change == 0 || q->index + q->entry_count < change ||
	    is_voter(&c->raft.configuration, to) || !is_voter(&c->raft.configuration_committed, to))
		return;
	q->entry_count = q->index < change ? (uint32_t)(change - 1 - q->index) : 0;
}
