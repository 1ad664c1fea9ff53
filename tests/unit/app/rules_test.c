/* SPDX-License-Identifier: Apache-2.0 */
/* The parts of twinshore-app that do no I/O.  JSON literals are written with single quotes. */
#include <check.h>
#undef fail /* Check's deprecated macro */

#include "tests/lib/test_main.h"
#include "tools/cmd/app/archive.h"
#include "tools/cmd/app/heartbeat.h"
#include "tools/cmd/app/omission.h"
#include "tools/cmd/app/plan.h"
#include "tools/cmd/app/pod_exec.h"

#define KEY "0123456789abcdef0123456789abcdef"
#define OTHER_KEY "another key of thirty-two letters"
#define PV_SPEC \
	"{'spec':{'persistentVolumeReclaimPolicy':'%s','csi':{'driver':'d','volumeHandle':'%s/v'},'claimRef':{'namespace':'shop','name':'c','uid':'%s'}}}"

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

static json_t *add(json_t *objects, const char *key, const char *literal)
{
	char *group = format("%s", key_kind(key)), *kind = strsep(&group, ".");
	json_t *o = parse(literal);

	set_text(o, "apiVersion", group != NULL ? format("%s/v1", group) : "v1");
	set_text(o, "kind", kind);
	set_text(o, "metadata.name", key_name(key));
	if (!key_is(key, VOLUME " Namespace " SHARED_KINDS))
		set_text(o, "metadata.namespace", "shop");
	json_object_set(objects, key, o);
	return o;
}

static json_t *keys(const char *text)
{
	return keys_parse(scoped(json_string_nocheck(text)), "the file");
}

START_TEST(key_files_survive_editors_and_rotation)
{
	json_t *capture = parse("{'password':'hunter2'}");
	struct slot_header h;
	uint8_t *payload = capture_encode(capture, keys(KEY), 1, &h);

	ck_assert_ptr_null(memmem(payload, BLOCK_BYTES, "hunter2", 7));
	ck_assert(capture_decode(&h, payload, keys(OTHER_KEY)) == NULL && failed_with("wrong_key"));
	ck_assert(json_equal(capture, capture_decode(&h, payload,
						     keys("\xef\xbb\xbf# new\r\n" OTHER_KEY
							  "\r\n\r\n " KEY " \r\n"))));
	ck_assert(keys("") == NULL && keys("short") == NULL && keys(KEY "\xff") == NULL);
}
END_TEST

START_TEST(every_flipped_bit_is_noticed)
{
	struct slot_header h;
	const uint8_t *payload = capture_encode(parse("{'a':1}"), keys(KEY), 1, &h);

	for (size_t bit = 0; bit < 8 * (sizeof(h) + h.payload_bytes); bit++) {
		struct {
			struct slot_header header;
			uint8_t payload[BLOCK_BYTES];
		} slot = {h};

		memcpy(slot.payload, payload, h.payload_bytes);
		((uint8_t *)&slot)[bit / 8] ^= (uint8_t)(1u << bit % 8);
		ck_assert(slot_is_valid(&slot.header) == (bit / 8 >= sizeof(h)));
		/* The tag covers the header too. */
		if (slot.header.payload_bytes <= BLOCK_BYTES && slot.header.reserved == 0 &&
		    slot.header.crc == h.crc)
			ck_assert_ptr_null(capture_decode(&slot.header, slot.payload, keys(KEY)));
	}
}
END_TEST

