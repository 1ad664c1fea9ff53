/* SPDX-License-Identifier: Apache-2.0 */
/* Which of two sites is the sick one; see health.c. */
#ifndef TS_POLICY_HEALTH_H
#define TS_POLICY_HEALTH_H

#include <stdint.h>

/* What a store tells one peer about itself. */
struct health_report {
	bool known;
	uint8_t stalled_percent; /* of its disk's time */
	bool disk_is_sick;
	bool has_observer;    /* it reaches a quorum member other than that peer */
	uint8_t loss_percent; /* on the best path to such a member */
	bool network_is_sick;
	bool on_probation;  /* it has just started, or has given way more than once */
	bool path_is_lossy; /* to that peer */
};

uint64_t health_encode(const struct health_report *r);
struct health_report health_decode(uint64_t word);

static inline bool health_is_sick(const struct health_report *r)
{
	return r->disk_is_sick || r->network_is_sick;
}

/* The path between the two loses packets.  Is that the fault of the first? */
bool health_explains_loss(const struct health_report *a, const struct health_report *b);
/* The first is sick, and the second is clearly better off. */
bool health_is_worse(const struct health_report *a, const struct health_report *b);

/* All zero is the initial state. */
struct probation {
	uint32_t episodes; /* of sickness, recently */
	uint64_t well_ms;
};

/* Returns whether the store is on probation. */
bool probation_tick(struct probation *p, bool sick, uint64_t tick_ms);

/* The sessions with one peer that have broken in quick succession.  All zero is the initial state. */
struct flapping {
	uint32_t losses;
	uint64_t first_loss_ms, returned_ms; /* the second is 0 while the peer is away */
};

void flapping_note_loss(struct flapping *f, uint64_t now_ms);
/* For how long the peer has been flapping; 0: it is not. */
uint64_t flapping_ms(const struct flapping *f, uint64_t now_ms);

#endif
