/* SPDX-License-Identifier: Apache-2.0 */
/* Flow control between the writers of a group and its synchronous peer. */
#ifndef TS_VOLUME_FLOW_H
#define TS_VOLUME_FLOW_H

#include <stddef.h>

#include "engine/policy/bucket.h"
#include "engine/policy/catchup.h"

struct group;

/* All zero is the initial state. */
struct flow {
	struct catchup catchup;
	struct bucket bucket;
	/* The interval being measured. */
	enum catchup_peer peer;
	struct mono_ns began;
	struct lsn received;
	uint64_t written_bytes;
	bool delayed;
	struct mono_ns delayed_at;
	/* As of the group's current step. */
	bool copying;		/* the peer is being resynchronized by copy or comparison */
	uint32_t peer_delay_us; /* per record, requested by a peer that writes wait for */
	struct mono_ns peer_full_at;
};

/* Measure and adjust; called in each step of a primary. */
void flow_progress(struct group *g);

/* A record of that size was sealed.  Returns how long the next one must wait, in nanoseconds. */
uint64_t flow_charge(struct group *g, uint64_t bytes);

/* The start of a wait for the peer that began at `since`, not counting backpressure. */
struct mono_ns flow_waiting_since(const struct group *g, struct mono_ns since);

/* The rate that this group's resync is entitled to, whatever it costs clients in latency. */
uint64_t flow_copy_bytes_s(const struct group *g);

/* The limit that is currently holding writers back; 0 if there is none. */
uint64_t flow_limit_bytes_s(const struct group *g);

/* Complete or replace the status text of a resynchronizing group. */
void flow_describe(const struct group *g, char *text, size_t bytes);

#endif
