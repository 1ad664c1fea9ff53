/* SPDX-License-Identifier: Apache-2.0 */
/* The table of options: values as text, in admin messages and in StorageClasses. */
#include <stdlib.h>
#include <string.h>

#include "engine/base/err.h"
#include "engine/shard/option/message.h"
#include "tests/lib/test_main.h"
#include "tools/lib/common/storage_class.h"

static const struct option_table *const groups = &group_option_table;

static const struct {
	uint32_t option;
	const char *typed, *shown; /* NULL: it is rejected */
} values[] = {
	{GROUP_OPTION_ACK, "Received", "received"},
	{GROUP_OPTION_ACK, "journaled|received", NULL},
	{GROUP_OPTION_MIN_ISR, "2", "2"},
	{GROUP_OPTION_MIN_ISR, "258", NULL},
	{GROUP_OPTION_EVERY, "90", "90s"},
	{GROUP_OPTION_EVERY, "off", NULL},
	{GROUP_OPTION_RPO, "unlimited", "off"},
	{GROUP_OPTION_RPO, "200y", NULL},
	{GROUP_OPTION_HISTORY, "1h30m", "90m"},
	{GROUP_OPTION_HISTORY, "10Gi", "10GiB"},
	{GROUP_OPTION_HISTORY, "forever", NULL},
	{GROUP_OPTION_KEEP_BRANCHES, "off", "forever"},
	{GROUP_OPTION_KEEP_BRANCHES, "none", NULL},
	{GROUP_OPTION_KEEP_BRANCHES, "150min", "2h"},
	{GROUP_OPTION_KEEP_BRANCHES, "65535h", NULL},
	{GROUP_OPTION_BANDWIDTH, "50MiB/s@8:00 - 24:00", "50MiB/s@08:00-00:00"},
	{GROUP_OPTION_BANDWIDTH, "50MiB/s@08:00-08:00", NULL},
	{GROUP_OPTION_BANDWIDTH, "50MiB/s@08:60-09:00", NULL},
	{GROUP_OPTION_BANDWIDTH, "1", NULL},
	{GROUP_OPTION_STRICT_READS, "yes", "on"},
	{GROUP_OPTION_LOCALITY, "client", "client"},
	{GROUP_OPTION_LOCALITY, "pod", NULL},
	{GROUP_OPTION_ALLOW, "alice,10.0.0.0/8:ro", "alice,10.0.0.0/8:ro"},
};

static void *provide(void *memory, size_t bytes)
{
	return region_allocate(memory, bytes);
}

/* GroupCreate lacks fields for most options, so both ways to send one are taken. */
START_TEST(a_value_survives_printing_and_every_message)
{
	const struct option_row *o = &groups->rows[values[_i].option];
	const ProtobufCMessageDescriptor *types[] = {&adm__group_create__descriptor,
						     &adm__group_set__descriptor,
						     &adm__group__descriptor};
	struct group_options parsed = {.rto_s = 0};
	struct option_remark remark;
	char text[OPTION_TEXT_BYTES];
	struct region memory = {0};

	ck_assert_int_eq(option_parse(o, values[_i].typed, &parsed, &remark),
			 values[_i].shown != NULL ? 0 : -ERR_INVALID);
	for (size_t k = 0; k < ARRAY_COUNT(types) && values[_i].shown != NULL; k++) {
		ProtobufCMessage *m = region_allocate(&memory, types[k]->sizeof_message);
		struct group_options received = {.rto_s = 0};
		uint64_t mask = 0;

		protobuf_c_message_init(types[k], m);
		ck_assert(options_to_message(groups, OPTION_BIT(values[_i].option), &parsed, m,
					     provide, &memory));
		ck_assert_int_eq(options_from_message(groups, m, ADMIN_ROLE_OPERATOR, &received,
						      &mask, &remark),
				 0);
		ck_assert_uint_eq(mask & ~OPTION_BIT(values[_i].option), 0);
		ck_assert_uint_eq(options_differing(groups, &parsed, &received), 0);
		option_format(o, &received, text);
		ck_assert_str_eq(text, values[_i].shown);
	}
	region_release(&memory, 0);
}
END_TEST

