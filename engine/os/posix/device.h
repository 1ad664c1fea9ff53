/* SPDX-License-Identifier: Apache-2.0 */
/* The names of block devices; see device.c. */
#ifndef TS_POSIX_DEVICE_H
#define TS_POSIX_DEVICE_H

#include <stddef.h>
#include <stdint.h>

/* Whether two paths in /dev lead to one block device.  It touches no disk. */
bool device_is_same(const char *a, const char *b);
bool device_begins_with(const char *path, uint64_t magic); /* this can block */
/*
 * Where the disk of a kernel name or a link may be now: the devices of its driver that begin with `magic`, other than
 * those in `known`, which ends with NULL.  `ret` gets their names for a message, or "".  This can block.
 */
void device_find_renamed(const char *path, uint64_t magic, const char *const *known, char *ret,
			 size_t bytes);

#endif
