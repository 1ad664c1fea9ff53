/* SPDX-License-Identifier: Apache-2.0 */
/* Reading a snapshot from a site.  Private to tools/backup. */
#ifndef TS_BACKUP_EXPORT_H
#define TS_BACKUP_EXPORT_H

#include "tools/backup/layer.h"

/* Write the snapshot, or its changes since `base` unless that is "", to the writer.  The names must
 * still denote the layer's snapshots.  Sets the layer's volumes. */
MUST_CHECK int export_snapshot(struct ts_client *client, const char *snapshot, const char *base,
			       struct layer_writer *writer, struct point_content *ret,
			       struct ts_error *error);

#endif
