/* SPDX-License-Identifier: Apache-2.0 */
/* When a fault of a service counts, on a clock that advances a second at a time. */
#include <string.h>

#include "tests/lib/test_main.h"
#include "tools/lib/service/decide.h"

#define START_TIMEOUT_S 600

static struct service_symptoms s;
static struct service_history history;
static struct service_verdict verdict;

/* Returns the second at which a remedy is first called for, or 0. */
static int pass(int seconds, enum check_outcome outcome)
{
	for (int i = 1; i <= seconds; i++) {
		s.check = (struct check_symptoms){outcome, s.now_ns, s.now_ns + SEC_NS};
		s.units.seen_ns = s.now_ns += SEC_NS;
		verdict = service_judge(&s, &history);
		if (verdict.remedy != REMEDY_NONE)
			return i;
	}
	return 0;
}

static void start(void)
{
	s = (struct service_symptoms){.now_ns = SEC_NS,
				      .start_timeout_ns = START_TIMEOUT_S * SEC_NS,
				      .has_check = true,
				      .is_started = true};
	history = (struct service_history){0};
	ck_assert_int_eq(pass(5, CHECK_PASSED), 0);
	ck_assert_int_eq(verdict.health, SERVICE_FIT);
}

START_TEST(only_a_lasting_failure_of_the_check_counts)
{
	ck_assert_int_eq(pass(9, CHECK_FAILED), 0);
	ck_assert_int_eq(verdict.health, SERVICE_UNFIT);
	ck_assert_int_eq(pass(1, CHECK_PASSED), 0);
	ck_assert_int_eq(pass(60, CHECK_FAILED), 10);
}
END_TEST

START_TEST(a_pause_of_the_storage_restarts_the_count)
{
	ck_assert_int_eq(pass(9, CHECK_FAILED), 0);
	s.storage_paused = true;
	ck_assert_int_eq(pass(2 * START_TIMEOUT_S, CHECK_FAILED), 0);
	ck_assert_int_eq(verdict.health, SERVICE_FIT);
	s.storage_paused = false;
	ck_assert_int_eq(pass(60, CHECK_FAILED), 13);
}
END_TEST

START_TEST(a_recovery_has_the_start_timeout)
{
	s.units.starts += _i == 0;
	ck_assert_int_eq(pass(1, _i == 0 ? CHECK_PASSED : CHECK_RECOVERING), 0);
	ck_assert_int_eq(verdict.health, SERVICE_PENDING);
	ck_assert_int_eq(pass(2 * START_TIMEOUT_S, CHECK_FAILED), START_TIMEOUT_S);
}
END_TEST

START_TEST(only_a_series_of_crashes_counts)
{
	for (int i = 0; i < 10; i++) {
		s.units.crashes += 3;
		ck_assert_int_eq(pass(90, CHECK_PASSED), 0);
	}
	for (int i = 0; i < 3; i++) {
		s.units.crashes++;
		ck_assert_int_eq(pass(6, CHECK_PASSED), i == 2);
	}
	ck_assert_int_eq(verdict.remedy, REMEDY_MOVE);
}
END_TEST

START_TEST(a_link_that_is_down_excuses_the_check)
{
	strcpy(s.machine_fault, "link");
	ck_assert_int_eq(pass(60, CHECK_FAILED), 11);
	ck_assert_int_eq(verdict.remedy, REMEDY_EVACUATE);
}
END_TEST

START_TEST(a_stopped_unit_is_started_after_planned_work)
{
	bool *work = _i == 0 ? &s.in_maintenance : &s.installs_packages;

	*work = true;
	s.units.state = UNIT_STOPPED;
	ck_assert_int_eq(pass(START_TIMEOUT_S / 2, CHECK_FAILED), 0);
	*work = false;
	ck_assert_int_eq(pass(1, CHECK_FAILED), 1);
	ck_assert_int_eq(verdict.remedy, REMEDY_RESUME);
}
END_TEST

START_TEST(slow_crashes_count_if_it_never_works_in_between)
{
	for (int i = 0; i < 3; i++) {
		s.units.crashes++;
		s.units.starts++;
		ck_assert_int_eq(pass(90, CHECK_FAILED), i == 2);
	}
	ck_assert(verdict.persists);
	ck_assert_uint_eq(verdict.crash_period_ns, 90 * SEC_NS);
}
END_TEST

START_TEST(a_unit_that_fails_in_an_outage_is_started_in_place)
{
	s.storage_paused = _i == 0;
	s.machine_fault[0] = _i == 0 ? '\0' : 'x';
	s.units.state = UNIT_FAILED;
	ck_assert_int_eq(pass(8, CHECK_FAILED), 0);
	s.storage_paused = false;
	s.machine_fault[0] = '\0';
	ck_assert_int_eq(pass(1, CHECK_FAILED), 1);
	ck_assert_int_eq(verdict.remedy, REMEDY_RESUME);
}
END_TEST

