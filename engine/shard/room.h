/* SPDX-License-Identifier: Apache-2.0 */
/* Free space as the groups of a site see it: here (room.c) and at the peers (peer_space.c). */
#ifndef TS_VOLUME_ROOM_H
#define TS_VOLUME_ROOM_H

#include "engine/store/admission.h"

struct conductor;
struct conductor_request;
struct group;
struct group_status;
struct group_usage;
struct link_msg;
struct volume_io;

struct peer_space {
	uint32_t site;				 /* 0: unused */
	uint64_t writable_bytes, admitted_bytes; /* as reported */
	uint64_t sent_bytes[2];			 /* that the last two reports may not include */
	struct mono_ns heard;
};

struct room {
	uint32_t growths; /* of the store that have been reported */
	uint32_t told;	  /* the level of the last event */
	struct mono_ns better_since;
	struct mono_ns freeing; /* when space was last being freed */
	struct uuid last_claim; /* the group of the last command that needed space */
	uint64_t reported_bytes, polled_bytes;
	uint32_t reports_due;
	struct mono_ns reported;
};

enum room_state { ROOM_OK, ROOM_WAIT, ROOM_FULL };
/* Can the operation go into the next record?  `behind`: an earlier one is waiting for space. */
enum room_state room_admit(struct group *g, struct volume_io *io, bool behind);
bool room_is_full(const struct conductor *c);
void room_poll(struct conductor *c);
/* Refuse a new group beyond the limit, or one whose journal does not fit. */
MUST_CHECK int room_check_new_group(struct conductor_request *r);

/* Space was freed here a moment ago, so the peers' reports may be about to rise. */
bool room_peers_may_be_freeing(const struct conductor *c);
void room_group_usage(const struct group *g, struct group_usage *ret);
/* Set the reason if writes that need new space are being refused. */
void room_explain(const struct group *g, struct group_status *s);

/* request_space.c.  These return 0, -ERR_AGAIN or a refusal. */
MUST_CHECK int room_check_volume(struct conductor_request *r, struct group *g);
MUST_CHECK int room_check_snapshot(struct conductor_request *r, const struct replica *replica);
MUST_CHECK int room_check_clone(struct conductor_request *r);
MUST_CHECK int room_set_quota(struct conductor_request *r, struct group *g);
uint64_t room_quota_bytes(const struct replica *replica); /* 0: none */

/* in_place.c */
MUST_CHECK int in_place_allow(struct conductor_request *r, struct group *g);
void in_place_progress(struct group *g);

/* peer_space.c */
/* Warn once if an absent site may soon lack the space to catch up. */
void peer_space_warn(struct group *g);
void peer_space_report(struct conductor *c);
void peer_space_told(struct conductor *c, const struct link_msg *m);
/* The last report of the group's store at a site, or NULL.  `recent`: only if the site is still reporting. */
struct peer_space *peer_space_of(const struct group *g, uint32_t site, bool recent);
/* How much the site can take beyond what is on its way there. */
uint64_t peer_space_credit(const struct peer_space *p);

#endif
