/* SPDX-License-Identifier: Apache-2.0 */
/* Reading a snapshot from a site.  Private to tools/lib/backup. */
#ifndef TS_BACKUP_EXPORT_H
#define TS_BACKUP_EXPORT_H

#include "tools/lib/backup/layer.h"

struct export_spec {
	const char *snapshot, *base;
	bool placeholders;   /* for unreadable blocks, instead of failing */
	bool resumable;	     /* the layer is; a placeholder then gives the error "fork" */
	const char *base_id; /* the UUID of `base`, which need not be that of its backup */
};

/* Write the snapshot, or its changes since `base` unless that is "", to the writer.  The names must
 * still denote the layer's snapshots.  Sets the layer's volumes, and updates ret->unreadable, which
 * starts as the base's.  Fails with "repaired" if the site can read a block that only the base lacks. */
MUST_CHECK int export_snapshot(struct ts_client *client, const struct export_spec *spec,
			       struct layer_writer *writer, struct point_content *ret,
			       struct ts_error *error);
MUST_CHECK int export_digest(struct ts_client *client, const char *group, const char *snapshot,
			     uint64_t *ret, struct ts_error *error);

#endif
