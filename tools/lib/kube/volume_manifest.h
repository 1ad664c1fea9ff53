/* SPDX-License-Identifier: Apache-2.0 */
/* The PersistentVolume of a volume that has lost its own.  Nothing here does I/O. */
#ifndef TS_KUBE_VOLUME_MANIFEST_H
#define TS_KUBE_VOLUME_MANIFEST_H

#include "tools/lib/kube/document.h"

struct volume_record {
	const char *driver, *namespace, *group, *name;
	const char *class_key; /* the group's label csi/class */
	const json_t *labels;
	uint64_t bytes;
	uint32_t block_bytes;
	bool cloned;
};

/* Those of an array of StorageClasses that the volume may have, the most likely first.  `claim` may be NULL. */
json_t *volume_classes(const struct volume_record *v, const json_t *classes, const json_t *claim);
/* It is named `name`, reserved for the volume's claim, and retained.  `class` and `claim` may be NULL. */
json_t *volume_manifest(const struct volume_record *v, const char *name, const json_t *class,
			const json_t *claim);

#endif
