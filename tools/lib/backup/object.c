/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Encrypted objects.
 *
 * Each object is encrypted with AES-256-GCM under its own key, derived from a random salt in its
 * header.  Its name is authenticated too, so objects cannot be exchanged.
 *
 * Object Lock protects versions, not names: anyone with write access can hide a locked object behind
 * a delete marker or a newer version.  A read therefore falls back to the earlier versions.
 */
#include <endian.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>

#include "engine/base/assert.h"
#include "tools/lib/backup/repo.h"
#include "tools/lib/common/envelope.h"

#define SALT_OFFSET 4u
#define SALT_BYTES 32u
#define TAG_OFFSET 52

#define KEY_NUMBER_OFFSET 3u
#define AES_BLOCK_BYTES 16u

static const uint8_t magic[KEY_NUMBER_OFFSET] = {'T', 'S', 'B'};

void object_fingerprint(const struct backup_repo *repo, const void *data, size_t bytes,
			uint8_t ret[FINGERPRINT_BYTES])
{
	uint8_t digest[EVP_MAX_MD_SIZE];

	if (HMAC(EVP_sha256(), repo->keys[0], MASTER_KEY_BYTES, data, bytes, digest, NULL) == NULL)
		UNREACHABLE("HMAC-SHA-256, which scrypt has already used");
	memcpy(ret, digest, FINGERPRINT_BYTES);
}

static bool derive_object_key(const struct backup_repo *repo, const uint8_t *header,
			      uint8_t ret[EVP_MAX_MD_SIZE])
{
	uint32_t number = (uint32_t)header[KEY_NUMBER_OFFSET] - '0';

	return number >= 1 && number <= repo->key_count &&
	       HMAC(EVP_sha256(), repo->keys[number], MASTER_KEY_BYTES, header + SALT_OFFSET,
		    SALT_BYTES, ret, NULL) != NULL;
}

static bool run_cipher(const struct backup_repo *repo, const char *name, struct blob *blob,
		       bool encrypt)
{
	uint8_t key[EVP_MAX_MD_SIZE];
	bool ok = derive_object_key(repo, blob->data, key) &&
		  envelope_cipher((struct envelope){key, blob->data, TAG_OFFSET, name,
						    blob->data + OBJECT_HEADER_BYTES,
						    blob->bytes - OBJECT_HEADER_BYTES,
						    blob->data + TAG_OFFSET},
				  encrypt);

	OPENSSL_cleanse(key, sizeof(key));
	return ok;
}

/* With a nonce of 12 bytes, GCM's counter for the first block of the ciphertext is 2. */
bool object_decrypt_range(const struct backup_repo *repo, const uint8_t *header, size_t offset,
			  uint8_t *data, size_t bytes)
{
	size_t position = offset - OBJECT_HEADER_BYTES;
	const uint32_t counter[4] = {[3] = htobe32((uint32_t)(2 + position / AES_BLOCK_BYTES))};
	uint8_t key[EVP_MAX_MD_SIZE], skipped[AES_BLOCK_BYTES] = {0};
	EVP_CIPHER_CTX *c = EVP_CIPHER_CTX_new();
	int n;
	bool ok = c != NULL && derive_object_key(repo, header, key) &&
		  EVP_DecryptInit_ex(c, EVP_aes_256_ctr(), NULL, key, (const uint8_t *)counter) ==
			  1 &&
		  EVP_DecryptUpdate(c, skipped, &n, skipped, (int)(position % AES_BLOCK_BYTES)) ==
			  1 &&
		  EVP_DecryptUpdate(c, data, &n, data, (int)bytes) == 1;

	EVP_CIPHER_CTX_free(c);
	OPENSSL_cleanse(key, sizeof(key));
	return ok;
}

int object_encrypt(struct backup_repo *repo, const char *key, struct blob *blob,
		   struct ts_error *error)
{
	memcpy(blob->data, magic, sizeof(magic));
	blob->data[KEY_NUMBER_OFFSET] = (uint8_t)('0' + repo->key_count);
	random_fill(blob->data + SALT_OFFSET, SALT_BYTES);
	if (!run_cipher(repo, key, blob, true))
		return FAIL(error, "io", "cannot encrypt object %s: AES-256-GCM failed", key);
	return 0;
}

