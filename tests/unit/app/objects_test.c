/* SPDX-License-Identifier: Apache-2.0 */
/* The rules of Protection and Recovery objects.  JSON literals are written with single quotes. */
#include <check.h>
#undef fail /* Check's deprecated macro */

#include "tests/lib/test_main.h"
#include "tools/cmd/app/group.h"
#include "tools/cmd/app/protection_view.h"
#include "tools/cmd/app/recovery_progress.h"

#define NOW_S 1800000000 /* 2027-01-15T08:00:00Z */
#define UNTIL_S (NOW_S + 3600)
#define RUN "'run':{'until':'2027-01-15T09:00:00Z'}"
#define FAILOVER "'action':'failover','from':'production'"
#define SHOP "{'namespace':'shop','group':'s','owner':'production','recoverable':true}"
#define BLOG "{'namespace':'blog','group':'b','owner':'production','recoverable':true}"
#define LOSS \
	"'loss':{'possible':true,'recovery_point':'2027-01-15T07:55:00Z'},'fence':['production']"

static json_t *parse(const char *literal)
{
	char *text = format("%s", literal);
	json_t *value;

	for (char *quote; (quote = strchr(text, '\'')) != NULL;)
		*quote = '"';
	value = scoped(json_loads(text, 0, NULL));
	ck_assert_msg(value != NULL, "%s", text);
	return value;
}

#define assert_json(value, literal) ck_assert_str_eq(serialize(value), serialize(parse(literal)))
#define REQUEST_ID(id) (&(struct once){id, UNTIL_S})
#define assert_says(text, part) ck_assert_msg(strstr(text, part) != NULL, "%s", text)

static json_t *recovery(const char *spec)
{
	return parse(format("{'metadata':{'name':'r','generation':1},'spec':{%s}}", spec));
}

static struct reconciliation begin(const json_t *object, int64_t now_s)
{
	return (struct reconciliation){object, reconcile_begin(object, "recovery", now_s),
				       "recovery", now_s, 300};
}

static struct reconciliation surveyed(const char *spec, const char *applications)
{
	struct reconciliation r = begin(recovery(spec), NOW_S);

	ck_assert(reconcile_needs_survey(&r));
	reconcile_select(&r, parse(applications), NULL);
	return r;
}

static enum recovery_step due(const struct reconciliation *r, const char *namespace)
{
	return reconcile_due(r, reconcile_item(r->status, namespace));
}

static void answer(const struct reconciliation *r, const char *namespace, enum recovery_step step,
		   const char *report)
{
	ck_assert_int_eq(due(r, namespace), step);
	reconcile_result(r, reconcile_item(r->status, namespace), step, parse(report));
}

/* The phase and the conditions that hold. */
static const char *summary(const struct reconciliation *r)
{
	const char *text;

	reconcile_summarize(r);
	text = format("%s:", text_at(r->status, "phase"));
	FOR_ITEMS(condition, at(r->status, "conditions"))
	if (equal(text_at(condition, "status"), "True"))
		text = format("%s %s", text, text_at(condition, "type"));
	return text;
}

static void commit(json_t *labels, const char *id, const char *move, const char *phase)
{
	if (id != NULL)
		set_text(labels, APP_RUNS,
			 once_record(labels, &(struct once){id, UNTIL_S}, move, NOW_S));
	set_text(labels, APP_MOVE, move);
	set_text(labels, APP_PHASE, phase);
}

