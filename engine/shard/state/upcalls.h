/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The only calls from a lower module of a shard to a higher one.  None is made to read or write
 * data.
 */
#ifndef TS_STATE_UPCALLS_H
#define TS_STATE_UPCALLS_H

#include "engine/shard/state/status.h"
#include <stddef.h>

struct conductor;
struct group;
struct link_msg;

/* Provided by engine/shard/group, for control records. */
struct group_upcalls {
	void (*snapshot_appended)(struct group *g, const void *body, uint32_t bytes);
};

/* Provided by engine/shard/ops. */
struct ops_upcalls {
	/* For engine/shard/core.  Jobs are scrubs and verifications, which outlive their requests. */
	size_t group_state_bytes;	       /* of group.ops, which starts zeroed */
	size_t cluster_state_bytes;	       /* of group.cluster; the same */
	int (*jobs_open)(struct conductor *c); /* 0 or -ERR_NOMEM; jobs_free follows either */
	void (*jobs_free)(struct conductor *c);
	void (*jobs_progress)(struct conductor *c);
	bool (*jobs_are_idle)(const struct conductor *c);
	void (*receive)(struct conductor *c, const struct link_msg *m);
	bool (*adopt)(struct group *g);		    /* true while its view is being replaced */
	bool (*may_register)(struct group *g);	    /* rule R18 */
	bool (*has_request)(const struct group *g); /* a command for it is under way */
	/* For engine/shard/controller. */
	void (*health)(struct group *g, struct group_health *ret);
	bool (*repair_is_settled)(const struct group *g); /* of unreadable blocks */
	uint64_t (*kept_bytes)(const struct group *g);	  /* in its snapshots, that can yield */
	void (*request_switchover)(struct group *g, uint32_t site, uint64_t timeout_ns);
	void (*request_takeover)(struct group *g,
				 uint64_t timeout_ns); /* at an in-sync secondary */
	void (*request_drop)(struct group *g, uint32_t site, uint64_t timeout_ns);
	/* For engine/shard/group. */
	void (*sweep)(struct group *g);
	void (*note_changes)(struct group *g);
	void (*serving_changed)(struct group *g); /* this site has begun or ceased to serve it */
	uint32_t (*claim_rank)(const struct group *g); /* T3: 0 to 3; the highest should claim */
	/* 0: in maintenance; 1: being drained; 2: in the normal mode. */
	uint32_t (*role_willingness)(const struct conductor *c, uint32_t site);
	void (*suggest_scrub)(struct group *g);
	bool (*is_cloning)(const struct group *g); /* its CLONE record is not written yet */
	/* For engine/shard/volume and above. */
	void (*wake_requests)(struct conductor *c);
	void (*refresh_reclaimable)(struct conductor *c); /* before anything is refused for space */
	void (*claim_at_peer)(struct group *g, uint32_t site); /* a write waits for space there */
	bool (*explain)(struct group *g, char ret[REQUEST_TEXT_BYTES]); /* false: no known fault */
};

#endif
