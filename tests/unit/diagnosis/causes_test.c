/* SPDX-License-Identifier: Apache-2.0 */
/* Each cause is produced by its facts, and some rules hold for all combinations of them.  This site is east. */
#include <stdio.h>
#include <string.h>

#include "engine/shard/diagnosis/phrases.h"
#include "tests/lib/test_main.h"
#include "tests/unit/diagnosis/cases.h"

static struct diagnosis result;
static bool produced[CAUSE_COUNT];

static const char *site_name(const void *sites, uint32_t id)
{
	return id == EAST ? "east" : "west";
}

static void diagnose(struct group_case c)
{
	const struct group_facts facts = {&c.g, &c.q, !c.no_quorum, "east", site_name};
	char next[FINDING_TEXT_BYTES];

	complete_group_case(&c);
	diagnose_group(&facts, &result);
	diagnosis_forecast(&facts, &result, next);
	ck_assert_str_ne(next, "");
}

/* A placeholder without a value leaves a space too many. */
static bool is_complete(const char *text)
{
	return text[0] > ' ' && strstr(text, "  ") == NULL && strstr(text, " ,") == NULL &&
	       text[strlen(text) - 1] != ' ';
}

static void expect(enum cause cause)
{
	const struct finding *f = result.findings;

	while (f < result.findings + result.count && f->cause != cause)
		f++;
	ck_assert_msg(f < result.findings + result.count, "%s is not found",
		      cause_info(cause)->name);
	ck_assert_msg(is_complete(f->text) && is_complete(f->advice), "%s; %s", f->text, f->advice);
	ck_assert_msg(strstr(f->advice, "--on '") == NULL &&
			      strstr(f->last_resort, "--on '") == NULL,
		      "%s names no site", f->name);
	produced[cause] = true;
}

static void expect_at_remote_site(Adm__SiteState__Code state, Adm__ServiceMode__Code mode,
				  enum cause cause)
{
	diagnose_remote_site(
		&(Adm__ClusterSite){.name = (char *)"west", .state_code = state, .mode_code = mode},
		&result);
	ck_assert_uint_eq(result.count, 1);
	expect(cause);
}

static void expect_of_task(const char *kind, Adm__TaskState__Code state, enum cause cause)
{
	Adm__ProtectTask task = ADM__PROTECT_TASK__INIT, *tasks = &task;

	task.kind = task.policy = (char *)kind;
	task.state_code = state;
	diagnosis_init(&result);
	diagnose_tasks(&(Adm__Group){.name = (char *)"pg",
				     .primary = (char *)"east",
				     .n_tasks = 1,
				     .tasks = &tasks},
		       &result);
	expect(cause);
}

