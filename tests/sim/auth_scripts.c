/* SPDX-License-Identifier: Apache-2.0 */
/*
 * tests/sim/auth_scripts.c: members of the quorum change at the worst moments; I8 is checked after every event.
 */
#include <stdio.h>
#include <string.h>

#include "engine/quorum/member/member_state.h"
#include "tests/sim/auth_sim.h"

static bool is_settled(void *ctx)
{
	return cluster_settled(ctx);
}

static void expect(struct cluster *c, uint64_t ms, bool (*pred)(void *ctx), const char *what)
{
	if (!world_run_until(c->world, c->world->now + ms * MS_NS, pred, c) && c->fault[0] == '\0')
		snprintf(c->fault, sizeof(c->fault), "not within %llu ms: %s",
			 (unsigned long long)ms, what);
}

static void begin(struct cluster *c, uint64_t seed, uint32_t count, uint32_t mutant)
{
	cluster_open(c, seed, count);
	c->opts.mutant = mutant;
	for (uint32_t i = 0; i < count; i++)
		cluster_boot(c, i);
	expect(c, 8000, is_settled, "the members have formed");
	cluster_run_ms(c, 1000); /* everybody knows what is committed */
}

static void ask(struct cluster *c, uint32_t at, enum members_ask_kind kind, uint32_t who)
{
	struct members_ask m = {.kind = kind, .timeout_ms = 20000};
	uint64_t ticket;

	snprintf(m.name, sizeof(m.name), "%s", c->names[who]);
	if (kind == MEMBERS_ADD)
		snprintf(m.address, sizeof(m.address), "%s", c->addresses[who]);
	if (authority_members(c->n[at].authority, &m, &ticket) < 0)
		snprintf(c->fault, sizeof(c->fault), "%s cannot be asked", c->names[at]);
}

static void ask_until_done(struct cluster *c, uint32_t at, enum members_ask_kind kind, uint32_t who)
{
	const struct members_answer *a;

	ask(c, at, kind, who);
	cluster_run_ms(c, 10);
	a = &authority_status(c->n[at].authority)->change;
	for (uint32_t i = 0; i < 2200 && !a->done; i++)
		cluster_run_ms(c, 10);
	if ((!a->done || a->rc < 0) && c->fault[0] == '\0')
		snprintf(c->fault, sizeof(c->fault), "changing %s: %.160s", c->names[who], a->text);
}

static void new_disk(struct cluster *c, uint32_t i)
{
	uint8_t **nothing = NULL;

	cluster_crash(c, i, WORLD_CRASH_POWER);
	sim_disk_load_take(c->n[i].disk, &nothing);
	cluster_boot(c, i);
}

/*
 * K11.  Both members were replaced, so that the log tells of a time when each number had the only vote.  The one that comes back
 * gets that log in pieces, and is cut off after `pieces` entries.
 */
static void cut_off_on_its_way_in(struct cluster *c, uint64_t pieces)
{
	const struct consensus *log;

	for (uint32_t i = 2; i-- > 0;) { /* the second, then the first */
		ask_until_done(c, 1 - i, MEMBERS_REMOVE, i);
		new_disk(c, i);
		if (i == 1)
			ask_until_done(c, 0, MEMBERS_ADD, 1);
	}
	if (c->fault[0] != '\0')
		return;
	ask(c, 1, MEMBERS_ADD, 0);
	for (uint32_t i = 0; i < 200000; i++) {
		world_run_for(c->world, MS_NS / 20);
		log = c->n[0].member->consensus;
		if (log != NULL && consensus_last_index(log) >= pieces)
			break;
	}
	cluster_crash(c, 1, WORLD_CRASH_POWER);
	for (uint32_t restarts = 0; restarts < 2; restarts++) {
		cluster_run_ms(c, 2000);
		log = c->n[0].member->consensus;
		if (c->fault[0] == '\0' && log != NULL && c->n[0].member->joining &&
		    consensus_role(log) == CONSENSUS_LEADER)
			snprintf(c->fault, sizeof(c->fault),
				 "a member that is on its way in leads alone after %llu entries",
				 (unsigned long long)pieces);
		cluster_crash(c, 0, WORLD_CRASH_POWER);
		cluster_boot(c, 0);
	}
	cluster_boot(c, 1);
	expect(c, 8000, is_settled, "the new member is in");
}

static bool has_another_leader(void *ctx)
{
	return cluster_leader(ctx) > 0;
}

static void cut(struct cluster *c, uint32_t a, uint32_t b, bool on)
{
	world_cut(c->n[a].node, c->n[b].node, on);
	world_cut(c->n[b].node, c->n[a].node, on);
}

/*
 * K12.  Of four members the first leads, and is cut off with a change that only it knows: the second is out.  The next leader takes
 * the first one out, with one more vote.  The fourth vote is the first one's: two majorities that have nobody in common.
 */
static void changes_that_cross(struct cluster *c)
{
	uint32_t next, with, left;

	if (cluster_leader(c) != 0 && c->fault[0] == '\0') {
		ask(c, 0, MEMBERS_REMOVE, 0); /* refused, but it is given the lead for that (G1) */
		cluster_run_ms(c, 2000);
	}
	if (cluster_leader(c) != 0)
		return;
	for (uint32_t i = 1; i < 4; i++)
		cut(c, 0, i, true);
	ask(c, 0, MEMBERS_REMOVE, 1);
	expect(c, 8000, has_another_leader, "there is another leader");
	if (c->fault[0] != '\0')
		return;
	next = (uint32_t)cluster_leader(c);
	left = next == 3 ? 2 : 3;
	with = 6 - next - left;
	cut(c, left, next, true);
	cut(c, left, with, true);
	cut(c, left, 0, false);
	ask(c, next, MEMBERS_REMOVE, 0);
	cluster_run_ms(c, 8000);
	for (uint32_t i = 0; i < 4; i++)
		for (uint32_t k = 0; k < i; k++)
			cut(c, i, k, false);
	cluster_run_ms(c, 3000);
}

void auth_scripts(uint64_t seed, uint32_t mutant, char *ret_what, uint32_t bytes)
{
	struct cluster c;

	for (uint64_t pieces = 2; pieces <= 5; pieces++) {
		begin(&c, seed + pieces, 2, mutant);
		cut_off_on_its_way_in(&c, pieces);
		snprintf(ret_what, bytes, "%s", c.fault);
		cluster_close(&c);
		if (ret_what[0] != '\0')
			return;
	}
	begin(&c, seed, 4, mutant);
	changes_that_cross(&c);
	snprintf(ret_what, bytes, "%s", c.fault);
	cluster_close(&c);
}
