/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/quorum/member/member_session.c
 * Purpose.     The session of a site that serves only with the quorum's consent (R11, --solo lease): its engine asks with a
 *              mark, this member asks all others, and tells the engine when the mark is renewed.
 * Invariants.  SE1 A mark is renewed when a majority of the members that have a vote has answered to it, and everything that
 *                 any of them had in its log then is applied here.  So whatever was committed before the mark was made is
 *                 known here first: a majority has that in its log, and one of them has answered.
 *              SE2 No entry, no flush, and nothing that a member would have to remember.
 *              SE3 Views that were applied before are on their way to the engine before the mark is.
 * Failure.     What is lost is asked again, with a new mark.
 * Limits.      One mark at a time: a newer one takes its place.
 */
#include <string.h>

#include "engine/base/seeded_bug.h"
#include "engine/quorum/member/member_state.h"

static bool has_vote(const struct member *m, uint32_t id)
{
	return m->name[id][0] != '\0' && !m->voteless[id];
}

void member_session_ask(struct member *m, uint64_t mark)
{
	struct member_session *s = &m->session;
	uint8_t payload[QUORUM_RENEW_BYTES];

	if (m->state != MEMBER_RUNNING || m->joining || mark == 0)
		return;
	s->mark = mark;
	memset(s->answered, 0, sizeof(s->answered));
	s->answered[m->self] = true;
	s->index = consensus_last_index(m->consensus);
	quorum_renew_encode(&(struct quorum_renew){.mark = mark}, payload);
	for (uint32_t i = 1; i <= m->count; i++)
		if (!m->follower[i] && member_path(m, i) != 0)
			member_transmit(m, i, QUORUM_RENEW, payload, sizeof(payload));
}

void member_session_take(struct member *m, const struct qlink_frame *f)
{
	struct member_session *s = &m->session;
	uint8_t payload[QUORUM_RENEW_BYTES];
	struct quorum_renew r;

	if (quorum_renew_decode(f->payload, f->bytes, &r) < 0)
		return; /* as if lost */
	if (f->type == QUORUM_RENEW) {
		r.index = consensus_last_index(m->consensus);
		quorum_renew_encode(&r, payload);
		if (!m->joining)
			member_transmit(m, f->from, QUORUM_RENEWED, payload, sizeof(payload));
		return;
	}
	if (r.mark != s->mark)
		return; /* of an earlier question */
	s->answered[f->from] = true;
	if (r.index > s->index)
		s->index = r.index;
}

/* SE1, by the members of now: one that has come or gone since is in the log of somebody who answered. */
void member_session_run(struct member *m)
{
	struct member_session *s = &m->session;
	uint32_t voters = 0, answered = 0;

	if (s->mark == s->renewed || consensus_applied(m->consensus) < s->index)
		return;
	for (uint32_t i = 1; i <= m->count; i++) {
		voters += has_vote(m, i);
		answered += s->answered[i] &&
			    (has_vote(m, i) || SEEDED_BUG(m->mutant, MEMBER_MUTANT_FOLLOWERS_COUNT));
	}
	if (answered > voters / 2)
		s->renewed = s->mark; /* told with the status: SE3 */
}
