/* SPDX-License-Identifier: Apache-2.0 */
/* Compressed payloads from a peer.  Each is u16 flags, u16 length, u8 group, and that many bytes. */
#include <stdlib.h>
#include <string.h>

#include "engine/base/err.h"
#include "engine/repl/compress.h"
#include "proto/cursor.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static bool expand_next(struct expander *x, struct cursor *in)
{
	static const uint8_t head[FRAME_BASE_BYTES_MAX];
	struct frame_header h = {.kind = FRAME_BASE, .head_bytes = sizeof(head)};
	uint8_t header[FRAME_HEADER_BYTES], *out;
	int rc;

	h.flags = get_u16(in);
	h.payload_bytes = get_u16(in);
	h.group.b[0] = get_u8(in);
	get_bytes(in, expander_input(x), h.payload_bytes);
	frame_header_encode(header, &h, head);
	if (!cursor_ok(in) || h.flags == 0 || frame_header_decode(header, &h) < 0)
		return false;
	assert(frame_data_bytes(&h) <= FRAME_PAYLOAD_BYTES_MAX);
	out = malloc(frame_data_bytes(&h)); /* so that the sanitizer sees its end */
	assert(out != NULL);
	rc = expander_run(x, &h, out);
	assert(rc == 0 || rc == -ERR_CORRUPT);
	free(out);
	return true;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct expander *x = expander_open();
	struct cursor in;

	assert(x != NULL);
	cursor_init_read(&in, data, (uint32_t)size);
	while (expand_next(x, &in))
		;
	expander_close(&x);
	return 0;
}
