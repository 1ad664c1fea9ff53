/* SPDX-License-Identifier: Apache-2.0 */
/* Whether the transfer to a replica advances, and what it needs; see transfer.c. */
#ifndef TS_POLICY_TRANSFER_H
#define TS_POLICY_TRANSFER_H

#include "engine/base/types.h"

#define TRANSFER_STALL_NS (30 * SEC_NS)

struct transfer_facts {
	struct mono_ns now;
	bool owed; /* the replica lacks data that should be on its way */
	bool connected;
	uint64_t held, commit; /* the positions of the replica's state and of the primary */
	/* Of the source, if there is one. */
	uint64_t session, attempt; /* attempt: identifies a copy; 0: none is running */
	bool ships;
	uint64_t done_bytes, left_bytes; /* of the copy */
	uint64_t received;		 /* the position of its records */
	uint64_t link_bytes;		 /* an estimate, which can fall a little */
	uint64_t
		detour; /* changes while an earlier snapshot advances in the place of this transfer */
};

/* Starts zeroed. */
struct transfer {
	struct transfer_facts last;
	uint64_t idle_ns; /* without any progress */
	/* Copies since the replica's state last advanced. */
	uint32_t attempts;
	uint64_t attempts_ns, attempt_ns, attempt_session;
	/* Sums in which the past fades. */
	double seconds, link_bytes, data_bytes, written_bytes;
	uint64_t busy_ns, held_before; /* since nothing was owed */
	uint64_t shipment_bytes;       /* on the link, of the current or last one; 0: it streams */
};

void transfer_sample(struct transfer *t,
		     const struct transfer_facts *f); /* each second or sooner */
bool transfer_is_stalled(const struct transfer *t);
bool transfer_keeps_restarting(const struct transfer *t);
uint64_t transfer_link_bytes_s(const struct transfer *t); /* 0: unknown */
/* The time for so much data.  0: unknown, or never. */
double transfer_left_seconds(const struct transfer *t, uint64_t bytes);
/* The rate that would keep the recovery point within `goal_ns`; 0 unless the link falls short of it. */
uint64_t transfer_needed_bytes_s(const struct transfer *t, uint64_t goal_ns);

#endif
