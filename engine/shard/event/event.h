/* SPDX-License-Identifier: Apache-2.0 */
/* Numbered events, as `twinshore events` shows them. */
#ifndef TS_EVENT_EVENT_H
#define TS_EVENT_EVENT_H

#include "engine/base/types.h"

#define EVENT_REASON_BYTES 512u
#define EVENTS_KEPT 1024u
#define EVENT_REPLACING \
	", replacing " /* in the reason of an epoch event, before the previous primary */
enum event_kind {
	EVENT_ROLE,
	EVENT_EPOCH,
	EVENT_ISR,
	EVENT_PEER,
	EVENT_STORE,
	EVENT_POLICY,
	EVENT_REPAIR,
	EVENT_LOSS,
	EVENT_SNAPSHOT,
	EVENT_SERVICE,
	EVENT_AUDIT,
};
struct event {
	uint64_t seq;
	struct wall_ns time;
	enum event_kind kind;
	char group[NAME_BYTES_MAX + 1];
	char site[SITE_NAME_BYTES_MAX + 1];
	char from[64], to[64];
	char reason[EVENT_REASON_BYTES];
	uint64_t bytes;
	double seconds;
};
const char *event_kind_word(enum event_kind k);

#endif