static void produce_site_causes(void)
{
	char x[] = "x";
	Adm__Member *member = &(Adm__Member){.name = x};
	Adm__StoreMoveState *move = &(Adm__StoreMoveState){.group = x, .blocked = true};
	Adm__Quorum quorum = {.state = x, .notice = x, .n_members = 1, .members = &member};
	Adm__Store store = {.path = x, .problem = x, .room = (char *)"low", .size = 1};
	Adm__StatusReply status = {.site = x,
				   .quorum = &quorum,
				   .store = &store,
				   .certificate_end_ns = 2,
				   .n_store_moves = 1,
				   .store_moves = &move};

	diagnosis_init(&result);
	diagnose_site(&status, (struct wall_ns){1}, &result);
	diagnose_event_loops(status.site, 100 * MS_NS, 0, &result);
	ck_assert_uint_eq(result.count, 7);
	diagnose_event_loops(status.site, 1200 * MS_NS, 60, &result);
	expect(CAUSE_CPU_STARVED);
	expect(CAUSE_EVENT_LOOP_BLOCKED);
	expect(CAUSE_QUORUM_LOST);
	expect(CAUSE_QUORUM_NOTICE);
	expect(CAUSE_QUORUM_MEMBER_DOWN);
	expect(CAUSE_STORE_OUT_OF_SERVICE);
	expect(CAUSE_STORE_LOW);
	expect(CAUSE_STORE_MOVE_BLOCKED);
	expect(CAUSE_CERTIFICATE_EXPIRING);
	quorum.state_code = ADM__QUORUM_STATE__CODE__FAILED;
	diagnose_site(&status, (struct wall_ns){2}, &result);
	expect(CAUSE_QUORUM_FAILED);
	expect(CAUSE_CERTIFICATE_EXPIRED);
	quorum.authority = x;
	quorum.n_members = 2;
	quorum.members = (Adm__Member *[]){member, member};
	diagnosis_init(&result);
	diagnose_site(&status, (struct wall_ns){2}, &result);
	expect(CAUSE_QUORUM_TWO_VOTERS);
	member->disk_fault = member->restart_fault = quorum.weak_zone = x;
	diagnosis_init(&result);
	diagnose_site(&status, (struct wall_ns){2}, &result);
	expect(CAUSE_QUORUM_DISK_FAULT);
	expect(CAUSE_MEMBER_RESTART_AT_RISK);
	expect(CAUSE_QUORUM_WEAK_ZONE);
	expect_at_remote_site(ADM__SITE_STATE__CODE__DOWN, ADM__SERVICE_MODE__CODE__NORMAL,
			      CAUSE_SITE_DOWN);
	expect_at_remote_site(ADM__SITE_STATE__CODE__NO_SPACE, ADM__SERVICE_MODE__CODE__NORMAL,
			      CAUSE_SITE_FULL);
	expect_at_remote_site(ADM__SITE_STATE__CODE__STORE_FAILED, ADM__SERVICE_MODE__CODE__NORMAL,
			      CAUSE_SITE_STORE_FAILED);
	expect_at_remote_site(ADM__SITE_STATE__CODE__DOWN, ADM__SERVICE_MODE__CODE__MAINTENANCE,
			      CAUSE_SITE_MAINTENANCE);
	expect_of_task("backup", ADM__TASK_STATE__CODE__FAILING, CAUSE_PROTECTION_FAILING);
	expect_of_task("backup", ADM__TASK_STATE__CODE__OVERDUE, CAUSE_PROTECTION_OVERDUE);
	expect_of_task("backup", ADM__TASK_STATE__CODE__PAUSED, CAUSE_PROTECTION_PAUSED);
	expect_of_task("standby", ADM__TASK_STATE__CODE__FAILING, CAUSE_STANDBY_FAILING);
	expect_of_task("standby", ADM__TASK_STATE__CODE__OVERDUE, CAUSE_STANDBY_STALE);
	expect_of_task("ownership", ADM__TASK_STATE__CODE__FAILING, CAUSE_OWNERSHIP_UNKNOWN);
	expect_of_task("recovery", ADM__TASK_STATE__CODE__FAILING, CAUSE_RECOVERY_INCOMPLETE);
	expect_of_task("standby-access", ADM__TASK_STATE__CODE__FAILING,
		       CAUSE_STANDBY_UNRESTRICTED);
}

static void expect_with_lost_state(Adm__QuorumState__Code state, enum cause cause)
{
	Adm__Member self = ADM__MEMBER__INIT, empty = ADM__MEMBER__INIT;
	Adm__StatusReply status = ADM__STATUS_REPLY__INIT;
	Adm__Quorum quorum = ADM__QUORUM__INIT;

	self.reachable = empty.state_lost = true;
	status.site = self.name = (char *)"east";
	empty.name = (char *)"west";
	quorum.state = (char *)"lost";
	quorum.state_code = state;
	quorum.n_members = 3;
	quorum.members = (Adm__Member *[]){&self, &empty, &empty};
	status.quorum = &quorum;
	diagnosis_init(&result);
	diagnose_site(&status, (struct wall_ns){1}, &result);
	expect(cause);
}

