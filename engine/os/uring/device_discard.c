/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Discards on a block device.
 *
 * Punching a hole in a device asks it to write zeroes, which LVM thin volumes and most SATA disks do not
 * support.  A real discard needs the BLKDISCARD ioctl, which blocks, so it runs on a helper thread.
 */
#include "engine/os/uring/device_discard.h"

#include <errno.h>
#include <linux/fs.h>
#include <stdlib.h>
#include <sys/ioctl.h>

#include "engine/base/err.h"
#include "engine/os/uring/loop.h"

struct discard_job {
	struct offload_req work;
	struct op op;
	int fd;
	uint64_t range[2]; /* offset and length */
	struct disk_req *req;
	discard_done_fn *finish;
};

static int job_run(struct offload_req *work)
{
	struct discard_job *job = container_of(work, struct discard_job, work);

	if (ioctl(job->fd, BLKDISCARD, job->range) == 0)
		return 0;
	return errno == EOPNOTSUPP ? -ERR_UNSUPPORTED : -ERR_IO;
}

static void job_end(struct op *op)
{
	struct discard_job *job = container_of(op, struct discard_job, op);

	job->finish(job->req, job->work.done.rc);
	free(job);
}

void device_discard(struct uring_offload *helper, int fd, struct disk_req *req,
		    discard_done_fn *finish)
{
	struct discard_job *job = malloc(sizeof(*job));

	if (job == NULL) {
		finish(req, -ERR_NOMEM);
		return;
	}
	*job = (struct discard_job){.work = {.work = job_run},
				    .fd = fd,
				    .range = {req->off, req->bytes},
				    .req = req,
				    .finish = finish};
	op_init(&job->op, uring_loop_env(helper->loop)->ready, job_end);
	completion_arm(&job->work.done, &job->op, 1);
	offload_submit(&helper->port, &job->work);
}
