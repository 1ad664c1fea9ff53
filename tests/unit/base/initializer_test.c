/* SPDX-License-Identifier: Apache-2.0 */
/* The build must make an initializer clear a whole object, because structures are compared, hashed and stored as bytes. */
#include <stdint.h>
#include <string.h>

#include "tests/lib/test_main.h"

struct message {
	uint8_t kind;
	union {
		uint8_t small;
		uint64_t large[4];
	} body;
};

[[gnu::noinline]] static void reset(struct message *m, uint8_t kind, uint8_t small)
{
	*m = (struct message){.kind = kind, .body = {small}};
}

START_TEST(an_initializer_clears_the_padding_and_all_of_a_union)
{
	static const uint8_t zeroes[sizeof(struct message)];
	struct message m;

	memset(&m, 0xff, sizeof(m));
	reset(&m, (uint8_t)_i, (uint8_t)_i);
	ck_assert_mem_eq(&m, zeroes, sizeof(m));
}
END_TEST

Suite *make_suite(SRunner *r)
{
	Suite *suite = suite_create("base/initializer");
	TCase *c = tcase_create("initializer");

	tcase_add_test(c, an_initializer_clears_the_padding_and_all_of_a_union);
	suite_add_tcase(suite, c);
	return suite;
}
