/* SPDX-License-Identifier: Apache-2.0 */
/* engine/shard/volume/export.h: a volume of a snapshot while somebody reads it.  Only the volume room includes it. */
#ifndef TS_VOLUME_EXPORT_H
#define TS_VOLUME_EXPORT_H

#include "engine/store/snapshot.h"
#include "engine/shard/volume/io.h"

struct export
{
	struct volume v;
	struct op op;
	struct list_link link; /* of group */
	struct snapshot_info snapshot;
	struct snapshot *snap; /* NULL until opened */
	struct completion opened;
	bool asked, failed;
	struct list waiting; /* reads that came before it was open, struct volume_io.link */
};

/* True: its snapshot is open.  False: io waits for it, or has ended (phase IO_END). */
bool export_ready(struct export *e, struct volume_io *io);
void export_open(struct export *e); /* a client has attached */

#endif
