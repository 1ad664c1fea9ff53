/* SPDX-License-Identifier: Apache-2.0 */
/* How far clients are slowed for a synchronous peer that is behind.  Rates are journal bytes per second. */
#ifndef TS_POLICY_CATCHUP_H
#define TS_POLICY_CATCHUP_H

#include <stdint.h>

#include "engine/base/types.h"

#define CATCHUP_TICK_NS (100 * MS_NS)
#define CATCHUP_PATIENCE_NS (10 * SEC_NS) /* at the lowest rate, without the lag shrinking */
#define CATCHUP_REST_NS (30 * SEC_NS)	  /* unthrottled, before a slow peer is tried again */

enum catchup_peer {
	CATCHUP_ABSENT, /* not receiving, or not allowed to rejoin yet */
	CATCHUP_REJOINING,
	CATCHUP_IN_SYNC, /* writes wait for it */
};

/* One measuring interval. */
struct catchup_sample {
	enum catchup_peer peer;
	uint64_t ns;
	uint64_t written_bytes, applied_bytes;
	uint64_t lag_bytes; /* not yet sent, at its end */
	bool pinning;	    /* the journal kept for the peer is so full that it slows writers */
	bool copying;	    /* a copy takes half of the link, so the lag need not shrink */
};

/* All zero is the initial state. */
struct catchup {
	bool too_slow;	  /* throttling did not help */
	uint64_t applied; /* by the peer, averaged */
	uint64_t written; /* by the clients, averaged */
	uint64_t rest_ns; /* until writers are slowed for this peer again */
	/* The fields below are private. */
	uint64_t in_sync;
	uint64_t trial_ns, trial_lag_bytes, pinned_ns;
	bool was_pinning;
};

void catchup_step(struct catchup *c, const struct catchup_sample *s);
uint64_t catchup_floor_bytes_s(const struct catchup *c); /* never 0 */

#endif
