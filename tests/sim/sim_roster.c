/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The built-in quorum while sites join and leave.
 *
 * Three founding members and up to six more sites run the real member code.  An operator adds and
 * removes sites, moves votes and wipes followers, one step at a time and at any site, while machines
 * crash, pause and are cut off.  Groups are created on the very sites that are being removed.
 * After every event we check I8 (tests/unit/quorum/cluster.c), that a session includes everything
 * committed before it was requested (R17), and that ids are permanent and no group has a removed
 * site (R16).  When the faults end, every site must follow the log and three members must vote.
 * Races that random faults seldom produce are then staged, and so are lasting cuts of single links
 * to voters (R24) and a witness that is down or cannot write (R25, R23).
 * Finally, voters are destroyed in turn, and their votes must pass on without a command.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "engine/base/err.h"
#include "engine/base/vformat.h"
#include "engine/quorum/member/member_state.h"
#include "tests/sim/runner.h"
#include "tests/unit/quorum/cluster.h"

#define FOUNDERS 3U
#define NODES 9U
#define IDS_MAX 256U
#define TICK_MS 20U
#define STORM_MS 30000U
#define VOTE_TIMEOUT_MS 3000U
#define STAGE_MS 1500U
#define PROBE_MS 2000U
#define DECISION_MS 7000U
#define RECOVERY_MS 40000U

enum kind {
	ADDED,
	REMOVED,
	VOTERS_REMOVED,
	WIPED,
	VOTES_MOVED,
	VOTERS_LOST,
	STALE_ANSWERS,
	LATE_SUCCESSORS,
	LINKS_CUT,
	GROWTHS,
	REFUSED,
	SESSIONS,
	INSTALLS,
	KINDS
};

static struct runner_kind kinds[KINDS] = {
	[ADDED] = {"sites added", 0, true},
	[REMOVED] = {"sites removed", 0, true},
	[VOTERS_REMOVED] = {"  that had a vote", 0, true},
	[WIPED] = {"followers that lost their disk", 0, true},
	[VOTES_MOVED] = {"votes moved", 0, true},
	[VOTERS_LOST] = {"voters replaced without a command", 0, true},
	[STALE_ANSWERS] = {"leaders re-elected with an old answer", 0, true},
	[LATE_SUCCESSORS] = {"votes moved to an unreachable site", 0, true},
	[LINKS_CUT] = {"single links to voters cut", 0, true},
	[GROWTHS] = {"growths to five voters undone", 0, true},
	[REFUSED] = {"removed sites turned away", 0, true},
	[SESSIONS] = {"sessions of followers", 0, true},
	[INSTALLS] = {"snapshots installed", 0, true},
};

static const char *const mutants[] = {"none",
				      "removal-unchecked",
				      "followers-count",
				      "votes-stay",
				      "stale-answer",
				      "demote-early",
				      "no-relay",
				      "relay-stale",
				      "growth-stays",
				      "no-probe",
				      NULL};
static const uint32_t mutant_codes[] = {0,
					MEMBER_MUTANT_REMOVAL_UNCHECKED,
					MEMBER_MUTANT_FOLLOWERS_COUNT,
					MEMBER_MUTANT_VOTES_STAY,
					MEMBER_MUTANT_STALE_ANSWER,
					MEMBER_MUTANT_DEMOTE_EARLY,
					MEMBER_MUTANT_NO_RELAY,
					MEMBER_MUTANT_RELAY_STALE,
					MEMBER_MUTANT_GROWTH_STAYS,
					MEMBER_MUTANT_NO_PROBE};

struct machine {
	struct roster_seed seed; /* with the roster that its daemon would have saved */
	uint32_t id;
	bool exists, is_witness;
	uint64_t back_ms; /* when it restarts, resumes or is reconnected */
	uint64_t mark, mark_index, mark_life;
};

struct sim {
	struct cluster c;
	struct machine m[NODES];
	struct prng prng;
	void (*check_raft)(struct world *w, void *ctx);
	char names[IDS_MAX][ROSTER_NAME_BYTES]; /* by site id */
	uint64_t now_ms, groups;
	bool storm;
	struct { /* the operator's present step; kind 0: none */
		enum members_ask_kind kind;
		uint32_t node, at,
			resigns; /* resigns: a node that then gives up its vote, plus 1 */
		uint64_t ticket, life;
	} step;
};

