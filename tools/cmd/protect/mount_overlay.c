/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A throwaway copy-on-write overlay, as a FUSE filesystem whose root is one file.
 *
 * A snapshot of a mounted filesystem has a journal that must be replayed, and the kernel does that
 * only on a writable device.  Written blocks are appended to an unnamed temporary file and found
 * again through a tree, so the overlay is as large as the changes, at any volume size.
 */
#define FUSE_USE_VERSION 31

#include <errno.h>
#include <fcntl.h>
#include <fuse_lowlevel.h>
#include <limits.h>
#include <search.h>
#include <sys/param.h>
#include <syslog.h>
#include <unistd.h>

#include "engine/base/size.h"
#include "tools/cmd/protect/mount.h"

#define ATTRIBUTE_TIMEOUT_S 86400.0

struct overlay {
	struct disk_source source;
	struct fuse_session *session;
	int changes; /* the temporary file */
	void *tree;
	off_t changes_bytes;
};

struct change {
	uint64_t block;
	off_t offset; /* in the temporary file */
};

static int compare_changes(const void *a, const void *b)
{
	const struct change *x = a, *y = b;

	return (x->block > y->block) - (x->block < y->block);
}

static const struct change *change_of(const struct overlay *o, uint64_t block)
{
	struct change *const *node = tfind(&(struct change){block}, &o->tree, compare_changes);

	return node != NULL ? *node : NULL;
}

/* Returns 0 or an errno. */
static int read_blocks(const struct overlay *o, uint64_t first, size_t count, uint8_t *ret)
{
	for (size_t i = 0, run; i < count; i += run) {
		const struct change *c = change_of(o, first + i);
		uint64_t offset = (first + i) * BLOCK_BYTES;
		struct ts_error error;

		run = 1;
		if (c != NULL) {
			if (pread(o->changes, ret + i * BLOCK_BYTES, BLOCK_BYTES, c->offset) !=
			    BLOCK_BYTES)
				return EIO;
			continue;
		}
		while (i + run < count && change_of(o, first + i + run) == NULL)
			run++;
		if (o->source.read(o->source.arg, offset,
				   MIN(run * BLOCK_BYTES, o->source.bytes - offset),
				   ret + i * BLOCK_BYTES, &error) < 0) {
			syslog(LOG_DAEMON | LOG_ERR,
			       "cannot read a mounted volume at offset %llu: %s",
			       (unsigned long long)offset, error.message);
			return EIO;
		}
	}
	return 0;
}

static int write_block(struct overlay *o, uint64_t block, const uint8_t *data)
{
	const struct change *old = change_of(o, block);
	off_t offset = old != NULL ? old->offset : o->changes_bytes;
	ssize_t written = pwrite(o->changes, data, BLOCK_BYTES, offset);
	struct change *fresh;

	if (written != BLOCK_BYTES)
		return written < 0 ? errno : ENOSPC;
	if (old != NULL)
		return 0;
	fresh = allocate(sizeof(*fresh));
	*fresh = (struct change){block, offset};
	if (tsearch(fresh, &o->tree, compare_changes) == NULL) {
		free(fresh);
		return ENOMEM;
	}
	o->changes_bytes += BLOCK_BYTES;
	return 0;
}

static size_t clamp(const struct overlay *o, off_t offset, size_t bytes)
{
	return (uint64_t)offset < o->source.bytes ? MIN(bytes, o->source.bytes - (uint64_t)offset)
						  : 0;
}

static void on_read(fuse_req_t request, fuse_ino_t inode, size_t size, off_t offset,
		    struct fuse_file_info *file)
{
	const struct overlay *o = fuse_req_userdata(request);
	size_t bytes = clamp(o, offset, size), skip = (size_t)offset % BLOCK_BYTES;
	size_t count = bytes > 0 ? u64_div_up(skip + bytes, BLOCK_BYTES) : 0;
	uint8_t *data = allocate((count + 1) * BLOCK_BYTES);
	int failure = read_blocks(o, (uint64_t)offset / BLOCK_BYTES, count, data);

	if (failure != 0)
		fuse_reply_err(request, failure);
	else
		fuse_reply_buf(request, (const char *)data + skip, bytes);
	free(data);
}

static void on_write(fuse_req_t request, fuse_ino_t inode, const char *data, size_t size,
		     off_t offset, struct fuse_file_info *file)
{
	struct overlay *o = fuse_req_userdata(request);
	int failure = clamp(o, offset, size) == size ? 0 : ENOSPC;

	for (size_t done = 0, part; failure == 0 && done < size; done += part) {
		uint64_t at = (uint64_t)offset + done;
		uint8_t block[BLOCK_BYTES] = {0};

		part = MIN(size - done, BLOCK_BYTES - at % BLOCK_BYTES);
		if (part < BLOCK_BYTES)
			failure = read_blocks(o, at / BLOCK_BYTES, 1, block);
		memcpy(block + at % BLOCK_BYTES, data + done, part);
		if (failure == 0)
			failure = write_block(o, at / BLOCK_BYTES, block);
	}
	if (failure != 0)
		fuse_reply_err(request, failure);
	else
		fuse_reply_write(request, size);
}

static void on_getattr(fuse_req_t request, fuse_ino_t inode, struct fuse_file_info *file)
{
	const struct overlay *o = fuse_req_userdata(request);
	const struct stat st = {.st_ino = inode,
				.st_mode = S_IFREG | 0600,
				.st_nlink = 1,
				.st_size = (off_t)o->source.bytes};

	fuse_reply_attr(request, &st, ATTRIBUTE_TIMEOUT_S);
}

struct overlay *overlay_open(const struct disk_source *source, const char *path,
			     struct ts_error *error)
{
	static const struct fuse_lowlevel_ops ops = {
		.getattr = on_getattr, .read = on_read, .write = on_write};
	char *arguments[] = {(char *)"twinshore", (char *)"-osubtype=twinshore"};
	struct fuse_args args = FUSE_ARGS_INIT(2, arguments);
	const char *directory = getenv("TMPDIR");
	struct overlay *o = allocate(sizeof(*o));
	char name[PATH_MAX];

	FORMAT(name, "%s/twinshore-overlay-XXXXXX",
	       directory != NULL && directory[0] != '\0' ? directory : "/var/tmp");
	o->source = *source;
	o->changes = mkostemp(name, O_CLOEXEC);
	if (o->changes < 0) {
		error_set_errno(error, "create", name);
		free(o);
		return NULL;
	}
	unlink(name);
	o->session = fuse_session_new(&args, &ops, sizeof(ops), o);
	fuse_opt_free_args(&args);
	if (o->session != NULL && fuse_session_mount(o->session, path) == 0)
		return o;
	error_set(error, "unsupported", "Run 'modprobe fuse', or use 'twinshore backup serve'.",
		  "FUSE is not available");
	if (o->session != NULL)
		fuse_session_destroy(o->session);
	close(o->changes);
	free(o);
	return NULL;
}

void overlay_run(struct overlay *o)
{
	if (fuse_set_signal_handlers(o->session) == 0) {
		fuse_session_loop(o->session);
		fuse_remove_signal_handlers(o->session);
	}
	fuse_session_unmount(o->session);
	fuse_session_destroy(o->session);
	tdestroy(o->tree, free);
	close(o->changes);
	free(o);
}
