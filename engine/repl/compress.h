/* SPDX-License-Identifier: Apache-2.0 */
/* Compression of the payloads of one connection; see compress.c. */
#ifndef TS_REPL_COMPRESS_H
#define TS_REPL_COMPRESS_H

#include <sys/uio.h>

#include "engine/base/op.h"
#include "engine/port/env.h"
#include "proto/repl.h"

struct compressor;
struct compress_batch;
struct expander;

/* One payload.  It and its data are borrowed from compressor_submit until compressor_release. */
struct compress_job {
	struct uuid group;
	const struct iovec *iov;
	uint32_t iov_count, bytes;
	/* The result, once compressor_take has returned the job: */
	struct iovec packed; /* empty: send the payload as it is */
	uint16_t flags;	     /* for the frame's header */
	/* fields below are private */
	uint8_t window;
	bool takes_window; /* from another group */
	struct list_link link;
	struct compress_batch *batch;
};

#define COMPRESS_BATCHES 3u

/* `owner` waits for the helper thread on COMPRESS_BATCHES bits from `first_bit`.  NULL: no memory. */
struct compressor *compressor_open(struct env *env, struct op *owner, uint32_t first_bit);
void compressor_close(struct compressor **c); /* none of those bits may be waiting */
/* False if the payload is to be sent as it is.  Release the job in either case. */
bool compressor_submit(struct compressor *c, struct compress_job *job);
/* Starts what has been submitted, and returns the oldest job if it is finished. */
struct compress_job *compressor_take(struct compressor *c);
void compressor_release(struct compressor *c, struct compress_job *job); /* it has been sent */

struct expander *expander_open(void); /* NULL: no memory */
void expander_close(struct expander **x);
uint8_t *expander_input(struct expander *x); /* where a compressed payload is received */
/* Writes frame_data_bytes(h) and makes *h that of a plain frame.  -ERR_CORRUPT, -ERR_NOMEM. */
MUST_CHECK int expander_run(struct expander *x, struct frame_header *h, void *ret_data);

#endif