START_TEST(assigned_fields_are_not_carried)
{
	static const char *const cases[][3] = {
		{"Service/s", "{'clusterIP':'10.0.0.1','ports':[{'port':1,'nodePort':30001}]}",
		 "{'ports':[{'port':1}]}"},
		{"Service/s", "{'clusterIP':'None'}", "{'clusterIP':'None'}"},
		{VOLUME "/v", "{'claimRef':{'name':'c','uid':'1'}}", "{'claimRef':{'name':'c'}}"},
		{CLAIM "/c", "{'volumeName':'v','dataSource':{}}", "{'volumeName':'v'}"},
		{CLAIM "/c", "{'dataSource':{}}", "{'dataSource':{}}"},
		{"Job.batch/j", "{'selector':{}}", "{}"},
		{"Job.example.com/j", "{'selector':{}}", "{'selector':{}}"},
		{"Pod/p", "{'nodeName':'n','volumes':[{'name':'kube-api-access-x'},{'name':'v'}]}",
		 "{'volumes':[{'name':'v'}]}"},
	};

	for (size_t i = 0; i < ARRAY_COUNT(cases); i++)
		assert_json(at(object_portable(
				       add(NULL, cases[i][0], format("{'spec':%s}", cases[i][1]))),
			       "spec"),
			    cases[i][2]);
}
END_TEST

START_TEST(scaling_down_deletes_no_claims)
{
	json_t *o = add(
		NULL, "StatefulSet.apps/db",
		"{'spec':{'replicas':3,'persistentVolumeClaimRetentionPolicy':{'whenScaled':'Delete'}}}");

	object_stop(o);
	assert_json(
		at(o, "spec"),
		"{'replicas':0,'persistentVolumeClaimRetentionPolicy':{'whenScaled':'Retain'}}");
}
END_TEST

START_TEST(owned_state_is_kept_and_generated_objects_are_not)
{
	const char *owned =
		"{'metadata':{'ownerReferences':[{'apiVersion':'x.io/v1','kind':'Db','name':'db','controller':true}]}}";
	struct selection s = {PACK("{}"),
			      NULL,
			      parse("{'Secret':{'resource':'secrets'}}"),
			      "shop",
			      "d",
			      "g",
			      "pods, secrets/no",
			      PACK("[]")};

	add(s.objects, "Secret/password", owned);
	add(s.objects, "Pod/db", owned);
	add(s.objects, "Db.x.io/db", "{}");
	add(s.objects, "Secret/no", "{}");
	add(s.objects, "Secret/going", "{'metadata':{'deletionTimestamp':'now'}}");
	add(s.objects, "Job.batch/done",
	    "{'status':{'conditions':[{'type':'Complete','status':'True'}]}}");
	add(s.objects, CLAIM "/c", "{'spec':{'volumeName':'v'}}");
	add(s.objects, VOLUME "/v", format(PV_SPEC, "Delete", "other", ""));
	assert_json(keys_of(selection_choose(&s), NULL), "['Secret/password','Db.x.io/db']");
	assert_json(s.problems, "['" CLAIM "/c is in another group, other']");
	s.matching = parse("{'Db.x.io/db':{}}");
	assert_json(keys_of(selection_choose(&s), NULL), "['Db.x.io/db','Secret/password']");
}
END_TEST

START_TEST(a_copy_shares_nothing_with_the_original)
{
	struct mapping m = {"copy", "clone", "d", NULL, parse("{'hub':'mirror','hub/team':'own'}")};
	json_t *capture = parse("{'namespace':'shop','group':'g'}"),
	       *o = object_at(capture, "objects"), *volume;

	add(o, CLAIM "/c", "{'spec':{'volumeName':'v'}}");
	add(o, VOLUME "/v", format(PV_SPEC, "Delete", "g", ""));
	add(o, CLUSTER_BINDING "/b", "{'subjects':[{'namespace':'shop'},{'namespace':'other'}]}");
	add(o, "Pod/p",
	    "{'spec':{'containers':[{'image':'hub/a'},{'image':'hub/team/a'},{'image':'hubble'}]}}");
	set_text(json_object_get(o, VOLUME "/v"), "spec.csi.nodeStageSecretRef.namespace", "shop");
	o = mapping_apply(&m, capture);
	volume = claim_volume(o, json_object_get(o, CLAIM "/c"));
	ck_assert(!has_key(o, VOLUME "/v"));
	ck_assert_str_eq(text_at(volume, "spec.csi.nodeStageSecretRef.namespace"), "copy");
	ck_assert_str_eq(text_at(volume, "spec.csi.volumeHandle"), "clone/v");
	assert_json(at(json_object_get(o, CLUSTER_BINDING "/b-copy"), "subjects"),
		    "[{'namespace':'copy'}]");
	assert_json(at(o, "Pod/p.spec.containers"),
		    "[{'image':'mirror/a'},{'image':'own/a'},{'image':'hubble'}]");
}
END_TEST

