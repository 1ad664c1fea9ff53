/* SPDX-License-Identifier: Apache-2.0 */
/*
 * tools/lib/attach/export.h: the one volume that the helper's front door serves (engine/port/bdev.h): a remote one.
 */
#ifndef TS_ATTACH_EXPORT_H
#define TS_ATTACH_EXPORT_H

#include "engine/port/bdev.h"
#include "tools/lib/attach/memory.h"

struct handoffs;
struct remote;

struct export {
	struct remote *remote; /* NULL: closed, nothing is answered any more */
	struct handoffs *handoffs; /* may be NULL */
	struct op *owner;	   /* woken when a client comes or goes */
	char name[3 * NAME_BYTES_MAX + 3];
	bool opens_when_failed; /* for a device that is to get errors: DI3 of direct.c */
	bool read_only;
	struct helper_memory memory;
	struct list clients; /* private */
};

struct bdev export_bdev(struct export *export); /* once for each server */

uint32_t export_client_count(const struct export *export);
int export_peer_pid(const char *peer); /* as named by net_peer_name; 0: unknown */

/* While writes wait for space, the server has to watch the clients that it has stopped reading. */
void export_set_waiting(struct export *export, bool is_waiting);

#endif
