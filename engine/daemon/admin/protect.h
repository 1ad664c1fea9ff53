/* SPDX-License-Identifier: Apache-2.0 */
/* What the daemon knows about policies, backups and drills: the agent's reports. */
#ifndef TS_ADMIN_PROTECT_H
#define TS_ADMIN_PROTECT_H

#include "engine/daemon/admin/text.h"
#include "proto/admin.pb-c.h"
#include "proto/admin/arena.h"

struct admin_server;
struct session;

MUST_CHECK int protect_store(struct admin_server *s, const Adm__ProtectReport *m);
/* Add to a status message, which then borrows from the server.  False: out of memory. */
bool protect_site_status(struct arena *a, const struct admin_server *s, Adm__StatusReply *m);
bool protect_group_status(struct arena *a, const struct admin_server *s, Adm__Group *m);
typedef void protect_visitor(const Adm__ProtectReport *report, void *arg);
/* Counts the reports with a task that is failing, overdue or paused.  `visit` may be NULL. */
uint32_t protect_each_troubled(const struct admin_server *s, protect_visitor *visit, void *arg);

/* In the order of their rows in metrics.tbl. */
enum protect_metric {
	PROTECT_POLICY_NEXT,
	PROTECT_POLICY_SUCCESS,
	PROTECT_BACKUP_SUCCESS,
	PROTECT_BACKUP_POINT,
	PROTECT_STANDBY_POINT,
	PROTECT_DRILL_SUCCESS,
	PROTECT_DRILL_RPO,
	PROTECT_DRILL_RTO,
	PROTECT_TASK_FAILING,
	PROTECT_AGENT_FAILING,
	PROTECT_METRIC_COUNT
};
void protect_samples(const struct admin_server *s, enum protect_metric metric, const char *name,
		     struct text *out);
void protect_free(struct admin_server *s);

#endif
