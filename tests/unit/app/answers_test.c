/* SPDX-License-Identifier: Apache-2.0 */
/* What survives a cluster, and what a survey finds.  The linker replaces the requests to the sites. */
#include <check.h>
#undef fail /* Check's deprecated macro */

#include "tools/app/group.h"
#include "tools/app/survival.h"

static struct site east = {(char *)"east", .local = true}, west = {(char *)"west", .local = true},
		   south = {(char *)"south", .async = true};
static struct site *sites[] = {&east, &west, &south};
static const struct pool pool = {(char *)"main", .marks_local = true, .n_sites = ARRAY_COUNT(sites),
				 .sites = sites};

static Adm__Peer peer, *peers = &peer;
static Adm__ProtectTask task, *tasks = &task;
static Adm__Group status;

/* A group with two copies in its cluster, and a scheduled backup that is not in its status yet. */
static struct survival_facts paired_cluster(void)
{
	adm__peer__init(&peer);
	peer.site = (char *)"west";
	peer.mode = (char *)"sync";
	peer.durable_known = true;
	adm__protect_task__init(&task);
	task.kind = (char *)"backup";
	task.policy = (char *)"often";
	task.target = (char *)"dr";
	task.point_s = 100;
	adm__group__init(&status);
	status.peers = &peers;
	status.n_peers = 1;
	status.tasks = &tasks;
	return (struct survival_facts){&status, "east", &pool, true, .paired_target = "dr"};
}

#define assert_survival(facts, expected)                                                           \
	ck_assert_str_eq(format("%s/%s", survival_of(&(facts)).copy, survival_of(&(facts)).state), \
			 expected)

START_TEST(a_paired_cluster_protects_only_what_a_schedule_has_carried_away)
{
	SCOPE;
	struct survival_facts f = paired_cluster();

	assert_survival(f, "none/unprotected");
	f.paired_target = "";
	assert_survival(f, "none/");
	f.pairing = (struct standby_state){STANDBY_OWNER, .target = "dr", .generation = 1};
	assert_survival(f, "none/unprotected");
	status.n_tasks = 1;
	assert_survival(f, "standby/");
	f.without_objects_s = task.point_s;
	assert_survival(f, "none/pending");
	f.without_objects_s = 0;
	task.paused = true;
	assert_survival(f, "standby/unprotected");
	task.paused = false;
	task.target = (char *)"elsewhere";
	assert_survival(f, "backup/");
	ck_assert(strstr(survival_of(&f).remark, "cannot fail over") != NULL);
	task.policy = (char *)"";
	assert_survival(f, "backup/unprotected");
}
END_TEST

START_TEST(only_a_filled_replica_outside_the_cluster_survives)
{
	SCOPE;
	struct survival_facts f = paired_cluster();

	peer.site = (char *)"a new node";
	assert_survival(f, "none/unprotected");
	peer.site = (char *)"south";
	peer.mode = (char *)"async";
	assert_survival(f, "replica/");
	peer.durable_known = false;
	assert_survival(f, "none/unprotected");
	f.is_owner = false;
	assert_survival(f, "replica/");
	f.site = "south";
	status.n_peers = 0;
	f.paired_target = "";
	assert_survival(f, "none/");
	f.pairing = (struct standby_state){STANDBY_FOLLOWER, .snapshot = "point"};
	assert_survival(f, "standby/");
}
END_TEST

static struct {
	const char *code;
	bool incomplete, deleted;
} lookup;

Adm__Response *fake_site_ask(struct storage_site *site,
			     Adm__Request *request) __asm__("__wrap_site_ask");
struct storage_site *fake_cluster_locate(struct cluster *c,
					 const char *group) __asm__("__wrap_cluster_locate");

Adm__Response *fake_site_ask(struct storage_site *site, Adm__Request *request)
{
	static Adm__Label label[] = {{.key = (char *)APP_GROUP, .value = (char *)"g"},
				     {.key = (char *)APP_NAMESPACE, .value = (char *)"shop"}},
			  *labels[] = {label, label + 1};
	static Adm__Object group = ADM__OBJECT__INIT, *groups = &group;
	static Adm__ObjectsReply list = ADM__OBJECTS_REPLY__INIT;
	static Adm__Response response = ADM__RESPONSE__INIT;

	if (lookup.deleted && is_set(request->object_list->group))
		return fail_null("not_found", "", "no such group");
	group.name = (char *)"g";
	group.uuid = (char *)"1";
	group.labels = labels;
	group.n_labels = ARRAY_COUNT(labels);
	list.objects = &groups;
	list.n_objects = 1;
	response.body_case = ADM__RESPONSE__BODY_OBJECTS;
	response.objects = &list;
	return &response;
}

struct storage_site *fake_cluster_locate(struct cluster *c, const char *group)
{
	error_set(&failure, lookup.code, "", "injected");
	failure.incomplete = lookup.incomplete;
	return NULL;
}

static bool survey_keeps(const char *code, bool incomplete, bool deleted)
{
	struct storage_site site = {"east", .pool = "main"};
	struct cluster c = {.sites = &site, .site_count = 1};
	struct app_group *g;

	lookup.code = code;
	lookup.incomplete = incomplete;
	lookup.deleted = deleted;
	ck_assert_int_eq(groups_survey(&c, NULL, &g), 0);
	if (g == NULL)
		return false;
	ck_assert(!g->served && equal(group_label(g, APP_NAMESPACE), "shop"));
	ck_assert(group_find(&c, "shop", NULL) == NULL && failed_with("unreachable"));
	return true;
}

START_TEST(a_survey_drops_only_a_group_that_is_gone)
{
	SCOPE;

	ck_assert(survey_keeps("timeout", false, false));
	ck_assert(survey_keeps("unavailable", false, false));
	ck_assert(survey_keeps("not_found", true, false));
	ck_assert(!survey_keeps("not_found", true, true));
	ck_assert(!survey_keeps("not_found", false, false));
}
END_TEST

int main(void)
{
	const TTest *const tests[] = {
		a_paired_cluster_protects_only_what_a_schedule_has_carried_away,
		only_a_filled_replica_outside_the_cluster_survives,
		a_survey_drops_only_a_group_that_is_gone,
	};
	Suite *suite = suite_create("app answers");
	TCase *answers = tcase_create("answers");
	SRunner *runner = srunner_create(suite);
	int failed;

	tcase_set_timeout(answers, 120);
	for (size_t i = 0; i < ARRAY_COUNT(tests); i++)
		tcase_add_test(answers, tests[i]);
	suite_add_tcase(suite, answers);
	srunner_run_all(runner, CK_NORMAL);
	failed = srunner_ntests_failed(runner);
	srunner_free(runner);
	return failed != 0;
}
