/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The sites that an attachment has learned of from other sites.
 *
 * Every handshake returns a list of sites.  While one site keeps serving there is no handshake, so a
 * separate connection fetches the list now and then.  That connection opens no export.
 */
#ifndef TS_ATTACH_DISCOVERY_H
#define TS_ATTACH_DISCOVERY_H

#include "engine/port/clock.h"
#include "tools/lib/attach/line.h"

#define DISCOVERY_REFRESH_NS (30 * SEC_NS)

struct discovery {
	struct endpoint_list sites; /* may be read */
	struct line probe;
	bool probing;
	struct mono_ns due;
};

/* `owner` is woken when the probe changes its state. */
void discovery_init(struct discovery *d, const struct env *env, struct op *owner,
		    const struct endpoint_list *known);
void discovery_fini(struct discovery *d); /* the probe is idle */

/* Takes the list from a handshake.  `serving`: it is from the site that serves the volume. */
void discovery_learn(struct discovery *d, const struct endpoint_list *listed, bool serving);

/*
 * Frees entries of a full list for the sites that `listed` begins with: its sender, the primary and its
 * peer.  Entries whose bit is in `pinned` stay, and those in `busy` go last.
 */
void discovery_make_room(struct discovery *d, const struct endpoint_list *listed, uint32_t pinned,
			 uint32_t busy);

/* Call at least every few seconds.  With a NULL `serving`, a running probe is ended. */
void discovery_step(struct discovery *d, const struct line *serving);

#endif
