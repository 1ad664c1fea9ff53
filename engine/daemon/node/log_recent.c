/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The end of this process's log, for `twinshore report` on another machine.
 *
 * Each line is also copied into a ring, which is small enough for one response.
 */
#include "engine/daemon/node/log_recent.h"

#include <pthread.h>
#include <stdint.h>
#include <stdlib.h>

#define RING_BYTES (256U << 10)

struct log_recent {
	pthread_mutex_t lock;
	uint64_t written;
	char ring[RING_BYTES];
};

struct log_recent *log_recent_open(void)
{
	struct log_recent *r = calloc(1, sizeof(*r));

	if (r != NULL)
		pthread_mutex_init(&r->lock, NULL);
	return r;
}

void log_recent_close(struct log_recent **r)
{
	free(*r);
	*r = NULL;
}

void log_recent_add(struct log_recent *r, const char *line, size_t bytes)
{
	if (r == NULL)
		return;
	pthread_mutex_lock(&r->lock);
	for (size_t i = 0; i < bytes; i++)
		r->ring[r->written++ % RING_BYTES] = line[i];
	pthread_mutex_unlock(&r->lock);
}

char *log_recent_copy(struct log_recent *r, size_t *ret_bytes)
{
	char *copy = r != NULL ? malloc(RING_BYTES) : NULL;
	uint64_t at = 0;

	*ret_bytes = 0;
	if (copy == NULL)
		return NULL;
	pthread_mutex_lock(&r->lock);
	if (r->written > RING_BYTES)
		for (at = r->written - RING_BYTES;
		     at < r->written && r->ring[at++ % RING_BYTES] != '\n';)
			;
	while (at < r->written)
		copy[(*ret_bytes)++] = r->ring[at++ % RING_BYTES];
	pthread_mutex_unlock(&r->lock);
	return copy;
}
