/* SPDX-License-Identifier: Apache-2.0 */
/* Enforcing holders and the deny list on the clients of a group. */
#ifndef TS_VOLUME_FENCE_H
#define TS_VOLUME_FENCE_H

#include "engine/volume/volume.h"

#define FENCE_TOKEN_MARK '+' /* in an export name: GROUP/VOLUME+TOKEN */

struct group;

struct group_fence {
	uint64_t labels_version; /* whose deny list has been enforced */
	bool closing;		 /* fenced clients are still attached */
};

/* May a client open the volume?  `suffix` is "" or "+TOKEN".  0, or an error with a message. */
MUST_CHECK int fence_admit(const struct volume *v, const char *suffix, uint32_t suffix_bytes,
			   char *message, uint32_t message_bytes);
bool fence_denies(const struct group *g, const struct volume_client *client);
/* A record that changes the holder was just appended: none of the present clients may write after it. */
void fence_volume(struct volume *v);
/* End the sessions that the committed deny list names.  Returns true while fenced clients remain. */
bool fence_progress(struct group *g);

#endif