START_TEST(unknown_options_and_lacking_roles_are_refused)
{
	Adm__Option option = ADM__OPTION__INIT, *list = &option;
	Adm__GroupSet m = ADM__GROUP_SET__INIT;
	struct group_options received;
	struct option_remark remark;
	uint64_t mask = 0;

	m.options = &list;
	m.n_options = 1;
	option.value = (char *)"1h";
	option.name = (char *)"rebuild-before";
	ck_assert_int_eq(
		options_from_message(groups, &m.base, ADMIN_ROLE_ADMIN, &received, &mask, &remark),
		-ERR_UNSUPPORTED);
	option.name = (char *)"rpo";
	ck_assert_int_eq(
		options_from_message(groups, &m.base, ADMIN_ROLE_VIEWER, &received, &mask, &remark),
		-ERR_PERMISSION);
}
END_TEST

/* Recorded from 0bc6048.  Groups store these keys, and a class finds its groups by them. */
static const struct {
	const char *parameters, *key, *full_key;
} classes[] = {
	{"", "3g42rwwmtvm8sfs4", "3g42rwwmtvm8sfs4"},
	{"ack=journaled min-isr=1 strict-reads=no rpo=off history=0 iops=0", "3g42rwwmtvm8sfs4",
	 "3g42rwwmtvm8sfs4"},
	{"replication=both sync=west async=south grouping=volume primary=east", "4vy23zf5n9a47bsr",
	 "4vy23zf5n9a47bsr"},
	{"mode=snapshot every=1500ms keep-shipped=3 rpo=5m async-bandwidth=100", "vx7bshxgrk9e0edd",
	 "vx7bshxgrk9e0edd"},
	{"mode=snapshot every=off keep-shipped=2000", "r0m7b8a0wtrc7wzb", "r0m7b8a0wtrc7wzb"},
	{"ack=received on-peer-loss=stop on-full=stop min-isr=2 allow=alice,10.0.0.0/8",
	 "62tn571bzaardmmx", "62tn571bzaardmmx"},
	{"history=1h strict-reads=true solo=lease quota=100Gi", "grq7y440k8mth0p5",
	 "grq7y440k8mth0p5"},
	{"reserve=true block-size=512 iops=5k bandwidth=20MiB/s", "3g42rwwmtvm8sfs4",
	 "yp0yd2m33tcnjjbf"},
};

START_TEST(storage_classes_keep_their_keys)
{
	struct ts_error error = {0};
	struct storage_class class;
	struct region memory = {0};
	const struct class_reader reader = {&class, &memory, &error};
	char *rest = region_format(&memory, "%s", classes[_i].parameters);

	storage_class_begin(&class);
	while (rest != NULL && rest[0] != '\0') {
		char *value = strsep(&rest, " "), *key = strsep(&value, "=");

		ck_assert_msg(storage_class_add(&reader, key, value, false) == 0, "%s",
			      error.message);
	}
	ck_assert_int_eq(storage_class_end(&reader), 0);
	ck_assert_str_eq(class.key, classes[_i].key);
	ck_assert_str_eq(class.full_key, classes[_i].full_key);
	region_release(&memory, 0);
}
END_TEST

START_TEST(a_storage_class_with_locality_gets_groups_of_its_own)
{
	struct ts_error error = {0};
	struct storage_class class;
	struct region memory = {0};
	const struct class_reader reader = {&class, &memory, &error};

	storage_class_begin(&class);
	ck_assert_int_eq(storage_class_add(&reader, "locality", _i ? "client" : "off", false), 0);
	ck_assert_int_eq(storage_class_end(&reader), 0);
	ck_assert_int_eq(class.group.config.locality, _i);
	ck_assert_int_eq(strcmp(class.key, classes[0].key) != 0, _i);
	region_release(&memory, 0);
}
END_TEST

Suite *make_suite(SRunner *runner)
{
	Suite *suite = suite_create("option");
	TCase *c = tcase_create("option");

	tcase_add_loop_test(c, a_storage_class_with_locality_gets_groups_of_its_own, 0, 2);
	tcase_add_loop_test(c, a_value_survives_printing_and_every_message, 0, ARRAY_COUNT(values));
	tcase_add_test(c, unknown_options_and_lacking_roles_are_refused);
	tcase_add_loop_test(c, storage_classes_keep_their_keys, 0, ARRAY_COUNT(classes));
	suite_add_tcase(suite, c);
	return suite;
}
