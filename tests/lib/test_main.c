/* SPDX-License-Identifier: Apache-2.0 */
/* The main function of the test programs that run one suite of libcheck. */
#include "tests/lib/test_main.h"

#include <stdlib.h>

int main(void)
{
	SRunner *runner = srunner_create(NULL);
	int failed;

	srunner_add_suite(runner, make_suite(runner));
	srunner_run_all(runner, CK_ENV);
	failed = srunner_ntests_failed(runner);
	srunner_free(runner);
	return failed == 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}
