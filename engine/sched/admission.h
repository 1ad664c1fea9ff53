/* SPDX-License-Identifier: Apache-2.0 */
/* The decision whether a request may start; see admission.c. */
#ifndef TS_SCHED_ADMISSION_H
#define TS_SCHED_ADMISSION_H

#include "engine/sched/budget.h"

#define SCHED_NEEDS_MAX 8u

enum sched_mutant { SCHED_MUTANT_NONE, SCHED_MUTANT_NO_GRANTS };

/* One of the budgets of a request. */
struct sched_need {
	struct sched_flow *flow;
	/* For a peer that is rejoining. */
	uint64_t floor_bytes_s; /* at this rate the request starts regardless; 0: it never does */
	bool deferred;		/* the flow's `replay` will send it later */
	bool optional;		/* it starts regardless at any rate */
	bool bypassed;		/* out: it starts without room, and must not be charged */
};

struct sched_request {
	struct sched_need needs[SCHED_NEEDS_MAX];
	uint32_t count;
	bool sparse;
	bool only;	 /* its owner has nothing else in flight */
	uint32_t mutant; /* enum sched_mutant */
	/* Out. */
	bool probes; /* a budget has hung.  It may start, as a sparse one, so that its owner notices. */
	uint32_t piece_bytes;	 /* how large it should be, at most */
	struct mono_ns retry_at; /* after a refusal, besides a wake-up of the flows; 0: none */
};

/*
 * Whether the request may start now.  Either way its flows keep their turns until sched_started or
 * sched_flow_leave.
 */
bool sched_admit(struct sched_request *r, struct mono_ns now);
/* Each volume that has a part in the request is charged an equal share. */
void sched_started(const struct sched_request *r, uint64_t bytes, uint32_t volumes,
		   struct mono_ns now);

#endif
