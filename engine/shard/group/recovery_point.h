/* SPDX-License-Identifier: Apache-2.0 */
/* Lag, recovery point and RPO of asynchronous replicas, at both ends; see recovery_point.c. */
#ifndef TS_VOLUME_RECOVERY_POINT_H
#define TS_VOLUME_RECOVERY_POINT_H

#include "engine/shard/group/transfer_watch.h"

struct group;
struct repl_attach;

enum rpo_state { RPO_OK, RPO_LATE, RPO_MISSED, RPO_UNKNOWN };

struct recovery_point {
	struct mono_ns primary_since; /* 0: not primary */
	struct lsn opened_at;	      /* the end of its epoch record */
	struct attached_state { /* what a replica had when it last attached; by index in the view */
		uint32_t site;
		struct lsn tail;
		struct mono_ns at;
		uint64_t age_ns; /* of its newest record, then; 0: unknown */
	} attached[SITES_MAX];
	struct transfer_watch transfers[SITES_MAX];
	/* As a replica: */
	struct mono_ns complete_at; /* it has all that the primary had committed then; 0: unknown */
	struct mono_ns target_at;   /* when the primary reported `target`; 0: none */
	struct lsn target;
	struct mono_ns check_at;
	enum rpo_state reported[SITES_MAX]; /* by index in the view */
};

/* After the primary's position was noted in the group's heard_ fields. */
void recovery_point_heard(struct group *g);
void recovery_point_progress(struct group *g);
void recovery_point_attached(struct group *g, const struct repl_attach *a); /* for the stream */
/* At the primary.  False: the age is only a lower bound. */
bool recovery_point_age(const struct group *g, uint32_t site, uint64_t *ret_ns);

#endif
