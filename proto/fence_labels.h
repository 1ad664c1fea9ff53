/* SPDX-License-Identifier: Apache-2.0 */
/* The labels that outlast a fence (proto/record.md); see fence_labels.c. */
#ifndef TS_PROTO_FENCE_LABELS_H
#define TS_PROTO_FENCE_LABELS_H

#include "proto/labels.h"

#define LABEL_FENCE_SERIAL ".fence-serial" /* group: "SERIAL[ inherited]" */
#define LABEL_LIFTED ".lifted/"		   /* group: followed by a former deny entry; "SERIAL" */
#define LABEL_LIFTED_ALL LABEL_LIFTED "*"  /* the same for every client */
#define LABEL_SESSIONS ".sessions"	   /* volume: "WRITTEN held|free[ SESSION:SERIAL]..." */
#define FENCE_SESSIONS_MAX 32u

struct fence_serial {
	uint32_t number; /* counts the group's fences; 0: it has had none */
	bool inherited;	 /* fence 1 began under a version that did not record writes */
};

struct fence_sessions {
	uint32_t written; /* the serial at the volume's last write */
	bool was_held;	  /* the end of a hold has emptied the list */
	uint32_t count;
	struct fence_session {
		uint64_t digest;
		uint32_t serial; /* when the session last had access */
	} of[FENCE_SESSIONS_MAX];
};

struct fence_serial fence_serial_get(const struct label_set *set);
void fence_serial_put(struct cursor *c, struct fence_serial serial);

/* The serial of the last lifted fence that applied to `peer`, as from net_peer_name; 0: none. */
uint32_t fence_lifted_serial(const struct label_set *set, const char *peer);

void fence_sessions_get(const struct label_set *set, const struct uuid *volume,
			struct fence_sessions *ret);
void fence_sessions_put(struct cursor *c, const struct uuid *volume,
			const struct fence_sessions *sessions);
uint64_t fence_session_digest(const struct uuid *session);
/* NULL if it is not listed. */
const struct fence_session *fence_sessions_find(const struct fence_sessions *sessions,
						uint64_t digest);
/* Does nothing if the session is listed, or if the list is full. */
void fence_sessions_add(struct fence_sessions *sessions, struct fence_session session);

#endif
