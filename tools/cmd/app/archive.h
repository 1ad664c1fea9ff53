/* SPDX-License-Identifier: Apache-2.0 */
/* A capture in its stored form.  proto/app.md specifies the format. */
#ifndef TS_APP_ARCHIVE_H
#define TS_APP_ARCHIVE_H

#include "tools/lib/kube/document.h"

#define SLOT_BYTES (64u << 20) /* a block for the header, then the payload */
#define KEY_ID_BYTES 8

struct slot_header {
	[[gnu::nonstring]] char magic[4];
	uint32_t version;
	uint64_t sequence;
	uint32_t plain_bytes, payload_bytes;
	uint8_t key_id[KEY_ID_BYTES];
	uint8_t salt[32];
	uint8_t tag[16];
	uint32_t reserved, crc;
};

/* The keys in a key file, as an array.  The first one encrypts, and all of them decrypt. */
json_t *keys_parse(const json_t *content, const char *name);
const char *key_id(const json_t *key);
const json_t *key_with_id(const json_t *keys, const char *id); /* fails with "wrong_key" */

/* Returns the payload, padded to whole blocks. */
uint8_t *capture_encode(const json_t *capture, const json_t *keys, uint64_t sequence,
			struct slot_header *ret);
bool slot_is_valid(const struct slot_header *header);
json_t *capture_decode(const struct slot_header *header, uint8_t *payload, const json_t *keys);

#endif
