/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The daily trim of mounted filesystems.
 *
 * Without it, deleted files stay in the stores and in every full backup.  A hash of its id gives each volume a time of day,
 * which spreads the load and needs no state.  A trim keeps the filesystem busy, so it goes in short steps, and ends as soon
 * as the volume is being unstaged.  What it has missed waits for the next day.
 */
#include <errno.h>
#include <fcntl.h>
#include <linux/fs.h>
#include <poll.h>
#include <sys/ioctl.h>
#include <time.h>
#include <unistd.h>

#include "engine/base/crc.h"
#include "tools/cmd/csi/node.h"
#include "tools/cmd/csi/system.h"

#define DAY_S 86400
#define TICK_S 10U
#define PAUSE_MS 20		  /* between two steps, for the application and for an unmount */
#define STEP_BYTES (128ULL << 20) /* ext4 remembers which such block groups are trimmed */
#define EXTENT_BYTES_MIN 65536U	  /* this bounds the requests of a step */
#define PROBE_BYTES 4096U	  /* one block */

/*
 * On older kernels, such as 6.1, xfs trims the whole of each free extent that touches the range.  Every step within a long
 * extent would trim all of it again, so we measure the one at the end of this step, and skip that much.  It began within this
 * step, because the previous one has skipped its own.  If files were deleted meanwhile, we can miss some space for a day.
 */
static int trim_and_advance(int fd, uint64_t *offset)
{
	struct fstrim_range step = {*offset, STEP_BYTES, EXTENT_BYTES_MIN},
			    probe = {*offset + STEP_BYTES - PROBE_BYTES, PROBE_BYTES,
				     EXTENT_BYTES_MIN};

	if (ioctl(fd, FITRIM, &step) < 0)
		return -1;
	*offset += step.len > STEP_BYTES && ioctl(fd, FITRIM, &probe) == 0 && probe.len > STEP_BYTES
			   ? probe.len
			   : STEP_BYTES;
	return 0;
}

/* GRPC_NOT_FOUND if the volume is not to be trimmed, or no further. */
static int trim_step(struct call *call, const char *volume, uint64_t *offset)
{
	struct attachment attachment;
	Staging__Volume *staged;
	int fd, rc = call_lock(call, NODE_UNMOUNT_LOCK, volume, 0);

	if (rc == 0)
		rc = staging_load(call, volume, &staged);
	if (rc != 0 || staged->no_trim || staged->read_only || staged->fs_type[0] == '\0')
		return rc == GRPC_INTERNAL ? rc : GRPC_NOT_FOUND;
	rc = node_check_staged(call, staged, 0, &attachment);
	if (rc != 0 || *offset >= attachment.export.bytes)
		return rc != 0 ? rc : GRPC_NOT_FOUND;
	/* Next to shared blocks a trim needs space, and would use up the reserve for those that an administrator runs. */
	if (attachment.is_low_on_space || attachment_waits_for_space(&attachment))
		return call_fail(call, GRPC_RESOURCE_EXHAUSTED, "its store is low on space");
	fd = open(staged->path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	if (fd < 0)
		return system_fail(call, "open", staged->path);
	if (trim_and_advance(fd, offset) < 0) /* the filesystem can end before its device */
		rc = errno == EINVAL && *offset > 0 ? GRPC_NOT_FOUND
						    : system_fail(call, "trim", staged->path);
	close(fd);
	return rc;
}

static void trim(const struct csi_config *config, const char *volume)
{
	struct call call = {.config = config};
	int rc = 0;

	for (uint64_t offset = 0; rc == 0;) {
		rc = trim_step(&call, volume, &offset);
		call_end(&call);
		poll(nullptr, 0, PAUSE_MS);
	}
	if (rc != GRPC_NOT_FOUND)
		csi_log("skipping today's trim of %s: %s", volume, call.error);
}

static int64_t day_of(const char *volume, int64_t time_s)
{
	return (time_s + (int64_t)(crc64(0, volume, strlen(volume)) % DAY_S)) / DAY_S;
}

static void *run(void *config)
{
	for (int64_t last_s = time(nullptr), now_s;; last_s = now_s) {
		struct call call = {.config = config};
		const char *directory = staging_attachments(&call);
		struct attachment a;

		sleep(TICK_S);
		now_s = time(nullptr);
		for (void *at = nullptr; attachment_next(directory, &at, &a);)
			if (day_of(a.volume, now_s) > day_of(a.volume, last_s))
				trim(config, a.volume);
		call_end(&call);
	}
	return nullptr;
}

bool trim_start(const struct csi_config *config)
{
	return thread_start(run, (void *)config);
}
