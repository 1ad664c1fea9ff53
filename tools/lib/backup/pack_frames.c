/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Seekable packs.
 *
 * A pack's blocks are compressed in independent zstd frames of 128 KiB.  A skippable frame before
 * them lists their sizes, so a reader that ignores it still decodes the whole pack in one call.
 *
 * GCM encrypts in counter mode, so any range of an object can be decrypted, but its tag covers only
 * the whole.  A partial read therefore authenticates the table by the keyed fingerprint in the
 * header, and each frame by its own GMAC tag.  If that fails, or if the pack has no directory, we
 * read the whole object, which also tries its earlier versions.
 */
#include "tools/lib/backup/pack_frames.h"

#include <openssl/evp.h>
#include <sys/param.h>

#include "engine/base/checksum.h"
#include "engine/base/placeholder.h"
#include "engine/base/size.h"
#include "proto/cursor.h"

#define COMPRESSION_LEVEL 1
#define DIRECTORY_MAGIC ZSTD_MAGIC_SKIPPABLE_START
#define DIRECTORY_BYTES(frames) (8 + FRAME_SALT_BYTES + (frames) * (4 + FRAME_TAG_BYTES))
#define HEAD_BYTES_USUAL 6144u /* enough for about 160 runs */
#define HEAD_BYTES_MAX \
	(OBJECT_HEADER_BYTES + 4 + 8 * PACK_RUNS + 4 * PACK_BLOCKS + DIRECTORY_BYTES(PACK_FRAMES))

static uint32_t frame_count(uint32_t blocks)
{
	return (uint32_t)u64_div_up(blocks, FRAME_BLOCKS);
}

static size_t frame_bytes(uint32_t blocks, uint32_t frame)
{
	return (size_t)MIN(FRAME_BLOCKS, blocks - frame * FRAME_BLOCKS) * BLOCK_BYTES;
}

static uint8_t *frame_data(const struct transfer *t, uint32_t frame)
{
	return t->pack->data + (size_t)frame * FRAME_BLOCKS * BLOCK_BYTES;
}

/* The key depends on the pack's name and table, and the nonce is the frame's number. */
static bool frame_tag(const struct transfer *t, const uint8_t *fingerprint, const uint8_t *salt,
		      uint32_t frame, const struct blob *compressed, uint8_t ret[FRAME_TAG_BYTES])
{
	uint8_t facts[FINGERPRINT_BYTES + FRAME_SALT_BYTES], key[FINGERPRINT_BYTES];
	const uint8_t nonce[12] = {(uint8_t)frame};
	EVP_CIPHER_CTX *c = EVP_CIPHER_CTX_new();
	bool ok;
	int n;

	memcpy(facts, fingerprint, FINGERPRINT_BYTES);
	memcpy(facts + FINGERPRINT_BYTES, salt, FRAME_SALT_BYTES);
	object_fingerprint(t->pipeline->repo, facts, sizeof(facts), key);
	ok = c != NULL && EVP_EncryptInit_ex(c, EVP_aes_128_gcm(), NULL, key, nonce) == 1 &&
	     EVP_EncryptUpdate(c, NULL, &n, compressed->data, (int)compressed->bytes) == 1 &&
	     EVP_EncryptFinal_ex(c, ret, &n) == 1 &&
	     EVP_CIPHER_CTX_ctrl(c, EVP_CTRL_GCM_GET_TAG, FRAME_TAG_BYTES, ret) == 1;
	EVP_CIPHER_CTX_free(c);
	OPENSSL_cleanse(key, sizeof(key));
	return ok;
}

