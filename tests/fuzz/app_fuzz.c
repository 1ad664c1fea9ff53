/* SPDX-License-Identifier: Apache-2.0 */
/* What twinshore-app reads from others: the exec stream, key files, slots and Kubernetes objects. */
#include "tools/cmd/app/archive.h"
#include "tools/cmd/app/mapping.h"
#include "tools/cmd/app/pod_exec.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes);

static void read_slot(const uint8_t *data, size_t bytes, const json_t *keys)
{
	json_t *capture = PACK("{}");
	struct slot_header header;
	uint8_t *payload = capture_encode(capture, keys, 1, &header);
	const json_t *decoded;

	for (size_t i = 0; i < MIN(bytes, header.payload_bytes); i++)
		payload[i] ^= data[i] & 1;
	decoded = capture_decode(&header, payload, keys);
	if (decoded != NULL && !json_equal(decoded, capture))
		abort();
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes)
{
	SCOPE;
	struct exec_stream streams[] = {{EXEC_HTTP_HEAD}, {EXEC_FRAME_HEAD}};
	json_t *keys = keys_parse(scoped(json_stringn_nocheck((const char *)data, bytes)), "keys");
	json_t *object = scoped(json_loadb((const char *)data, bytes, 0, NULL));
	struct mapping drill = {"copy", "clone", "driver", .drill = true};

	for (size_t i = 0; i < ARRAY_COUNT(streams); i++) {
		exec_stream_feed(&streams[i], data, bytes);
		(void)!exec_stream_result(&streams[i], true);
	}
	if (keys != NULL)
		read_slot(data, bytes, keys);
	mapping_apply(&drill, PACK("{s{sO}}", "objects", key_of(object), object_portable(object)));
	return 0;
}
