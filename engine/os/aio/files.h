/* SPDX-License-Identifier: Apache-2.0 */
/* engine/os/aio/files.h: requests of files and block devices, by libaio and by threads; for ring.c. */
#ifndef TS_AIO_FILES_H
#define TS_AIO_FILES_H

#include <stdbool.h>
#include <stdint.h>

#include "engine/base/attr.h"

struct aio_req;
struct files;
struct list;

/* wake_fd is an eventfd, written to when something completes.  Errors as of aio_ring_open. */
MUST_CHECK int files_open(bool libaio, int wake_fd, struct files **ret_files);

/* Waits for what is under way. */
void files_close(struct files **files);

/* Is this a request of a file or a block device?  If so it is taken, until files_take gives it back. */
bool files_start(struct files *files, struct aio_req *q);

/* Hand over to the kernel what was started since. */
void files_flush(struct files *files);

/* Append what completed, with its result. */
void files_take(struct files *files, struct list *done);

#endif
