/* SPDX-License-Identifier: Apache-2.0 */
/* The parts of `twinshore mount`. */
#ifndef TS_PROTECT_MOUNT_H
#define TS_PROTECT_MOUNT_H

#include "tools/cmd/protect/command.h"

/* A read-only volume.  Reads are aligned to 4 KiB, except that they stop at its end. */
struct disk_source {
	int (*read)(void *arg, uint64_t offset, size_t bytes, void *ret, struct ts_error *error);
	void *arg;
	uint64_t bytes;
};

/* --- mount_snapshot.c --- */

/* A process has one such source.  It borrows the arguments, and uses `v` until it is closed. */
MUST_CHECK int snapshot_source_open(struct invocation *v, const char *export, const char *certs,
				    struct disk_source *ret, uint32_t *ret_block_bytes);
void snapshot_source_close(void);

/* --- mount_overlay.c --- */

struct overlay;

/* Mount a writable view of the source on the regular file `path`.  NULL on failure. */
struct overlay *overlay_open(const struct disk_source *source, const char *path,
			     struct ts_error *error);
/* Serve it until it is unmounted and closed or a signal arrives, and free it. */
void overlay_run(struct overlay *o);

/* --- mount_filesystem.c --- */

struct mount_request {
	int disk; /* an open, writable file */
	uint64_t bytes;
	uint32_t block_bytes;
	uint32_t partition; /* 0: all that have a filesystem */
	const char *directory;
};

/* Mount read-only.  Returns an array of {path, type, partition, label}, or NULL. */
json_t *mount_filesystems(const struct mount_request *r, struct ts_error *error);

#endif
