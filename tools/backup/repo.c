/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Opening a repository.
 *
 * The object "config" holds the salt from which scrypt derives the master keys, and a keyed check
 * value.  An unkeyed CRC tells a damaged config from a wrong key.
 */
#include "tools/backup/repo.h"

#include <ctype.h>
#include <openssl/evp.h>
#include <unistd.h>

#include "engine/base/crc.h"
#include "engine/base/err.h"
#include "engine/uring/file.h"
#include "tools/backup/catalog.h"

#define CONFIG_MAGIC "TSBC"
#define FORMAT_VERSION 1u
#define USER_KEY_BYTES_MIN 16
#define USER_KEY_BYTES_MAX 4096u
#define JOB_BYTES_S_MIN (512u << 10) /* slower transfers would run into timeouts */
#define SCRYPT_COST 32768u
#define SCRYPT_BLOCK_SIZE 8u
#define SCRYPT_MEMORY_BYTES (64u << 20)

struct repo_config {
	char magic[4];
	uint32_t version;
	uint8_t salt[32];
	uint8_t check[FINGERPRINT_BYTES];
	uint32_t crc;
};
_Static_assert(sizeof(struct repo_config) == 60, "the layout of proto/backup.md");

static int derive_keys(struct backup_repo *repo, const struct repo_config *config,
		       uint8_t ret_check[FINGERPRINT_BYTES], struct ts_error *error)
{
	const char *path = repo->target.key_file;
	char key[USER_KEY_BYTES_MAX];
	int bytes = file_read(path, key, sizeof(key)), derived;

	if (bytes < 0)
		return FAIL(error, "config", "cannot read the key file %s: %s", path,
			    bytes == -ERR_NOT_FOUND ? "no such file" : err_text(bytes));
	while (bytes > 0 && isspace((unsigned char)key[bytes - 1]))
		bytes--;
	if (bytes < USER_KEY_BYTES_MIN)
		return FAIL_HINT(error, "config", "Create a key with 'openssl rand -hex 32'.",
				 "cannot use the key in %s: it is shorter than %d bytes", path,
				 USER_KEY_BYTES_MIN);
	derived = EVP_PBE_scrypt(key, (size_t)bytes, config->salt, sizeof(config->salt),
				 SCRYPT_COST, SCRYPT_BLOCK_SIZE, 1, SCRYPT_MEMORY_BYTES,
				 (uint8_t *)repo->keys, sizeof(repo->keys));
	OPENSSL_cleanse(key, sizeof(key));
	if (derived != 1)
		return FAIL(error, "io", "cannot derive the encryption key: scrypt failed");
	object_fingerprint(repo, config, offsetof(struct repo_config, check), ret_check);
	return 0;
}

static int config_decode(struct backup_repo *repo, const char *key, struct blob *blob,
			 struct ts_error *error)
{
	const struct backup_target *t = &repo->target;
	uint8_t check[FINGERPRINT_BYTES];
	struct repo_config config;

	memcpy(&config, blob->data, sizeof(config));
	if (blob->bytes != sizeof(config) ||
	    memcmp(config.magic, CONFIG_MAGIC, sizeof(config.magic)) != 0 ||
	    config.crc != crc32c(&config, offsetof(struct repo_config, crc)))
		return FAIL(
			error, "corrupt",
			"cannot open %s: object config was altered, or belongs to another program",
			t->location);
	if (config.version != FORMAT_VERSION)
		return FAIL(error, "version",
			    "cannot open %s: its format %u requires a later version of Twinshore",
			    t->location, config.version);
	if (derive_keys(repo, &config, check, error) < 0)
		return -1;
	if (CRYPTO_memcmp(check, config.check, sizeof(check)) != 0)
		return FAIL_HINT(error, "wrong_key",
				 "Use the key with which the target was first added.",
				 "cannot open %s: wrong key in %s", t->location, t->key_file);
	repo->config_locked_until_s = blob->locked_until_s;
	return 0;
}

static int config_load(struct backup_repo *repo, struct ts_error *error)
{
	uint8_t data[OBJECT_PROBE_BYTES] = {0};
	struct blob blob = {.data = data, .capacity = sizeof(data)};

	return object_get(repo, repo->bucket, "config", config_decode, &blob, error);
}