START_TEST(a_run_is_continued_only_until_something_else_happens)
{
	SCOPE;
	json_t *labels = parse("{'app/move':'1'}");

	ck_assert_int_eq(once_judge(labels, REQUEST_ID("a"), "restoring", false), ONCE_NEW);
	commit(labels, "a", "2", "restoring");
	ck_assert_int_eq(once_judge(labels, REQUEST_ID("a"), "restoring", true), ONCE_UNFINISHED);
	ck_assert_int_eq(once_judge(labels, REQUEST_ID("a"), "restoring", false), ONCE_SUPERSEDED);
	commit(labels, NULL, "2", "");
	ck_assert_int_eq(once_judge(labels, REQUEST_ID("a"), "restoring", true), ONCE_FINISHED);
	commit(labels, NULL, "2", "stopped"); /* a release by hand */
	ck_assert_int_eq(once_judge(labels, REQUEST_ID("a"), "restoring", true), ONCE_SUPERSEDED);
	commit(labels, "b", "2", "stopped");
	commit(labels, "c", "2", "stopped");
	ck_assert_int_eq(once_judge(labels, REQUEST_ID("b"), "stopping stopped", true),
			 ONCE_SUPERSEDED);
	ck_assert_int_eq(once_judge(labels, REQUEST_ID("c"), "stopping stopped", true),
			 ONCE_UNFINISHED);
	commit(labels, NULL, "3", "stopped"); /* undone and released again, by hand */
	ck_assert_int_eq(once_judge(labels, REQUEST_ID("c"), "stopping stopped", true),
			 ONCE_SUPERSEDED);
	ck_assert_int_eq(once_judge(labels, REQUEST_ID("a"), "restoring", true), ONCE_SUPERSEDED);
	ck_assert_int_eq(once_judge(labels, REQUEST_ID("d"), "restoring", true), ONCE_NEW);
}
END_TEST

START_TEST(a_version_that_never_started_cannot_start_after_its_successor)
{
	SCOPE;
	json_t *labels = PACK("{}");
	const struct once earlier = {"r.1", UNTIL_S - 1}, later = {"r.3", UNTIL_S + 1};

	commit(labels, "r.2", "2", "restoring");
	ck_assert_int_eq(once_judge(labels, REQUEST_ID("r.1"), "restoring", true), ONCE_UNFINISHED);
	commit(labels, NULL, "3", ""); /* the failback */
	ck_assert_int_eq(once_judge(labels, REQUEST_ID("r.1"), "restoring", false), ONCE_OUTDATED);
	ck_assert_int_eq(once_judge(labels, &earlier, "restoring", true), ONCE_OUTDATED);
	ck_assert(once_check_version(labels, &earlier) < 0 && failed_with("outdated"));
	ck_assert_int_eq(once_judge(labels, &later, "restoring", false), ONCE_NEW);
	ck_assert_int_eq(once_judge(labels, REQUEST_ID("s.1"), "restoring", false), ONCE_NEW);
	ck_assert_int_eq(once_judge(labels, REQUEST_ID("r"), "restoring", false), ONCE_NEW);
}
END_TEST

START_TEST(a_run_is_forgotten_only_when_it_can_no_longer_start)
{
	SCOPE;
	json_t *labels = PACK("{}");
	struct once next = {"next", UNTIL_S + 86400};
	const char *value;
	int count = 0;

	while ((value = once_record(labels, &(struct once){format("%019d", count), UNTIL_S}, "7",
				    NOW_S)) != NULL) {
		set_text(labels, APP_RUNS, value);
		ck_assert_int_lt(++count, 100);
	}
	ck_assert(failed_with("limit") && count >= 25);
	for (int i = 0; i < count; i++)
		ck_assert(once_is_recorded(labels, format("%019d", i)));
	ck_assert_str_eq(once_record(labels, &next, "8", UNTIL_S + 3600), "next:1800090000:8");
	ck_assert(once_parse("a", "2027-01-16T08:00:00Z", NOW_S, &next) == 0);
	ck_assert(once_parse("a", "2027-01-16T09:00:00Z", NOW_S, &next) < 0);
	ck_assert(once_parse("a", "soon", NOW_S, &next) < 0);
	ck_assert(once_parse("a:b", "2027-01-15T09:00:00Z", NOW_S, &next) < 0);
	ck_assert(once_parse("a", NULL, NOW_S, &next) < 0);
}
END_TEST

START_TEST(the_digest_covers_the_name_and_the_run_alone)
{
	SCOPE;
	json_t *object = recovery(FAILOVER "," RUN);
	const char *id = spec_run_id(object);

	/* It is stored in groups, so another release must compute the same. */
	ck_assert_str_eq(id, format("%s.%s", digest_of("r failover", 8),
				    digest_of("{\"until\":\"2027-01-15T09:00:00Z\"}", 10)));
	ck_assert_str_eq(spec_run_id(recovery(FAILOVER ",'overwrite':true," RUN)), id);
	ck_assert_str_eq(spec_run_id(recovery(FAILOVER)), "");
	set_text(object, "spec.run.acceptLoss", "unknown");
	ck_assert_str_ne(spec_run_id(object), id);
}
END_TEST

