/* SPDX-License-Identifier: Apache-2.0 */
/* --cluster and --on for the commands; see cluster_mode.c. */
#ifndef TS_CTL_CLUSTER_MODE_H
#define TS_CTL_CLUSTER_MODE_H

#include "tools/lib/cli/client.h"
#include "tools/lib/cli/name_list.h"
#include "tools/lib/client/twinshore_cluster.h"

/* For ctl_parse: combine the options with the client configuration.  0 or CTL_USAGE. */
int cluster_mode_settle(struct ctl *ctl, const char *config_path);
/* For a command that must not miss a group: several addresses then imply --cluster. */
void cluster_mode_widen(struct ctl *ctl);
/* With --cluster and several addresses, "this site" has no meaning. */
bool cluster_entry_is_arbitrary(const struct ctl *ctl);

/* The handle of this process, until the next client_forget.  NULL after an error. */
struct ts_cluster *cluster_handle(const struct ctl *ctl, struct ts_error *error);
void cluster_forget(void);
void cluster_expire(void); /* the next use finds the sites again */
/*
 * The name of a site that is neither revoked nor removed, as by ts_cluster_confirm, or NULL if the command
 * has only the socket of this machine.  It lasts as long as the handle.  0, or -1 and an error.
 */
int cluster_confirm(const struct ctl *ctl, const char *crl, const char **ret_site,
		    struct ts_error *error);
/* The site cache, for a handle that follows groups: before its first connection, and after it. */
void cluster_recall_sites(const struct ctl *ctl, struct ts_client *client);
void cluster_remember_sites(const struct ctl *ctl, struct ts_client *client);

/* These return 0 or an exit code, and report the sites and groups that they leave out. */
int cluster_ask(const struct ctl *ctl, const Adm__Request *request, struct ts_cluster **ret);
int cluster_list(const struct ctl *ctl, struct ts_cluster **ret_cluster,
		 struct ts_cluster_groups *ret);
/* Warn about each failed site, once per outage. */
void cluster_report_failures(const struct ctl *ctl);
/* What the answer lacks.  NULL beyond the end. */
const struct ts_site *cluster_failed_site(size_t index);
const char *cluster_omitted_group(size_t index);
/* For a command that needs what is in the groups: the omitted ones, and those whose store is out of service. */
const char *cluster_unread_group(size_t index);
void cluster_report_storeless(const struct ctl *ctl);

/* Adds the groups of the quorum that the site lacks or cannot read, unless the caller has chosen the scope. */
void cluster_groups_elsewhere(const struct ctl *ctl, struct name_list *ret);

#endif
