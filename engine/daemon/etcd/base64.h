/* SPDX-License-Identifier: Apache-2.0 */
/* engine/daemon/etcd/base64.h: keys and values as etcd's JSON gateway writes them (RFC 4648, section 4). */
#ifndef TS_ETCD_BASE64_H
#define TS_ETCD_BASE64_H

#include <stddef.h>

#include "engine/base/attr.h"

/* A text to be freed; NULL: no memory. */
char *base64_encode(const void *data, size_t bytes);

/* A buffer to be freed, with a NUL behind its *ret_bytes.  -ERR_CORRUPT (also of what a careless encoder
 * writes: missing padding, spaces, stray bits at the end), -ERR_NOMEM. */
MUST_CHECK int base64_decode(const char *text, size_t text_bytes, char **ret, size_t *ret_bytes);

#endif
