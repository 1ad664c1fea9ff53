/* SPDX-License-Identifier: Apache-2.0 */
/* A check of the raft library's memory ownership, which its version number does not reveal. */
#ifndef TS_QUORUM_RAFT_PROBE_H
#define TS_QUORUM_RAFT_PROBE_H

/*
 * Whether the loaded library behaves like release 0.22.1.  It replaces the library's allocator for
 * a moment, so no other thread may be using the library.
 */
bool raft_probe_is_compatible(void);

#endif
