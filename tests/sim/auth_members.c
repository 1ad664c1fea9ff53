/* SPDX-License-Identifier: Apache-2.0 */
/*
 * tests/sim/auth_members.c: members of the quorum lose their disks and are replaced, or are removed and come back, while
 * everything else goes wrong, too (see auth_sim.h).
 *
 * An operator does one thing at a time, and says it again until it is done.  He begins only when every member is there and has
 * its vote: who loses one disk while another one's is being replaced may lose the quorum, and should.
 */
#include <stdio.h>
#include <string.h>

#include "engine/base/err.h"
#include "engine/quorum/member/member_state.h"
#include "tests/sim/auth_sim.h"

#define AGAIN_NS (200 * MS_NS)

bool auth_members_settled(struct auth_sim *s)
{
	int leader = cluster_leader(&s->c);
	const struct member *m;
	uint64_t newest, index;
	uint32_t there = 0, bytes;

	if (leader < 0)
		return false;
	m = s->c.n[leader].member;
	for (uint32_t i = 1; i <= m->count; i++)
		there += m->name[i][0] != '\0' && !m->voteless[i];
	if (there != s->c.count || !consensus_is_settled(m->consensus))
		return false;
	(void)consensus_members(m->consensus, &bytes, &newest);
	for (uint32_t i = 0; i < s->c.count; i++) {
		const struct member *k = s->c.n[i].member;

		if (k == NULL || k->state != MEMBER_RUNNING || k->joining ||
		    consensus_leader(k->consensus) != (uint32_t)leader + 1)
			return false;
		(void)consensus_members(k->consensus, &bytes, &index);
		if (index < newest)
			return false; /* G6: it may not know yet that it has a vote */
	}
	return true;
}

void auth_members_describe(struct auth_sim *s, char *text, size_t bytes)
{
	size_t n = 0;

	text[0] = '\0';
	for (uint32_t i = 0; i < s->c.count && n < bytes; i++) {
		const struct member *m = s->c.n[i].member;
		struct member_status st;

		if (m == NULL) {
			n += (size_t)snprintf(text + n, bytes - n, "; %s is down", s->c.names[i]);
			continue;
		}
		member_status(m, &st);
		n += (size_t)snprintf(text + n, bytes - n,
				      "; %s: state %d%s term %llu leader %u, %llu of %llu %.80s",
				      s->c.names[i], (int)st.state, m->joining ? " joining" : "",
				      (unsigned long long)st.term, st.leader,
				      (unsigned long long)st.applied,
				      (unsigned long long)st.last_index, st.detail);
	}
}

/* A new machine of that name. */
static void lose_disk(struct auth_sim *s, uint32_t node, uint64_t down_ns)
{
	uint8_t **nothing = NULL;

	auth_node_crash(s, node, WORLD_CRASH_POWER, down_ns);
	s->down_until[node] = s->c.world->now + down_ns;
	sim_disk_load_take(s->c.n[node].disk, &nothing);
}

static void change_begin(struct auth_sim *s)
{
	uint32_t who = (uint32_t)prng_below(&s->prng, s->c.count);

	if (!auth_members_settled(s) || s->force_site != 0)
		return;
	s->change_who = who;
	s->change_ticket = 0;
	if (who >= AUTH_SITES && prng_below(&s->prng, 2) != 0) {
		auth_say(s, "%s is to be removed", s->c.names[who]);
		s->change = AUTH_REMOVE;
		s->kinds[AUTH_REMOVED]++;
		return;
	}
	auth_say(s, "%s loses its disk", s->c.names[who]);
	s->change = AUTH_REPLACE;
	s->kinds[AUTH_LOST_DISK]++;
	lose_disk(s, who, prng_below(&s->prng, 2000) * MS_NS);
}

/* At any other member that can be asked; true: it is done. */
static bool change_ask(struct auth_sim *s, enum members_ask_kind kind)
{
	struct members_ask m = {.kind = kind, .timeout_ms = 3000};
	struct cluster_node *n = &s->c.n[s->change_at];
	const struct members_answer *a;

	if (s->change_ticket != 0 && n->authority != NULL && n->lives == s->change_lives) {
		a = &authority_status(n->authority)->change;
		if (a->ticket != s->change_ticket || !a->done)
			return false;
		s->change_ticket = 0;
		auth_say(s, "%s answers %d %s", s->c.names[s->change_at], a->rc, a->text);
		if (a->rc == 0 || (kind == MEMBERS_REMOVE && a->rc == -ERR_NOT_FOUND))
			return true; /* perhaps by the one that was asked before */
		s->change_next = s->c.world->now + AGAIN_NS;
		return false;
	}
	s->change_ticket = 0;
	s->change_at = (uint32_t)prng_below(&s->prng, s->c.count);
	n = &s->c.n[s->change_at];
	if (s->change_at == s->change_who || n->authority == NULL || n->node->paused)
		return false;
	snprintf(m.name, sizeof(m.name), "%s", s->c.names[s->change_who]);
	if (kind == MEMBERS_ADD)
		snprintf(m.address, sizeof(m.address), "%s", s->c.addresses[s->change_who]);
	s->change_lives = n->lives;
	if (authority_members(n->authority, &m, &s->change_ticket) < 0)
		s->change_ticket = 0;
	world_settle(s->c.world);
	return false;
}

void auth_members_tick(struct auth_sim *s)
{
	uint64_t now = s->c.world->now;

	if (now < s->change_next)
		return;
	switch (s->change) {
	case AUTH_NO_CHANGE:
		if (s->changes_on && s->faults_on)
			change_begin(s);
		break;
	case AUTH_REPLACE:
		if (change_ask(s, MEMBERS_REPLACE))
			s->change = AUTH_SETTLE;
		break;
	case AUTH_REMOVE:
		if (change_ask(s, MEMBERS_REMOVE))
			s->change = AUTH_AWAY;
		break;
	case AUTH_AWAY: /* what it knew of the quorum would be refused */
		lose_disk(s, s->change_who, prng_below(&s->prng, 3000) * MS_NS);
		s->change = AUTH_ADD;
		break;
	case AUTH_ADD:
		if (change_ask(s, MEMBERS_ADD))
			s->change = AUTH_SETTLE;
		break;
	case AUTH_SETTLE:
		if (!auth_members_settled(s))
			break;
		s->kinds[AUTH_CHANGED]++;
		s->change = AUTH_NO_CHANGE;
		s->change_next = now + prng_below(&s->prng, 5000) * MS_NS;
		break;
	}
}
