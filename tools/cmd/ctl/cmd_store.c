/* SPDX-License-Identifier: Apache-2.0 */
/*
 * tools/cmd/ctl/cmd_store.c
 * Purpose.     `store format`: a file or block device becomes an empty store, offline.
 * Invariants.  O1  Nothing is written over what is not blank without --force.
 *              O2  A new file is fully written before it is a store, and removed when that fails.
 * Failure.     Told; the lock of a running daemon is respected (uring/disk.h).
 */
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "engine/base/err.h"
#include "engine/base/size.h"
#include "engine/os/posix/file.h"
#include "engine/port/random.h"
#include "proto/store.h"
#include "tools/cmd/ctl/commands.h"
#include "tools/cmd/ctl/offline.h"
#include "tools/cmd/ctl/store_file.h"
#include "tools/lib/cli/ctl.h"
#include "tools/lib/cli/json.h"
#include "tools/lib/cli/progress.h"
#include "tools/lib/common/blank_disk.h"

#define ZERO_BYTES (1u << 20)
#define ZERO_IOVS 16u
#define REREAD_ATTEMPTS 50u
#define REREAD_PAUSE_US 100000

struct format {
	struct ctl *ctl;
	const char *path;
	uint64_t bytes;
	struct store_format_opts opts;
	bool force, is_new, is_device, sparse, has_other_data;
};

static int zero_range(struct offline *o, uint64_t begin, uint64_t end, bool show_progress)
{
	struct iovec iov[ZERO_IOVS];
	struct disk_req req;
	struct progress progress = {.label = "format", .enabled = show_progress};
	void *zeroes = NULL;
	int rc = 0;

	if (posix_memalign(&zeroes, 4096, ZERO_BYTES) != 0)
		return -ERR_NOMEM;
	memset(zeroes, 0, ZERO_BYTES);
	for (uint64_t at = begin; at < end && rc == 0; at += req.bytes) {
		uint64_t left = end - at;

		req.bytes = 0;
		for (req.iov_count = 0; req.iov_count < ZERO_IOVS && left > req.bytes;
		     req.iov_count++) {
			uint64_t n = left - req.bytes < ZERO_BYTES ? left - req.bytes : ZERO_BYTES;

			iov[req.iov_count] = (struct iovec){zeroes, (size_t)n};
			req.bytes += n;
		}
		req.kind = DISK_WRITE;
		req.flags = 0;
		req.off = at;
		req.iov = iov;
		offline_arm(o, &req.done);
		disk_submit(o->disk, &req);
		rc = offline_wait(o, &req.done);
		progress_update(&progress, at + req.bytes - begin, end - begin);
	}
	progress_end(&progress);
	free(zeroes);
	return rc;
}

/* A label that survived would let udev assemble or activate the disk as what it was before. */
static int zero_ends(struct offline *o)
{
	int rc = zero_range(o, 0, BLANK_END_BYTES, false);

	return rc < 0 ? rc : zero_range(o, o->disk->bytes - BLANK_END_BYTES, o->disk->bytes, false);
}

/* Returns STORE_PROBE_EMPTY, STORE_PROBE_OTHER or an error. */
static int probe_ends(struct offline *o)
{
	const uint64_t offs[] = {0, o->disk->bytes - BLANK_END_BYTES};
	uint8_t *data = aligned_alloc(BLOCK_BYTES, BLANK_END_BYTES);
	int rc = data != NULL ? STORE_PROBE_EMPTY : -ERR_NOMEM;
	struct disk_req req;

	for (uint32_t i = 0; i < ARRAY_COUNT(offs) && rc == STORE_PROBE_EMPTY; i++) {
		offline_arm(o, &req.done);
		disk_io(o->disk, &req, DISK_READ, 0, offs[i], data, BLANK_END_BYTES);
		rc = offline_wait(o, &req.done);
		if (rc == 0)
			rc = data[0] == 0 && memcmp(data, data + 1, BLANK_END_BYTES - 1) == 0
				     ? STORE_PROBE_EMPTY
				     : STORE_PROBE_OTHER;
	}
	free(data);
	return rc;
}

