/* SPDX-License-Identifier: Apache-2.0 */
/* A disk's host memory (engine/port/disk.h), as a file in /dev/shm. */
#ifndef TS_URING_HOST_MEMORY_H
#define TS_URING_HOST_MEMORY_H

#include <stdint.h>

struct disk;
struct log;

/*
 * Set disk->host_memory for the disk at `path`, or log why there is none.  Blocks for up to
 * lock_wait_ms while another process has the memory.
 */
void host_memory_map(struct disk *disk, const char *path, uint32_t bytes, uint32_t lock_wait_ms,
		     struct log *log);
void host_memory_unmap(struct disk *disk);

#endif
