/* SPDX-License-Identifier: Apache-2.0 */
/* The sites that `attach` knows before it has reached any; see attach_sites.c. */
#ifndef TS_CTL_ATTACH_SITES_H
#define TS_CTL_ATTACH_SITES_H

#include <limits.h>

#include "tools/attach/attachment.h"
#include "tools/ctl/client_config.h"

struct attach_sites {
	struct {
		char path[PATH_MAX]; /* absolute, or "" */
		bool has_sites;	     /* the attachment's sites are its nbd_sites */
	} configs[2];
	char addresses[REMOTE_SITES_MAX * ATTACHMENT_SITE_BYTES];
};

/* `config` is the caller's own file, before client_config_for_attach has replaced it. */
void attach_sites_init(struct attach_sites *s, const struct client_config *config);
/*
 * Fills the free entries of `a->learned`.  `source` is the file that the sites of `a` are from, or NULL.  `folder` has
 * the machine's attachments.
 */
void attach_sites_recall(struct attach_sites *s, const char *source, const char *folder,
			 struct attachment *a);
void attach_sites_remember(const struct attach_sites *s, const struct endpoint_list *learned);

#endif
