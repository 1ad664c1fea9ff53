/* SPDX-License-Identifier: Apache-2.0 */
/* Linked with library_user.c and --wrap=ts_open, so that every handle of that program follows its group. */
#include <twinshore.h>

int real_open(const struct ts_options *options, struct ts_client **ret_client,
	      struct ts_error *error) __asm__("__real_ts_open");
int open_and_follow(const struct ts_options *options, struct ts_client **ret_client,
		    struct ts_error *error) __asm__("__wrap_ts_open");

int open_and_follow(const struct ts_options *options, struct ts_client **ret_client,
		    struct ts_error *error)
{
	int rc = real_open(options, ret_client, error);

	if (rc == 0)
		ts_follow(*ret_client);
	return rc;
}
