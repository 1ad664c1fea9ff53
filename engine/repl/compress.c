/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Compression of records and resync data for asynchronous replicas.
 *
 * Payloads go to the helper thread in batches and return in order.  A batch holds its output until its
 * frames have been sent, so one can be compressed while another is on the network.  The receiver expands
 * a payload when it arrives, which is several times cheaper, and all checksums are those of the plain data.
 *
 * A connection has a fixed number of windows, however many groups it carries.  A window holds the history
 * of one group, and is emptied before another uses it, so no group's data affects the size of another's
 * frames.  A busy group keeps its window; those that find none take turns with the last one.
 */
#include "engine/repl/compress.h"

#include <stdlib.h>

#include "engine/base/err.h"
#include "engine/base/pack.h"
#include "engine/base/pack_stream.h"
#include "engine/base/saturate.h"
#include "engine/port/clock.h"
#include "engine/port/offload.h"
#include "engine/sched/policy/bypass.h"

#define WINDOW_IDLE_NS SEC_NS
/* After a run of incompressible data, an eighth as much is sent without trying. */
#define SKIP_DIVISOR 8u
#define SKIP_BYTES_MAX (16u << 20)

struct window {
	struct uuid group;
	struct mono_ns kept_until;
	uint64_t incompressible_bytes, skip_bytes;
};

struct compress_batch {
	struct offload_req request;
	struct pack_encoder *encoders;
	struct list jobs; /* not taken yet */
	uint32_t unreleased;
	struct mono_ns began;
	uint8_t *output; /* FRAME_PAYLOAD_BYTES_MAX */
};

struct compressor {
	struct env *env;
	struct op *owner;
	uint32_t first_bit;
	struct list waiting;
	struct compress_batch batches[COMPRESS_BATCHES]; /* a ring */
	uint64_t started, finished;			 /* counts of batches */
	struct mono_ns finished_at;
	struct bypass bypass;
	struct window windows[FRAME_WINDOWS];
	struct pack_encoder encoders[FRAME_WINDOWS]; /* belong to the helper thread */
	uint8_t output[];
};

struct expander {
	struct pack_decoder decoders[FRAME_WINDOWS];
	struct uuid groups[FRAME_WINDOWS];
	uint8_t input[];
};

/* --- the helper thread --- */

static void compress_one(struct compress_batch *b, struct compress_job *job, uint8_t *output)
{
	struct pack_encoder *e = &b->encoders[job->window];

	e->has_history = e->has_history && !job->takes_window;
	job->flags = frame_compressed_flags(job->window, e->has_history, job->bytes);
	job->packed.iov_base = output;
	job->packed.iov_len =
		pack_encode(e, job->iov, job->iov_count, output, pack_bound(job->bytes));
}

static int compress_batch(struct offload_req *request)
{
	struct compress_batch *b = container_of(request, struct compress_batch, request);
	uint8_t *output = b->output;

	LIST_FOR_EACH(link, &b->jobs) {
		struct compress_job *job = container_of(link, struct compress_job, link);

		compress_one(b, job, output);
		output += job->packed.iov_len;
	}
	return 0;
}

/* --- the sender --- */

struct compressor *compressor_open(struct env *env, struct op *owner, uint32_t first_bit)
{
	struct compressor *c =
		malloc(sizeof(*c) + (size_t)COMPRESS_BATCHES * FRAME_PAYLOAD_BYTES_MAX);

	if (c == NULL)
		return NULL;
	*c = (struct compressor){.env = env, .owner = owner, .first_bit = first_bit};
	list_init(&c->waiting);
	for (size_t i = 0; i < COMPRESS_BATCHES; i++) {
		c->batches[i].request.work = compress_batch;
		c->batches[i].encoders = c->encoders;
		c->batches[i].output = c->output + i * FRAME_PAYLOAD_BYTES_MAX;
		list_init(&c->batches[i].jobs);
	}
	return c;
}

void compressor_close(struct compressor **c)
{
	for (uint32_t i = 0; *c != NULL && i < FRAME_WINDOWS; i++)
		pack_encoder_fini(&(*c)->encoders[i]);
	free(*c);
	*c = NULL;
}

static struct window *choose_window(struct compressor *c, struct compress_job *job,
				    struct mono_ns now)
{
	struct window *w = c->windows;

	for (uint32_t i = 0; i < FRAME_WINDOWS; i++)
		if (uuid_equal(&w[i].group, &job->group))
			return &w[i];
	while (w < c->windows + FRAME_WINDOWS - 1 && now.v < w->kept_until.v)
		w++;
	*w = (struct window){.group = job->group};
	job->takes_window = true;
	return w;
}

