/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Running one C test by its name.
 *
 * libcheck can select only whole groups of tests.  The linker sends the registration of each test
 * here (--wrap), and if TS_CASE is set, the tests with other names are left out.  A name that
 * matches no test is an error.
 */
#include <check.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

typedef void add_function(TCase *group, const TTest *test, int signal, int status, int begin,
			  int end);
add_function add_test __asm__("__real__tcase_add_test");
add_function add_if_selected __asm__("__wrap__tcase_add_test");

static bool left_out, selected;

__attribute__((destructor)) static void require_a_match(void)
{
	if (!left_out || selected)
		return;
	(void)fprintf(stderr, "cannot run %s: this program has no START_TEST of that name\n",
		      getenv("TS_CASE"));
	_exit(2);
}

void add_if_selected(TCase *group, const TTest *test, int signal, int status, int begin, int end)
{
	const char *name = getenv("TS_CASE");

	if (name != NULL && strcmp(name, test->name) != 0) {
		left_out = true;
		return;
	}
	selected = true;
	add_test(group, test, signal, status, begin, end);
}