START_TEST(fields_become_options)
{
	SCOPE;
	json_t *item = parse("{'name':'shop','group':'s'}"),
	       *object = recovery(
		       FAILOVER
		       ",'mapImage':{'a':'b'},'exclude':['x','y'],'overwrite':false,'allowPartial':true,"
		       "'run':{'until':'2027-01-15T09:00:00Z','fenced':['p'],'acceptLoss':4096,'withoutTarget':true}");

	assert_json(
		spec_command(object, item, STEP_START),
		format("['failover','shop','--json','--map-image=a=b','--exclude=x','--exclude=y','--allow-partial',"
		       "'--fenced=p','--accept-loss=4096','--without-target','--group=s','--progress','--no-wait',"
		       "'--once=%s','--until=2027-01-15T09:00:00Z']",
		       spec_run_id(object)));
	ck_assert(!has_item(spec_command(object, item, STEP_WAIT), PACK("s", "--no-wait")));
	assert_json(spec_command(recovery(FAILOVER), item, STEP_PLAN),
		    "['failover','shop','--json','--group=s','--dry-run','--create-namespace']");
	assert_json(spec_command(recovery("'action':'drill','check':{}," RUN), item, STEP_START),
		    "['drill','shop','--json','--check-job={}','--group=s','--progress']");
	ck_assert_str_eq(spec_translate("pass --overwrite, --fenced or --other"),
			 "pass spec.overwrite, spec.run.fenced or --other");
}
END_TEST

START_TEST(only_the_named_clusters_applications_are_chosen)
{
	SCOPE;
	const json_t *all = parse(
		"[" SHOP ",{'namespace':'shop','group':'t','owner':'third','recoverable':true},"
		"{'namespace':'gone','group':'g','owner':'production'},"
		"{'namespace':'own','group':'o','owner':'recovery'},"
		"{'namespace':'old','group':'d','owner':'recovery','deleted':true},"
		"{'namespace':'wiki','group':'w','owner':'third','recoverable':true}]");
	const json_t *items = spec_select(
		recovery(FAILOVER ",'namespaces':['wiki','own','lost','gone']"), "recovery", all);

	assert_json(spec_select(recovery(FAILOVER), "recovery", all),
		    "[{'name':'shop','group':'s'}]");
	assert_says(text_at(json_array_get(items, 0), "obstacle"), "belongs to cluster third");
	assert_json(json_array_get(items, 1), "{'name':'own','group':'o'}");
	assert_says(text_at(json_array_get(items, 2), "obstacle"), "cannot find application lost");
	assert_json(json_array_get(items, 3), "{'name':'gone','group':'g'}");
	items = spec_select(recovery("'action':'failover'"), "recovery", all);
	assert_says(text_at(json_array_get(items, 0), "obstacle"), "cannot choose");
	assert_json(spec_select(recovery("'action':'release','from':'recovery'"), "recovery", all),
		    "[{'name':'own','group':'o'}]");
	items = spec_select(recovery("'action':'release','namespaces':['shop']"), "recovery", all);
	ck_assert(has_key(json_array_get(items, 0), "obstacle"));
	assert_json(spec_select(recovery("'action':'restore','backup':'t','namespaces':['lost']"),
				"recovery", all),
		    "[{'name':'lost'}]");
}
END_TEST

START_TEST(a_second_run_keeps_what_the_first_has_recovered)
{
	SCOPE;
	json_t *labels = PACK("{}");
	const json_t *all = parse(
		"[" BLOG ",{'namespace':'shop','group':'s','owner':'recovery','moved':true},"
		"{'namespace':'old','group':'d','owner':'recovery','moved':true,'deleted':true},"
		"{'namespace':'wiki','group':'w','owner':'third','moved':true}]");

	assert_json(spec_select(recovery(FAILOVER "," RUN), "recovery", all),
		    "[{'name':'blog','group':'b'},{'name':'shop','group':'s'}]");
	commit(labels, "r.1", "2", "");
	ck_assert(once_made_last_move(labels, "r.2"));
	ck_assert(!once_made_last_move(labels, "s.1") && !once_made_last_move(labels, ""));
	commit(labels, NULL, "2", "stopped"); /* a failover would undo this release */
	ck_assert(!once_made_last_move(labels, "r.2"));
	commit(labels, NULL, "3", "");
	ck_assert(!once_made_last_move(labels, "r.2"));
}
END_TEST