int pack_frames_encode(struct transfer *t)
{
	uint32_t blocks = t->pack->block_count, frames = frame_count(blocks);
	uint8_t salt[FRAME_SALT_BYTES], tag[FRAME_TAG_BYTES];
	struct cursor directory;

	random_fill(salt, sizeof(salt));
	cursor_init(&directory, t->blob.data + t->blob.bytes, DIRECTORY_BYTES(frames));
	put_u32(&directory, DIRECTORY_MAGIC);
	put_u32(&directory, DIRECTORY_BYTES(frames) - 8);
	put_bytes(&directory, salt, sizeof(salt));
	t->blob.bytes += DIRECTORY_BYTES(frames);
	for (uint32_t i = 0; i < frames; i++) {
		struct blob frame = {.data = t->blob.data + t->blob.bytes};

		frame.bytes = ZSTD_compressCCtx(t->compressor, frame.data,
						t->blob.capacity - t->blob.bytes, frame_data(t, i),
						frame_bytes(blocks, i), COMPRESSION_LEVEL);
		if (ZSTD_isError(frame.bytes))
			return FAIL(&t->error, "io", "cannot compress object %s: %s", t->entry.key,
				    ZSTD_getErrorName(frame.bytes));
		if (!frame_tag(t, t->pack->fingerprint, salt, i, &frame, tag))
			return FAIL(&t->error, "io", "cannot encrypt object %s: GMAC failed",
				    t->entry.key);
		put_u32(&directory, (uint32_t)frame.bytes);
		put_bytes(&directory, tag, sizeof(tag));
		t->blob.bytes += frame.bytes;
	}
	return 0;
}

int pack_read_whole(struct transfer *t)
{
	struct backup_repo *repo = t->pipeline->repo;

	if (object_get(repo, t->bucket, t->entry.key, object_decrypt, &t->blob, &t->error) < 0)
		return -1;
	repo->transferred_bytes += t->blob.bytes;
	return block_pack_decode(t);
}

/* Download [begin, end) of the current version to the same place in t->blob, and decrypt it.
 * `header` is NULL if the range includes it.  Returns 1, 0 if the object is unusable, or -1. */
static int fetch(struct transfer *t, const uint8_t *header, size_t begin, size_t end)
{
	struct blob part = {.data = t->blob.data + begin, .capacity = end - begin};
	struct backup_repo *repo = t->pipeline->repo;

	if (t->bucket->get_range(t->bucket, t->entry.key, "", begin, &part, &t->error) < 0)
		return ts_error_is(&t->error, "not_found") || error_is_damage(&t->error) ? 0 : -1;
	repo->transferred_bytes += part.bytes;
	t->blob.bytes = begin + part.bytes;
	begin = MAX(begin, OBJECT_HEADER_BYTES);
	return t->blob.bytes > begin &&
	       object_decrypt_range(repo, header != NULL ? header : t->blob.data, begin,
				    t->blob.data + begin, t->blob.bytes - begin);
}

/* An upper bound of the head's size, from its unauthenticated number of runs. */
static size_t head_bytes(const struct transfer *t)
{
	struct cursor c;
	uint32_t runs;

	cursor_init_read(&c, t->blob.data + OBJECT_HEADER_BYTES,
			 t->blob.bytes - OBJECT_HEADER_BYTES);
	runs = get_u32(&c);
	return HEAD_BYTES_MAX - 8 * (PACK_RUNS - MIN(runs, PACK_RUNS));
}

static bool table_is_authentic(struct transfer *t, size_t table_bytes)
{
	size_t name_bytes = strlen(t->entry.key);
	uint8_t *facts = allocate(table_bytes + name_bytes), expected[FINGERPRINT_BYTES];

	memcpy(facts, t->blob.data + OBJECT_HEADER_BYTES, table_bytes);
	memcpy(facts + table_bytes, t->entry.key, name_bytes);
	object_fingerprint(t->pipeline->repo, facts, table_bytes + name_bytes, expected);
	free(facts);
	return CRYPTO_memcmp(expected, t->pack->fingerprint, sizeof(expected)) == 0;
}

