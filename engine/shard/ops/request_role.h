/* SPDX-License-Identifier: Apache-2.0 */
/* The requests that change the role of a site in a group. */
#ifndef TS_OPS_REQUEST_ROLE_H
#define TS_OPS_REQUEST_ROLE_H

#include "engine/shard/ops/command.h"

struct failover_spec {
	bool without_quorum; /* the quorum is lost: this site decides of the group alone from now on */
	bool accept_unknown; /* --accept-loss unknown */
	bool accept;	     /* --accept-loss BYTES */
	uint64_t accept_bytes;
	uint32_t fenced_count; /* sites that the operator says can write no more */
	char fenced[SITES_MAX][SITE_NAME_BYTES_MAX + 1];
	char who[64], reason[OPERATOR_REASON_BYTES]; /* for the event; "": not told */
};

#define LOSS_ASKED_MAX 7u

/* What a failover by hand would lose, as far as this site knows (QUORUM P6). */
struct failover_loss {
	bool stated;
	bool bytes_known, seconds_known;
	uint64_t bytes;		    /* of the group's history, in LSN */
	double seconds;		    /* of writes */
	struct lsn newest;	    /* end of what is here */
	struct wall_ns newest_time; /* of its newest write; 0: not known */
	uint64_t least;		    /* bytes that are surely missing */
	struct lsn
		heard; /* the primary's head when it was heard last, in its present epoch; 0: never */
	struct wall_ns heard_time;
	bool heard_final;     /* it served nothing after that */
	uint32_t asked_count; /* members of the quorum that could be asked */
	char asked[LOSS_ASKED_MAX][SITE_NAME_BYTES_MAX + 1];
	char newer_at[SITE_NAME_BYTES_MAX + 1]; /* who may have more; "": nobody */
	uint32_t fence_count;			/* sites that must be fenced */
	char fence[SITES_MAX][SITE_NAME_BYTES_MAX + 1];
};

struct role_args {
	char site[SITE_NAME_BYTES_MAX +
		  1]; /* the new primary, the paused site, or the source of a resync */
	bool all;     /* switch over every group that is primary here */
	struct failover_spec failover;
	struct failover_loss loss; /* out, with -ERR_REFUSED */
};
REQUEST_ARGUMENTS(role_args);
extern const struct request_kind REQUEST_SWITCHOVER[], REQUEST_FAILOVER[], REQUEST_DEMOTE[],
	REQUEST_PROMOTE[], REQUEST_ADOPT[], REQUEST_PAUSE[], REQUEST_RESUME[], REQUEST_RESYNC[],
	REQUEST_RESYNC_IN_PLACE[];

struct group;
/* Name the newer copies in a refusal with a statement of loss.  -ERR_AGAIN or -ERR_REFUSED. */
MUST_CHECK int request_force_name_copies(struct conductor_request *r, const struct group *g);

#endif