int object_put(struct backup_repo *repo, struct bucket *b, const char *key, struct blob *blob,
	       struct ts_error *error)
{
	if (object_encrypt(repo, key, blob, error) < 0)
		return -1;
	repo->transferred_bytes += blob->bytes;
	return b->put(b, key, blob, false, error);
}

int object_put_document(struct backup_repo *repo, const char *key, json_t *document,
			int64_t lock_until_s, struct ts_error *error)
{
	size_t bytes = json_dumpb(document, NULL, 0, JSON_COMPACT);
	struct blob blob = {.bytes = OBJECT_HEADER_BYTES + bytes, .locked_until_s = lock_until_s};
	int rc;

	blob.data = allocate(blob.bytes);
	if (bytes == 0 || blob.bytes > OBJECT_BYTES_MAX ||
	    json_dumpb(document, (char *)blob.data + OBJECT_HEADER_BYTES, bytes, JSON_COMPACT) !=
		    bytes)
		rc = FAIL(error, "too_big", "cannot encode object %s: it is too large", key);
	else
		rc = object_put(repo, repo->bucket, key, &blob, error);
	json_decref(document);
	free(blob.data);
	return rc;
}

int object_decrypt(struct backup_repo *repo, const char *key, struct blob *blob,
		   struct ts_error *error)
{
	if (blob->bytes >= OBJECT_HEADER_BYTES && memcmp(blob->data, magic, sizeof(magic)) == 0 &&
	    blob->data[KEY_NUMBER_OFFSET] > '0' + repo->key_count)
		return FAIL(error, "wrong_key",
			    "object %s in %s was altered, or written after a change of the key",
			    key, repo->target.location);
	if (blob->bytes < OBJECT_HEADER_BYTES || !run_cipher(repo, key, blob, false))
		return FAIL(error, "corrupt", "object %s in %s was altered: authentication failed",
			    key, repo->target.location);
	return 0;
}

bool error_is_damage(const struct ts_error *error)
{
	return ts_error_is(error, "missing") || ts_error_is(error, "corrupt") ||
	       ts_error_is(error, "wrong_key") || ts_error_is(error, "version");
}

struct search {
	struct backup_repo *repo;
	struct bucket *bucket;
	const char *key;
	object_decoder *decode;
	struct blob *blob;
	struct ts_error damage; /* of the last version tried */
};

/* 1: this version is intact; 0: try another; -1: the storage failed. */
static int try_version(struct search *s, const char *version, struct ts_error *error)
{
	if (s->bucket->get(s->bucket, s->key, version, false, s->blob, error) == 0 &&
	    s->decode(s->repo, s->key, s->blob, error) == 0)
		return 1;
	if (ts_error_is(error, "not_found"))
		error_set(error, "missing", "", "object %s is missing from %s", s->key,
			  s->repo->target.location);
	s->damage = *error;
	return error_is_damage(error) ? 0 : -1;
}

static int try_entry(void *arg, const struct bucket_entry *entry, struct ts_error *error)
{
	struct search *s = arg;

	if (entry->is_debris || entry->version[0] == '\0' || strcmp(entry->key, s->key) != 0)
		return 0;
	return try_version(s, entry->version, error);
}

int object_get(struct backup_repo *repo, struct bucket *b, const char *key, object_decoder *decode,
	       struct blob *ret, struct ts_error *error)
{
	struct search s = {.repo = repo, .bucket = b, .key = key, .decode = decode, .blob = ret};
	int found = try_version(&s, "", error);

	if (found == 0) {
		found = b->list(b, key, true, try_entry, &s, error);
		repo->recovered_objects += found > 0;
	}
	if (found == 0)
		*error = s.damage;
	return found > 0 ? 0 : -1;
}

json_t *object_get_advice(struct backup_repo *repo, const char *key, struct ts_error *error)
{
	struct blob b = {.data = allocate(OBJECT_BYTES_MAX), .capacity = OBJECT_BYTES_MAX};
	int rc = object_get(repo, repo->bucket, key, object_decrypt, &b, error);
	json_t *document = rc == 0 ? json_loadb((char *)b.data + OBJECT_HEADER_BYTES,
						b.bytes - OBJECT_HEADER_BYTES, 0, NULL)
				   : NULL;

	free(b.data);
	return document == NULL && (rc == 0 || error_is_damage(error)) ? json_object() : document;
}