START_TEST(a_flapping_link_counts_if_it_is_mostly_down)
{
	int down_s = _i == 0 ? 2 : 8, flaps;

	for (flaps = 0; flaps < 100; flaps++) {
		strcpy(s.machine_fault, "link");
		if (pass(down_s, CHECK_PASSED) != 0)
			break;
		s.machine_fault[0] = '\0';
		ck_assert_int_eq(pass(2, CHECK_PASSED), 0);
	}
	ck_assert_int_eq(flaps, _i == 0 ? 100 : 2);
}
END_TEST

START_TEST(without_systemd_the_check_says_whether_it_works)
{
	s.units.state = UNIT_UNKNOWN;
	ck_assert_int_eq(pass(2 * START_TIMEOUT_S, CHECK_PASSED), 0);
	ck_assert(verdict.health == SERVICE_UNFIT && verdict.may_work);
	ck_assert_int_eq(pass(60, CHECK_FAILED), 10);
	ck_assert(!verdict.may_work);
}
END_TEST

/* This machine has crashed every 20 s.  The next owner runs for `up_s` of each minute.  0: still in backoff after a day. */
static uint64_t backoff_s(uint64_t up_s, const char *owners_fault)
{
	Adm__ServiceMachine own = ADM__SERVICE_MACHINE__INIT, *machines = &own;
	Adm__ServiceReply reply = ADM__SERVICE_REPLY__INIT;
	Adm__Service service = ADM__SERVICE__INIT;
	struct service_backoff backoff = {0};
	struct service_view view;

	own.name = (char *)"east";
	own.reason = (char *)"crashes";
	service.machines = &machines;
	service.n_machines = 1;
	reply.service = &service;
	service_backoff_begin(&backoff, true, 20 * SEC_NS, 0);
	for (uint64_t second = 0; second < 86400; second++) {
		service.state = (char *)(second % 60 < up_s ? "running" : "failing");
		service.reason = (char *)(second % 60 < up_s ? "" : owners_fault);
		service_view_from_reply(&reply, own.name, second * SEC_NS, &view);
		service_backoff_update(&backoff, &view, second * SEC_NS);
		if (second * SEC_NS >= backoff.until_ns)
			return second;
	}
	return 0;
}

START_TEST(a_backoff_lasts_while_the_fault_is_shared)
{
	ck_assert_uint_eq(backoff_s(0, "crashes"), 0);
	ck_assert_uint_eq(backoff_s(20, "crashes"), 0);
	ck_assert_uint_eq(backoff_s(0, "cannot start"), 600);
	ck_assert_uint_eq(backoff_s(60, ""), 40);
}
END_TEST

START_TEST(a_runner_releases_what_it_took_just_before_its_exit)
{
	struct service_facts f = {.view = {.asked_ns = SEC_NS, .member = true, .available = true},
				  .now_ns = SEC_NS};

	ck_assert_int_eq(service_decide(&f).action, SERVICE_TAKE);
	f.exit_ns = f.changed_ns = ++f.now_ns;
	ck_assert_int_eq(service_decide(&f).action, SERVICE_WAIT);
	f.view.asked_ns = ++f.now_ns;
	f.view.owner = true;
	ck_assert_int_eq(service_decide(&f).action, SERVICE_RELEASE);
	f.view.owner = false;
	ck_assert_int_eq(service_decide(&f).action, SERVICE_EXIT);
}
END_TEST

Suite *make_suite(SRunner *r)
{
	Suite *suite = suite_create("tools/lib/service");
	TCase *c = tcase_create("verdict");

	tcase_add_checked_fixture(c, start, NULL);
	tcase_add_test(c, only_a_lasting_failure_of_the_check_counts);
	tcase_add_test(c, a_pause_of_the_storage_restarts_the_count);
	tcase_add_loop_test(c, a_recovery_has_the_start_timeout, 0, 2);
	tcase_add_test(c, only_a_series_of_crashes_counts);
	tcase_add_test(c, a_link_that_is_down_excuses_the_check);
	tcase_add_loop_test(c, a_stopped_unit_is_started_after_planned_work, 0, 2);
	tcase_add_test(c, slow_crashes_count_if_it_never_works_in_between);
	tcase_add_loop_test(c, a_unit_that_fails_in_an_outage_is_started_in_place, 0, 2);
	tcase_add_loop_test(c, a_flapping_link_counts_if_it_is_mostly_down, 0, 2);
	tcase_add_test(c, without_systemd_the_check_says_whether_it_works);
	tcase_add_test(c, a_backoff_lasts_while_the_fault_is_shared);
	tcase_add_test(c, a_runner_releases_what_it_took_just_before_its_exit);
	suite_add_tcase(suite, c);
	return suite;
}
