/* SPDX-License-Identifier: Apache-2.0 */
/* How long a peer's pings take to arrive; see transit.c. */
#ifndef TS_REPL_TRANSIT_H
#define TS_REPL_TRANSIT_H

#include "engine/repl/repl.h"

struct transit {
	struct mono_ns greeted; /* our last frame of the handshake; the rest starts zeroed */
	uint64_t round_trip_ns, detour_ns;
	int64_t least_ns[2]; /* arrival minus timestamp, in this period and the one before */
	struct mono_ns period_ends;
	uint64_t ping_ns; /* the result for the last ping, rounded up */
};

void transit_note(struct transit *t, const struct link_msg *received, struct mono_ns now);

#endif
