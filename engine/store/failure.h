/* SPDX-License-Identifier: Apache-2.0 */
/* Taking a store out of service for a fault that its owner has found. */
#ifndef TS_STORE_FAILURE_H
#define TS_STORE_FAILURE_H

struct store;

/* As after a failed write.  `what` names the operation for the log, and `rc` is its error. */
void store_report_failure(struct store *s, int rc, const char *what);
/* It has failed only because the disk was late: no write or flush has returned an error. */
bool store_has_timed_out(const struct store *s);
/* The operation, the path and the error that failed the store; "" if it works. */
const char *store_failure_text(const struct store *s);

#endif