START_TEST(an_object_for_the_other_cluster_does_nothing)
{
	SCOPE;
	const char *const specs[] = {"'action':'failover','from':'recovery'," RUN,
				     "'action':'drill','from':'recovery'",
				     "'action':'release','from':'production'," RUN};

	for (size_t i = 0; i < ARRAY_COUNT(specs); i++) {
		struct reconciliation r = begin(recovery(specs[i]), NOW_S);

		ck_assert(!reconcile_needs_survey(&r));
		ck_assert_str_eq(summary(&r), "Ignored: Ready");
	}
}
END_TEST

START_TEST(a_plan_is_ready_only_while_every_dry_run_succeeds)
{
	SCOPE;
	struct reconciliation r = surveyed(FAILOVER, "[" SHOP "," BLOG "]");

	answer(&r, "shop", STEP_PLAN, "{'dry_run':true," LOSS "}");
	ck_assert_str_eq(summary(&r), "Checking: Reconciling");
	answer(&r, "blog", STEP_PLAN, "{'dry_run':true,'loss':{'possible':false}}");
	ck_assert_str_eq(summary(&r), "Ready: Ready");
	ck_assert_str_eq(text_at(r.status, "recoveryPoint"), "2027-01-15T07:55:00Z");
	assert_json(at(reconcile_item(r.status, "shop"), "needs"),
		    "{'fenced':['production'],'acceptLoss':'unknown'}");
	r.now_s += 299;
	reconcile_select(&r, parse("[" SHOP "," BLOG "]"), NULL);
	ck_assert_int_eq(due(&r, "shop"), STEP_NONE);
	r.now_s++;
	answer(&r, "shop", STEP_PLAN, "{'error':{'message':'no class','hint':'Use --map-class.'}}");
	ck_assert_str_eq(summary(&r), "Blocked: Stalled");
	ck_assert_str_eq(text_at(r.status, "message"), "shop: no class. Use spec.mapClass");
	ck_assert(!has_key(r.status, "recoveryPoint"));
	r.now_s += 60;
	answer(&r, "shop", STEP_PLAN, "{'dry_run':true,'standby_error':'no bucket'," LOSS "}");
	ck_assert_str_eq(summary(&r), "Blocked: Stalled");
	r.now_s += 60;
	answer(&r, "shop", STEP_PLAN, "{'dry_run':true,'needs_admin':true," LOSS "}");
	ck_assert_str_eq(summary(&r), "Blocked: Stalled");
	assert_says(text_at(r.status, "message"), "recovery.adminSecrets");
	r.now_s += 60;
	answer(&r, "shop", STEP_PLAN, "{'dry_run':true," LOSS "}");
	set_text(r.status, "skipped", "gone was deleted");
	ck_assert_str_eq(summary(&r), "Ready: Ready");
	assert_says(text_at(r.status, "message"), "Left out: gone was deleted");
	reconcile_select(&r, NULL, "no site answers");
	ck_assert_str_eq(summary(&r), "Blocked: Stalled");
	reconcile_select(&r, parse("[]"), NULL);
	ck_assert_str_eq(summary(&r), "Blocked: Stalled");
}
END_TEST

START_TEST(a_run_begins_with_ready_false_and_survives_a_restart)
{
	SCOPE;
	struct reconciliation r = surveyed(FAILOVER, "[" SHOP "]");
	json_t *object = recovery(FAILOVER "," RUN);

	set_text(object, "spec.run.acceptLoss", "unknown");
	answer(&r, "shop", STEP_PLAN, "{}");
	ck_assert_str_eq(summary(&r), "Ready: Ready");
	json_object_set(object, "status", r.status);
	set_at(object, "metadata.generation", json_integer(2));
	r = begin(object, NOW_S);
	ck_assert_str_eq(summary(&r), "Running: Reconciling");
	ck_assert_int_eq(number_at(condition_find(r.status, "Ready"), "observedGeneration"), 2);
	reconcile_select(&r, parse("[" SHOP "]"), NULL);
	answer(&r, "shop", STEP_START, "{'error':{'code':'refused'}," LOSS "}");
	r.now_s += 5;
	answer(&r, "shop", STEP_START, "{'loss':{'possible':false}}");
	json_object_set(object, "status", r.status);
	r = begin(object, UNTIL_S + 1);
	ck_assert(!reconcile_needs_survey(&r));
	answer(&r, "shop", STEP_WAIT, "{'unchanged':true,'loss':{'possible':false}}");
	ck_assert_str_eq(summary(&r), "Succeeded: Ready Succeeded");
	assert_says(text_at(reconcile_item(r.status, "shop"), "loss"), "all changes after");
	ck_assert_int_eq(due(&r, "shop"), STEP_NONE);
}
END_TEST