START_TEST(a_drill_or_a_copy_under_another_name_is_confined)
{
	static const struct {
		struct mapping mapping;
		bool confined;
	} cases[] = {
		{{"shop", "g", "d"}, false},
		{{"shop", "copy", "d", .from_backup = true}, false},
		{{"shop", "copy", "d"}, false},
		{{"other", "copy", "d"}, true},
		{{"other", "copy", "d", .from_backup = true}, true},
		{{"other", "copy", "d", .drill = true}, true},
		{{"other", "copy", "d", .open_network = true}, false},
		{{"other", "copy", "d", .isolate = true, .open_network = true}, true},
	};

	for (size_t i = 0; i < ARRAY_COUNT(cases); i++) {
		json_t *wanted = PACK("{}");

		add(wanted, NETWORK_POLICY "/own", "{}");
		omission_apply(&cases[i].mapping, parse("{'namespace':'shop','group':'g'}"),
			       parse("{}"), wanted);
		assert_json(keys_of(wanted, NULL),
			    cases[i].confined ? "['" NETWORK_POLICY "/" ISOLATION_POLICY "']"
					      : "['" NETWORK_POLICY "/own']");
	}
}
END_TEST

START_TEST(only_a_copy_that_may_run_beside_its_original_loses_its_routes)
{
	static const struct {
		struct mapping mapping;
		const char *omitted;
	} cases[] = {
		{{"shop", "g", "d"}, "[]"},
		{{"shop", "g", "d", .exclude = "db,pvc"}, "['Db.x.io/d']"},
		{{"shop", "copy", "d", .from_backup = true}, "[]"},
		{{"shop", "copy", "d"}, "['HTTPProxy.x.io/r']"},
		{{"other", "copy", "d", .from_backup = true}, "['HTTPProxy.x.io/r']"},
		{{"other", "copy", "d", .include = "x.io"}, "[]"},
		{{"other", "copy", "d", .isolate = true}, "['Db.x.io/d','HTTPProxy.x.io/r']"},
	};

	for (size_t i = 0; i < ARRAY_COUNT(cases); i++) {
		json_t *wanted = PACK("{}");

		add(wanted, "Db.x.io/d", "{}");
		add(wanted, "HTTPProxy.x.io/r", "{}");
		add(wanted, CLAIM "/c", "{}");
		assert_json(keys_of(omission_apply(&cases[i].mapping,
						   parse("{'namespace':'shop','group':'g'}"),
						   parse("{'" CLAIM "':{'shortNames':['pvc']}}"),
						   wanted),
				    NULL),
			    cases[i].omitted);
	}
}
END_TEST

static struct plan empty_plan(void)
{
	return (struct plan){.mapping = {"shop", "g", "d"},
			     .capture = parse("{'group':'g'}"),
			     .wanted = PACK("{}"),
			     .existing = inventory_new(NULL, "shop"),
			     .own_uids = parse("{'known':true}")};
}

static void want(struct plan *p, const char *key, const char *literal)
{
	json_object_set(p->wanted, key, object_portable(add(NULL, key, literal)));
}

