/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A directory as object storage.
 *
 * A key is a relative path.  An object is written to a temporary file, flushed and renamed, and listings
 * report those files as debris.  There are no versions and no locks.
 *
 * File servers and desktops add entries of their own, such as @eaDir, Thumbs.db, ._NAME and copies of
 * conflicting files.  Listings skip all names that we never write, so these are neither read nor deleted.
 *
 * A share can be unmounted at any time.  What is then at its path must neither pass for an empty
 * repository nor be written to, so operations check that it is still the directory that was opened.
 */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <limits.h>
#include <linux/magic.h>
#include <sys/stat.h>
#include <sys/vfs.h>
#include <unistd.h>

#include "engine/base/size.h"
#include "engine/os/posix/file.h"
#include "tools/lib/backup/bucket.h"

#define NAME_CHARACTERS "abcdefghijklmnopqrstuvwxyz0123456789_-"
#define TEMPORARY_PREFIX ".part-" /* of file_publish */
#define HEX_DIGITS "0123456789abcdef"

/* On these, a directory gets another inode number when the kernel has dropped it from its cache. */
static bool has_volatile_inodes(const char *path)
{
	static const uint32_t types[] = {FUSE_SUPER_MAGIC, CIFS_SUPER_MAGIC, SMB2_SUPER_MAGIC,
					 MSDOS_SUPER_MAGIC, EXFAT_SUPER_MAGIC};
	struct statfs fs;

	if (statfs(path, &fs) < 0)
		return false;
	for (size_t i = 0; i < ARRAY_COUNT(types); i++)
		if ((uint32_t)fs.f_type == types[i])
			return true;
	return false;
}

static int check_mounted(const struct bucket *b, struct ts_error *error)
{
	const struct backup_target *t = b->target;
	struct stat st;

	if (t->inode == 0 || (stat(t->location, &st) == 0 && st.st_dev == t->device &&
			      (st.st_ino == t->inode || has_volatile_inodes(t->location))))
		return 0;
	return FAIL_HINT(error, "io", "Check that the filesystem is mounted.",
			 "cannot use the backup directory %s: it was unmounted or replaced",
			 t->location);
}

static int read_part(struct bucket *b, const char *key, uint64_t offset, bool whole,
		     struct blob *ret, struct ts_error *error)
{
	char path[PATH_MAX];
	FILE *file;
	int rc = 0;

	FORMAT(path, "%s/%s", b->target->location, key);
	file = fopen(path, "re");
	if (file == NULL) {
		rc = FAIL_ERRNO(error, "read", path);
		return check_mounted(b, error) < 0 ? -1 : rc;
	}
	if (fseeko(file, (off_t)offset, SEEK_SET) < 0)
		rc = FAIL_ERRNO(error, "read", path);
	ret->bytes = rc == 0 ? fread(ret->data, 1, ret->capacity, file) : 0;
	ret->locked_until_s = 0;
	if (ferror(file))
		rc = FAIL_ERRNO(error, "read", path);
	else if (whole && !feof(file) && fgetc(file) != EOF)
		rc = FAIL(error, "corrupt", "object %s was altered: it is too large", key);
	fclose(file);
	bucket_pace(b, ret->bytes);
	return rc;
}

static int directory_get(struct bucket *b, const char *key, const char *version, bool beginning,
			 struct blob *ret, struct ts_error *error)
{
	return read_part(b, key, 0, !beginning, ret, error);
}

static int directory_get_range(struct bucket *b, const char *key, const char *version,
			       uint64_t offset, struct blob *ret, struct ts_error *error)
{
	return read_part(b, key, offset, false, ret, error);
}

static int directory_put(struct bucket *b, const char *key, const struct blob *blob, bool exclusive,
			 struct ts_error *error)
{
	char path[PATH_MAX];

	FORMAT(path, "%s/%s", b->target->location, key);
	bucket_pace(b, blob->bytes);
	if (check_mounted(b, error) < 0 ||
	    file_publish_to_group(path, blob->data, blob->bytes, exclusive, error) < 0)
		return -1;
	return check_mounted(b, error);
}

static bool consists_of(const char *name, const char *characters)
{
	return name[strspn(name, characters)] == '\0';
}

/* `depth` is 0 in the repository itself.  Keys are KIND/GROUP/NAME or data/GROUP/LAYER/NAME, or shorter. */
static bool is_own_directory(const char *prefix, const char *name, unsigned depth)
{
	if (depth == 2)
		return starts_with(prefix, "data/") && consists_of(name, HEX_DIGITS);
	return depth < 2 && (name_is_valid(name) || consists_of(name, NAME_CHARACTERS));
}

