/* SPDX-License-Identifier: Apache-2.0 */
/* The adaptive bound on the bytes in flight on one link or disk; see window.c. */
#ifndef TS_SCHED_WINDOW_H
#define TS_SCHED_WINDOW_H

#include "engine/sched/constants.h"

struct sched_window {
	enum sched_path path;
	double bytes_per_ns;
	double fair_bytes_per_ns; /* above it, the queue is kept shorter (share.c); 0: none */
	uint64_t base_ns;	  /* the latency without a queue; 0: unknown */
	uint64_t latency_ns;	  /* the recent average */
	uint64_t return_ns;	  /* the part of that which the peer's traffic causes */
	struct sched_probe {
		struct mono_ns began; /* 0: none is running */
		struct mono_ns due;
		uint32_t samples;
		uint64_t min_ns, previous_ns;
	} probe;
	bool lossy; /* set by the owner: a distant path that keeps retransmitting */
};

/* One completed request. */
struct sched_sample {
	struct mono_ns sent, now;
	uint64_t bytes;
	uint64_t in_flight_bytes; /* when it was sent, including itself */
	uint64_t delivered_bytes; /* while it was in flight, including itself */
	uint64_t return_ns;	  /* its acknowledgement was queued for so long */
	bool unqueued;		  /* it did not wait for a probe to drain the path */
	bool atypical;		  /* its latency says nothing about the base latency */
};

void sched_window_init(struct sched_window *w, enum sched_path path);

/* `contended`: a smaller user shares the path, so latency matters more than the last percent. */
uint64_t sched_window_target_ns(const struct sched_window *w, bool contended);
uint64_t sched_window_limit_bytes(const struct sched_window *w, bool contended);
/* What a copy may have outstanding: 8 MiB, or more if a long, fast path needs it. */
uint64_t sched_window_copy_bytes(const struct sched_window *w);
/* The size into which large requests are split: a power of two, at most IO_BYTES_MAX. */
uint32_t sched_window_piece_bytes(const struct sched_window *w, bool contended);
void sched_window_sample(struct sched_window *w, const struct sched_sample *s, bool contended);
/* The limit is holding a request back.  Starts a probe if one is due. */
void sched_window_saturated(struct sched_window *w, struct mono_ns now);
/* End a probe that gets no samples. */
void sched_window_expire_probe(struct sched_window *w, struct mono_ns now);

static inline bool sched_window_is_probing(const struct sched_window *w)
{
	return w->probe.began.v != 0;
}

#endif
