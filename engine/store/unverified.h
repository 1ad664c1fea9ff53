/* SPDX-License-Identifier: Apache-2.0 */
/* Replicas that an earlier version wrote, and whose bytes have not been compared since. */
#ifndef TS_STORE_UNVERIFIED_H
#define TS_STORE_UNVERIFIED_H

struct replica;

bool replica_is_unverified(const struct replica *r);
/* A change requests a checkpoint, which stores it. */
void replica_set_unverified(struct replica *r, bool unverified);

#endif