PRINTF_LIKE(2, 3) static void fail(struct sim *s, const char *fmt, ...)
{
	if (s->c.fault[0] == '\0')
		VFORMAT(s->c.fault, sizeof(s->c.fault), fmt);
}

static uint32_t pick(struct sim *s, uint32_t count)
{
	return (uint32_t)prng_below(&s->prng, count);
}

static struct member *leader_of(struct sim *s)
{
	int leader = cluster_leader(&s->c);

	return leader >= 0 ? s->c.n[leader].member : NULL;
}

static bool is_running(const struct sim *s, uint32_t node)
{
	return s->c.n[node].member != NULL && !s->c.n[node].node->paused;
}

static void configure(struct cluster *c, uint32_t node, struct member_opts *opts)
{
	struct sim *s = container_of(c, struct sim, c);
	struct machine *m = &s->m[node];

	opts->join = m->seed.file.count == 0 && !m->is_witness;
	opts->members = opts->join ? &c->peers[node] : c->peers;
	opts->member_count = opts->join ? 1 : FOUNDERS;
	opts->site = m->id;
	opts->seed = m->is_witness ? NULL : &m->seed;
	if (m->is_witness)
		opts->engine = opts->inbox = NULL;
}

/* A new machine that waits to be added. */
static void install(struct sim *s, uint32_t node)
{
	struct machine *m = &s->m[node];
	uint8_t **nothing = NULL;

	if (s->c.n[node].node->up)
		cluster_crash(&s->c, node, WORLD_CRASH_POWER);
	sim_disk_load_take(s->c.n[node].disk, &nothing);
	memset(m, 0, sizeof(*m));
	m->seed.file.next_id = ROSTER_FIRST_ID;
	memcpy(m->seed.self.name, s->c.names[node], sizeof(s->c.names[node]));
	snprintf(m->seed.self.zone, ROSTER_NAME_BYTES, "z%u", node % 2);
	m->exists = true;
	m->back_ms = s->now_ms + pick(s, 2000);
}

static void found(struct sim *s, bool witness)
{
	for (uint32_t node = 0; node < FOUNDERS; node++) {
		struct machine *m = &s->m[node];

		install(s, node);
		m->is_witness = witness && node == FOUNDERS - 1;
		m->id = m->is_witness ? 0 : node + 1;
		for (uint32_t i = 0; i < FOUNDERS - witness; i++) {
			struct roster_site site = {.id = (uint16_t)(i + 1)};

			snprintf(site.name, sizeof(site.name), "%s", s->c.names[i]);
			snprintf(site.address, sizeof(site.address), "%s:1", s->c.names[i]);
			if (roster_add(&m->seed.file, &site) < 0)
				fail(s, "cannot configure %s", site.name);
		}
	}
}

static void check_roster(struct sim *s, const struct member *member)
{
	const struct roster *r = fsm_roster(member->fsm);
	const struct vg_view *v;

	for (uint32_t i = 0; r != NULL && i < r->count; i++) {
		char *name = s->names[r->sites[i].id % IDS_MAX];

		if (name[0] != '\0' && strcmp(name, r->sites[i].name) != 0)
			fail(s, "R16: id %u went from %s to %s", r->sites[i].id, name,
			     r->sites[i].name);
		memcpy(name, r->sites[i].name, ROSTER_NAME_BYTES);
	}
	for (uint32_t i = 0; (v = fsm_at(member->fsm, i)) != NULL; i++)
		if (roster_was_removed(r, v->site[0].id))
			fail(s, "R16: group %s is on the removed site %u", v->name, v->site[0].id);
}

static void check(struct world *w, void *ctx)
{
	struct sim *s = ctx;

	for (uint32_t node = 0; node < NODES; node++) {
		const struct cluster_node *n = &s->c.n[node];
		struct machine *m = &s->m[node];

		if (n->member == NULL || n->member->consensus == NULL ||
		    n->checked_steps == n->member_env->ready.steps)
			continue;
		check_roster(s, n->member);
		if (m->mark == 0 || m->mark_life != n->lives ||
		    n->member->session.renewed != m->mark)
			continue;
		if (consensus_applied(n->member->consensus) < m->mark_index)
			fail(s, "R17: %s has a session without entry %llu", s->c.names[node],
			     (unsigned long long)m->mark_index);
		kinds[SESSIONS].count += n->member->follower[n->member->self];
		m->mark = 0;
	}
	s->check_raft(w, &s->c);
}