START_TEST(succeeded_holds_only_once_the_present_run_has_done_every_namespace)
{
	SCOPE;
	struct reconciliation r = surveyed(FAILOVER ",'noWait':true," RUN, "[" SHOP "]");
	json_t *object = copy_of(r.object);

	answer(&r, "shop", STEP_START, "{}");
	ck_assert_str_eq(summary(&r), "Succeeded: Ready Succeeded");
	json_object_set(object, "status", r.status);
	set_text(object, "spec.run.until", time_of(UNTIL_S + 1));
	set_at(object, "metadata.generation", json_integer(2));
	r = begin(object, NOW_S);
	ck_assert(!condition_holds(r.status, "Succeeded"));
	reconcile_select(&r, parse("[" SHOP "," BLOG "]"), NULL);
	answer(&r, "shop", STEP_START, "{}");
	answer(&r, "blog", STEP_START, "{'superseded':true}");
	ck_assert_str_eq(summary(&r), "Succeeded: Ready");
}
END_TEST

START_TEST(one_namespace_never_delays_another_and_retries_end_at_the_deadline)
{
	SCOPE;
	struct reconciliation r = surveyed(FAILOVER ",'namespaces':['lost','shop','blog']," RUN,
					   "[" SHOP "," BLOG "]");
	const char *refusal = "{'error':{'code':'refused','message':'no consent'}," LOSS "}";

	for (int64_t pause_s = 5; pause_s < 200; pause_s *= 2) {
		answer(&r, "shop", STEP_START, refusal);
		r.now_s += MIN(pause_s, 60) - 1;
		ck_assert_int_eq(due(&r, "shop"), STEP_NONE);
		r.now_s++;
	}
	answer(&r, "blog", STEP_START, "{" LOSS "}"); /* without consent, nothing was lost */
	ck_assert(!has_key(reconcile_item(r.status, "blog"), "loss"));
	answer(&r, "blog", STEP_WAIT, "{}");
	ck_assert_str_eq(summary(&r), "Blocked: Stalled");
	assert_says(text_at(r.status, "message"),
		    "{\"acceptLoss\":\"unknown\",\"fenced\":[\"production\"]}");
	ck_assert_int_eq(due(&r, "lost"), STEP_NONE);
	r.now_s = UNTIL_S;
	answer(&r, "shop", STEP_START, "{'error':{'code':'expired'}}");
	reconcile_select(&r, parse("[" SHOP "," BLOG "]"), NULL);
	ck_assert_str_eq(summary(&r), "Expired: Stalled");
	ck_assert(!reconcile_needs_survey(&r) && due(&r, "shop") == STEP_NONE);
}
END_TEST

START_TEST(a_deadline_that_is_too_far_ahead_never_becomes_valid)
{
	SCOPE;
	json_t *object = recovery(FAILOVER "," RUN);
	struct reconciliation r = begin(object, UNTIL_S - 2 * 86400);

	ck_assert_str_eq(summary(&r), "Refused: Stalled");
	json_object_set(object, "status", r.status);
	r = begin(object, NOW_S);
	ck_assert(!reconcile_needs_survey(&r));
	ck_assert_str_eq(summary(&r), "Refused: Stalled");
}
END_TEST

START_TEST(a_recreated_object_only_continues_what_it_had_started)
{
	SCOPE;
	const char *applications =
		"[" BLOG ",{'namespace':'shop','group':'s','owner':'recovery','recorded':true}]";

	for (int64_t now_s = NOW_S; now_s <= UNTIL_S; now_s += UNTIL_S - NOW_S) {
		struct reconciliation r = begin(recovery(FAILOVER "," RUN), now_s);

		reconcile_select(&r, parse(applications), NULL);
		ck_assert_int_eq(due(&r, "blog"), STEP_NONE);
		answer(&r, "shop", STEP_START, "{'superseded':true}");
		ck_assert_str_eq(summary(&r), "Expired: Stalled");
	}
}
END_TEST

