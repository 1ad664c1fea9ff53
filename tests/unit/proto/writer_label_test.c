/* SPDX-License-Identifier: Apache-2.0 */
/* Which sessions the label of an exclusive volume refuses. */
#include <stdlib.h>
#include <string.h>

#include "proto/writer_label.h"
#include "tests/lib/test_main.h"

#define PLAIN 0

static char text[LABEL_VALUE_BYTES_MAX + 1];

static const char *label(void)
{
	return text[0] != '\0' ? text : NULL;
}

static bool admit(uint8_t session, bool exclusive)
{
	char next[LABEL_VALUE_BYTES_MAX + 1];
	bool changed = writer_label_next(label(), &(struct uuid){{session}}, exclusive, next);

	if (changed)
		memcpy(text, next, sizeof(text));
	return changed;
}

static bool refuses(uint8_t session, bool resumes)
{
	return writer_label_refuses(label(), &(struct uuid){{session}}, resumes);
}

static void setup(void)
{
	text[0] = '\0';
}

START_TEST(only_a_change_of_the_writer_is_recorded)
{
	ck_assert(!admit(1, false) && !refuses(1, true));
	ck_assert(!writer_label_is_known(label()));
	ck_assert(admit(1, true) && !admit(1, true) && !admit(1, false));
	ck_assert(writer_label_is_known(label()));
	ck_assert(writer_label_names(label(), &(struct uuid){{1}}));
	ck_assert(!writer_label_names(label(), &(struct uuid){{PLAIN}}));
	ck_assert(admit(PLAIN, true) && !admit(PLAIN, true));
	ck_assert(refuses(1, false) && !refuses(PLAIN, false) && !refuses(2, false));
}
END_TEST

START_TEST(a_resumed_session_is_refused_after_any_number_of_writers)
{
	for (uint8_t last = 1; last < 100; last++) {
		ck_assert(!refuses(last, false) && admit(last, true) && !refuses(last, true));
		for (uint8_t earlier = 1; earlier < last; earlier++) {
			ck_assert(refuses(earlier, true));
			ck_assert(refuses(earlier, false) ==
				  (last <= earlier + WRITER_REPLACED_MAX));
		}
	}
}
END_TEST

START_TEST(a_client_of_the_shared_volume_may_resume_once_it_is_exclusive_again)
{
	ck_assert(admit(1, true) && admit(2, true));
	ck_assert(admit(3, false) && !admit(4, false));
	ck_assert(refuses(1, false) && !refuses(2, true) && !refuses(3, true));
	ck_assert(admit(3, true));
	ck_assert(refuses(1, false) && refuses(2, true) && !refuses(3, true));
}
END_TEST

Suite *make_suite(SRunner *runner)
{
	Suite *suite = suite_create("proto-writer-label");
	TCase *tcase = tcase_create("sessions");

	tcase_add_checked_fixture(tcase, setup, NULL);
	tcase_add_test(tcase, only_a_change_of_the_writer_is_recorded);
	tcase_add_test(tcase, a_resumed_session_is_refused_after_any_number_of_writers);
	tcase_add_test(tcase, a_client_of_the_shared_volume_may_resume_once_it_is_exclusive_again);
	suite_add_tcase(suite, tcase);
	return suite;
}
