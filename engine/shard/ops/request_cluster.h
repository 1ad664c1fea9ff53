/* SPDX-License-Identifier: Apache-2.0 */
/* The requests that move groups, change the mode of a site and describe the cluster. */
#ifndef TS_OPS_REQUEST_CLUSTER_H
#define TS_OPS_REQUEST_CLUSTER_H

#include "engine/shard/ops/command.h"
#include "engine/shard/plan/plan.h"

#define MOVE_WARNINGS_MAX 6u
#define MOVE_WARNING_BYTES 256u

struct move_args {
	char from[SITE_NAME_BYTES_MAX + 1], to[SITE_NAME_BYTES_MAX + 1]; /* "": not named */
	bool cancel, dry_run, rebalance;
	struct mono_ns asked, summary_asked;
	struct vg_relocation record; /* as proposed */
	uint64_t cfg;		     /* at which it was last proposed */
	uint32_t target;	     /* out: as chosen now */
	uint32_t warning_count;
	char warnings[MOVE_WARNINGS_MAX][MOVE_WARNING_BYTES];
};
REQUEST_ARGUMENTS(move_args);

struct mode_args {
	enum site_mode mode;
	char cancel[16];
	uint32_t seconds;
};
REQUEST_ARGUMENTS(mode_args);

/* For the web page, which cannot wait.  The first asks the other sites for reports and summaries. */
struct reply;
bool cluster_overview_is_recent(struct conductor *c, bool ask);
/* Sends a ClusterReply at once; `asked`: after the above.  False: this site is not in a quorum. */
bool cluster_overview(struct conductor *c, bool asked, struct reply *to);

extern const struct request_kind REQUEST_GROUP_MOVE[], REQUEST_SITE_MODE[], REQUEST_CLUSTER[],
	REQUEST_GROUP_DELETE_LOST[];

#endif