/* Otherwise the old partitions could still be mounted, and would overwrite the store.  udev may have them open. */
static void drop_partitions(const char *path)
{
	int fd = open(path, O_RDONLY | O_CLOEXEC), error = EBUSY;

	if (fd < 0)
		return;
	for (uint32_t i = 0; i < REREAD_ATTEMPTS && error == EBUSY; i++) {
		if (i > 0)
			usleep(REREAD_PAUSE_US);
		error = ioctl(fd, BLKRRPART) < 0 ? errno : 0;
	}
	close(fd);
	if (error != 0 && error != EINVAL) /* EINVAL: this device cannot have partitions */
		ctl_note(
			"the kernel may still list old partitions of %s: %s; run 'partx --delete %s'",
			path, strerror(error), path);
}

static int format_unopened(const struct format *f, const struct offline *o, int rc)
{
	const char *in_use =
		f->is_device
			? "Check with lsblk that this is the right disk. A mount, LVM, RAID, dm-crypt or a daemon holds it."
			: "Stop the daemon that is using the store.";

	return ctl_fail(f->ctl, CTL_FAILED, err_admin_code(rc),
			rc == -ERR_LOCKED      ? in_use
			: rc == -ERR_NOT_FOUND ? "Create the parent directory first."
					       : "",
			"%s", o->failure);
}

static int format_fail(const struct format *f, const char *what, int rc)
{
	return ctl_fail(f->ctl, CTL_FAILED, err_admin_code(rc),
			rc == -ERR_INVALID
				? "A store needs at least 64 MiB. Use a larger store or a "
				  "smaller --segment."
				: "",
			"%s %s: %s", what, f->path, err_text(rc));
}

/* O1 */
static int format_probe(struct format *f, struct offline *o)
{
	struct completion done;
	int rc;

	offline_arm(o, &done);
	store_probe(o->env, o->disk, &done);
	rc = offline_wait(o, &done);
	if (rc == STORE_PROBE_EMPTY && o->disk->bytes >= STORE_BYTES_MIN)
		rc = probe_ends(o);
	if (rc < 0)
		return format_fail(f, "cannot read", rc);
	f->has_other_data = rc == STORE_PROBE_OTHER;
	if ((rc == STORE_PROBE_EMPTY || f->force) && f->bytes != 0 && f->bytes != o->disk->bytes)
		return ctl_fail(f->ctl, CTL_FAILED, "exists",
				"Omit --size, or remove the file first.",
				"%s already exists with a different size", f->path);
	if (rc == STORE_PROBE_EMPTY || f->force)
		return 0;
	return ctl_fail(f->ctl, CTL_REFUSED, "refused",
			f->has_other_data
				? "Use --force to overwrite it. All data on it will be lost. A new "
				  "dm-crypt device needs that too, because it reads as random data."
				: "Use --force to overwrite it. All data on it will be lost.",
			"cannot format %s: it contains %s (%s)", f->path,
			rc == STORE_PROBE_STORE ? "a Twinshore store" : "other data",
			SIZE_SHORT(o->disk->bytes));
}

static int format_disk(struct format *f, struct offline *o)
{
	struct completion done;
	uint8_t random[16];
	int rc = f->is_new ? 0 : format_probe(f, o);

	if (rc != 0)
		return rc;
	rc = store_file_restrict(f->path);
	if (rc < 0)
		return format_fail(f, "cannot restrict the access to", rc);
	rc = f->is_new || f->sparse ? 0 : store_file_reserve(f->path);
	if ((f->is_new && !f->sparse) || rc > 0)
		rc = zero_range(o, 0, o->disk->bytes, f->ctl->progress); /* O2 */
	else if (rc == 0 && f->has_other_data && o->disk->bytes >= STORE_BYTES_MIN)
		rc = zero_ends(o);
	if (rc < 0)
		return format_fail(f, "cannot write", rc);
	o->env->random->fill(o->env->random, random, sizeof(random));
	uuid_from_random(&f->opts.uuid, random);
	offline_arm(o, &done);
	store_format(o->env, o->disk, &f->opts, &done);
	rc = offline_wait(o, &done);
	return rc < 0 ? format_fail(f, "cannot format", rc) : 0;
}

