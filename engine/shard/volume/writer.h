/* SPDX-License-Identifier: Apache-2.0 */
/* The writer of an exclusive volume, as recorded for all sites; see writer.c. */
#ifndef TS_VOLUME_WRITER_H
#define TS_VOLUME_WRITER_H

#include "engine/port/bdev.h"

/* These implement the operations of the same names in struct bdev_ops. */
MUST_CHECK int writer_check(const struct volume *v, const struct volume_session *session,
			    char *message, uint32_t message_bytes);
MUST_CHECK int writer_admit(struct volume_client *client, char *message, uint32_t message_bytes);

struct group;

void writer_start(struct group *g);			/* the primary begins to serve */
void writer_detach(const struct volume_client *client); /* it has just left the volume's list */

#endif
