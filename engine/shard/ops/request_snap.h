/* SPDX-License-Identifier: Apache-2.0 */
/* The requests about a snapshot.  A creation and a rollback return the new snapshot's name in r->name. */
#ifndef TS_OPS_REQUEST_SNAP_H
#define TS_OPS_REQUEST_SNAP_H

#include "engine/shard/ops/command.h"

enum snapshot_at { SNAPSHOT_AT_NOW, SNAPSHOT_AT_LSN, SNAPSHOT_AT_TIME, SNAPSHOT_AT_AGE };

struct snapshot_args {
	uint32_t flags;			/* create: enum record_snap_flag */
	bool may_exist;			/* create */
	enum snapshot_at at;		/* create: which of the next three counts */
	struct lsn at_lsn;		/* the newest record boundary that is not above */
	struct wall_ns at_time;		/* everything acknowledged by then is in it */
	uint64_t at_age_ns;		/* the same, so long before now */
	bool defer;			/* delete */
	char clone[NAME_BYTES_MAX + 1]; /* the new group */
	bool local;			/* clone at this site alone, which may be any replica */
	struct uuid uuid;		/* out: of the new snapshot */
	struct lsn lsn;
};
REQUEST_ARGUMENTS(snapshot_args);
extern const struct request_kind REQUEST_SNAPSHOT_CREATE[], REQUEST_SNAPSHOT_DELETE[],
	REQUEST_ROLLBACK[], REQUEST_CLONE[];

#endif
