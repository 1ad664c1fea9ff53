/* SPDX-License-Identifier: Apache-2.0 */
/* The commands of twinshore-protect with --cluster or --on; see sites.c. */
#ifndef TS_PROTECT_SITES_H
#define TS_PROTECT_SITES_H

#include "tools/cmd/protect/command.h"
#include "tools/lib/backup/nbd_link.h"

bool sites_are_routed(const struct invocation *v);
/* Makes sure that the site for commands without a group is neither revoked nor removed. */
bool sites_confirm(struct invocation *v);
/* Points the context at the site of --on, else that of the group, else the entry.  `group` may be NULL. */
bool sites_connect(struct invocation *v, const char *group);
/* With --cluster: the same, but the context stays where it is if the group is out of reach. */
bool sites_prefer_group(struct invocation *v, const char *group);

/* Calls `visit` with the context and the views of each site that answers for a group.  It returns 0 or -1. */
MUST_CHECK int sites_each(struct invocation *v, int (*visit)(struct invocation *v, void *arg),
			  void *arg);
/* During sites_each: drops the views of groups for which another site answers. */
void sites_filter_views(struct invocation *v);
/* Adds what the answer lacks to a command's document. */
void sites_add_omissions(json_t *document);

/* Opens an export of the context's site.  Without `certs`, TCP uses the caller's admin certificate. */
MUST_CHECK int sites_open_export(const struct context *c, const char *export, const char *certs,
				 struct nbd_link *ret, struct ts_error *error);
/* As nbd_link_open, but also refuses a site that the file `learned_crl` revokes, if that exists. */
MUST_CHECK int sites_open_address(const char *address, const char *export, const char *certs,
				  const char *learned_crl, struct nbd_link *ret,
				  struct ts_error *error);

#endif