/* What the daemon does: save each roster, renew a session, and exit if the site was removed. */
static void run_daemon(struct sim *s, uint32_t node)
{
	struct cluster_node *n = &s->c.n[node];
	const struct roster *r = authority_roster(n->authority);
	const struct member *leader = leader_of(s);
	struct machine *m = &s->m[node];

	if (roster_version(r) > m->seed.saved.version) {
		m->seed.saved = *r;
		m->id = n->member->site;
	}
	if (n->member->state == MEMBER_FAILED || roster_was_removed(&m->seed.saved, m->id)) {
		if (leader != NULL &&
		    roster_find(fsm_roster(leader->fsm), n->member->site) != NULL &&
		    consensus_applied(leader->consensus) >= s->c.highest)
			fail(s, "%s was turned away, but is in the roster", s->c.names[node]);
		kinds[REFUSED].count += n->member->state == MEMBER_FAILED;
		cluster_crash(&s->c, node, WORLD_CRASH_KILL);
		m->exists = false;
	} else if (!m->is_witness && pick(s, 15) == 0) {
		m->mark = s->now_ms;
		m->mark_index = s->c.highest;
		m->mark_life = n->lives;
		authority_renew(n->authority, m->mark);
	}
}

static void work(struct sim *s)
{
	uint32_t node = pick(s, NODES), target = s->m[s->step.kind != 0 ? s->step.node : node].id;
	struct vg_cmd cmd = {
		.kind = VG_CREATE, .site = target, .site_count = 1, .config.min_isr = 1};
	const struct vg_view *v;

	if (!is_running(s, node) || s->m[node].is_witness)
		return;
	v = authority_view_at(s->c.n[node].authority, 0);
	if (v != NULL) {
		cmd = (struct vg_cmd){VG_DELETE, .vg = v->vg, .cfg = v->cfg, .from = v->primary};
	} else if (s->storm && target != 0 && pick(s, 4) == 0 &&
		   (target < ROSTER_FIRST_ID || authority_roster(s->c.n[node].authority) != NULL)) {
		s->groups++;
		memcpy(cmd.vg.b, &s->groups, sizeof(s->groups));
		snprintf(cmd.name, sizeof(cmd.name), "g%llu", (unsigned long long)s->groups);
		cmd.sites[0].id = target;
	} else {
		return;
	}
	(void)authority_propose(s->c.n[node].authority, &cmd, 1);
}

static void cut(struct sim *s, uint32_t node, uint32_t others, bool on)
{
	for (uint32_t i = 0; i < NODES; i++) {
		if (i == node || (others >> i & 1U) == 0)
			continue;
		world_cut(s->c.n[node].node, s->c.n[i].node, on);
		world_cut(s->c.n[i].node, s->c.n[node].node, on);
	}
}

static void injure(struct sim *s)
{
	uint32_t node = pick(s, NODES), side = pick(s, 1U << NODES), how = pick(s, 5);
	uint64_t back_ms = s->now_ms + 100 + pick(s, 3000);

	for (uint32_t i = 0; how == 0 && i < NODES; i++) {
		if ((side >> i & 1U) == 0)
			continue;
		cut(s, i, ~side, true);
		s->m[i].back_ms = back_ms;
	}
	if (how == 0 || !is_running(s, node))
		return;
	s->m[node].back_ms = back_ms;
	if (how == 1)
		cut(s, node, side, true);
	else if (how == 2)
		world_pause(s->c.n[node].node, false);
	else
		cluster_crash(&s->c, node, how == 3 ? WORLD_CRASH_POWER : WORLD_CRASH_KILL);
}

static void recover(struct sim *s, uint32_t node)
{
	s->m[node].back_ms = 0;
	cut(s, node, UINT32_MAX, false);
	if (s->c.n[node].node->paused)
		world_resume(s->c.n[node].node);
	if (s->m[node].exists && s->c.n[node].member == NULL)
		cluster_boot(&s->c, node);
}

