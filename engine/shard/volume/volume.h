/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/shard/volume/volume.h: what the front door sees: exports, and reads and writes on them.
 */
#ifndef TS_VOLUME_VOLUME_H
#define TS_VOLUME_VOLUME_H

#include "engine/port/bdev.h"

struct conductor; /* all groups of this site */

/* The functions below as a back end of the NBD server. */
struct bdev volume_bdev(struct conductor *c);

/*
 * Find the export `name` (not terminated, name_bytes long): "GROUP/VOLUME", or "" for the only
 * volume of the site, or "GROUP/VOLUME@SNAPSHOT", read-only and at any site that has it.  0 and
 * *ret_volume; -ERR_NOT_FOUND; -ERR_NOT_PRIMARY or -ERR_SUSPENDED with a sentence for the client in
 * message (names the primary).
 */
MUST_CHECK int volume_find(struct conductor *c, const char *name, uint32_t name_bytes,
			   struct volume **ret_volume, char *message, uint32_t message_bytes);

void volume_info(const struct volume *v, struct volume_info *ret);
/* Add the token and the rights of the holder in `name`, which volume_find has just accepted. */
void volume_client_info(const struct volume *v, const char *name, uint32_t name_bytes,
			struct volume_info *info);

/* Exports that a client may open here now: volumes in name order, then snapshots of groups, the
 * newest first. index 0..; false at the end. */
bool volume_list(struct conductor *c, uint32_t index, struct volume_info *ret);
/* The snapshots of the volume that export `name` belongs to, from *cursor = 0; false at the end. */
bool volume_list_snapshots(struct conductor *c, const char *name, uint32_t *cursor,
			   struct volume_info *ret);

MUST_CHECK int volume_attach(struct volume *v,
			     struct volume_client *client); /* -ERR_NOT_PRIMARY... */
/* Nothing may be in flight.  If `revoked` has not fired, it fires -ERR_CANCELED. */
void volume_detach(struct volume_client *client);
/* Its connection is broken: what has not begun ends -ERR_CLOSED soon.  Nothing more is submitted; detach follows. */
void volume_forsake(struct volume_client *client);

/* It submits nothing more.  Writes that wait for space end -ERR_CLOSED; the others complete. */
void volume_drain(struct volume_client *client);

/* Never completes synchronously.  client must be attached; after `revoked` it completes -ERR_CLOSED. */
void volume_submit(struct volume_client *client, struct volume_io *io);

#endif
