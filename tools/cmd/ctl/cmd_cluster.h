/* SPDX-License-Identifier: Apache-2.0 */
/* The parts of `status` and `group create` that concern the whole cluster. */
#ifndef TS_CTL_CMD_CLUSTER_H
#define TS_CTL_CMD_CLUSTER_H

#include "tools/lib/cli/client.h"
#include "tools/lib/cli/name_list.h"

#define MISSING_ZONE_FORMAT                                                                     \
	"no zone is set at %s, although other sites have one, so all copies of a group can be " \
	"placed in one data center; set 'zone' in twinshored.yaml there, and reload"

/* These return 0 or an exit code, after printing the result or the error. */
int cluster_query(const struct ctl *ctl, Adm__Request *request, const Adm__ClusterReply **ret);
int cluster_show_status(const struct ctl *ctl, const char *group);
/* The result of a `group create` whose sites the cluster has chosen. */
int cluster_show_placed(const struct ctl *ctl, const char *group);

/* The sites that can get placed copies and have no zone, if others have one. */
void cluster_sites_without_zone(const Adm__ClusterReply *r, struct name_list *ret);

struct json;
void cluster_group_json(struct json *j, const Adm__ClusterGroup *g);
/* stop_member.c.  The exit status of `site safe-to-stop`, or -1 if the name is no witness's and no service machine's. */
int stop_check_other_member(const struct ctl *ctl, const char *name);
int stop_check_own_machine(const struct ctl *ctl); /* a client, which has no admin socket */

#endif
