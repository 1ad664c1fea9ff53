/* SPDX-License-Identifier: Apache-2.0 */
/* Marking threads as part of the kernel's writeback path; see io_flusher.c. */
#ifndef TS_NODE_IO_FLUSHER_H
#define TS_NODE_IO_FLUSHER_H

/* For the calling thread, and the threads and processes that it starts later.  False: errno says why. */
bool io_flusher_set(bool on);

#endif
