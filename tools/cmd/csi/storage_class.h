/* SPDX-License-Identifier: Apache-2.0 */
/* The parameters of a StorageClass or VolumeAttributesClass. */
#ifndef TS_CSI_STORAGE_CLASS_H
#define TS_CSI_STORAGE_CLASS_H

#include "tools/cmd/csi/pool.h"
#include "tools/lib/common/storage_class.h"

/* Mutable parameters take precedence. */
MUST_CHECK int storage_class_parse(struct call *call, struct pairs parameters,
				   struct pairs mutable_parameters, struct storage_class *ret);

/* Fill in the options of the class.  These return false if `set` changes nothing. */
bool storage_class_group_options(struct call *call, const struct storage_class *class,
				 Adm__GroupCreate *create, Adm__GroupSet *set);
bool storage_class_volume_options(struct call *call, const struct storage_class *class,
				  ProtobufCMessage *set);

/* Snapshot classes have no parameters of their own. */
MUST_CHECK int snapshot_class_check(struct call *call, struct pairs parameters);

#endif
