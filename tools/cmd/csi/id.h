/* SPDX-License-Identifier: Apache-2.0 */
/* CSI identifiers, and the engine's names for CSI objects. */
#ifndef TS_CSI_ID_H
#define TS_CSI_ID_H

#include "tools/cmd/csi/call.h"

/* With a group name of 32 characters, GROUP/VOLUME@SNAPSHOT fits CSI's limit of 128 bytes. */
#define VOLUME_NAME_CHARS 40u
#define SNAPSHOT_NAME_CHARS 50u
#define NODE_ID_BYTES_MAX 256u

enum id_kind {
	ID_VOLUME,	   /* GROUP/VOLUME */
	ID_SNAPSHOT,	   /* GROUP/VOLUME@SNAPSHOT */
	ID_GROUP_SNAPSHOT, /* GROUP@SNAPSHOT */
};

struct id {
	char *group, *volume, *snapshot; /* "" for an absent part */
};

/* A malformed id names nothing, so the error is GRPC_NOT_FOUND. */
MUST_CHECK int id_parse(struct call *call, const char *text, enum id_kind kind, struct id *ret);

/* The engine's name for a CSI name: the name itself where possible, otherwise a hash. */
MUST_CHECK int id_name(struct call *call, const char *csi_name, size_t chars_max, char **ret);

#define id_hash(call, text, chars) csi_hash(&(call)->memory, text, chars)

/* Node ids are NODE@CLUSTER. */
bool id_is_our_node(const struct csi_config *config, const char *node_id);

#endif
