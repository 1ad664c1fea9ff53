/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/daemon/etcd/value.h: the documents that are kept in etcd, one for each group and each site.
 *
 * A group's is JSON.  What counts is "view", the bytes of fsm_view_encode (proto/quorum.md); what stands before it is for
 * people who look with etcdctl, and is never read.
 */
#ifndef TS_ETCD_VALUE_H
#define TS_ETCD_VALUE_H

#include <stddef.h>
#include <stdint.h>

#include "engine/base/attr.h"
#include "engine/base/types.h"
#include "engine/quorum/fsm/roster.h"
#include "engine/quorum/fsm/view.h"

/* A site that decides: every one but those that only follow. */
struct value_site {
	uint32_t id;
	char name[SITE_NAME_BYTES_MAX + 1];
	uint32_t commands; /* newest version of the commands that it knows; 0: it never said */
	/* Replication addresses of the first sites, as this one has them configured; "": none. */
	char addresses[SMALL_CLUSTER_SITES][128];
};

/* A text to be freed; NULL: no memory. */
char *value_group(const struct vg_view *v, const struct value_site *sites, uint32_t site_count);
char *value_site(const struct value_site *site);
char *value_roster(const struct roster *r);

/* -ERR_CORRUPT; -ERR_VERSION: made by a newer version than this; -ERR_NOMEM. */
MUST_CHECK int value_group_read(const char *text, size_t bytes, struct vg_view *ret);
MUST_CHECK int value_site_read(const char *text, size_t bytes, struct value_site *ret); /* not id */
MUST_CHECK int value_roster_read(const char *text, size_t bytes, struct roster *ret);

#endif