/* The Raft configuration matches the roster, and has that many voters who all know that. */
static bool has_voters(struct sim *s, uint32_t count)
{
	const struct member *leader = leader_of(s);
	const struct roster *r = leader != NULL ? fsm_roster(leader->fsm) : NULL;

	if (leader == NULL || !consensus_is_settled(leader->consensus) ||
	    member_voter_count(leader) != count || (r != NULL && r->vacant))
		return false;
	for (uint32_t node = 0; node < NODES; node++) {
		uint32_t seat = member_seat_named(leader, s->c.names[node]);
		const struct roster_site *site = roster_named(r, s->c.names[node]);
		const struct member *m = s->c.n[node].member;
		bool votes = seat != 0 && !leader->voteless[seat];

		if ((site != NULL && site->voter != votes) ||
		    (votes && (m == NULL || m->seats_hash != leader->seats_hash)))
			return false;
	}
	return true;
}

static void begin_step(struct sim *s)
{
	const struct member *leader = leader_of(s);
	uint32_t node = pick(s, NODES), other = pick(s, NODES);
	const struct roster *r = fsm_roster(leader->fsm);
	const struct roster_site *site = roster_named(r, s->c.names[node]);
	const struct roster_site *voter = roster_named(r, s->c.names[other]);

	s->step.node = node;
	if (!s->m[node].exists || (site == NULL && roster_was_removed(r, s->m[node].id))) {
		install(s, node);
		s->step.kind = MEMBERS_SITE_ADD;
		kinds[ADDED].count++;
	} else if (site == NULL || r->count <= FOUNDERS + 1) {
		return;
	} else if (pick(s, 2) == 0) {
		s->step.kind = MEMBERS_SITE_REMOVE;
		kinds[REMOVED].count++;
		kinds[VOTERS_REMOVED].count += site->voter;
		if (pick(s, 2) == 0 && is_running(s, node)) { /* it is destroyed */
			cluster_crash(&s->c, node, WORLD_CRASH_POWER);
			s->m[node].exists = false;
		}
	} else if (!site->voter && voter != NULL && voter->voter) {
		s->step.kind = MEMBERS_ADD;
		s->step.resigns = other + 1;
		kinds[VOTES_MOVED].count++;
	} else if (!site->voter && !site->leaving) {
		install(s, node);
		kinds[WIPED].count++;
	}
}

static void continue_step(struct sim *s)
{
	struct members_ask ask = {.kind = s->step.kind, .timeout_ms = 3000};
	struct cluster_node *n = &s->c.n[s->step.at];

	if (s->step.ticket != 0 && n->authority != NULL && n->lives == s->step.life) {
		const struct members_answer *a = &authority_status(n->authority)->change;

		if (a->ticket != s->step.ticket || !a->done)
			return;
		if (getenv("TS_TEST_LOG") != NULL)
			printf("%llu ms: step %d of q%u at q%u: %d %s\n",
			       (unsigned long long)s->now_ms, (int)s->step.kind, s->step.node + 1,
			       s->step.at + 1, a->rc, a->text);
		if (a->rc == 0) {
			s->step.kind = s->step.resigns != 0 ? MEMBERS_REMOVE : 0;
			s->step.node = s->step.resigns != 0 ? s->step.resigns - 1 : 0;
			s->step.resigns = 0;
		}
		s->step.ticket = 0;
		return;
	}
	s->step.ticket = 0;
	s->step.at = pick(s, NODES);
	n = &s->c.n[s->step.at];
	if (!is_running(s, s->step.at) || s->m[s->step.at].id == 0)
		return;
	snprintf(ask.name, sizeof(ask.name), "%s", s->c.names[s->step.node]);
	snprintf(ask.quorum_address, sizeof(ask.quorum_address), "%s",
		 s->c.addresses[s->step.node]);
	snprintf(ask.address, sizeof(ask.address), "%s:%u", ask.name,
		 ask.kind == MEMBERS_ADD ? 7000 : 1);
	s->step.life = n->lives;
	if (authority_members(n->authority, &ask, &s->step.ticket) < 0)
		s->step.ticket = 0;
}

static void tick(struct sim *s)
{
	cluster_run_ms(&s->c, TICK_MS);
	s->now_ms += TICK_MS;
	for (uint32_t node = 0; node < NODES; node++) {
		if (s->m[node].back_ms != 0 && s->now_ms >= s->m[node].back_ms)
			recover(s, node);
		if (is_running(s, node))
			run_daemon(s, node);
	}
	if (s->storm && pick(s, 40) == 0)
		injure(s);
	work(s);
	if (s->step.kind != 0)
		continue_step(s);
	else if (s->storm && pick(s, 5) == 0 && has_voters(s, FOUNDERS))
		begin_step(s);
	world_settle(s->c.world);
}