START_TEST(only_our_objects_are_overwritten)
{
	static const struct {
		const char *existing;
		bool conflict;
	} cases[] = {
		{"{'data':2}", true},
		{"{'data':1}", false},
		{"{'metadata':{'uid':'known'}}", false},
		{"{'metadata':{'annotations':{'" MARK "':'g'}}}", false},
		{"{'metadata':{'annotations':{'" MARK "':'other'}}}", true},
	};
	struct plan p = empty_plan();

	want(&p, "Secret/s", "{'data':1}");
	for (size_t i = 0; i < ARRAY_COUNT(cases); i++) {
		add(p.existing.objects, "Secret/s", cases[i].existing);
		ck_assert_msg((plan_conflict(&p, "Secret/s") != NULL) == cases[i].conflict, "%s",
			      cases[i].existing);
	}
	p.overwrite = true;
	want(&p, CLAIM "/c", "{'spec':{'volumeName':'v'}}");
	add(p.existing.objects, CLAIM "/c", "{'spec':{'volumeName':'theirs'}}");
	ck_assert(plan_conflict(&p, "Secret/s") == NULL && plan_conflict(&p, CLAIM "/c") != NULL);
}
END_TEST

START_TEST(a_released_volume_never_gets_the_delete_policy)
{
	struct plan p = empty_plan();

	want(&p, VOLUME "/v", format(PV_SPEC, "Delete", "g", "source"));
	add(p.existing.objects, VOLUME "/v", format(PV_SPEC, "Retain", "g", "old"));
	add(p.existing.objects, CLAIM "/c", "{'metadata':{'uid':'new'}}");
	assert_json(at(plan_change(&p, VOLUME "/v"), "spec"),
		    "{'claimRef':{'uid':null,'resourceVersion':null}}");
	add(p.existing.objects, CLAIM "/c", "{'metadata':{'uid':'old'}}");
	assert_json(at(plan_change(&p, VOLUME "/v"), "spec"),
		    "{'persistentVolumeReclaimPolicy':'Delete'}");
}
END_TEST

START_TEST(a_claim_never_silently_gets_an_empty_volume)
{
	struct plan p = empty_plan();

	set_at(p.capture, "problems", json_array());
	want(&p, VOLUME "/v", format(PV_SPEC, "Delete", "g", ""));
	want(&p, CLAIM "/pending", "{}");
	plan_match_volumes(&p, parse("{'v':{}}"));
	ck_assert_int_eq(capture_check(p.capture, ""), 0);
	plan_match_volumes(&p, parse("{'new':{'labels':{'csi/claim':'pending'}}}"));
	ck_assert_int_eq(capture_check(p.capture, ""), -1);
	ck_assert(strstr(failure.message, "/c was deleted") != NULL &&
		  strstr(failure.message, "/pending was bound") != NULL);
}
END_TEST

START_TEST(invalid_settings_are_named)
{
	static const char *const cases[][2] = {{"keep", "0"},		{"snapshot-every", "60"},
					       {"auto-failover", "1m"}, {"protect", "maybe"},
					       {"stand-by", "b"},	{"standby", "a b"}};

	for (size_t i = 0; i < ARRAY_COUNT(cases); i++) {
		json_t *namespace = PACK("{}");
		struct settings settings;

		annotate(namespace, format(ANNOTATION "%s", cases[i][0]), cases[i][1]);
		ck_assert(settings_parse(namespace, &settings) < 0 &&
			  strstr(failure.message, cases[i][0]) != NULL);
	}
}
END_TEST

START_TEST(the_annotations_of_a_recovery_are_no_mistake)
{
	static const char *const names[] = {"group", "state", "move", "created", "restore"};
	json_t *namespace = PACK("{}");
	struct settings settings;

	annotate(namespace, ANNOTATION "keep", "3");
	for (size_t i = 0; i < ARRAY_COUNT(names); i++)
		annotate(namespace, format(ANNOTATION "%s", names[i]), "x");
	ck_assert_msg(settings_parse(namespace, &settings) == 0, "%s", failure.message);
	ck_assert_uint_eq(settings.keep, 3);
}
END_TEST

