/* SPDX-License-Identifier: Apache-2.0 */
/* Volume capabilities and capacity ranges, as both the controller and the node read them. */
#ifndef TS_CSI_CAPABILITY_H
#define TS_CSI_CAPABILITY_H

#include "tools/cmd/csi/call.h"
#include "tools/cmd/csi/csi.pb-c.h"

#define SIZE_UNIT_BYTES 4096u

struct access {
	char *fs_type;	     /* "ext4", "xfs", or "" for a raw block device */
	char *mount_options; /* separated by commas; may contain secrets */
	bool fs_type_given;
	bool read_only;
	bool shared; /* several pods of one node may use the volume */
	bool multi_node;
	uint64_t bytes_min;
};

/* GRPC_INVALID_ARGUMENT if the access type or mode is missing. */
MUST_CHECK int capability_check_complete(struct call *call,
					 const Csi__V1__VolumeCapability *capability);
/* GRPC_INVALID_ARGUMENT also if it is not supported. */
MUST_CHECK int capability_parse(struct call *call, const Csi__V1__VolumeCapability *capability,
				struct access *ret);

/* `range` may be NULL in these functions. */
MUST_CHECK int range_check(struct call *call, const Csi__V1__CapacityRange *range);
bool range_contains(const Csi__V1__CapacityRange *range, uint64_t bytes);
/* A valid size of at least bytes_min; `preferred` applies if the range has no lower bound. */
MUST_CHECK int range_choose(struct call *call, const Csi__V1__CapacityRange *range,
			    uint64_t bytes_min, uint64_t preferred, uint64_t *ret);

#endif