static bool follows(const struct sim *s, uint32_t node, const struct member *leader)
{
	const struct cluster_node *n = &s->c.n[node];

	if (n->member == NULL || n->member->state != MEMBER_RUNNING ||
	    member_leader(n->member) != leader->self ||
	    consensus_applied(n->member->consensus) != consensus_applied(leader->consensus))
		return false;
	return s->m[node].is_witness || (authority_has_quorum(n->authority) &&
					 authority_status(n->authority)->self == s->m[node].id);
}

/* A machine that does not follow the leader, or that still runs although it was removed. */
static const char *straggler(struct sim *s)
{
	const struct member *leader = leader_of(s);

	if (s->step.kind != 0)
		return "the operator";
	if (!has_voters(s, FOUNDERS))
		return "the set of voters";
	for (uint32_t node = 0; node < NODES; node++) {
		const char *name = s->c.names[node];
		bool belongs = s->m[node].is_witness ||
			       roster_named(fsm_roster(leader->fsm), name) != NULL;

		if (belongs ? !follows(s, node, leader)
			    : s->m[node].exists && s->m[node].id != 0 &&
				      fsm_roster(leader->fsm) != NULL)
			return name;
		if (!belongs && fsm_roster(leader->fsm) != NULL &&
		    member_seat_named(leader, name) != 0)
			return name;
	}
	return NULL;
}

static void give_up(struct sim *s, const char *who)
{
	fail(s, "I9: %s has not recovered (step %d of q%u)", who, (int)s->step.kind,
	     s->step.node + 1);
	for (uint32_t node = 0; node < NODES && getenv("TS_TEST_LOG") != NULL; node++) {
		const struct member *m = s->c.n[node].member;
		struct member_status st;

		if (m == NULL)
			continue;
		member_status(m, &st);
		printf("q%u: site %u, seat %u, state %d, vote %d, term %llu, leader %u, applied %llu of %llu; %s; %s\n",
		       node + 1, m->site, m->self, (int)st.state, !m->voteless[m->self],
		       (unsigned long long)st.term, st.leader, (unsigned long long)st.applied,
		       (unsigned long long)st.last_index, st.detail, m->roster.request.answer.text);
	}
}

/* A running site with or without a vote, or -1. */
static int find_site(struct sim *s, bool voter)
{
	const struct roster *r = fsm_roster(leader_of(s)->fsm);

	for (uint32_t turn = 0, first = pick(s, NODES); turn < NODES; turn++) {
		uint32_t node = (first + turn) % NODES;
		const struct roster_site *site = roster_named(r, s->c.names[node]);

		if (site != NULL && s->m[node].exists && site->voter == voter && !site->leaving)
			return (int)node;
	}
	return -1;
}

static bool knows_a_member(const struct member *m, const struct member *leader)
{
	for (uint32_t seat = 1; seat <= m->count; seat++)
		if (seat != m->self && m->name[seat][0] != '\0' &&
		    member_seat_named(leader, m->name[seat]) != 0)
			return true;
	return false;
}

/* Nobody can turn away a removed site whose known members have all left too, so the operator stops it. */
static void stop_orphans(struct sim *s)
{
	for (uint32_t node = 0; node < NODES && leader_of(s) != NULL; node++) {
		const struct member *leader = leader_of(s);

		if (!is_running(s, node) ||
		    !roster_was_removed(fsm_roster(leader->fsm), s->m[node].id) ||
		    knows_a_member(s->c.n[node].member, leader))
			continue;
		cluster_crash(&s->c, node, WORLD_CRASH_KILL);
		s->m[node].exists = false;
	}
}

static void await_recovery(struct sim *s)
{
	for (uint64_t begin = s->now_ms; straggler(s) != NULL && s->c.fault[0] == '\0'; tick(s)) {
		if (s->now_ms <= begin + RECOVERY_MS)
			continue;
		stop_orphans(s);
		if (straggler(s) != NULL)
			give_up(s, straggler(s));
	}
}

static void run_for(struct sim *s, uint64_t ms)
{
	for (uint64_t end = s->now_ms + ms; s->now_ms < end && s->c.fault[0] == '\0';)
		tick(s);
}

