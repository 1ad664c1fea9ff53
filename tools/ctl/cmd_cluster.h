/* SPDX-License-Identifier: Apache-2.0 */
/* The parts of `status` and `group create` that concern the whole cluster. */
#ifndef TS_CTL_CMD_CLUSTER_H
#define TS_CTL_CMD_CLUSTER_H

#include "tools/ctl/client.h"

/* These return 0 or an exit code, after printing the result or the error. */
int cluster_query(const struct ctl *ctl, Adm__Request *request, const Adm__ClusterReply **ret);
int cluster_show_status(const struct ctl *ctl, const char *group);
/* The result of a `group create` whose sites the cluster has chosen. */
int cluster_show_placed(const struct ctl *ctl, const char *group);

struct json;
void cluster_group_json(struct json *j, const Adm__ClusterGroup *g);

#endif
