/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Running one C test by its name.
 *
 * libcheck can select only whole groups of tests.  The linker sends the registration of each test
 * here (--wrap), and if TS_CASE is set, the tests with other names are left out.
 */
#include <check.h>
#include <stdlib.h>
#include <string.h>

typedef void add_function(TCase *group, const TTest *test, int signal, int status, int begin,
			  int end);
add_function add_test __asm__("__real__tcase_add_test");
add_function add_if_selected __asm__("__wrap__tcase_add_test");

void add_if_selected(TCase *group, const TTest *test, int signal, int status, int begin, int end)
{
	const char *name = getenv("TS_CASE");

	if (name == NULL || strcmp(name, test->name) == 0)
		add_test(group, test, signal, status, begin, end);
}
