/* SPDX-License-Identifier: Apache-2.0 */
/* Throwaway objects, with which we find out what a storage server really does. */
#ifndef TS_BACKUP_BUCKET_PROBE_H
#define TS_BACKUP_BUCKET_PROBE_H

#include "tools/lib/backup/bucket.h"

#define PROBE_BYTES 64u

struct probe_object {
	char key[2 * NAME_BYTES];
	uint8_t content[PROBE_BYTES];
};

/* Upload random content under a new name, locked unless the time is 0. */
MUST_CHECK int probe_object_create(struct bucket *b, int64_t locked_until_s,
				   struct probe_object *ret, struct ts_error *error);
/* Fails with "unsupported" if the object is missing or has other content. */
MUST_CHECK int probe_object_check(struct bucket *b, const struct probe_object *o,
				  struct ts_error *error);
/* Delete all its versions, or else hide them. */
void probe_object_delete(struct bucket *b, const struct probe_object *o);
/* Fail because the server has shown that it has no working Object Lock. */
int probe_refuse_lock(const struct bucket *b, const char *evidence, struct ts_error *error);

#endif