/* Replace the disk of a site, and start it at once. */
static void wipe(struct sim *s, uint32_t node)
{
	install(s, node);
	recover(s, node);
}

/* A leader is deposed during a call to an empty site, which has yet another disk on its return. */
static void stage_stale_answer(struct sim *s, uint32_t follower)
{
	uint32_t old = (uint32_t)cluster_leader(&s->c), id = s->m[follower].id;
	const struct member *m = s->c.n[old].member;

	wipe(s, follower);
	cut(s, follower, UINT32_MAX, true);
	run_for(s, STAGE_MS);
	cut(s, old, UINT32_MAX, true);
	for (uint32_t i = 0; i < STAGE_MS / TICK_MS && member_leader(m) == m->self; i++)
		tick(s);
	cut(s, old, 1U << follower, false);
	run_for(s, STAGE_MS);
	wipe(s, follower);
	cut(s, old, UINT32_MAX, true);
	run_for(s, 2 * STAGE_MS);
	kinds[STALE_ANSWERS].count +=
		m->roster.calling == id && s->m[old].is_witness && qlinks_answer(m->links)->rc == 0;
	cut(s, old, ~(1U << follower), false);
	for (uint32_t i = 0; i < 8 && s->m[old].is_witness && m->roster.calling == id; i++)
		run_for(s, STAGE_MS);
	cut(s, old, UINT32_MAX, false);
}

/* Returns once the roster has the change, which the Raft configuration cannot follow yet. */
static void request_vote(struct sim *s, uint32_t node, bool voter)
{
	memset(&s->step, 0, sizeof(s->step));
	s->step.kind = voter ? MEMBERS_ADD : MEMBERS_REMOVE;
	s->step.node = node;
	for (uint64_t begin = s->now_ms; s->c.fault[0] == '\0'; tick(s)) {
		const struct member *m = leader_of(s);

		if (m != NULL && roster_named(fsm_roster(m->fsm), s->c.names[node])->voter == voter)
			return;
		if (s->now_ms > begin + RECOVERY_MS)
			give_up(s, "a request for a vote");
	}
}

static void stage_late_successor(struct sim *s, uint32_t follower)
{
	int voter = find_site(s, true);

	if (voter < 0)
		return;
	cluster_crash(&s->c, follower, WORLD_CRASH_KILL);
	request_vote(s, follower, true);
	request_vote(s, (uint32_t)voter, false);
	run_for(s, STAGE_MS);
	if (leader_of(s) != NULL && member_voter_count(leader_of(s)) < FOUNDERS)
		fail(s, "%s lost its vote before %s had one", s->c.names[voter],
		     s->c.names[follower]);
	kinds[LATE_SUCCESSORS].count++;
	recover(s, follower);
}

static void stage(struct sim *s, void (*race)(struct sim *s, uint32_t follower))
{
	int follower = s->c.fault[0] == '\0' && leader_of(s) != NULL ? find_site(s, false) : -1;

	if (follower < 0)
		return;
	race(s, (uint32_t)follower);
	await_recovery(s);
}

/* --- links --- */

static bool is_voter(struct sim *s, uint32_t node)
{
	const struct member *leader = leader_of(s);
	uint32_t seat = member_seat_named(leader, s->c.names[node]);

	return seat != 0 && !leader->voteless[seat];
}

/* The proposal is refused when it is applied, but takes an entry of the log. */
static void expect_decision(struct sim *s, uint32_t node)
{
	const struct member *m = s->c.n[node].member;
	uint64_t before = s->c.highest, mark = s->now_ms;
	struct vg_cmd cmd = {VG_DELETE, .vg = {{0xff}}, .from = 1};

	for (uint64_t end = s->now_ms + DECISION_MS; s->c.fault[0] == '\0'; run_for(s, 100)) {
		if (consensus_applied(m->consensus) > before && m->session.renewed >= mark)
			return;
		if (s->now_ms > end)
			fail(s, "R24: %s reaches a majority, but learns no decision",
			     s->c.names[node]);
		cmd.cfg = s->now_ms;
		(void)authority_propose(s->c.n[node].authority, &cmd, 1);
		authority_renew(s->c.n[node].authority, s->now_ms);
	}
}

