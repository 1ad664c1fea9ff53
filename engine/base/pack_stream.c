/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Compression with a window across pieces.
 *
 * The pieces form one zstd frame that never ends and is flushed after each, so a piece can be expanded
 * as soon as it has arrived.  A database writes the same log page again and again, and only the window
 * can find that.  The decoder refuses a larger window and the library's legacy formats, so no input can
 * make it allocate more.
 */
#include "engine/base/pack_stream.h"

#include <string.h>
#include <zstd.h>
#include <zstd_errors.h>

#include "engine/base/err.h"

#define LEVEL 1
#define WINDOW_LOG 19

static bool encoder_restart(struct pack_encoder *e)
{
	if (e->context == NULL)
		e->context = ZSTD_createCCtx();
	return e->context != NULL &&
	       !ZSTD_isError(ZSTD_CCtx_reset(e->context, ZSTD_reset_session_only)) &&
	       !ZSTD_isError(ZSTD_CCtx_setParameter(e->context, ZSTD_c_compressionLevel, LEVEL)) &&
	       !ZSTD_isError(ZSTD_CCtx_setParameter(e->context, ZSTD_c_windowLog, WINDOW_LOG));
}

uint32_t pack_encode(struct pack_encoder *e, const struct iovec *iov, uint32_t iov_count,
		     void *ret_packed, uint32_t capacity)
{
	ZSTD_outBuffer out = {ret_packed, capacity, 0};

	if (!e->has_history && !encoder_restart(e))
		return 0;
	e->has_history = false;
	for (uint32_t i = 0; i < iov_count; i++) {
		ZSTD_inBuffer in = {iov[i].iov_base, iov[i].iov_len, 0};

		if (ZSTD_isError(ZSTD_compressStream(e->context, &out, &in)) || in.pos < in.size)
			return 0;
	}
	if (ZSTD_flushStream(e->context, &out) != 0)
		return 0;
	e->has_history = true;
	return (uint32_t)out.pos;
}

void pack_encoder_fini(struct pack_encoder *e)
{
	ZSTD_freeCCtx(e->context);
	*e = (struct pack_encoder){0};
}

static int decoder_restart(struct pack_decoder *d, const ZSTD_inBuffer *in)
{
	static const uint8_t magic[4] = {0x28, 0xb5, 0x2f, 0xfd}; /* RFC 8878, 3.1.1 */

	if (in->size < sizeof(magic) || memcmp(in->src, magic, sizeof(magic)) != 0)
		return -ERR_CORRUPT;
	if (d->context == NULL)
		d->context = ZSTD_createDCtx();
	if (d->context == NULL ||
	    ZSTD_isError(ZSTD_DCtx_reset(d->context, ZSTD_reset_session_only)) ||
	    ZSTD_isError(ZSTD_DCtx_setParameter(d->context, ZSTD_d_windowLogMax, WINDOW_LOG)))
		return -ERR_NOMEM;
	return 0;
}

static int decode_into(struct pack_decoder *d, ZSTD_inBuffer *in, ZSTD_outBuffer *out)
{
	size_t result = ZSTD_decompressStream(d->context, out, in);

	if (ZSTD_getErrorCode(result) == ZSTD_error_memory_allocation)
		return -ERR_NOMEM;
	/* After the end of a frame, the next one could be in any format. */
	return result == 0 || ZSTD_isError(result) ? -ERR_CORRUPT : 0;
}

int pack_decode(struct pack_decoder *d, const void *packed, uint32_t packed_bytes, void *ret_data,
		uint32_t bytes)
{
	uint8_t byte;
	ZSTD_inBuffer in = {packed, packed_bytes, 0};
	ZSTD_outBuffer out = {ret_data, bytes, 0}, excess = {&byte, 1, 0};
	int rc = d->has_history ? 0 : decoder_restart(d, &in);

	if (rc == 0)
		rc = decode_into(d, &in, &out);
	if (rc == 0)
		rc = decode_into(d, &in, &excess);
	if (rc == 0 && (in.pos < in.size || out.pos < out.size || excess.pos > 0))
		rc = -ERR_CORRUPT;
	d->has_history = rc == 0;
	return rc;
}

void pack_decoder_fini(struct pack_decoder *d)
{
	ZSTD_freeDCtx(d->context);
	*d = (struct pack_decoder){0};
}
