/* SPDX-License-Identifier: Apache-2.0 */
/* An exclusive rename on a filesystem without hard links; see rename_lock.c. */
#ifndef TS_URING_RENAME_LOCK_H
#define TS_URING_RENAME_LOCK_H

/* 0, or -1 and errno, which is EEXIST if `to` exists.  It excludes only other callers of this function. */
int rename_under_lock(const char *from, const char *to);

#endif
