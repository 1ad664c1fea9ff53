/* SPDX-License-Identifier: Apache-2.0 */
/* The last good addresses of host names, for all jobs of an agent; see shared_names.c. */
#ifndef TS_COMMON_SHARED_NAMES_H
#define TS_COMMON_SHARED_NAMES_H

/* Call it before the first fork.  Without memory, each process keeps its addresses to itself. */
void shared_names_open(void);
/* After that: start from the addresses that the last agent has left in this directory, and keep them there. */
void shared_names_persist(const char *directory);

#endif
