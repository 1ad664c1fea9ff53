/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/nbd/nbd_context.c
 * Purpose.     Which metadata contexts does a client ask for?
 * Invariants.  M1  An inner length is compared with what is left of the outer one before use.
 *              M2  One context has one id, however often it is asked for.
 * Limits.      NBD_DELTAS_MAX deltas at a time.
 */
#include "engine/nbd/nbd_context.h"

#include <string.h>

#include "engine/base/err.h"
#include "proto/nbd.h"

#define ALLOCATION "base:allocation"
#define DELTA "twinshore:delta:"

static bool query_is(const uint8_t *s, uint32_t bytes, const char *text)
{
	return bytes == strlen(text) && memcmp(s, text, bytes) == 0;
}

static int delta_add(struct nbd_contexts *x, const uint8_t *name, uint32_t bytes)
{
	if (bytes > NAME_BYTES_MAX || memchr(name, '\0', bytes) != NULL)
		return 0; /* no snapshot is called so */
	for (uint32_t i = 0; i < x->delta_count; i++)
		if (query_is(name, bytes, x->deltas[i]))
			return 0; /* M2 */
	if (x->delta_count == NBD_DELTAS_MAX)
		return -ERR_TOO_BIG;
	memcpy(x->deltas[x->delta_count++], name, bytes);
	return 0;
}

static int query_take(struct nbd_contexts *x, const uint8_t *s, uint32_t bytes, bool list)
{
	uint32_t prefix = sizeof(DELTA) - 1;

	if (query_is(s, bytes, ALLOCATION) || (list && query_is(s, bytes, "base:")))
		x->allocation = true;
	else if (list && (query_is(s, bytes, "twinshore:") || query_is(s, bytes, DELTA)))
		x->any_delta = true;
	else if (bytes > prefix && memcmp(s, DELTA, prefix) == 0)
		return delta_add(x, s + prefix, bytes - prefix);
	return 0;
}

int nbd_contexts_parse(struct cursor *in, bool list, struct nbd_contexts *ret)
{
	uint32_t count = get_u32_be(in);
	int rc = 0;

	memset(ret, 0, sizeof(*ret));
	ret->allocation = ret->any_delta = ret->no_query = list && count == 0;
	for (uint32_t i = 0; i < count && rc == 0; i++) {
		uint32_t bytes = get_u32_be(in);
		const uint8_t *s = cursor_skip(in, bytes); /* M1 */

		if (s == NULL)
			return -ERR_INVALID;
		rc = query_take(ret, s, bytes, list);
	}
	return rc == 0 && (!cursor_ok(in) || cursor_left(in) != 0) ? -ERR_INVALID : rc;
}

uint32_t nbd_volume_name_bytes(const char *export_name)
{
	return (uint32_t)strcspn(export_name, "@");
}

void nbd_put_context(struct cursor *out, uint32_t option, uint32_t id, const char *snapshot)
{
	const char *prefix = snapshot == NULL ? ALLOCATION : DELTA;
	uint32_t n = (uint32_t)strlen(prefix);
	uint32_t more = snapshot == NULL ? 0 : (uint32_t)strlen(snapshot);

	nbd_put_rep(out, option, NBD_REP_META_CONTEXT, 4 + n + more);
	put_u32_be(out, id);
	put_bytes(out, prefix, n);
	if (more > 0)
		put_bytes(out, snapshot, more);
}
