/* SPDX-License-Identifier: Apache-2.0 */
/* The writer of an exclusive volume, as recorded for all sites; see writer.c. */
#ifndef TS_VOLUME_WRITER_H
#define TS_VOLUME_WRITER_H

#include "engine/port/bdev.h"

/* These implement the operations of the same names in struct bdev_ops. */
MUST_CHECK int writer_check(const struct volume *v, const struct volume_session *session,
			    char *message, uint32_t message_bytes);
MUST_CHECK int writer_admit(struct volume_client *client, char *message, uint32_t message_bytes);

struct cursor;
struct group;

void writer_start(struct group *g);			/* the primary begins to serve */
void writer_detach(const struct volume_client *client); /* it has just left the volume's list */

bool writer_may_record(const struct group *g); /* a LABEL record that no request has asked for */
/* Appends such a record, with the changes from `labels` up to the cursor.  -ERR_AGAIN: not now. */
MUST_CHECK int writer_append_labels(struct group *g, const uint8_t *labels,
				    const struct cursor *out);

#endif
