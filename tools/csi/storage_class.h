/* SPDX-License-Identifier: Apache-2.0 */
/* The parameters of a StorageClass or VolumeAttributesClass. */
#ifndef TS_CSI_STORAGE_CLASS_H
#define TS_CSI_STORAGE_CLASS_H

#include "engine/option/message.h"
#include "tools/csi/pool.h"

struct setting {
	char *text;	/* as given; "" if it was not */
	uint64_t value; /* a number, or the index of a word; 0 is the default */
};

enum replication {
	REPLICATE_AUTO,
	REPLICATE_NONE,
	REPLICATE_SYNC,
	REPLICATE_ASYNC,
	REPLICATE_BOTH
};

struct storage_class {
	struct setting pool, replication, primary, sync, async, grouping;
	struct setting mode, block_size;
	struct group_options group;
	struct volume_options volume;
	uint64_t group_given, volume_given; /* masks of options */
	char *namespace, *claim;	    /* "" unless the provisioner passes them */
	char *key;	/* a hash of the settings that a group's volumes have in common */
	char *full_key; /* a hash of all settings */
};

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