/* This thread decides, because even an idle trip to the helper slows a fast link. */
static bool skips(struct window *w, uint32_t bytes)
{
	if (w->skip_bytes < bytes) {
		w->skip_bytes = min_u64(w->incompressible_bytes / SKIP_DIVISOR, SKIP_BYTES_MAX);
		return false;
	}
	w->skip_bytes -= bytes;
	w->incompressible_bytes += bytes;
	return true;
}

static void note_result(struct window *w, const struct compress_job *job)
{
	if (!uuid_equal(&w->group, &job->group))
		return;
	if (job->packed.iov_len > 0)
		w->incompressible_bytes = w->skip_bytes = 0;
	else
		w->incompressible_bytes += job->bytes;
}

bool compressor_submit(struct compressor *c, struct compress_job *job)
{
	struct mono_ns now = clock_now(c->env->clock);
	struct window *w;

	assert(job->bytes > 0 && job->bytes <= FRAME_PAYLOAD_BYTES_MAX);
	assert(job->bytes % BLOCK_BYTES == 0);
	if (bypass_decide(&c->bypass, now))
		return false;
	w = choose_window(c, job, now);
	w->kept_until.v = now.v + WINDOW_IDLE_NS;
	job->window = (uint8_t)(w - c->windows);
	if (skips(w, job->bytes))
		return false;
	list_push_back(&c->waiting, &job->link);
	return true;
}

static bool start_batch(struct compressor *c)
{
	uint32_t index = (uint32_t)(c->started % COMPRESS_BATCHES), bytes = 0;
	struct compress_batch *b = &c->batches[index];

	if (list_empty(&c->waiting) || b->unreleased > 0)
		return false;
	LIST_FOR_EACH_SAFE(link, &c->waiting) {
		struct compress_job *job = container_of(link, struct compress_job, link);

		bytes += job->bytes;
		if (bytes > FRAME_PAYLOAD_BYTES_MAX)
			break;
		list_remove(link);
		list_push_back(&b->jobs, link);
		job->batch = b;
		b->unreleased++;
	}
	b->began = clock_now(c->env->clock);
	c->started++;
	completion_arm(&b->request.done, c->owner, c->first_bit << index);
	offload_submit(c->env->offload, &b->request);
	return true;
}

struct compress_job *compressor_take(struct compressor *c)
{
	struct compress_batch *b = &c->batches[c->finished % COMPRESS_BATCHES];
	struct compress_job *job;

	while (start_batch(c))
		;
	if (c->finished == c->started || completion_armed(&b->request.done))
		return NULL;
	job = container_of(list_pop_front(&b->jobs), struct compress_job, link);
	note_result(&c->windows[job->window], job);
	if (list_empty(&b->jobs)) {
		struct mono_ns now = clock_now(c->env->clock);

		c->bypass.busy_ns += now.v - max_u64(b->began.v, c->finished_at.v);
		c->finished_at = now;
		c->finished++;
	}
	return job;
}

void compressor_release(struct compressor *c, struct compress_job *job)
{
	c->bypass.data_bytes += job->bytes;
	c->bypass.link_bytes += job->packed.iov_len > 0 ? job->packed.iov_len : job->bytes;
	if (job->batch == NULL)
		return;
	assert(job->batch->unreleased > 0);
	job->batch->unreleased--;
}

/* --- the receiver --- */

struct expander *expander_open(void)
{
	struct expander *x = malloc(sizeof(*x) + FRAME_PAYLOAD_BYTES_MAX);

	if (x != NULL)
		*x = (struct expander){0};
	return x;
}

void expander_close(struct expander **x)
{
	for (uint32_t i = 0; *x != NULL && i < FRAME_WINDOWS; i++)
		pack_decoder_fini(&(*x)->decoders[i]);
	free(*x);
	*x = NULL;
}

uint8_t *expander_input(struct expander *x)
{
	return x->input;
}

int expander_run(struct expander *x, struct frame_header *h, void *ret_data)
{
	uint32_t window = h->flags % FRAME_WINDOWS, packed_bytes = h->payload_bytes;
	struct pack_decoder *d = &x->decoders[window];

	if ((h->flags & FRAME_FLAG_HISTORY) == 0)
		d->has_history = false;
	else if (!d->has_history || !uuid_equal(&x->groups[window], &h->group))
		return -ERR_CORRUPT;
	x->groups[window] = h->group;
	h->payload_bytes = frame_data_bytes(h);
	h->flags = 0;
	return pack_decode(d, x->input, packed_bytes, ret_data, h->payload_bytes);
}