START_TEST(automatic_failover_needs_every_condition)
{
	Adm__Peer *east = &(Adm__Peer){.site = format("east")};
	Adm__Volume *volume = &(Adm__Volume){.name = format("v")};
	Adm__Group g = {.primary = format("west"),
			.n_peers = 1,
			.peers = &east,
			.n_volumes = 1,
			.volumes = &volume,
			.in_sync = &east->site};

	for (unsigned faults = 0; faults < 64; faults++) {
		g.n_in_sync = faults & 1;
		g.taken = (faults & 2) != 0;
		volume->clients = faults & 4;
		east->mode_code = faults & 8 ? ADM__MODE__CODE__ASYNC : ADM__MODE__CODE__SYNC;
		ck_assert(heartbeat_permits_failover(faults & 16 ? "west/1" : "east/1", &g,
						     faults & 32 ? "south" : "west") ==
			  (faults == 0));
	}
}
END_TEST

START_TEST(silence_counts_only_while_it_is_observed)
{
	json_t *m = PACK("{}");

	ck_assert_int_eq(heartbeat_silence_ms(m, "east/1", false, 1000), 0);
	ck_assert_int_eq(heartbeat_silence_ms(m, "east/1", true, 2000), 0);
	ck_assert_int_eq(heartbeat_silence_ms(m, "east/1", true, 9000), 7000);
	ck_assert_int_eq(heartbeat_silence_ms(m, "east/2", true, 10000), 0);
	ck_assert_int_eq(heartbeat_silence_ms(m, "east/2", true, 90000), 0);
}
END_TEST

START_TEST(a_hook_succeeds_only_with_a_whole_status)
{
	/* Output with a 16-bit length, then the status in two fragments around a ping. */
	static const uint8_t wire[] =
		"HTTP/1.1 101 OK\r\nUpgrade: websocket\r\n\r\n\x82\x7e\x00\x03\x01hi"
		"\x02\x0b\x03{\"status\":\x89\x01x\x80\x0a\"Success\"}";
	static const uint8_t refusal[] =
		"HTTP/1.1 403 Forbidden\r\n\r\n{\"message\":\"no rights\"}";
	struct exec_stream s = {0}, refused = {0};

	for (size_t i = 0; i < sizeof(wire) - 1; i++) {
		ck_assert(exec_stream_result(&s, false) == 0 && exec_stream_result(&s, true) < 0);
		exec_stream_feed(&s, wire + i, 1);
	}
	ck_assert_int_eq(exec_stream_result(&s, false), 1);
	ck_assert_str_eq(s.output, "hi");
	exec_stream_feed(&refused, refusal, sizeof(refusal) - 1);
	ck_assert(exec_stream_result(&refused, false) < 0 && equal(failure.message, "no rights"));
}
END_TEST

Suite *make_suite(SRunner *runner)
{
	const TTest *const tests[] = {
		key_files_survive_editors_and_rotation,
		every_flipped_bit_is_noticed,
		assigned_fields_are_not_carried,
		scaling_down_deletes_no_claims,
		owned_state_is_kept_and_generated_objects_are_not,
		a_copy_shares_nothing_with_the_original,
		a_drill_or_a_copy_under_another_name_is_confined,
		only_a_copy_that_may_run_beside_its_original_loses_its_routes,
		only_our_objects_are_overwritten,
		a_released_volume_never_gets_the_delete_policy,
		a_claim_never_silently_gets_an_empty_volume,
		invalid_settings_are_named,
		the_annotations_of_a_recovery_are_no_mistake,
		automatic_failover_needs_every_condition,
		silence_counts_only_while_it_is_observed,
		a_hook_succeeds_only_with_a_whole_status,
	};
	Suite *suite = suite_create("app");
	TCase *rules = tcase_create("rules");

	tcase_set_timeout(rules, 120);
	for (size_t i = 0; i < ARRAY_COUNT(tests); i++)
		tcase_add_test(rules, tests[i]);
	suite_add_tcase(suite, rules);
	return suite;
}