/* Each member loses its link to at most one of the three voters, in one or both directions. */
static void stage_cut_links(struct sim *s, uint32_t follower)
{
	bool has_cut[NODES] = {false};

	for (uint32_t turn = 0; turn < NODES; turn++) {
		uint32_t node = turn == 0 ? follower : pick(s, NODES), way = pick(s, 4);
		uint32_t voter = turn < 2 ? (uint32_t)cluster_leader(&s->c) : pick(s, NODES);

		if (node == voter || has_cut[node] || !is_voter(s, voter) ||
		    (has_cut[voter] && is_voter(s, node)))
			continue;
		has_cut[node] = true;
		has_cut[voter] |= is_voter(s, node);
		world_cut(s->c.n[node].node, s->c.n[voter].node, way != 0);
		world_cut(s->c.n[voter].node, s->c.n[node].node, way != 1);
		kinds[LINKS_CUT].count++;
	}
	for (uint32_t node = 0; node < NODES; node++)
		if (is_running(s, node) && s->m[node].id != 0)
			expect_decision(s, node);
	for (uint32_t node = 0; node < NODES; node++)
		cut(s, node, UINT32_MAX, false);
}

static bool has_applied(const struct sim *s, uint32_t node, uint64_t index)
{
	const struct member *m = s->c.n[node].member;

	return m != NULL && m->consensus != NULL && consensus_applied(m->consensus) >= index;
}

/* Only the leader knows that a follower's disk has gone back, and it is the one without a link. */
static void stage_stale_relay(struct sim *s, uint32_t follower)
{
	uint32_t leader = (uint32_t)cluster_leader(&s->c);
	const struct member *m = s->c.n[leader].member;
	uint64_t term = cluster_status(&s->c, leader).term, lost;
	uint8_t **image;
	bool refilled;

	cut(s, follower, ~(1U << leader), true);
	run_for(s, STAGE_MS);
	image = sim_disk_save(s->c.n[follower].disk);
	expect_decision(s, (uint32_t)find_site(s, true));
	run_for(s, STAGE_MS);
	lost = s->c.highest;
	cluster_crash(&s->c, follower, WORLD_CRASH_POWER);
	sim_disk_load_take(s->c.n[follower].disk, &image);
	recover(s, follower);
	cut(s, follower, 1U << leader, true);
	run_for(s, 2 * STAGE_MS);
	/* A later leader does not know of the loss, and sends the entries again. */
	refilled = cluster_status(&s->c, leader).term != term && has_applied(s, follower, lost);
	if (!refilled && member_is_connected(m, member_seat_named(m, s->c.names[follower])))
		fail(s, "R24: %s has lost entries, and is heard through a relay",
		     s->c.names[follower]);
	wipe(s, follower);
}

/* --- the witness --- */

static uint32_t count_in_zone(struct sim *s, const char *zone, bool voters_only)
{
	const struct roster *r = fsm_roster(leader_of(s)->fsm);
	uint32_t count = 0;

	for (const struct roster_site *x = r->sites; x < r->sites + r->count; x++)
		count += strcmp(x->zone, zone) == 0 && (x->voter || !voters_only);
	return count;
}

static void expect_disk_fault(struct sim *s, const char *name)
{
	for (uint32_t node = 0; node < NODES; node++) {
		const struct authority_status *q;

		if (!is_running(s, node) || s->m[node].id == 0)
			continue;
		q = authority_status(s->c.n[node].authority);
		for (uint32_t i = 0; i < q->member_count; i++)
			if (strcmp(q->member[i].name, name) == 0 &&
			    authority_member_can_vote(q, &q->member[i]))
				fail(s, "R23: %s counts on %s, which cannot write",
				     s->c.names[node], name);
	}
}