static int config_create(struct backup_repo *repo, struct ts_error *error)
{
	struct repo_config config = {.version = FORMAT_VERSION};
	struct blob blob = {.data = (uint8_t *)&config,
			    .bytes = sizeof(config),
			    .locked_until_s = lock_deadline(repo)};
	int used = repo_has_objects(repo, "points/", error);

	if (used > 0)
		return FAIL(error, "missing",
			    "cannot open %s: it contains backups, but object config is missing",
			    repo->target.location);
	memcpy(config.magic, CONFIG_MAGIC, sizeof(config.magic));
	random_fill(config.salt, sizeof(config.salt));
	if (used < 0 || derive_keys(repo, &config, config.check, error) < 0)
		return -1;
	config.crc = crc32c(&config, offsetof(struct repo_config, crc));
	if (repo->bucket->put(repo->bucket, "config", &blob, true, error) < 0 &&
	    !ts_error_is(error, "exists"))
		return -1;
	repo->is_new = true;
	return config_load(repo, error); /* another site may have been first */
}

int backup_open(const struct backup_target *target, bool initialize, struct backup_repo **ret,
		struct ts_error *error)
{
	struct backup_repo *repo = allocate(sizeof(*repo));
	int rc;

	repo->target = *target;
	if (target->jobs == 0 || target->jobs > BACKUP_JOBS_MAX)
		repo->target.jobs = BACKUP_JOBS_DEFAULT;
	if (target->bandwidth_bytes_s != 0 &&
	    repo->target.jobs > 1 + target->bandwidth_bytes_s / JOB_BYTES_S_MIN)
		repo->target.jobs = (uint32_t)(1 + target->bandwidth_bytes_s / JOB_BYTES_S_MIN);
	repo->pacer.bytes_s = target->bandwidth_bytes_s;
	repo->bucket = bucket_open(&repo->target, &repo->pacer, error);
	rc = repo->bucket != NULL ? config_load(repo, error) : -1;
	if (rc < 0 && repo->bucket != NULL && initialize && ts_error_is(error, "missing"))
		rc = config_create(repo, error);
	if (rc < 0 && !initialize && target->location[0] == '/' && ts_error_is(error, "missing"))
		error_set(error, "missing", "Check that the filesystem is mounted.",
			  "cannot open the backup directory %s: %s", target->location,
			  access(target->location, F_OK) < 0 ? "it does not exist"
							     : "object config is missing");
	if (rc == 0 && initialize)
		rc = lock_config(repo, lock_deadline(repo), error);
	if (rc < 0)
		backup_close(repo);
	*ret = rc == 0 ? repo : NULL;
	return rc;
}

bool backup_is_new(const struct backup_repo *repo)
{
	return repo->is_new;
}

void backup_close(struct backup_repo *repo)
{
	if (repo == NULL)
		return;
	if (repo->bucket != NULL)
		repo->bucket->close(repo->bucket);
	OPENSSL_cleanse(repo->keys, sizeof(repo->keys));
	free(repo);
}

void backup_watch(struct backup_repo *repo,
		  void (*progress)(void *arg, uint64_t done, uint64_t total), void *arg)
{
	repo->progress = progress;
	repo->progress_arg = arg;
}

void repo_progress(const struct backup_repo *repo, uint64_t done, uint64_t total)
{
	if (repo->progress != NULL)
		repo->progress(repo->progress_arg, done, total);
}

void repo_take_counters(struct backup_repo *repo, struct backup_result *result)
{
	result->transferred_bytes = atomic_exchange(&repo->transferred_bytes, 0);
	result->recovered_objects = atomic_exchange(&repo->recovered_objects, 0);
}

static int stop_at_object(void *arg, const struct bucket_entry *entry, struct ts_error *error)
{
	return !entry->is_debris;
}

int repo_has_objects(struct backup_repo *repo, const char *prefix, struct ts_error *error)
{
	return repo->bucket->list(repo->bucket, prefix, true, stop_at_object, NULL, error);
}
