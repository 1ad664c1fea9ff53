/* SPDX-License-Identifier: Apache-2.0 */
/* What `explain` says of each row of the table of faults: what happens next, when, and what can be done. */
#include <stdlib.h>
#include <string.h>

#include "engine/daemon/admin/status.h"
#include "engine/daemon/admin/server_state.h"
#include "tests/lib/test_main.h"
#include "tests/unit/admin/fake_rooms.h"

#define SECONDARY GROUP_ROLE_SECONDARY
#define EAST (1u << 1)
#define BOTH (1u << 1 | 1u << 2)

struct row {
	const char *name;
	enum group_state state;
	enum group_role role; /* of this site, east; the primary is then west */
	uint32_t in_sync;
	bool no_quorum;
	bool min_isr, stop;
	struct group_outlook outlook;
	const char *next, *advice; /* words */
};

static const struct row rows[] = {
	{"all is well", GROUP_IN_SYNC, GROUP_ROLE_PRIMARY, BOTH, .outlook.grace_ms = 880,
	 .next = "west will take over automatically after 0.9 s", .advice = "nothing"},
	{"the witness is lost", GROUP_IN_SYNC, GROUP_ROLE_PRIMARY, BOTH,
	 .outlook.no_takeover = true,
	 .next = "if east fails before witness returns, the group will stop",
	 .advice = "restart witness"},
	{"the secondary is lost, just now", GROUP_SUSPENDED, GROUP_ROLE_PRIMARY, BOTH,
	 .outlook = {.suspended_ms = 100, .drop_ms = 500, .close_ms = 7900},
	 .next = "resume in 0.5 s without west; clients will be disconnected in 7.9 s",
	 .advice = "wait"},
	{"the secondary is lost", GROUP_DEGRADED, GROUP_ROLE_PRIMARY, EAST,
	 .next = "west will rejoin automatically", .advice = "restart west"},
	{"the primary is lost, just now", GROUP_IN_SYNC, SECONDARY, BOTH,
	 .outlook = {.primary_silent = true, .claim_ms = 300},
	 .next = "take over in 0.3 s unless west responds", .advice = "nothing"},
	{"the primary is lost, this site claims", GROUP_SUSPENDED, SECONDARY, BOTH,
	 .outlook.primary_silent = true, .next = "taking over", .advice = "wait"},
	{"the primary was alone and is lost", GROUP_BLOCKED, SECONDARY, 1u << 2,
	 .next = "cannot take over automatically", .advice = "failover pg --to east"},
	{"the same, and the quorum is lost", GROUP_BLOCKED, SECONDARY, 1u << 2, .no_quorum = true,
	 .next = "learn whether it can take over", .advice = "restart west"},
	{"the primary is isolated, or the others are lost at once", GROUP_SUSPENDED,
	 GROUP_ROLE_PRIMARY, BOTH, .no_quorum = true, .outlook.suspended_ms = 9000,
	 .next = "at this site or west when a majority of the quorum is reachable; clients are "
		 "disconnected and cannot reconnect until then",
	 .advice = "--without-quorum"},
	{"secondary, then witness are lost", GROUP_DEGRADED, GROUP_ROLE_PRIMARY, EAST,
	 .no_quorum = true, .next = "east continues without redundancy, even without a quorum",
	 .advice = "restart west"},
	{"witness and primary are lost at once", GROUP_SUSPENDED, SECONDARY, BOTH,
	 .no_quorum = true, .outlook.primary_silent = true,
	 .next = "will take over when a majority", .advice = "--without-quorum"},
	{"everything restarts", GROUP_STARTING, SECONDARY, BOTH, .no_quorum = true,
	 .next = "no change until a majority of the quorum is reachable",
	 .advice = "reconnect one of witness"},
	{"a restarted site may lack what was in its memory", GROUP_SUSPENDED, SECONDARY, BOTH,
	 .outlook.waits_memory = true, .next = "until west responds", .advice = "restart west"},
	{"min-isr 2 is not met", GROUP_SUSPENDED, GROUP_ROLE_PRIMARY, BOTH, .min_isr = true,
	 .next = "resume only when west returns", .advice = "group set pg --min-isr 1"},
	{"--on-peer-loss stop", GROUP_SUSPENDED, GROUP_ROLE_PRIMARY, BOTH, .stop = true,
	 .next = "only when west returns", .advice = "--on-peer-loss continue"},
	{"the store is full", GROUP_IN_SYNC, GROUP_ROLE_PRIMARY, BOTH,
	 .outlook.waiting = {4096, 1, "db"}, .next = "when the store has free space", .advice = "store grow"},
	{"a site comes back", GROUP_RESYNCING, GROUP_ROLE_PRIMARY, EAST,
	 .next = "west will rejoin automatically", .advice = "wait"},
	{"histories differ", GROUP_FAILED, SECONDARY, 1u << 2, .outlook.forked = true,
	 .next = "no automatic recovery", .advice = "resync"},
};

START_TEST(every_row_says_what_is_next_and_what_to_do)
{
	const struct row *r = &rows[_i];
	static struct fake_rooms rooms;
	struct admin_server server = {.o = {.site = "east",
					    .conductor = &rooms.conductor,
					    .store = &rooms.store,
					    .authority = &rooms.authority}};
	struct authority_status *q = &rooms.authority.status;
	struct group_status *g;
	Adm__ExplainReply *e;
	struct arena arena;

	fake_rooms_init(&rooms);
	q->member[q->member_count++] = (struct authority_member){.id = 3, .name = "witness"};
	q->has_quorum = !r->no_quorum;
	g = fake_group_add(&rooms, "pg");
	g->state = r->state;
	g->role = r->role;
	g->primary = r->role == GROUP_ROLE_PRIMARY ? 1 : 2;
	g->in_sync = (struct site_set){0};
	for (uint32_t id = 1; id <= SITES_MAX; id++)
		if ((r->in_sync >> id & 1u) != 0)
			site_set_add(&g->in_sync, id);
	g->config.min_isr = r->min_isr ? 2 : 1;
	g->config.on_peer_loss = r->stop;
	g->outlook = r->outlook;
	arena_init(&arena, 1 << 20);
	e = explain_group(&arena, &server, g);
	ck_assert_ptr_nonnull(e);
	ck_assert_uint_eq(e->n_next, 1);
	ck_assert_uint_eq(e->n_advice, 1);
	ck_assert_msg(strstr(e->next[0], r->next) != NULL, "%s: next: %s", r->name, e->next[0]);
	ck_assert_msg(strstr(e->advice[0], r->advice) != NULL, "%s: advice: %s", r->name,
		      e->advice[0]);
	arena_fini(&arena);
}
END_TEST

Suite *make_suite(SRunner *r)
{
	Suite *s = suite_create("admin-outlook");
	TCase *t = tcase_create("rows");

	tcase_add_loop_test(t, every_row_says_what_is_next_and_what_to_do, 0,
			    (int)(sizeof(rows) / sizeof(rows[0])));
	suite_add_tcase(s, t);
	return s;
}
