/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/quorum/raft/consensus_members.c
 * Purpose.     Change the members of the raft group, one at a time, and know who they are.
 * Invariants.  K10 of consensus.c: the library undoes a change that is not committed by going back to the last members it
 *                  knows to be committed, so it must have been told of each before it sees the next.
 *              CM1 Who leads changes members only when the change before is committed.  So two changes in one log say that the first
 *                  is, whatever the leader knows: after all have restarted it knows of nothing, and can commit nothing before
 *                  the others have taken the second one, which waits for the first (K10).
 * Failure.     An entry that is cut off a message is sent again: the leader hears that we lack it.
 */
#include <stdlib.h>
#include <string.h>

#include "engine/base/assert.h"
#include "engine/base/err.h"
#include "engine/base/seeded_bug.h"
#include "engine/quorum/raft/consensus_state.h"

static bool has_the_only_vote(const struct consensus *c)
{
	const struct raft_configuration *conf = &c->raft.configuration;
	uint32_t votes = 0;

	for (unsigned i = 0; i < conf->n; i++)
		votes += conf->servers[i].role == RAFT_VOTER;
	return votes == 1;
}

/* K12 */
static bool term_has_begun(const struct consensus *c)
{
	const struct quorum_entry *last = consensus_entry(c, c->commit);

	return (last != NULL ? last->term : c->snapshot.term) == raft_current_term(&c->raft) ||
	       has_the_only_vote(c) || SEEDED_BUG(c->change_early, true);
}

bool consensus_is_settled(const struct consensus *c)
{
	return c->raft.state == RAFT_LEADER && raft_transferee(&c->raft) == 0 &&
	       c->raft.configuration_uncommitted_index == 0 && c->applied == c->commit;
}

bool consensus_may_change(const struct consensus *c)
{
	return consensus_is_settled(c) && term_has_begun(c);
}

int consensus_begin_term(struct consensus *c, uint64_t now_ms)
{
	if (!consensus_is_settled(c) || term_has_begun(c) || consensus_last_index(c) > c->commit)
		return -ERR_NOT_PRIMARY; /* no need, or it is on its way */
	return consensus_barrier(c, now_ms);
}

int consensus_barrier(struct consensus *c, uint64_t now_ms)
{
	struct raft_entry entry = {.type = RAFT_BARRIER, .term = raft_current_term(&c->raft)};
	struct raft_event e = {.type = RAFT_SUBMIT, .time = now_ms, .submit = {&entry, 1}};

	entry.buf.len = 8;
	entry.buf.base = raft_calloc(1, entry.buf.len);
	if (entry.buf.base == NULL)
		return -ERR_NOMEM;
	entry.batch = entry.buf.base;
	return consensus_step(c, &e);
}

int consensus_change(struct consensus *c, uint64_t now_ms, const struct consensus_server *servers,
		     uint32_t count)
{
	struct raft_entry entry = {.type = RAFT_CHANGE, .term = raft_current_term(&c->raft)};
	struct raft_event e = {.type = RAFT_SUBMIT, .time = now_ms, .submit = {&entry, 1}};
	int bytes;

	if (!consensus_may_change(c))
		return -ERR_BUSY;
	entry.buf.base = raft_malloc(CONSENSUS_CONF_BYTES_MAX);
	if (entry.buf.base == NULL)
		return -ERR_NOMEM;
	bytes = consensus_first_entry(servers, count, entry.buf.base, CONSENSUS_CONF_BYTES_MAX);
	if (bytes < 0) {
		raft_free(entry.buf.base);
		return bytes;
	}
	entry.buf.len = (size_t)bytes;
	entry.batch = entry.buf.base;
	return consensus_step(c, &e);
}

const void *consensus_members(const struct consensus *c, uint32_t *ret_bytes, uint64_t *ret_index)
{
	const struct consensus_snapshot *s = c->installing ? &c->incoming : &c->snapshot;

	for (uint32_t i = c->log.count; i-- > 0;) {
		const struct quorum_entry *entry = &c->log.entries[i];

		if (entry->type != QUORUM_CHANGE)
			continue;
		*ret_bytes = entry->bytes;
		*ret_index = c->log.first + i;
		return entry->data;
	}
	*ret_bytes = s->conf_bytes;
	*ret_index = s->conf_index;
	return s->index != 0 ? s->conf : NULL;
}

bool consensus_has_vote(const struct consensus *c, uint32_t id)
{
	const struct raft_configuration *conf = &c->raft.configuration;

	for (unsigned i = 0; i < conf->n; i++)
		if (conf->servers[i].id == id)
			return conf->servers[i].role == RAFT_VOTER;
	return false;
}

int consensus_without_vote(const struct consensus *c, const struct quorum_entry *change,
			   uint8_t ret[CONSENSUS_CONF_BYTES_MAX])
{
	struct consensus_server servers[QUORUM_PEERS_MAX];
	int n = consensus_servers(change->data, change->bytes, servers);

	for (int i = 0; i < n; i++)
		if (servers[i].id == c->id)
			servers[i].joining = true;
	return n < 0 ? n
		     : consensus_first_entry(servers, (uint32_t)n, ret, CONSENSUS_CONF_BYTES_MAX);
}

uint64_t consensus_match(const struct consensus *c, uint32_t id)
{
	raft_index index;

	return raft_match_index(&c->raft, id, &index) == 0 ? index : 0;
}

void consensus_cut_append(const struct consensus *c, struct quorum_raft *q)
{
	uint64_t pending = c->raft.configuration_uncommitted_index;
	uint32_t first = 0;

	while (first < q->entry_count) { /* what we have already */
		const struct quorum_entry *have = consensus_entry(c, q->index + 1 + first);

		if (have == NULL || have->term != q->entries[first].term)
			break;
		first++;
	}
	if (pending != 0 && q->index + 1 + first <= pending)
		pending = 0; /* it is replaced by these */
	for (uint32_t i = first; i < q->entry_count; i++) {
		if (q->entries[i].type != QUORUM_CHANGE || (i == first && pending == 0))
			continue;
		q->entry_count = i;
		if (pending > q->commit)
			q->commit = pending; /* CM1 */
	}
}
