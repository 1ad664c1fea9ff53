/* SPDX-License-Identifier: Apache-2.0 */
/*
 * tools/lib/attach/export.h: the one volume that the helper's front door serves (engine/port/bdev.h): a remote one.
 */
#ifndef TS_ATTACH_EXPORT_H
#define TS_ATTACH_EXPORT_H

#include "engine/port/bdev.h"
#include "tools/lib/attach/memory.h"

struct remote;

struct export {
	struct remote *remote; /* NULL: closed, nothing is answered any more */
	char name[3 * NAME_BYTES_MAX + 3];
	bool read_only;
	struct helper_memory memory;
	struct list clients; /* private */
};

struct bdev export_bdev(struct export *export); /* once for each server */

/* While writes wait for space, the server has to watch the clients that it has stopped reading. */
void export_set_waiting(struct export *export, bool is_waiting);

#endif
