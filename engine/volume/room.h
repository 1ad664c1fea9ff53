/* SPDX-License-Identifier: Apache-2.0 */
/* Free space as the groups of a site see it: here (room.c) and at the peers (peer_space.c). */
#ifndef TS_VOLUME_ROOM_H
#define TS_VOLUME_ROOM_H

#include "engine/base/attr.h"
#include "engine/base/types.h"

struct conductor;
struct conductor_request;
struct group;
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
	struct peer_space peers[SITES_MAX];
	uint64_t reported_bytes;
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

void peer_space_report(struct conductor *c);
void peer_space_told(struct conductor *c, const struct link_msg *m);
/* The last report of a site, or NULL.  `recent`: only if the site is still reporting. */
struct peer_space *peer_space_of(struct conductor *c, uint32_t site, bool recent);
/* How much the site can take beyond what is on its way there. */
uint64_t peer_space_credit(const struct peer_space *p);

#endif