/* Within a group, every object is named after a number or an ID. */
static bool is_own_file(const char *name, unsigned depth)
{
	return starts_with(name, TEMPORARY_PREFIX) ||
	       (consists_of(name, NAME_CHARACTERS) &&
		(depth < 2 || strpbrk(name, "0123456789") != NULL ||
		 consists_of(name, HEX_DIGITS)));
}

static int directory_list(struct bucket *b, const char *prefix, bool versions, bucket_visit *visit,
			  void *arg, struct ts_error *error)
{
	const char *slash = strrchr(prefix, '/');
	int parent_bytes = slash != NULL ? (int)(slash + 1 - prefix) : 0, rc = 0;
	unsigned depth = 0;
	char path[PATH_MAX];
	DIR *directory;

	for (int i = 0; i < parent_bytes; i++)
		depth += prefix[i] == '/';
	FORMAT(path, "%s/%.*s", b->target->location, parent_bytes, prefix);
	directory = opendir(path);
	if (directory == NULL)
		return errno == ENOENT ? check_mounted(b, error) : FAIL_ERRNO(error, "list", path);
	while (rc == 0) {
		struct bucket_entry entry = {0};
		const struct dirent *d;
		struct stat st;

		bucket_pace(b, 0);
		errno = 0;
		d = readdir(directory);
		if (d == NULL) {
			rc = errno != 0 ? FAIL_ERRNO(error, "list", path) : 0;
			break;
		}
		if (!starts_with(d->d_name, prefix + parent_bytes) ||
		    parent_bytes + NAME_MAX + 2 > KEY_BYTES ||
		    !(is_own_file(d->d_name, depth) || is_own_directory(prefix, d->d_name, depth)))
			continue;
		if (fstatat(dirfd(directory), d->d_name, &st, AT_SYMLINK_NOFOLLOW) < 0) {
			rc = errno != ENOENT ? FAIL_ERRNO(error, "list", path) : 0;
			continue;
		}
		FORMAT(entry.key, "%.*s%s%s", parent_bytes, prefix, d->d_name,
		       S_ISDIR(st.st_mode) ? "/" : "");
		entry.bytes = (uint64_t)st.st_size;
		entry.modified_s = st.st_mtime;
		entry.is_debris = d->d_name[0] == '.';
		if (!S_ISDIR(st.st_mode) && is_own_file(d->d_name, depth))
			rc = visit(arg, &entry, error);
		else if (S_ISDIR(st.st_mode) && is_own_directory(prefix, d->d_name, depth))
			rc = directory_list(b, entry.key, versions, visit, arg, error);
	}
	closedir(directory);
	return rc == 0 ? check_mounted(b, error) : rc;
}

static int directory_remove(struct bucket *b, const char *key, const char *version,
			    struct ts_error *error)
{
	char path[PATH_MAX];

	FORMAT(path, "%s/%s", b->target->location, key);
	bucket_pace(b, 0);
	if (check_mounted(b, error) < 0)
		return -1;
	if (unlink(path) < 0)
		return errno == ENOENT ? 0 : FAIL_ERRNO(error, "delete", path);
	/* After a power cut, metadata must not reappear without the data that it describes. */
	if (!starts_with(key, "data/"))
		return file_sync_folder_of(path) < 0 ? FAIL_ERRNO(error, "delete", path) : 0;
	rmdir(dirname(path)); /* succeeds after the last object of a layer */
	return 0;
}

static void directory_close(struct bucket *b)
{
	free(b);
}

struct bucket *bucket_open_directory(const struct backup_target *target, struct ts_error *error)
{
	struct bucket *b;

	if (target->location[0] != '/') {
		error_set(error, "usage", "",
			  "invalid location '%s': expected s3://BUCKET[/PREFIX] or a directory",
			  target->location);
		return NULL;
	}
	if (target->lock_s != 0) {
		error_set(error, "usage", "",
			  "cannot lock objects in a directory: Object Lock requires S3");
		return NULL;
	}
	b = allocate(sizeof(*b));
	*b = (struct bucket){.get = directory_get,
			     .get_range = directory_get_range,
			     .put = directory_put,
			     .list = directory_list,
			     .remove = directory_remove,
			     .close = directory_close};
	return b;
}
