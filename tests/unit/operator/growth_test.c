/* SPDX-License-Identifier: Apache-2.0 */
/* When the operator asks a site to grow its store.  This file replaces the rest of the operator. */
#include <check.h>
#undef fail /* Check's deprecated macro */

#include "tests/lib/test_main.h"
#include "tools/cmd/operator/nodes.h"

static Adm__Store store = ADM__STORE__INIT;
static bool answers;
static unsigned growths, warnings;

const Adm__Response *admin_ask(const struct pass *p, const json_t *site, Adm__Request *request,
			       Adm__Response__BodyCase body)
{
	static Adm__StatusReply status = {.store = &store};
	static const Adm__Response response = {.status = &status};

	if (body == ADM__RESPONSE__BODY_STATUS && answers)
		return &response;
	growths += body != ADM__RESPONSE__BODY_STATUS;
	(void)fail(answers ? "permission" : "timeout", "the request has failed");
	return NULL;
}

json_t *pod_of(const struct pass *p, const json_t *site)
{
	return NULL;
}

bool is_ready(const json_t *object)
{
	return true;
}

bool site_is_up(const struct pass *p, const json_t *site)
{
	return true;
}

void event_record(struct pass *p, const char *kind, const json_t *object, bool warning,
		  const char *reason, const char *message)
{
	warnings += warning;
}

static const struct {
	const char *site;
	bool answers;
	uint64_t bytes;
	unsigned growths;
} cases[] = {{"silent", false, 0, 0}, {"large", true, 1U << 30, 0}, {"small", true, 1U << 29, 1}};

START_TEST(only_a_store_that_is_known_to_be_too_small_is_grown)
{
	SCOPE;
	struct pass p = {.settings = PACK("{ss}", "storeSize", "1GiB"),
			 .sites = PACK("[{ss sb}]", "name", cases[_i].site, "file", true)};

	answers = cases[_i].answers;
	store.size = cases[_i].bytes;
	growths = warnings = 0;
	ck_assert_int_eq(growth_reconcile(&p), 0);
	ck_assert_uint_eq(growths, cases[_i].growths);
	ck_assert_uint_eq(warnings, cases[_i].growths);
}
END_TEST

Suite *make_suite(SRunner *runner)
{
	Suite *suite = suite_create("operator");
	TCase *growth = tcase_create("growth");

	tcase_add_loop_test(growth, only_a_store_that_is_known_to_be_too_small_is_grown, 0,
			    ARRAY_COUNT(cases));
	suite_add_tcase(suite, growth);
	return suite;
}