START_TEST(a_run_takes_all_applications_of_its_start_and_no_later_ones)
{
	SCOPE;
	struct reconciliation r = begin(recovery(FAILOVER ",'noWait':true," RUN), NOW_S);

	reconcile_select(&r, parse("[" SHOP "]"), "pool b is silent");
	answer(&r, "shop", STEP_START, "{}");
	ck_assert_str_eq(summary(&r), "Blocked: Stalled");
	reconcile_select(
		&r,
		parse("[" BLOG
		      ",{'namespace':'shop','group':'s','owner':'recovery','recorded':true}]"),
		NULL);
	answer(&r, "blog", STEP_START, "{}");
	reconcile_select(
		&r,
		parse("[{'namespace':'new','group':'n','owner':'production','recoverable':true}]"),
		NULL);
	ck_assert_str_eq(summary(&r), "Succeeded: Ready Succeeded");
}
END_TEST

START_TEST(a_failed_drill_is_a_result_and_an_expired_one_does_not_start)
{
	SCOPE;
	struct reconciliation r = surveyed("'action':'drill'," RUN, "[" SHOP "]");

	answer(&r, "shop", STEP_START, "{'error':{'code':'interrupted'}}");
	r.now_s += 5;
	answer(&r, "shop", STEP_START, "{'error':{'code':'failed','message':'wrong rows'}}");
	ck_assert_str_eq(summary(&r), "Failed: Stalled");
	r = begin(r.object, UNTIL_S);
	reconcile_select(&r, parse("[" SHOP "]"), NULL);
	ck_assert_str_eq(summary(&r), "Expired: Stalled");
}
END_TEST

START_TEST(reprotected_needs_a_copy_of_the_new_owners_data)
{
	SCOPE;
	struct reconciliation r = surveyed(FAILOVER ",'noWait':true," RUN, "[" SHOP "]");
	const char *const entries[] = {
		"'state':'failing','copy':'replica'", "'state':'protected','copy':'backup'",
		"'state':'protected','copy':'standby','recovery_point':'2027-01-15T07:55:00Z'",
		"'state':'protected','copy':'standby','recovery_point':'2027-01-15T08:05:00Z'"};

	ck_assert(!reconcile_tracks_protection(&r));
	answer(&r, "shop", STEP_START, "{}");
	for (size_t i = 0; i < ARRAY_COUNT(entries); i++) {
		ck_assert(reconcile_tracks_protection(&r));
		reconcile_protection(&r, parse(format("[{'group':'s',%s}]", entries[i])));
	}
	ck_assert(condition_holds(r.status, "Reprotected"));
	ck_assert(reconcile_tracks_protection(&r));
	reconcile_protection(&r, NULL);
	ck_assert(!condition_holds(r.status, "Reprotected"));
}
END_TEST

static json_t *objects_of(json_t *changes)
{
	json_t *objects = PACK("[]");

	FOR_KEYS(name, changes)
	json_array_append(objects, PACK("{s{ss} sO}", "metadata", "name", name, "status",
					json_object_get(changes, name)));
	return objects;
}

START_TEST(protections_are_written_on_changes_and_once_a_round)
{
	SCOPE;
	json_t *entries = parse(
		"[{'namespace':'shop','state':'protected','site':null,'replicas':[{'recovery_point':null}],"
		"'last_drill':{'passed':false}},{'namespace':'shop-drill','state':'drill'}]");
	struct protection_view v = {"recovery", entries, NULL, NOW_S, NOW_S};
	json_t *changes = protection_view_changes(&v, NULL), *objects = objects_of(changes);

	ck_assert_uint_eq(json_object_size(changes), 1);
	ck_assert(condition_holds(at(changes, "shop"), "Ready"));
	ck_assert_str_eq(text_at(changes, "shop.drill"), "failed");
	ck_assert(strstr(serialize(changes), "null") == NULL);
	v.now_s += 30;
	assert_json(protection_view_changes(&v, objects), "{}");
	v.round_s = v.now_s;
	changes = protection_view_changes(&v, objects);
	ck_assert_str_eq(text_at(changes, "shop.observed"), time_of(v.now_s));
	ck_assert_str_eq(
		text_at(condition_find(at(changes, "shop"), "Ready"), "lastTransitionTime"),
		time_of(NOW_S));
	v.round_s = NOW_S;
	set_text(json_array_get(entries, 0), "state", "stale");
	changes = protection_view_changes(&v, objects);
	ck_assert(has_key(changes, "shop") && !condition_holds(at(changes, "shop"), "Ready"));
}
END_TEST

