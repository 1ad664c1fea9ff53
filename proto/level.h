/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The protocol level, which replication and the quorum share.
 *
 * Each release has one level, and speaks that and the one below.  Both HELLOs carry this range, and a
 * session uses the highest level that both ends speak.  New behavior that a peer must understand gets a
 * constant here, and is used only if level_at_least() holds for that peer.  Once LEVEL_OLDEST reaches
 * the constant, tools/dev/tidy rejects the test, so each release deletes the branches for its
 * predecessor's predecessor.
 *
 * Level 2 is 0.9.0, and level 3 is 0.10.0.
 */
#ifndef TS_PROTO_LEVEL_H
#define TS_PROTO_LEVEL_H

#include <stdint.h>

#define LEVEL_CURRENT 3u
#define LEVEL_OLDEST 2u
#define LEVEL_OLDEST_RELEASE "0.9.0"

#define LEVEL_LIMITS 3u	 /* STORE_INCOMPAT_LIMITS: no site is expected to go back */
#define LEVEL_REPLACE 3u /* RECORD_VOLUME_REPLACE */

#define LEVEL_LIVE_MOVE 3u /* the label of a service can describe a live move */

struct level {
	uint32_t v; /* 0: unknown, or there is no common level */
};

/* False for a peer whose level is unknown.  `needed` is a number or a constant of this file. */
static inline bool level_at_least(struct level level, uint32_t needed)
{
	return level.v >= needed;
}

/* The level of a session with a peer that speaks [min, max]. */
static inline struct level level_agree(uint32_t min, uint32_t max)
{
	if (max < LEVEL_OLDEST || min > LEVEL_CURRENT)
		return (struct level){0};
	return (struct level){max < LEVEL_CURRENT ? max : LEVEL_CURRENT};
}

#endif
