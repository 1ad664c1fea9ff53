/* SPDX-License-Identifier: Apache-2.0 */
/* The settings of a shard. */
#ifndef TS_STATE_OPTIONS_H
#define TS_STATE_OPTIONS_H

#include "engine/base/op.h"
#include "engine/base/types.h"

struct conductor;
struct disk_activity;

#define PEER_WAIT_FOREVER UINT32_MAX

/*
 * A store takes new groups up to STORE_GROUPS_MAX.  It can open a few more, because several sites may
 * choose it at the same moment.  Each needs one of its floors, and so do a few marks of the store itself.
 */
#define STORE_GROUPS_MAX 1600u
#define STORE_GROUPS_SPARE 24u

struct conductor_timers {
	uint64_t ping_ms, drop_ms, lease_ms, grace_ms; /* QUORUM C2 */
	uint64_t hold_down_ms;			       /* 1000 */
	uint64_t suspend_max_ms;		       /* 8000 */
	uint64_t slow_ms;      /* p99 of a peer's acknowledgements that is too slow; 0: none is */
	uint64_t peer_wait_ms; /* for the in-sync peer after a restart, or PEER_WAIT_FOREVER */
	uint64_t peer_wait_reboot_ms; /* the same for a group without a journal watermark */
};

struct conductor_site {
	uint32_t
		id; /* raft id of its quorum member, or a number of its own (engine/config/config.h) */
	char name[SITE_NAME_BYTES_MAX + 1];
	bool is_distant;		    /* no member of the quorum: it only ever follows */
	bool is_async;			    /* `async: true`, whether or not it is a member */
	char zone[SITE_NAME_BYTES_MAX + 1]; /* of this site only; the others report theirs */
};

struct conductor_opts {
	uint32_t site;			    /* own id */
	const struct conductor_site *sites; /* every data site, own too */
	uint32_t site_count;
	struct conductor_timers timers;
	const struct ops_upcalls *ops; /* from ops_upcalls() */
	struct store *store;
	struct authority *authority;
	const struct shard_map *map; /* borrowed; NULL: this is the only store of the site */
	uint32_t shard;
	uint32_t groups_max, groups_spare; /* the second is the part that no new group may take */
	uint32_t owner_uid;		   /* the user that runs the daemon */
	uint64_t scrub_bytes_s;		/* a scrub reads at most so much per second; 0: not set */
	struct site_activity *activity; /* may be NULL */
	struct op *site_op;    /* woken when the store turns out to be an older one; may be NULL */
	uint32_t mutant;       /* enum rules_mutant; 0 in products */
	uint32_t store_mutant; /* enum store_mutant, likewise */
	bool keep_crc32c;      /* tests only: no group starts to use XXH3 */
	const struct disk_activity *disk; /* of the store; may be NULL */
	bool keep_sick_primary;		  /* auto_switchover is off */
};
bool conductor_site_is_distant(const struct conductor *c, uint32_t site);  /* no quorum member */
const char *conductor_site_name(const struct conductor *c, uint32_t site); /* "?" if unknown */

#endif
