/* SPDX-License-Identifier: Apache-2.0 */
/* The sites that `attach` knows before it has reached any; see attach_sites.c. */
#ifndef TS_CTL_ATTACH_SITES_H
#define TS_CTL_ATTACH_SITES_H

#include <limits.h>

#include "tools/lib/attach/attachment.h"
#include "tools/lib/cli/client_config.h"
#include "tools/lib/cli/ctl.h"

struct attach_sites {
	struct {
		char path[PATH_MAX]; /* absolute, or "" */
		bool has_sites;	     /* the attachment's sites are its nbd_sites */
	} configs[2];
	char addresses[REMOTE_SITES_MAX * ATTACHMENT_SITE_BYTES];
	char learned_crl[PATH_MAX]; /* see client_revocations_path */
};

/* Call this before client_config_for_attach replaces the caller's own configuration. */
void attach_sites_init(struct attach_sites *s, const struct ctl *ctl);
/* Fills the free entries of `a->learned`.  `sites_are_given`: by --site.  `folder` has the machine's attachments. */
void attach_sites_recall(struct attach_sites *s, const struct ctl *ctl, bool sites_are_given,
			 const char *folder, struct attachment *a);
void attach_sites_remember(const struct attach_sites *s, const struct endpoint_list *learned);

#endif