START_TEST(every_cause_has_facts_that_produce_it)
{
	for (size_t i = 0; i < ARRAY_COUNT(groups); i++) {
		diagnose(groups[i]);
		expect(groups[i].cause);
	}
	for (size_t i = 0; i < ARRAY_COUNT(remote_groups); i++) {
		struct remote_group_facts facts = complete_remote_case(i);

		ck_assert(diagnose_remote_group(&facts, &result) == facts.lacks_copy);
		expect(remote_groups[i].cause);
	}
	produce_site_causes();
	for (size_t i = 0; i < ARRAY_COUNT(named_by_daemon); i++) {
		diagnosis_init(&result);
		diagnosis_add(&result, &(struct cause_subject){.self = "east"},
			      &(struct cause_arguments){named_by_daemon[i]});
		expect(named_by_daemon[i]);
	}
	expect_with_lost_state(ADM__QUORUM_STATE__CODE__OK, CAUSE_QUORUM_MEMBER_EMPTY);
	expect_with_lost_state(ADM__QUORUM_STATE__CODE__LOST, CAUSE_QUORUM_STATE_LOST);
	expect_with_lost_state(ADM__QUORUM_STATE__CODE__FORMING, CAUSE_QUORUM_OWN_STATE_LOST);
	for (enum cause cause = 0; cause < CAUSE_COUNT; cause++) {
		ck_assert_msg(produced[cause], "nothing produces %s", cause_info(cause)->name);
		ck_assert_uint_lt(strlen(cause_info(cause)->name), CAUSE_NAME_BYTES);
		for (enum cause other = 0; other < cause; other++)
			if (strcmp(cause_info(cause)->name, cause_info(other)->name) == 0)
				ck_assert_str_eq(cause_info(cause)->text, cause_info(other)->text);
	}
}
END_TEST

START_TEST(no_facts_make_an_unhealthy_state_look_healthy)
{
	bool stopped = _i == GROUP_SUSPENDED || _i == GROUP_BLOCKED || _i == GROUP_FAILED;
	bool healthy = _i == GROUP_IN_SYNC || _i == GROUP_ASYNC || _i == GROUP_SINGLE;

	diagnose((struct group_case){.state = (enum group_state)_i});
	ck_assert_uint_eq(result.count, !healthy);
	for (size_t i = 0; i < ARRAY_COUNT(groups) * ARRAY_COUNT(groups) && !healthy; i++) {
		struct group_case c = groups[i / ARRAY_COUNT(groups)];

		c.o = groups[i % ARRAY_COUNT(groups)].o;
		c.state = (enum group_state)_i;
		diagnose(c);
		ck_assert_int_ge(diagnosis_severity(&result),
				 stopped ? SEVERITY_ERROR : SEVERITY_NOTICE);
	}
}
END_TEST

START_TEST(a_site_that_rejects_us_is_not_to_be_failed_over)
{
	diagnose((struct group_case){
		.state = GROUP_BLOCKED, .west.rejected = true, .secondary = true});
	ck_assert_uint_eq(result.count, 2);
	ck_assert_str_eq(result.findings[1].advice, result.findings[0].advice);
	ck_assert_ptr_null(strstr(result.findings[1].advice, "failover"));
	ck_assert_uint_eq(diagnosis_reason_code(&result, GROUP_BLOCKED),
			  ADM__REASON__CODE__PRIMARY_UNREACHABLE);
}
END_TEST

START_TEST(no_advice_promotes_this_site_while_another_has_a_better_copy)
{
	uint32_t promotions = 0;

	for (size_t i = 0; i < ARRAY_COUNT(groups); i++) {
		struct group_case c = groups[i];

		c.o.best_copy = WEST;
		c.o.best_is_distant = true;
		diagnose(c);
		for (uint32_t k = 0; k < result.count; k++) {
			const struct finding *f = &result.findings[k];
			const char *first = strstr(f->advice, "failover pg --to ");

			/* The first offers a choice of histories; the others concern a primary that serves. */
			if (first == NULL || f->cause == CAUSE_PRIMARY_OUTDATED ||
			    f->cause == CAUSE_LOST_BY_ETCD)
				continue;
			ck_assert_msg(
				strstr(first, "failover pg --to west --without-quorum --on west") ==
					first,
				"%s: %s", f->name, f->advice);
			promotions++;
		}
	}
	ck_assert_uint_ge(promotions, 20);
}
END_TEST

static void check_commands(const char *text, bool may_give_up_data)
{
	static const char *const destructive[] = {
		"group delete", "volume delete", "snapshot delete", "rollback",
		"--force",	"--accept-loss", "--in-place"};
	char command[FINDING_TEXT_BYTES];

	while (text != NULL && (text = strstr(text, "'twinshore ")) != NULL) {
		text++;
		snprintf(command, sizeof(command), "%.*s", (int)strcspn(text, "'"), text);
		ck_assert_msg(strstr(command, " --on ") != NULL ||
				      strstr(command, " --cluster") != NULL ||
				      strstr(command, " pki ") != NULL ||
				      strstr(command, " store replace DIR {") != NULL,
			      "'%s' needs --on", command);
		for (size_t i = 0; i < ARRAY_COUNT(destructive) && !may_give_up_data; i++)
			ck_assert_msg(strstr(command, destructive[i]) == NULL,
				      "'%s' belongs in .last_resort", command);
	}
}

