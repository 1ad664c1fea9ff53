/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Restoring a volume to an image file.
 *
 * The data goes to FILE.restoring, which is renamed at the end.  Until then a trailer behind the
 * image names its source and the last checkpoint, so the restore resumes even after a power failure.
 */
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "engine/os/posix/file.h"
#include "tools/cmd/protect/restore.h"

/* It is smaller than a sector and aligned to one, so it is written atomically. */
struct trailer {
	char snapshot[UUID_TEXT_BYTES], volume[UUID_TEXT_BYTES];
	char progress[BACKUP_PROGRESS_BYTES];
};

struct image {
	char path[PATH_MAX];
	int fd;
	uint64_t bytes;
	struct trailer trailer;
};

static int image_write(void *arg, uint64_t offset, const void *data, size_t bytes,
		       struct ts_error *error)
{
	const struct image *m = arg;

	for (size_t done = 0; done < bytes;) {
		ssize_t n = pwrite(m->fd, (const char *)data + done, bytes - done,
				   (off_t)(offset + done));

		if (n < 0)
			return FAIL_ERRNO(error, "write", m->path);
		done += (size_t)n;
	}
	return 0;
}

/* The next checkpoint then finds little left to write. */
static int image_start_writeback(void *arg, struct ts_error *error)
{
	sync_file_range(((const struct image *)arg)->fd, 0, 0, SYNC_FILE_RANGE_WRITE);
	return 0;
}

static int image_checkpoint(void *arg, const char *progress, struct ts_error *error)
{
	struct image *m = arg;

	if (fdatasync(m->fd) < 0)
		return FAIL_ERRNO(error, "write", m->path);
	COPY(m->trailer.progress, progress);
	return image_write(m, m->bytes, &m->trailer, sizeof(m->trailer), error);
}

/* On exFAT and many shares, all files have the owner that the mount options name. */
static bool is_own_file(const char *path, uid_t owner)
{
	char sibling[PATH_MAX + 8];
	struct stat st;
	bool same;
	int fd;

	if (owner == geteuid())
		return true;
	FORMAT(sibling, "%s-XXXXXX", path);
	fd = mkostemp(sibling, O_CLOEXEC);
	if (fd < 0)
		return false;
	same = fstat(fd, &st) == 0 && st.st_uid == owner;
	close(fd);
	unlink(sibling);
	return same;
}

/* Take the progress of an earlier restore of this source, or else empty the file. */
static int image_prepare(struct image *m, struct ts_error *error)
{
	struct trailer found;
	struct stat st;

	if (flock(m->fd, LOCK_EX | LOCK_NB) < 0 && errno == EWOULDBLOCK)
		return FAIL(error, "busy", "another restore is writing to %s", m->path);
	if (fstat(m->fd, &st) < 0)
		return FAIL_ERRNO(error, "access", m->path);
	/* In a shared directory, another user could have prepared the file to read it later. */
	if (!S_ISREG(st.st_mode) || st.st_nlink > 1 ||
	    (st.st_size > 0 && !is_own_file(m->path, st.st_uid)))
		return FAIL_HINT(error, "exists", "Delete it, or choose another name.",
				 "%s is not an unfinished restore of this user", m->path);
	if ((uint64_t)st.st_size == m->bytes + sizeof(found) &&
	    pread(m->fd, &found, sizeof(found), (off_t)m->bytes) == sizeof(found) &&
	    memcmp(&found, &m->trailer, offsetof(struct trailer, progress)) == 0) {
		FORMAT(m->trailer.progress, "%.*s", BACKUP_PROGRESS_BYTES - 1, found.progress);
		return 0;
	}
	if (ftruncate(m->fd, 0) < 0)
		return FAIL_ERRNO(error, "write", m->path);
	return image_checkpoint(m, "", error);
}

static int image_publish(const struct image *m, const char *path, struct ts_error *error)
{
	if (fdatasync(m->fd) < 0 || ftruncate(m->fd, (off_t)m->bytes) < 0 || fsync(m->fd) < 0)
		return FAIL_ERRNO(error, "write", m->path);
	if (file_rename(m->path, path, true) < 0 || file_sync_folder_of(path) < 0)
		return FAIL_ERRNO(error, "create", path);
	return 0;
}

int restore_to_image(struct backup_reader *reader, const struct backup_volume *volume,
		     const char *path, struct ts_error *error)
{
	struct image m = {.bytes = volume->bytes};
	const struct backup_sink sink = {image_write, image_start_writeback, image_checkpoint, &m};
	char progress[BACKUP_PROGRESS_BYTES];
	struct stat st;
	int rc;

	if (lstat(path, &st) == 0)
		return FAIL_HINT(error, "exists", "Choose another name, or delete the file first.",
				 "%s already exists", path);
	FORMAT(m.path, "%s.restoring", path);
	COPY(m.trailer.snapshot, backup_reader_contents(reader)->point.id);
	uuid_format(&volume->uuid, m.trailer.volume);
	m.fd = open(m.path, O_RDWR | O_CREAT | O_NOFOLLOW | O_CLOEXEC, 0600);
	if (m.fd < 0)
		return FAIL_ERRNO(error, "create", m.path);
	rc = image_prepare(&m, error);
	COPY(progress, m.trailer.progress);
	if (rc == 0) {
		rc = backup_reader_copy(reader, volume, progress, &sink, error);
		if (rc < 0 && error->hint[0] == '\0')
			FORMAT(error->hint, "Repeat the command to resume, or delete %s.", m.path);
	}
	if (rc == 0)
		rc = image_publish(&m, path, error);
	close(m.fd);
	return rc;
}
