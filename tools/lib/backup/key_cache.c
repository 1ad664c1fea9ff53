/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Deriving keys with scrypt, once for all jobs of an agent.
 *
 * Each job is a forked process, so the results are kept in shared memory, which is left out of core
 * dumps and which a hook does not inherit.  An entry's tag covers its input and its result.  That
 * replaces a lock: an entry that is half written, or is of a key file that has changed, does not match.
 */
#include <openssl/evp.h>
#include <openssl/hmac.h>
#include <openssl/sha.h>
#include <sys/mman.h>

#include "tools/lib/backup/repo.h"

#define SCRYPT_COST 32768U
#define SCRYPT_BLOCK_SIZE 8U
#define SCRYPT_MEMORY_BYTES (64U << 20)
#define ENTRIES 64U

struct entry {
	uint8_t salt[KEY_SALT_BYTES], keys[2 * MASTER_KEY_BYTES];
	uint8_t tag[SHA256_DIGEST_LENGTH];
};

static struct key_cache {
	_Atomic uint32_t next;
	struct entry entries[ENTRIES];
} * cache;

void backup_share_keys(void)
{
	void *memory = mmap(NULL, sizeof(*cache), PROT_READ | PROT_WRITE,
			    MAP_SHARED | MAP_ANONYMOUS, -1, 0);

	if (memory != MAP_FAILED && madvise(memory, sizeof(*cache), MADV_DONTDUMP) == 0)
		cache = memory;
}

static bool make_tag(const struct entry *e, const char *text, size_t bytes, uint8_t *ret)
{
	return HMAC(EVP_sha256(), text, (int)bytes, (const uint8_t *)e, offsetof(struct entry, tag),
		    ret, NULL) != NULL;
}

bool key_derive(const char *text, size_t bytes, const uint8_t salt[KEY_SALT_BYTES],
		uint8_t ret[2 * MASTER_KEY_BYTES])
{
	uint8_t tag[SHA256_DIGEST_LENGTH];
	struct entry e = {0};
	bool found = false;

	for (uint32_t i = 0; cache != NULL && !found && i < ENTRIES; i++) {
		e = cache->entries[i];
		found = memcmp(e.salt, salt, sizeof(e.salt)) == 0 &&
			make_tag(&e, text, bytes, tag) &&
			CRYPTO_memcmp(tag, e.tag, sizeof(tag)) == 0;
	}
	if (!found) {
		memcpy(e.salt, salt, sizeof(e.salt));
		found = EVP_PBE_scrypt(text, bytes, salt, sizeof(e.salt), SCRYPT_COST,
				       SCRYPT_BLOCK_SIZE, 1, SCRYPT_MEMORY_BYTES, e.keys,
				       sizeof(e.keys)) == 1;
		if (found && cache != NULL && make_tag(&e, text, bytes, e.tag))
			cache->entries[cache->next++ % ENTRIES] = e;
	}
	memcpy(ret, e.keys, sizeof(e.keys));
	OPENSSL_cleanse(&e, sizeof(e));
	return found;
}
