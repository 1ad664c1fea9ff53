/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Parallel transfers that complete in order.
 *
 * A pipeline is a ring of transfers, each with its own connection and buffers, which bounds the
 * memory.  Starting a transfer creates a thread, and reusing it joins that thread.  A thread costs
 * far less than a request, and no state needs a lock.
 */
#include <errno.h>

#include "tools/lib/backup/block_pack.h"

static void *transfer_run(void *arg)
{
	struct transfer *t = arg;

	t->rc = t->pipeline->work(t->pipeline->arg, t);
	return NULL;
}

static int transfer_complete(struct pipeline *p, struct transfer *t, struct ts_error *error)
{
	if (!t->running)
		return 0;
	pthread_join(t->thread, NULL);
	t->running = false;
	if (t->rc < 0) {
		*error = t->error;
		return -1;
	}
	return p->done != NULL ? p->done(p->arg, t, error) : 0;
}

struct transfer *pipeline_take(struct pipeline *p, struct ts_error *error)
{
	struct transfer *t;

	if (p->transfers == NULL)
		p->transfers = allocate(p->repo->target.jobs * sizeof(*t));
	t = &p->transfers[p->next];
	if (transfer_complete(p, t, error) < 0)
		return NULL;
	if (t->pipeline == NULL) {
		t->pipeline = p;
		t->blob = (struct blob){.data = malloc(OBJECT_BYTES_MAX),
					.capacity = OBJECT_BYTES_MAX};
		t->pack = malloc(sizeof(*t->pack));
		t->compressor = ZSTD_createCCtx();
		t->decompressor = ZSTD_createDCtx();
		if (t->blob.data == NULL || t->pack == NULL || t->compressor == NULL ||
		    t->decompressor == NULL)
			error_set(error, "no_memory", "", "out of memory");
		else
			t->bucket = bucket_open(&p->repo->target, &p->repo->pacer, error);
	}
	t->skipped = false;
	return t->bucket != NULL ? t : NULL;
}

int pipeline_start(struct transfer *t, struct ts_error *error)
{
	struct pipeline *p = t->pipeline;

	errno = pthread_create(&t->thread, NULL, transfer_run, t);
	if (errno != 0)
		return FAIL_ERRNO(error, "start", "a thread");
	t->running = true;
	p->next = (p->next + 1) % p->repo->target.jobs;
	return 0;
}

int pipeline_submit(struct pipeline *p, const struct bucket_entry *entry, struct ts_error *error)
{
	struct transfer *t = pipeline_take(p, error);

	if (t == NULL)
		return -1;
	t->entry = *entry;
	return pipeline_start(t, error);
}

int pipeline_drain(struct pipeline *p, struct ts_error *error)
{
	uint32_t count = p->repo->target.jobs;

	for (uint32_t i = 0; p->transfers != NULL && i < count; i++)
		if (transfer_complete(p, &p->transfers[(p->next + i) % count], error) < 0)
			return -1;
	return 0;
}

int pipeline_finish(struct pipeline *p, int rc, struct ts_error *error)
{
	if (rc == 0)
		rc = pipeline_drain(p, error);
	for (uint32_t i = 0; p->transfers != NULL && i < p->repo->target.jobs; i++) {
		struct transfer *t = &p->transfers[i];

		if (t->running)
			pthread_join(t->thread, NULL);
		if (t->bucket != NULL)
			t->bucket->close(t->bucket);
		ZSTD_freeCCtx(t->compressor);
		ZSTD_freeDCtx(t->decompressor);
		free(t->blob.data);
		free(t->pack);
	}
	free(p->transfers);
	p->transfers = NULL;
	return rc;
}
