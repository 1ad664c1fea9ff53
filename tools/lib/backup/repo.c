/* SPDX-License-Identifier: Apache-2.0 */
/* Opening a repository, and its counters.  config.c manages its keys. */
#include "tools/lib/backup/repo.h"

#include <openssl/crypto.h>
#include <sys/stat.h>
#include <unistd.h>

#include "tools/lib/backup/catalog.h"

#define JOB_BYTES_S_MIN (512u << 10) /* slower transfers would run into timeouts */

int backup_open(const struct backup_target *target, bool initialize, struct backup_repo **ret,
		struct ts_error *error)
{
	struct backup_repo *repo = allocate(sizeof(*repo));
	struct stat st;
	char inside[PATH_BYTES + 2];
	int rc;

	repo->target = *target;
	FORMAT(inside, "%s/.", target->location); /* this triggers an automount */
	if (target->location[0] == '/' && stat(inside, &st) == 0) {
		repo->target.device = st.st_dev;
		repo->target.inode = st.st_ino;
	}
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
	/* A site may add a target with read-only credentials, only to restore from it. */
	if (rc == 0 && initialize && config_repair(repo, error) < 0 &&
	    (repo->is_new || ts_error_is(error, "wrong_key")))
		rc = -1;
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

int64_t backup_identity(const struct backup_repo *repo)
{
	uint8_t digest[FINGERPRINT_BYTES];
	int64_t identity;

	object_fingerprint(repo, "identity", strlen("identity"), digest);
	memcpy(&identity, digest, sizeof(identity));
	return identity;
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