/* Whatever happens meanwhile, the layout ends with three voters, and survives the loss of a zone. */
static void stage_witness_fault(struct sim *s, uint32_t follower)
{
	uint32_t witness = FOUNDERS - 1, hangs = pick(s, 2);
	struct sim_disk *disk = s->c.n[witness].disk;
	bool grows = count_in_zone(s, "z0", false) >= 2 && count_in_zone(s, "z1", false) >= 2;

	if (!s->m[witness].is_witness)
		return;
	run_for(s, 2 * STAGE_MS);
	if (hangs)
		disk->faults.stuck = true;
	else
		cluster_crash(&s->c, witness, WORLD_CRASH_POWER);
	run_for(s, DECISION_MS);
	expect_disk_fault(s, s->c.names[witness]);
	run_for(s, DECISION_MS);
	if (grows && (leader_of(s) == NULL || member_voter_count(leader_of(s)) != VOTERS_LARGE))
		fail(s, "R25: the quorum has not grown without its witness");
	if (grows && s->c.fault[0] == '\0' && pick(s, 2) == 0) {
		s->step.kind = MEMBERS_SITE_REMOVE;
		s->step.node = (uint32_t)find_site(s, true);
		run_for(s, pick(s, DECISION_MS));
	}
	kinds[GROWTHS].count += grows;
	sim_disk_unstick(disk);
	recover(s, witness);
	await_recovery(s);
	run_for(s, DECISION_MS);
	await_recovery(s);
	if (grows && s->c.fault[0] == '\0' &&
	    (count_in_zone(s, "z0", true) != 1 || count_in_zone(s, "z1", true) != 1))
		fail(s, "R25: the votes no longer survive the loss of a zone");
}

static void shorten_vote_timeout(struct sim *s)
{
	for (uint32_t node = 0; node < NODES; node++) {
		if (s->c.n[node].member != NULL)
			cluster_crash(&s->c, node, WORLD_CRASH_KILL);
		s->m[node].back_ms = s->now_ms;
	}
	s->c.opts.vote_timeout_ms = VOTE_TIMEOUT_MS;
	await_recovery(s);
}

/* The other machines keep failing during each transfer. */
static void lose_voters(struct sim *s)
{
	for (uint64_t begin = s->now_ms; s->c.fault[0] == '\0'; tick(s)) {
		int node;

		if (s->now_ms < begin + 2ULL * VOTE_TIMEOUT_MS && pick(s, 100) == 0)
			injure(s);
		if (s->now_ms > begin + RECOVERY_MS)
			give_up(s, "the vote of a destroyed site");
		if (!has_voters(s, FOUNDERS))
			continue;
		node = find_site(s, true);
		if (node < 0 || find_site(s, false) < 0)
			return;
		if (!is_running(s, (uint32_t)node))
			continue;
		cluster_crash(&s->c, (uint32_t)node, WORLD_CRASH_POWER);
		s->m[node].exists = false;
		kinds[VOTERS_LOST].count++;
		begin = s->now_ms;
	}
}

static void run(const struct runner_opts *o, uint64_t seed, struct runner_result *ret)
{
	struct sim *s = calloc(1, sizeof(*s));

	assert(s != NULL);
	cluster_open(&s->c, seed, NODES);
	prng_init(&s->prng, seed, 62);
	s->c.configure = configure;
	s->c.opts.mutant = mutant_codes[o->mutant];
	s->c.opts.preferred = seed % 3 != 0 ? "q3" : NULL;
	s->c.opts.snapshot_entries = seed % 2 == 0 ? 8 + pick(s, 60) : 0;
	s->c.opts.probe_ms = PROBE_MS;
	s->check_raft = s->c.world->check;
	s->c.world->check = check;
	s->c.world->check_ctx = s;
	s->now_ms = 1;
	found(s, seed % 3 != 0);
	while (!has_voters(s, FOUNDERS) && s->now_ms < RECOVERY_MS)
		tick(s);
	for (s->storm = true; s->now_ms < STORM_MS && s->c.fault[0] == '\0';)
		tick(s);
	s->storm = false;
	await_recovery(s);
	stage(s, stage_stale_answer);
	stage(s, stage_late_successor);
	stage(s, stage_cut_links);
	stage(s, stage_stale_relay);
	shorten_vote_timeout(s);
	stage(s, stage_witness_fault);
	lose_voters(s);
	ret->failed = s->c.fault[0] != '\0';
	snprintf(ret->what, sizeof(ret->what), "%s", s->c.fault);
	ret->hash = s->c.world->hash;
	ret->sim_ns = s->c.world->now;
	kinds[INSTALLS].count += s->c.installs;
	s->c.world->check = NULL;
	cluster_close(&s->c);
	free(s);
}

int main(int argc, char **argv)
{
	struct runner r = {.name = "sim_roster",
			   .mutants = mutants,
			   .kinds = kinds,
			   .kind_count = KINDS,
			   .kinds_from = 20,
			   .run = run};

	return runner_main(&r, argc, argv);
}
