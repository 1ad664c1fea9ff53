/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Repeated link messages.
 *
 * The pings and questions about idle groups differ only in the time at which they were sent.  On a quiet
 * link, the sender asks the receiver to keep each in a numbered slot, and later sends only that number and
 * the new time.  The receiver restores the whole message, so nothing above this file can tell the
 * difference.  A slot changes only when its frame is queued, and a connection loses no frames, so both
 * tables agree until the session ends.
 */
#include "engine/repl/repeat.h"

#include <stdlib.h>
#include <string.h>

#include "engine/base/err.h"

#define SLOTS 128u /* three kinds of message about a thousand groups */
#define MESSAGE_BYTES_MAX 2048u
#define TIME_BEGIN 4u
#define TIME_BYTES 8u
#define TIME_END (TIME_BEGIN + TIME_BYTES)

struct repeats {
	uint64_t uses, last_use[SLOTS];
	uint32_t bytes[SLOTS];
	uint8_t messages[SLOTS][MESSAGE_BYTES_MAX];
};

static struct repeats *table_of(struct repeats **table)
{
	if (*table == NULL)
		*table = calloc(1, sizeof(**table));
	return *table;
}

static bool holds(const struct repeats *t, uint32_t slot, const uint8_t *message, uint32_t bytes)
{
	return t->bytes[slot] == bytes && memcmp(t->messages[slot], message, TIME_BEGIN) == 0 &&
	       memcmp(t->messages[slot] + TIME_END, message + TIME_END, bytes - TIME_END) == 0;
}

static void keep(struct repeats *t, uint64_t slot, const uint8_t *message, uint32_t bytes)
{
	memcpy(t->messages[slot], message, bytes);
	t->bytes[slot] = bytes;
	t->last_use[slot] = ++t->uses;
}

int repeat_send(struct repeats **table, struct conn *c, struct frame_header *h,
		const uint8_t *message, uint32_t bytes)
{
	struct repeats *t = table_of(table);
	uint32_t slot = 0;
	bool found = false;
	int rc;

	assert(bytes > TIME_END);
	if (t == NULL || bytes > MESSAGE_BYTES_MAX)
		return conn_send(c, h, message, bytes);
	for (uint32_t i = 0; i < SLOTS && !found; i++) {
		found = holds(t, i, message, bytes);
		if (found || t->last_use[i] < t->last_use[slot])
			slot = i;
	}
	h->lsn.v = slot + 1;
	rc = found ? conn_send(c, h, message + TIME_BEGIN, TIME_BYTES)
		   : conn_send(c, h, message, bytes);
	if (rc == 0)
		keep(t, slot, message, bytes);
	return rc;
}

int repeat_resolve(struct repeats **table, struct conn_frame *f)
{
	uint64_t slot = f->h.lsn.v - 1;
	struct repeats *t;

	if (f->h.lsn.v == 0)
		return 0;
	if (slot >= SLOTS || f->h.head_bytes > MESSAGE_BYTES_MAX)
		return -ERR_PROTOCOL;
	t = table_of(table);
	if (t == NULL)
		return -ERR_NOMEM;
	if (f->h.head_bytes == TIME_BYTES)
		memcpy(t->messages[slot] + TIME_BEGIN, f->head, TIME_BYTES);
	else
		keep(t, slot, f->head, f->h.head_bytes);
	f->head = t->messages[slot];
	f->h.head_bytes = t->bytes[slot];
	return t->bytes[slot] > TIME_END ? 0 : -ERR_PROTOCOL;
}
