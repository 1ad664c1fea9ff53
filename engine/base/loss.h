/* SPDX-License-Identifier: Apache-2.0 */
/* An estimate of the packet loss on the path to one machine; see loss.c. */
#ifndef TS_BASE_LOSS_H
#define TS_BASE_LOSS_H

#include <stdint.h>

/* What TCP has counted on one connection.  The counters wrap. */
struct packet_counts {
	uint32_t sent;		/* with new data */
	uint32_t retransmitted; /* in addition */
	uint32_t duplicated;	/* retransmissions whose original had arrived too */
	uint32_t out_of_order;	/* received */
	uint64_t bytes;		/* delivered, in both directions */
	uint32_t stuck_bytes;	/* the size of a packet that has timed out and is still missing */
};

/* All zero is the initial state.  It outlives connections. */
struct loss_meter {
	struct packet_counts seen;
	uint32_t average_ppm, clean_samples;
	bool lossy;
};

/* Call it a few times per second.  Clear `seen` for a new connection. */
void loss_sample(struct loss_meter *m, const struct packet_counts *now);
/* The same for a caller that has no counters.  `sent` is not 0. */
void loss_record(struct loss_meter *m, uint32_t lost, uint32_t sent);
/* A multiple of 5; 0 unless the loss is high enough to stall a connection again and again. */
uint8_t loss_percent(const struct loss_meter *m);

#endif