/* The directory needs no tag of its own, because any change to it fails a frame's tag. */
static bool decode_directory(const struct blob *blob, size_t offset, struct pack_head *h)
{
	uint32_t frames = frame_count(h->block_count);
	struct cursor c;

	cursor_init_read(&c, blob->data + offset, blob->bytes - offset);
	if (get_u32(&c) != DIRECTORY_MAGIC || get_u32(&c) != DIRECTORY_BYTES(frames) - 8)
		return false;
	get_bytes(&c, h->salt, sizeof(h->salt));
	h->offsets[0] = (uint32_t)offset + DIRECTORY_BYTES(frames);
	for (uint32_t i = 0; i < frames; i++) {
		uint32_t bytes = get_u32(&c);

		if (bytes == 0 || bytes > OBJECT_BYTES_MAX - h->offsets[i])
			return false;
		h->offsets[i + 1] = h->offsets[i] + bytes;
		get_bytes(&c, h->tags[i], FRAME_TAG_BYTES);
	}
	return cursor_ok(&c);
}

struct pack_head *pack_read_head(struct transfer *t)
{
	int usable = fetch(t, NULL, 0, HEAD_BYTES_USUAL);
	const struct block_pack *p = t->pack;
	struct pack_head *h;
	size_t table_bytes = 0;

	if (usable > 0 && t->blob.bytes == HEAD_BYTES_USUAL && head_bytes(t) > HEAD_BYTES_USUAL)
		usable = fetch(t, NULL, HEAD_BYTES_USUAL, head_bytes(t));
	if (usable > 0) {
		table_bytes = block_pack_decode_table(t);
		usable = table_bytes > 0 && table_is_authentic(t, table_bytes);
	}
	if (usable < 0 || (usable == 0 && pack_read_whole(t) < 0))
		return NULL;
	h = allocate(sizeof(*h) + p->run_count * sizeof(p->runs[0]));
	h->run_count = p->run_count;
	h->block_count = p->block_count;
	memcpy(h->header, t->blob.data, sizeof(h->header));
	memcpy(h->runs, p->runs, p->run_count * sizeof(p->runs[0]));
	memcpy(h->crcs, p->crcs, p->block_count * sizeof(p->crcs[0]));
	h->seekable =
		usable > 0 && decode_directory(&t->blob, OBJECT_HEADER_BYTES + table_bytes, h);
	return h;
}

static bool decode_frame(struct transfer *t, const struct pack_head *h, uint32_t i)
{
	struct blob frame = {t->blob.data + h->offsets[i], h->offsets[i + 1] - h->offsets[i]};
	size_t bytes = frame_bytes(h->block_count, i);
	uint8_t tag[FRAME_TAG_BYTES];

	return h->offsets[i + 1] <= t->blob.bytes &&
	       frame_tag(t, h->header + OBJECT_FINGERPRINT_OFFSET, h->salt, i, &frame, tag) &&
	       CRYPTO_memcmp(tag, h->tags[i], sizeof(tag)) == 0 &&
	       ZSTD_decompressDCtx(t->decompressor, frame_data(t, i), bytes, frame.data,
				   frame.bytes) == bytes;
}

int pack_read_frames(struct transfer *t, const struct pack_head *h, uint32_t *begin, uint32_t *end)
{
	int usable = h->seekable ? fetch(t, h->header, h->offsets[*begin], h->offsets[*end]) : 0;
	enum checksum_kind kind = CHECKSUM_XXH3;

	for (uint32_t i = *begin; usable > 0 && i < *end; i++)
		usable = decode_frame(t, h, i);
	if (usable < 0 || (usable == 0 && pack_read_whole(t) < 0))
		return -1;
	if (usable == 0) {
		if (t->pack->block_count != h->block_count)
			return FAIL(&t->error, "stale", "object %s changed while it was being read",
				    t->entry.key);
		*begin = 0;
		*end = frame_count(h->block_count);
	}
	for (uint32_t i = *begin * FRAME_BLOCKS; i < MIN(*end * FRAME_BLOCKS, h->block_count); i++)
		if (!block_checksum_identify(t->pack->data + (size_t)i * BLOCK_BYTES, h->crcs[i],
					     &kind) &&
		    !block_is_placeholder(t->pack->data + (size_t)i * BLOCK_BYTES, h->crcs[i],
					  NULL))
			return FAIL(&t->error, "corrupt",
				    "block %u of object %s has a checksum mismatch", i,
				    t->entry.key);
	return 0;
}
