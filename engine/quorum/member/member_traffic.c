/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Keeping the quorum's retries off a slow link.
 *
 * The rules repeat a command until it is decided, and the Raft library repeats entries and snapshots
 * until they are acknowledged.  Both assume that messages get lost, but a session delivers everything
 * in order, so on a slow link the copies only delay the answer.  A member therefore drops a repetition
 * for as long as the original could take on the slowest supported link.  Dropping is always safe, and a
 * new term or session starts afresh.
 *
 * Heartbeats and their answers wait behind a large message.  That must not start an election, which
 * would send the message again.
 */
#include <stdlib.h>

#include "engine/base/crc.h"
#include "engine/base/saturate.h"
#include "engine/base/seeded_bug.h"
#include "engine/quorum/member/member_state.h"

#define SLOWEST_BYTES_PER_MS 32u
#define LARGE_BYTES 1024u
#define BACKLOG_MS_MAX 60000u
#define TABLE_PROBES 8u

static uint64_t session_key(const struct member *m, uint32_t peer)
{
	return consensus_term(m->consensus) << 32 ^ (peer != 0 ? member_path(m, peer) : 0);
}

static bool is_in_transit(const struct member *m, const struct in_transit *t, uint64_t key)
{
	return t->key == key && member_now_ms(m) < t->until_ms &&
	       !SEEDED_BUG(m->mutant, MEMBER_MUTANT_REPEAT_IN_TRANSIT);
}

/* Returns by when the answer is overdue. */
static uint64_t note_transfer(struct member *m, uint32_t peer, uint64_t bytes)
{
	struct link_traffic *link = &m->traffic.links[peer];
	uint64_t now = member_now_ms(m);

	link->drained_ms = min_u64(max_u64(link->drained_ms, now) + bytes / SLOWEST_BYTES_PER_MS,
				   now + BACKLOG_MS_MAX);
	return link->drained_ms + m->election_ms;
}

/* --- commands --- */

/* Decoding zeroes the padding of a command. */
static uint64_t command_key(const struct member *m, const struct vg_cmd *cmd)
{
	return crc64(session_key(m, consensus_leader(m->consensus)), cmd, sizeof(*cmd));
}

/* The slot that has the key, or else the one that expires first. */
static struct in_transit *command_slot(struct member *m, uint64_t key)
{
	struct in_transit *best = &m->traffic.commands[key % VG_COUNT_MAX];

	for (uint32_t i = 0; i < TABLE_PROBES; i++) {
		struct in_transit *t = &m->traffic.commands[(key + i) % VG_COUNT_MAX];

		if (t->key == key)
			return t;
		if (t->until_ms < best->until_ms)
			best = t;
	}
	return best;
}

/* The caller frees *ret_cmds.  0 for an entry that is no batch of commands. */
static uint32_t decode(const uint8_t *entry, uint32_t bytes, struct vg_cmd **ret_cmds)
{
	int count;

	*ret_cmds = malloc(fsm_batch_room(entry, bytes) * sizeof(**ret_cmds));
	count = *ret_cmds != NULL ? fsm_batch_decode(entry, bytes, *ret_cmds) : 0;
	return count > 0 ? (uint32_t)count : 0;
}

uint32_t traffic_filter_proposal(struct member *m, uint8_t *entry, uint32_t bytes)
{
	struct vg_cmd *cmds;
	uint32_t count = decode(entry, bytes, &cmds), kept = 0;
	int rc = (int)bytes;

	for (uint32_t i = 0; i < count; i++) {
		uint64_t key = command_key(m, &cmds[i]);

		if (!is_in_transit(m, command_slot(m, key), key))
			cmds[kept++] = cmds[i];
	}
	if (kept < count)
		rc = kept > 0 ? fsm_batch_encode(cmds, kept, entry, bytes) : 0;
	free(cmds);
	return rc > 0 ? (uint32_t)rc : 0;
}

void traffic_proposed(struct member *m, const uint8_t *entry, uint32_t bytes)
{
	/* It travels to the leader, and back in the log. */
	uint64_t until_ms = note_transfer(m, consensus_leader(m->consensus), 2ull * bytes);
	struct vg_cmd *cmds;
	uint32_t count = decode(entry, bytes, &cmds);

	for (uint32_t i = 0; i < count; i++) {
		uint64_t key = command_key(m, &cmds[i]);

		*command_slot(m, key) = (struct in_transit){key, until_ms};
	}
	free(cmds);
}

void traffic_applied(struct member *m, const struct vg_cmd *cmd)
{
	uint64_t key = command_key(m, cmd);
	struct in_transit *t = command_slot(m, key);

	if (t->key == key)
		t->until_ms = 0;
}

/* --- Raft messages --- */

/* The receiver may cut a message at a membership change (K10), and then needs the rest again. */
static uint32_t entries_before_change(const struct quorum_raft *message)
{
	uint32_t count = 0;

	while (count < message->entry_count && message->entries[count].type != QUORUM_CHANGE)
		count++;
	return count;
}

bool traffic_admit_message(struct member *m, uint32_t to, const uint8_t *payload, uint32_t bytes)
{
	struct link_traffic *link = &m->traffic.links[to];
	uint64_t key = session_key(m, to);
	struct quorum_raft message;
	struct log_range *range;
	bool pending;

	if (bytes < LARGE_BYTES || quorum_raft_decode(payload, bytes, &message) < 0)
		return true;
	range = message.type == QUORUM_INSTALL ? &link->install : &link->append;
	pending = is_in_transit(m, &range->transit, key);
	if (pending && message.index >= range->begin && message.index < range->end)
		return false;
	if (!pending || message.index != range->end)
		range->begin = message.index;
	if (message.type == QUORUM_INSTALL) {
		range->end = message.index + 1;
		link->append.transit.until_ms = 0; /* those entries were rejected */
	} else {
		range->end = message.index + entries_before_change(&message);
	}
	range->transit = (struct in_transit){key, note_transfer(m, to, bytes)};
	return true;
}

void traffic_received(struct member *m, uint32_t from, uint32_t bytes)
{
	if (bytes >= LARGE_BYTES)
		(void)note_transfer(m, from, bytes);
}

static bool is_transferring(const struct member *m, uint32_t peer)
{
	const struct qlink_peer *p = qlinks_peer(m->links, peer);
	bool leads = consensus_leader(m->consensus) == m->self;

	return p->open && (p->arriving_bytes >= LARGE_BYTES ||
			   (leads && member_now_ms(m) < m->traffic.links[peer].drained_ms));
}

void traffic_excuse_silence(struct member *m)
{
	uint32_t leader = consensus_leader(m->consensus), heard = 1;
	uint64_t now = member_now_ms(m);
	bool transferring = false;

	if (leader != m->self) {
		if (leader != 0 && is_transferring(m, leader))
			consensus_restart_election_timer(
				m->consensus, qlinks_peer(m->links, leader)->heard.v / MS_NS);
		return;
	}
	for (uint32_t i = 1; i <= m->count; i++) {
		const struct qlink_peer *p = qlinks_peer(m->links, i);

		if (i == m->self || m->voteless[i] || !p->open ||
		    now > p->heard.v / MS_NS + m->election_ms)
			continue;
		heard++;
		transferring |= is_transferring(m, i);
	}
	if (transferring && heard > member_voter_count(m) / 2)
		consensus_restart_election_timer(m->consensus, now);
}
