/* SPDX-License-Identifier: Apache-2.0 */
/* The problems and volumes of all sites; see dashboard_reports.c.  These run outside the engine's thread. */
#ifndef TS_WEB_DASHBOARD_REPORTS_H
#define TS_WEB_DASHBOARD_REPORTS_H

#include "engine/daemon/web/dashboard.h"

/* Renews this site's bulletin if a page reads it.  Call it every few seconds, with the same `totals`,
 * which start as NULL and belong to the caller. */
void dashboard_publish(const struct admin_server *admin, struct call_queue *engine,
		       uint32_t timeout_s, json_t **totals);
/* {problems, volumes, sites, space, incomplete, unknown}, with the volumes that match `filter`; or null. */
json_t *dashboard_reports_json(const struct admin_server *admin, struct call_queue *engine,
			       uint32_t timeout_s, const Adm__ClusterReply *cluster /* or NULL */,
			       const char *filter);

#endif
