/* SPDX-License-Identifier: Apache-2.0 */
/* A test program that has no main of its own gets the one in test_main.c. */
#ifndef TS_TESTS_TEST_MAIN_H
#define TS_TESTS_TEST_MAIN_H

#include <check.h>

/* Each program defines this.  It may configure the runner. */
Suite *make_suite(SRunner *runner);

#endif
