/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The summary that a member gives to a recovery (rule R19).
 *
 * It holds the position of the member's log, the state at that position, the Raft configuration and the
 * noted heads.  A member that has restarted does not know which of its entries are committed, so all
 * of them are applied, as unconfirmed.  The newest log of a cluster, by Raft's comparison, contains every
 * entry that any of the other members has applied.  proto/quorum.md has the encoding.
 */
#include "engine/quorum/member/member_summary.h"

#include <stdlib.h>

#include "engine/base/err.h"
#include "engine/base/saturate.h"
#include "proto/cursor.h"

#define HEADER_BYTES 32U

static_assert(HEADER_BYTES + QUORUM_INVITE_BYTES_MAX + FSM_STATE_BYTES_MAX + HEADS_BYTES(1) <=
		      QUORUM_PAYLOAD_BYTES_MAX,
	      "a frame holds the largest state");

static uint64_t last_term(const struct consensus *c)
{
	const struct quorum_entry *last = consensus_entry(c, consensus_last_index(c));

	if (last != NULL)
		return last->term;
	return consensus_snapshot(c) != NULL ? consensus_snapshot(c)->term : 0;
}

static int encode_state(const struct member *m, uint8_t *ret)
{
	uint64_t index = m->consensus != NULL ? consensus_applied(m->consensus) : 0;
	uint64_t last = m->consensus != NULL ? consensus_last_index(m->consensus) : 0;
	const struct roster *saved = m->roster.seed != NULL ? &m->roster.seed->saved : NULL;
	struct fsm *f = NULL;
	int rc = fsm_open(&f);

	if (rc == 0)
		rc = fsm_encode(m->fsm, ret, FSM_STATE_BYTES_MAX);
	if (rc >= 0)
		rc = fsm_load(f, ret, (uint32_t)rc);
	while (rc == 0 && index++ < last) {
		const struct quorum_entry *entry = consensus_entry(m->consensus, index);

		if (entry != NULL && entry->type == QUORUM_COMMAND)
			rc = fsm_apply_unconfirmed(f, entry->data, entry->bytes);
	}
	if (rc == 0 && saved != NULL && roster_check(fsm_roster(f), saved, NULL) == 0)
		fsm_mirror_roster(f, saved);
	if (rc == 0)
		rc = fsm_encode(f, ret, FSM_STATE_BYTES_MAX);
	fsm_close(&f);
	return rc;
}

int member_summary_encode(struct op *member_op, uint8_t **ret_payload)
{
	const struct member *m = container_of(member_op, struct member, op);
	const struct consensus *c = m->consensus;
	uint32_t conf_bytes = 0, used, room;
	uint64_t conf_index;
	const void *conf = c != NULL ? consensus_members(c, &conf_bytes, &conf_index) : NULL;
	uint8_t *payload;
	struct cursor out;
	int state_bytes;

	if (c != NULL && consensus_installing(c) != NULL)
		return -ERR_BUSY;
	if (conf == NULL)
		conf_bytes = 0;
	payload = conf_bytes <= QUORUM_INVITE_BYTES_MAX ? malloc(QUORUM_PAYLOAD_BYTES_MAX) : NULL;
	if (payload == NULL)
		return -ERR_NOMEM;
	state_bytes = encode_state(m, payload + HEADER_BYTES + conf_bytes);
	if (state_bytes < 0) {
		free(payload);
		return state_bytes;
	}
	cursor_init(&out, payload, HEADER_BYTES + conf_bytes);
	put_u64(&out, conf != NULL ? last_term(c) : 0);
	put_u64(&out, conf != NULL ? consensus_last_index(c) : 0);
	put_u64(&out, conf != NULL ? consensus_applied(c) : 0);
	put_u32(&out, conf_bytes);
	put_u32(&out, (uint32_t)state_bytes);
	if (conf != NULL)
		put_bytes(&out, conf, conf_bytes);
	used = HEADER_BYTES + conf_bytes + (uint32_t)state_bytes;
	room = (QUORUM_PAYLOAD_BYTES_MAX - used - HEADS_BYTES(0)) /
	       (HEADS_BYTES(1) - HEADS_BYTES(0));
	used += heads_encode_first(m->heads, 0, (uint32_t)min_u64(room, HEADS_MAX), payload + used);
	*ret_payload = payload;
	return (int)used;
}

int member_summary_decode(struct member *m, const struct uuid *cluster, const uint8_t *payload,
			  uint32_t bytes, struct member_summary **ret)
{
	struct member_summary *s = calloc(1, sizeof(*s));
	uint32_t conf_bytes, state_bytes;
	struct cursor in;
	int rc;

	if (s == NULL)
		return -ERR_NOMEM;
	cursor_init_read(&in, payload, bytes);
	s->cluster = *cluster;
	s->term = get_u64(&in);
	s->index = get_u64(&in);
	s->applied = get_u64(&in);
	conf_bytes = get_u32(&in);
	state_bytes = get_u32(&in);
	if (!cursor_ok(&in) || (uint64_t)conf_bytes + state_bytes > cursor_left(&in) ||
	    (conf_bytes == 0) != (s->index == 0))
		rc = -ERR_CORRUPT;
	else
		rc = fsm_open(&s->state);
	if (rc == 0 && conf_bytes != 0)
		rc = member_seats_list(m, in.at, conf_bytes, s->seats);
	if (rc == 0)
		rc = fsm_load(s->state, in.at + conf_bytes, state_bytes);
	if (rc < 0) {
		member_summary_free(&s);
		return rc;
	}
	cursor_skip(&in, conf_bytes + state_bytes);
	if (cursor_left(&in) != 0)
		member_heads_take(m, in.at, (uint32_t)cursor_left(&in));
	*ret = s;
	return 0;
}

void member_summary_free(struct member_summary **summary)
{
	if (*summary != NULL)
		fsm_close(&(*summary)->state);
	free(*summary);
	*summary = NULL;
}

/* The logs of two clusters have no common order, but a later cluster has a later roster. */
bool member_summary_is_newer(const struct member_summary *a, const struct member_summary *b)
{
	uint64_t roster_a = roster_version(fsm_roster(a->state));
	uint64_t roster_b = roster_version(fsm_roster(b->state));

	if (a->index == 0 || b->index == 0)
		return a->index != 0;
	if (!uuid_equal(&a->cluster, &b->cluster) && roster_a != roster_b)
		return roster_a > roster_b;
	if (a->term != b->term)
		return a->term > b->term;
	return a->index != b->index ? a->index > b->index : a->applied > b->applied;
}
