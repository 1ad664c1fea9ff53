/* SPDX-License-Identifier: Apache-2.0 */
/* The label that names the writer of an exclusive volume (proto/record.md); see writer_label.c. */
#ifndef TS_PROTO_WRITER_LABEL_H
#define TS_PROTO_WRITER_LABEL_H

#include "proto/labels.h"

#define LABEL_WRITER ".writer"
#define LABEL_WRITER_EPOCH ".writer-epoch" /* "EPOCH CONTENT-GENERATION" */
#define WRITER_REPLACED_MAX 16u
#define WRITER_LABEL_BYTES ((WRITER_REPLACED_MAX + 1) * (size_t)UUID_TEXT_BYTES)

/*
 * In these functions, `label` is NULL if the volume has none, and `session` is nil for a plain NBD
 * client.  `resumes` says that the session has been admitted before.
 */
bool writer_label_refuses(const char *label, const struct uuid *session, bool resumes);
bool writer_label_is_known(const char *label);				/* it names one writer */
bool writer_label_names(const char *label, const struct uuid *session); /* as the current writer */
/* The label once `session` is admitted.  Returns false if it need not change. */
bool writer_label_next(const char *label, const struct uuid *session, bool exclusive,
		       char ret[LABEL_VALUE_BYTES_MAX + 1]);

#endif
