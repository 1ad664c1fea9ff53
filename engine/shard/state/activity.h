/* SPDX-License-Identifier: Apache-2.0 */
/* Who has a volume open and how much I/O it has done, as plain data.  The texts are borrowed. */
#ifndef TS_STATE_ACTIVITY_H
#define TS_STATE_ACTIVITY_H

#include "engine/base/types.h"
#include "engine/base/uuid.h"
#include "engine/shard/state/limit.h"

struct io_totals {
	uint64_t reads, writes, read_bytes, written_bytes;
};

/* Since this site began to serve the volume. */
struct volume_activity {
	const char *group, *volume, *snapshot;	 /* the snapshot is "" for the live volume */
	const struct uuid *uuid, *snapshot_uuid; /* the second is NULL for the live volume */
	struct io_totals totals;
	uint64_t read_ns, write_ns; /* the sums of the latencies */
	uint32_t clients;
	enum group_limit limited_by;
};

struct client_activity {
	uint64_t id; /* unique within its volume */
	const char *address, *certificate;
	struct wall_ns since;
	bool read_only;
	bool follows;	  /* it reconnects by itself when the group moves */
	bool fixed_sites; /* but only to the sites that it was given */
	bool excluded;	  /* the allow list would now refuse it, or make it read-only */
	struct io_totals totals;
	const char *path; /* how its data travels; NULL: unknown */
	uint64_t host;	  /* as by net_host_digest; 0: unknown */
	bool resumed;	  /* it was attached before this connection */
	bool stranded;	  /* although it follows, no primary would get it back after a switchover */
};

/* Called with `client` NULL for each volume, and then for each of its clients. */
typedef void activity_visitor(void *arg, const struct volume_activity *volume,
			      const struct client_activity *client);

#endif