START_TEST(advice_names_its_site_and_keeps_data)
{
	for (enum cause cause = 0; cause < CAUSE_COUNT; cause++) {
		const char *advice = cause_info(cause)->advice;
		/* It erases only an outdated copy, and must come last, with its risk. */
		const char *in_place = strstr(advice, RESYNC_IN_PLACE);
		char rest[FINDING_TEXT_BYTES];

		ck_assert(in_place == NULL || strcmp(in_place, RESYNC_IN_PLACE) == 0);
		snprintf(rest, sizeof(rest), "%.*s",
			 in_place != NULL ? (int)(in_place - advice) : -1, advice);
		check_commands(cause_info(cause)->text, false);
		check_commands(rest, false);
		check_commands(cause_info(cause)->with_peer, false);
		check_commands(cause_info(cause)->last_resort, true);
	}
}
END_TEST

START_TEST(the_remedies_are_those_of_the_advice)
{
	static const struct {
		enum remedy remedy;
		const char *words[2];
	} phrases[] = {{REMEDY_DELETE_DATA, {"free some space, or enlarge", "delete snapshots or"}},
		       {REMEDY_GROW_STORE, {"store grow --on"}},
		       {REMEDY_RESYNC_IN_PLACE, {"resync --in-place"}},
		       {REMEDY_REPLACE_STORE, {"store replace DIR"}},
		       {REMEDY_SWITCHOVER, {"switchover {group} --to {site}"}},
		       {REMEDY_READMIT, {"volume readmit"}}};

	for (enum cause cause = 0; cause < CAUSE_COUNT; cause++)
		for (size_t i = 0; i < ARRAY_COUNT(phrases); i++) {
			const struct cause_info *info = cause_info(cause);
			const char *const *words = phrases[i].words;
			bool named = strstr(info->advice, words[0]) != NULL ||
				     (words[1] != NULL && strstr(info->advice, words[1]) != NULL);

			ck_assert_msg(named == ((info->remedies & phrases[i].remedy) != 0),
				      "%s: %s", info->name, words[0]);
		}
}
END_TEST

START_TEST(low_space_names_the_audit_only_while_that_keeps_deleted_data)
{
	Adm__Store store = ADM__STORE__INIT;
	Adm__Quorum quorum = {.state_code = ADM__QUORUM_STATE__CODE__ALONE};
	const Adm__StatusReply status = {
		.site = (char *)"east", .quorum = &quorum, .store = &store};
	const struct finding *f = result.findings;

	store.state_code = ADM__STORE_STATE__CODE__OK;
	store.room = (char *)"low";
	store.size = 1;
	store.audit_percent = 40;
	store.audit_keeps_space = _i;
	diagnosis_init(&result);
	diagnose_site(&status, (struct wall_ns){1}, &result);
	ck_assert_int_eq(f->cause, CAUSE_STORE_LOW);
	ck_assert_int_eq(strstr(f->advice, "40% done") != NULL, _i);
	ck_assert_int_eq(strstr(f->advice, "free some space") == NULL, _i);
	ck_assert_str_eq(f->remedies.words, _i ? "grow-store" : "delete-data grow-store");
	ck_assert_str_eq(f->remedies.site, "east");
}
END_TEST

Suite *make_suite(SRunner *r)
{
	Suite *s = suite_create("diagnosis");
	TCase *t = tcase_create("causes");

	tcase_set_timeout(t, 60);
	tcase_add_test(t, every_cause_has_facts_that_produce_it);
	tcase_add_loop_test(t, no_facts_make_an_unhealthy_state_look_healthy, GROUP_STARTING,
			    GROUP_REMOVED + 1);
	tcase_add_test(t, a_site_that_rejects_us_is_not_to_be_failed_over);
	tcase_add_test(t, no_advice_promotes_this_site_while_another_has_a_better_copy);
	tcase_add_test(t, advice_names_its_site_and_keeps_data);
	tcase_add_test(t, the_remedies_are_those_of_the_advice);
	tcase_add_loop_test(t, low_space_names_the_audit_only_while_that_keeps_deleted_data, 0, 2);
	suite_add_tcase(s, t);
	return s;
}
