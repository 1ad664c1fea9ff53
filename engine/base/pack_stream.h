/* SPDX-License-Identifier: Apache-2.0 */
/* zstd for a sequence of pieces, each of which may refer to earlier ones; see pack_stream.c. */
#ifndef TS_BASE_PACK_STREAM_H
#define TS_BASE_PACK_STREAM_H

#include <stdint.h>
#include <sys/uio.h>

#include "engine/base/attr.h"

/* Both are ready for use when zeroed, and allocate about 1 MiB with their first piece. */
struct pack_encoder {
	void *context;
	bool has_history; /* clear it to make the next piece independent of the earlier ones */
};

struct pack_decoder {
	void *context;
	bool has_history; /* must equal the encoder's before each piece */
};

/*
 * Returns the length of the compressed piece.  0 means that it needs more than `capacity` or that
 * memory is short; the history is then gone.
 */
MUST_CHECK uint32_t pack_encode(struct pack_encoder *e, const struct iovec *iov, uint32_t iov_count,
				void *ret_packed, uint32_t capacity);
void pack_encoder_fini(struct pack_encoder *e);

/*
 * Accepts any input, and succeeds only if all of it expands to exactly `bytes`.  After -ERR_CORRUPT or
 * -ERR_NOMEM, the history is gone.
 */
MUST_CHECK int pack_decode(struct pack_decoder *d, const void *packed, uint32_t packed_bytes,
			   void *ret_data, uint32_t bytes);
void pack_decoder_fini(struct pack_decoder *d);

#endif