START_TEST(no_protection_is_removed_while_a_site_is_silent)
{
	SCOPE;
	struct protection_view v = {
		"recovery",
		parse("[{'namespace':'shop','group':'a','cluster':'production','state':'protected'},"
		      "{'namespace':'shop','group':'b','cluster':'recovery','state':'protected'}]"),
		NULL, NOW_S, NOW_S};
	json_t *changes = protection_view_changes(&v, NULL), *objects = objects_of(changes);

	ck_assert_uint_eq(json_object_size(changes), 2);
	ck_assert_str_eq(text_at(changes, "shop.group"), "b");
	v.applications = NULL;
	v.silence = "site east is silent";
	changes = protection_view_changes(&v, objects);
	ck_assert_str_eq(text_at(changes, "shop.state"), "unknown");
	ck_assert_str_eq(text_at(condition_find(at(changes, "shop"), "Ready"), "message"),
			 v.silence);
	ck_assert(!condition_holds(at(changes, "shop"), "Ready"));
	assert_json(protection_view_changes(&v, objects_of(changes)), "{}");
	v.silence = NULL;
	ck_assert(json_is_null(at(protection_view_changes(&v, objects), "shop")));
}
END_TEST

START_TEST(metrics_give_the_objects_times_and_conditions)
{
	SCOPE;
	char *text = NULL;
	size_t bytes;
	FILE *out = open_memstream(&text, &bytes);

	resource_metrics(
		out,
		parse("[{'metadata':{'name':'shop'},'status':{'state':'stale','cluster':'p','copy':'none',"
		      "'observed':'2027-01-15T08:00:00Z','last_drill':{'passed':false}}}]"),
		parse("[{'metadata':{'name':'r'},'status':{'conditions':[{'type':'Stalled','status':'True'}]}}]"));
	fclose(out);
	scope_own(text, free);
	assert_says(
		text,
		"\ntwinshore_protection_info{protection=\"shop\",state=\"stale\",owner=\"p\",copy=\"none\"} 1\n");
	assert_says(text, "\ntwinshore_protection_ready{protection=\"shop\"} 0\n");
	assert_says(text, "_checked_timestamp_seconds{protection=\"shop\"} 1800000000\n");
	assert_says(text, "\ntwinshore_protection_drill_passed{protection=\"shop\"} 0\n");
	assert_says(text, "\ntwinshore_recovery_stalled{recovery=\"r\"} 1\n");
	ck_assert(strstr(text, "recovery_point_timestamp_seconds{") == NULL);
}
END_TEST

Suite *make_suite(SRunner *runner)
{
	const TTest *const tests[] = {
		a_run_is_continued_only_until_something_else_happens,
		a_version_that_never_started_cannot_start_after_its_successor,
		a_run_is_forgotten_only_when_it_can_no_longer_start,
		the_digest_covers_the_name_and_the_run_alone,
		fields_become_options,
		only_the_named_clusters_applications_are_chosen,
		a_second_run_keeps_what_the_first_has_recovered,
		an_object_for_the_other_cluster_does_nothing,
		a_plan_is_ready_only_while_every_dry_run_succeeds,
		a_run_begins_with_ready_false_and_survives_a_restart,
		succeeded_holds_only_once_the_present_run_has_done_every_namespace,
		one_namespace_never_delays_another_and_retries_end_at_the_deadline,
		a_deadline_that_is_too_far_ahead_never_becomes_valid,
		a_recreated_object_only_continues_what_it_had_started,
		a_run_takes_all_applications_of_its_start_and_no_later_ones,
		a_failed_drill_is_a_result_and_an_expired_one_does_not_start,
		reprotected_needs_a_copy_of_the_new_owners_data,
		protections_are_written_on_changes_and_once_a_round,
		no_protection_is_removed_while_a_site_is_silent,
		metrics_give_the_objects_times_and_conditions,
	};
	Suite *suite = suite_create("app objects");
	TCase *rules = tcase_create("rules");

	tcase_set_timeout(rules, 120);
	for (size_t i = 0; i < ARRAY_COUNT(tests); i++)
		tcase_add_test(rules, tests[i]);
	suite_add_tcase(suite, rules);
	return suite;
}
