/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Compression and encryption of captures.
 *
 * The whole capture is encrypted, because passwords also turn up in ConfigMaps, annotations and
 * environment variables.  Each one has its own AES-256-GCM key, derived from the user's key and a
 * random salt.  The header identifies the user's key, which tells a wrong key from corruption.
 */
#include "tools/cmd/app/archive.h"

#include <ctype.h>
#include <openssl/hmac.h>
#include <zstd.h>

#include "engine/base/crc.h"
#include "tools/lib/common/envelope.h"

#define MAGIC "TSAP"
#define FORMAT_VERSION 1u
#define KEY_CHARS_MIN 32u
#define DERIVED_BYTES 32
#define PLAIN_BYTES_MAX (1u << 30)
#define KEY_HINT "Create a key with 'openssl rand -hex 32'."

static_assert(sizeof(struct slot_header) == 88, "the layout of proto/app.md");

json_t *keys_parse(const json_t *content, const char *name)
{
	const char *text = text_of(content), *bom = "\xef\xbb\xbf";
	char *rest = format("%s", text + (starts_with(text, bom) ? strlen(bom) : 0));
	json_t *keys = PACK("[]");

	if (strlen(text) != json_string_length(content))
		return fail_null("config", KEY_HINT,
				 "cannot use %s: it is binary or UTF-16, not ASCII text", name);
	for (char *line; (line = strsep(&rest, "\r\n")) != NULL;) {
		size_t bytes;

		line += strspn(line, " \t");
		for (bytes = strlen(line); bytes > 0 && isspace((uint8_t)line[bytes - 1]);)
			bytes--;
		if (bytes == 0 || line[0] == '#')
			continue;
		for (size_t i = 0; i < bytes; i++)
			if (!isprint((uint8_t)line[i]))
				return fail_null("config", KEY_HINT,
						 "cannot use %s: a key must be printable ASCII",
						 name);
		if (bytes < KEY_CHARS_MIN)
			return fail_null("config", KEY_HINT,
					 "cannot use %s: a key needs at least %u characters", name,
					 KEY_CHARS_MIN);
		json_array_append_new(keys, json_stringn(line, bytes));
	}
	return json_array_size(keys) > 0
		       ? keys
		       : fail_null("config", KEY_HINT, "cannot use %s: it contains no key", name);
}

static const uint8_t *derive(const json_t *key, const void *input, size_t bytes)
{
	return HMAC(EVP_sha256(), text_of(key), (int)json_string_length(key), input, bytes,
		    scope_allocate(DERIVED_BYTES), NULL);
}

static const uint8_t *derive_id(const json_t *key)
{
	return derive(key, MAGIC, strlen(MAGIC));
}

static const char *id_text(const uint8_t *id)
{
	char *text = scope_allocate(2 * KEY_ID_BYTES + 1);

	hex_format(id, KEY_ID_BYTES, text);
	return text;
}

const char *key_id(const json_t *key)
{
	return id_text(derive_id(key));
}

const json_t *key_with_id(const json_t *keys, const char *id)
{
	FOR_ITEMS(key, keys)
		if (equal(key_id(key), id))
			return key;
	return fail_null(
		"wrong_key",
		"Both clusters need the same Secret twinshore-app-key. You can also pass --key-file.",
		"cannot decrypt the captured objects: wrong key (they need key %s, not %s)", id,
		key_id(json_array_get(keys, 0)));
}

static bool run_cipher(const json_t *key, struct slot_header *h, uint8_t *data, bool encrypt)
{
	return envelope_cipher((struct envelope){derive(key, h->salt, sizeof(h->salt)), h,
						 offsetof(struct slot_header, tag), "", data,
						 h->payload_bytes, h->tag},
			       encrypt);
}

uint8_t *capture_encode(const json_t *capture, const json_t *keys, uint64_t sequence,
			struct slot_header *ret)
{
	const char *plain = serialize(capture);
	size_t plain_bytes = strlen(plain),
	       capacity = MIN(ZSTD_compressBound(plain_bytes), SLOT_BYTES - BLOCK_BYTES);
	uint8_t *payload = scope_allocate(capacity + BLOCK_BYTES);
	size_t bytes = ZSTD_compress(payload, capacity, plain, plain_bytes, ZSTD_CLEVEL_DEFAULT);

	if (ZSTD_isError(bytes) || plain_bytes > PLAIN_BYTES_MAX)
		return fail_null(
			"too_big", "Narrow the application with --selector or --exclude.",
			"cannot store the objects: they exceed 1 GiB, or 64 MiB after compression");
	memset(payload + bytes, 0, BLOCK_BYTES); /* the compressor may have left plain text here */
	*ret = (struct slot_header){MAGIC, FORMAT_VERSION, sequence, (uint32_t)plain_bytes,
				    (uint32_t)bytes};
	memcpy(ret->key_id, derive_id(json_array_get(keys, 0)), KEY_ID_BYTES);
	random_fill(ret->salt, sizeof(ret->salt));
	if (plain_bytes == 0 || !run_cipher(json_array_get(keys, 0), ret, payload, true))
		return fail_null("failed", "", "cannot encode the objects");
	ret->crc = crc32c(ret, offsetof(struct slot_header, crc));
	return payload;
}

bool slot_is_valid(const struct slot_header *h)
{
	return memcmp(h->magic, MAGIC, sizeof(h->magic)) == 0 &&
	       h->crc == crc32c(h, offsetof(struct slot_header, crc)) &&
	       h->payload_bytes <= SLOT_BYTES - BLOCK_BYTES && h->plain_bytes <= PLAIN_BYTES_MAX;
}

json_t *capture_decode(const struct slot_header *header, uint8_t *payload, const json_t *keys)
{
	struct slot_header h = *header;
	const json_t *key = key_with_id(keys, id_text(h.key_id));
	json_t *capture = NULL;

	if (h.version != FORMAT_VERSION)
		return fail_null(
			"version", "",
			"cannot read the captured objects: format %u requires a later version of Twinshore",
			h.version);
	if (key == NULL)
		return NULL;
	if (run_cipher(key, &h, payload, false)) {
		char *plain = allocate(h.plain_bytes);

		if (ZSTD_decompress(plain, h.plain_bytes, payload, h.payload_bytes) ==
		    h.plain_bytes)
			capture = scoped(json_loadb(plain, h.plain_bytes, JSON_ALLOW_NUL, NULL));
		free(plain);
	}
	if (capture == NULL)
		return fail_null("corrupt", "Use an earlier snapshot with 'twinshore app restore'.",
				 "cannot read the captured objects: they were altered");
	return capture;
}
