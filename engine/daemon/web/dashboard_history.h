/* SPDX-License-Identifier: Apache-2.0 */
/* The last hour of the web page's plots; see dashboard_history.c. */
#ifndef TS_WEB_DASHBOARD_HISTORY_H
#define TS_WEB_DASHBOARD_HISTORY_H

struct admin_server;
struct dashboard_history;
struct uring_loop;

/* These three are for the loop's thread.  NULL if resources run out; the other functions accept that. */
struct dashboard_history *dashboard_history_start(struct uring_loop *loop,
						  const struct admin_server *admin);
void dashboard_history_stop(struct dashboard_history *h); /* stops reading `admin` */
void dashboard_history_close(struct dashboard_history **h);

/* For any thread: the samples as JSON, oldest first, which the caller frees.  NULL if memory runs out. */
char *dashboard_history_json(struct dashboard_history *h);

#endif
