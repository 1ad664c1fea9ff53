/* SPDX-License-Identifier: Apache-2.0 */
/* Lag, recovery point and RPO of asynchronous replicas, at both ends; see recovery_point.c. */
#ifndef TS_VOLUME_RECOVERY_POINT_H
#define TS_VOLUME_RECOVERY_POINT_H

#include <stdbool.h>

#include "engine/base/types.h"

struct group;

enum rpo_state { RPO_OK, RPO_LATE, RPO_MISSED, RPO_UNKNOWN };

struct recovery_point {
	struct mono_ns primary_since; /* 0: not primary */
	struct lsn opened_at;	      /* the end of its epoch record */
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

#endif