static int format_done(const struct format *f, uint64_t bytes)
{
	const char *hazard = file_store_hazard(f->path);
	struct json j;

	if (hazard != NULL)
		ctl_note("%s %s", f->path, hazard);
	if (!f->ctl->json) {
		printf("formatted %s: %s, UUID %s\n", f->path, SIZE_SHORT(bytes),
		       UUID_TEXT(&f->opts.uuid));
		return CTL_DONE;
	}
	json_document(&j, stdout);
	json_object(&j, "store");
	json_text(&j, "path", f->path);
	json_number(&j, "size", bytes);
	json_text(&j, "uuid", UUID_TEXT(&f->opts.uuid));
	json_end(&j);
	return CTL_DONE;
}

/* What is at the path decides whether --size is needed; 0 or an exit code. */
static int format_look(struct format *f, const char *size)
{
	struct stat st;
	int rc = size != NULL ? ctl_size(f->ctl, size, &f->bytes) : 0;

	if (rc != 0)
		return rc;
	f->is_new = stat(f->path, &st) != 0 || (S_ISREG(st.st_mode) && st.st_size == 0);
	f->is_device = !f->is_new && S_ISBLK(st.st_mode);
	if (f->is_new && size == NULL)
		return ctl_usage(f->ctl, "%s does not exist; pass --size to create it as a file",
				 f->path);
	if (size != NULL && f->bytes < 64u << 20)
		return ctl_invalid(f->ctl, "size", size, 0, "a store needs at least 64 MiB");
	return size != NULL ? ctl_round_size(f->ctl, size, BLOCK_BYTES, &f->bytes) : 0;
}

int cmd_store_format(struct ctl *ctl, int argc, char **argv)
{
	struct format f = {.ctl = ctl, .opts = {.journal_percent = 25}};
	const char *size = NULL, *segment = NULL;
	const struct opt opts[] = {{"--size", &size, NULL},
				   {"--segment", &segment, NULL},
				   {"--force", NULL, &f.force},
				   {"--sparse", NULL, &f.sparse},
				   {NULL, NULL, NULL}};
	struct uring_disk_options disk = {0};
	struct offline o;
	uint64_t bytes;
	int rc = ctl_parse(ctl, argc, argv, opts, 1, 1, &f.path);

	if (rc != 0)
		return rc;
	if (segment != NULL && (rc = ctl_size(ctl, segment, &f.opts.segment_bytes)) != 0)
		return rc;
	if (segment != NULL &&
	    (f.opts.segment_bytes < 2u << 20 || f.opts.segment_bytes > 16u << 20 ||
	     (f.opts.segment_bytes & (f.opts.segment_bytes - 1)) != 0))
		return ctl_usage(ctl,
				 "invalid --segment '%s': expected a power of two from 2MiB "
				 "to 16 MiB",
				 segment);
	rc = format_look(&f, size);
	if (rc != 0)
		return rc;
	rc = store_file_check_place(ctl, f.path);
	if (rc != 0)
		return rc;
	disk.create = f.is_new;
	disk.allocate = f.is_new && !f.sparse;
	disk.bytes = f.bytes;
	rc = offline_open(&o, f.path, &disk);
	if (rc < 0)
		return format_unopened(&f, &o, rc);
	bytes = o.disk->bytes;
	rc = format_disk(&f, &o);
	offline_close(&o);
	if (rc == 0 && f.is_device && f.has_other_data)
		drop_partitions(f.path);
	if (rc != 0 && f.is_new)
		(void)unlink(f.path);
	return rc != 0 ? rc : format_done(&f, bytes);
}
