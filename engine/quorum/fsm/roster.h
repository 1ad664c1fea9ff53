/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The roster: the sites of a cluster, as the quorum records them.
 *
 * It is one document with a version, and is replaced as a whole by compare-and-set.  A cluster has
 * no roster (version 0) until the first change of its sites.  Until then ids follow from positions
 * in the configuration file, and the first version records exactly those ids.  An id is never
 * given to another site.  proto/quorum.md has the encoding.
 */
#ifndef TS_QUORUM_ROSTER_H
#define TS_QUORUM_ROSTER_H

#include <stdint.h>

#include "engine/base/attr.h"
#include "engine/base/types.h"

#define ROSTER_FIRST_ID 32U /* lower ids come only from positions in a configuration file */
#define ROSTER_LAST_ID 65535U
/* Status shows etcd's endpoints under these ids, so no site gets one. */
#define ROSTER_ENDPOINT_ID 101U
#define ROSTER_ENDPOINT_IDS 7U
#define ROSTER_REMOVED_MAX 64U
#define ROSTER_ADDRESS_BYTES 128U
#define ROSTER_NAME_BYTES (SITE_NAME_BYTES_MAX + 1)
#define ROSTER_GENERATION_SHIFT 32U	     /* the upper bits of a version count the recoveries */
#define ROSTER_GROWN_BIT (UINT64_C(1) << 47) /* `grown` is stored in this bit of `request` */
#define ROSTER_BYTES_MAX 24576U

#define ROSTER_REMOVED_TEXT                                                                     \
	"this site was removed from the cluster; to add it again, delete its store and quorum " \
	"files, set 'join: true' and run 'twinshore site add'"

struct roster_site {
	uint16_t id;
	bool async;
	bool distant; /* it has no quorum section: its peers forward views and the roster */
	bool voter;   /* it has a vote in the built-in quorum, or gets one when it has caught up */
	bool leaving; /* its removal has begun, so it is not chosen for a vacant vote */
	bool fenced;  /* it was absent from a recovery, and has not rejoined */
	bool accepts_loss; /* its copies may resume after a recovery without the fenced sites */
	char name[ROSTER_NAME_BYTES];
	char zone[ROSTER_NAME_BYTES];		   /* "": none, or not published yet */
	char address[ROSTER_ADDRESS_BYTES];	   /* for replication */
	char quorum_address[ROSTER_ADDRESS_BYTES]; /* "" with etcd and for a distant site */
};

struct roster_removed {
	uint16_t id;
	char name[ROSTER_NAME_BYTES];
};

struct roster {
	uint64_t version;  /* 0: not recorded */
	uint64_t request;  /* identifies the last request that has replaced the roster */
	uint32_t next_id;  /* at least ROSTER_FIRST_ID */
	uint32_t used_ids; /* a bit for each id below ROSTER_FIRST_ID that was ever in use */
	bool vacant;	   /* a voter was removed, and the leader has not chosen a successor yet */
	bool grown;	   /* the voters beyond three were added for a lost witness (R25) */
	char vacant_zone[ROSTER_NAME_BYTES];
	uint32_t count, removed_count;
	struct roster_site sites[CLUSTER_SITES_MAX];
	struct roster_removed removed[ROSTER_REMOVED_MAX]; /* the latest, oldest first */
};

/* These return NULL if there is no such site, or if `r` is NULL. */
const struct roster_site *roster_find(const struct roster *r, uint32_t id);
const struct roster_site *roster_named(const struct roster *r, const char *name);
const struct roster_removed *roster_removed_named(const struct roster *r, const char *name);

uint64_t roster_version(const struct roster *r); /* 0 for NULL */
/* Whether a site has or had this id. */
bool roster_has_used(const struct roster *r, uint32_t id);
bool roster_was_removed(const struct roster *r, uint32_t id);

/* Why the roster does not admit this machine, as a sentence; NULL if it does. */
const char *roster_fault(const struct roster *r, uint32_t id, const char *name);

/* Append a site with an unused id.  -ERR_EXISTS (its id or name), -ERR_FULL. */
MUST_CHECK int roster_add(struct roster *r, const struct roster_site *site);
/* Retire an id for good, whether or not the site is listed. */
void roster_remove(struct roster *r, uint32_t id, const char *name);

/* The same roster always has the same bytes.  Returns their number. */
uint32_t roster_encode(const struct roster *r, uint8_t out[ROSTER_BYTES_MAX]);
/* -ERR_CORRUPT, after which `ret` is undefined. */
MUST_CHECK int roster_decode(const void *data, uint32_t bytes, struct roster *ret);

#endif
