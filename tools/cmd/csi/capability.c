/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Volume capabilities and capacity ranges.
 *
 * ext4 and xfs cannot be shared, so only raw block volumes have multi-node access modes.  Sizes are
 * multiples of 4 KiB, and large enough for mkfs if the volume is to have a filesystem.
 */
#include "tools/cmd/csi/capability.h"

#include <inttypes.h>

#include "engine/base/size.h"

#define MODE(name) CSI__V1__VOLUME_CAPABILITY__ACCESS_MODE__MODE__##name
#define VOLUME_BYTES_MAX (1ull << 60)
#define EXT4_BYTES_MIN (1u << 20)
#define XFS_BYTES_MIN (304u << 20)
#define MOUNT_OPTIONS_BYTES_MAX 4096u

int capability_check_complete(struct call *call, const Csi__V1__VolumeCapability *capability)
{
	if (capability->access_type_case == CSI__V1__VOLUME_CAPABILITY__ACCESS_TYPE__NOT_SET ||
	    capability->access_mode == NULL || capability->access_mode->mode == MODE(UNKNOWN))
		return call_fail(call, GRPC_INVALID_ARGUMENT,
				 "a volume capability needs an access type and an access mode");
	return 0;
}

static int parse_mount(struct call *call, const Csi__V1__VolumeCapability__MountVolume *mount,
		       struct access *ret)
{
	ret->fs_type_given = mount->fs_type[0] != '\0';
	ret->fs_type = ret->fs_type_given ? mount->fs_type : "ext4";
	ret->bytes_min = streq(ret->fs_type, "xfs") ? XFS_BYTES_MIN : EXT4_BYTES_MIN;
	if (!streq(ret->fs_type, "ext4") && !streq(ret->fs_type, "xfs"))
		return call_fail(call, GRPC_INVALID_ARGUMENT,
				 "filesystem '%.64s' is not supported; use ext4 or xfs",
				 ret->fs_type);
	for (size_t i = 0; i < mount->n_mount_flags; i++) {
		ret->mount_options =
			call_printf(call, "%s,%s", ret->mount_options, mount->mount_flags[i]);
		ret->read_only |= streq(mount->mount_flags[i], "ro");
		if (strlen(ret->mount_options) > MOUNT_OPTIONS_BYTES_MAX)
			return call_fail(call, GRPC_INVALID_ARGUMENT, "mount_flags exceed 4 KiB");
	}
	return 0;
}

int capability_parse(struct call *call, const Csi__V1__VolumeCapability *capability,
		     struct access *ret)
{
	Csi__V1__VolumeCapability__AccessMode__Mode mode;
	int rc = capability_check_complete(call, capability);

	*ret = (struct access){
		.fs_type = "", .mount_options = "defaults", .bytes_min = SIZE_UNIT_BYTES};
	if (rc != 0)
		return rc;
	mode = capability->access_mode->mode;
	ret->multi_node =
		mode == MODE(MULTI_NODE_READER_ONLY) || mode == MODE(MULTI_NODE_MULTI_WRITER);
	ret->read_only =
		mode == MODE(SINGLE_NODE_READER_ONLY) || mode == MODE(MULTI_NODE_READER_ONLY);
	ret->shared = mode == MODE(SINGLE_NODE_MULTI_WRITER) || ret->multi_node;
	if (!ret->read_only && !ret->shared && mode != MODE(SINGLE_NODE_WRITER) &&
	    mode != MODE(SINGLE_NODE_SINGLE_WRITER))
		return call_fail(call, GRPC_INVALID_ARGUMENT,
				 "access mode %d is not supported; use ReadWriteOnce, "
				 "ReadWriteOncePod, ReadWriteMany or ReadOnlyMany",
				 (int)mode);
	if (capability->access_type_case != CSI__V1__VOLUME_CAPABILITY__ACCESS_TYPE_MOUNT)
		return 0;
	if (ret->multi_node)
		return call_fail(
			call, GRPC_INVALID_ARGUMENT,
			"a filesystem supports only single-node access; use ReadWriteOnce, "
			"ReadWriteOncePod or volumeMode: Block");
	return parse_mount(call, capability->mount, ret);
}

int range_check(struct call *call, const Csi__V1__CapacityRange *range)
{
	if (range != NULL && (range->required_bytes < 0 || range->limit_bytes < 0))
		return call_fail(call, GRPC_INVALID_ARGUMENT,
				 "capacity_range must not be negative");
	if (range != NULL && range->limit_bytes != 0 && range->required_bytes > range->limit_bytes)
		return call_fail(call, GRPC_OUT_OF_RANGE, "required_bytes exceeds limit_bytes");
	return 0;
}

bool range_contains(const Csi__V1__CapacityRange *range, uint64_t bytes)
{
	return range == NULL ||
	       (bytes >= (uint64_t)range->required_bytes &&
		(range->limit_bytes == 0 || bytes <= (uint64_t)range->limit_bytes));
}

int range_choose(struct call *call, const Csi__V1__CapacityRange *range, uint64_t bytes_min,
		 uint64_t preferred, uint64_t *ret)
{
	uint64_t bytes = preferred;

	if (range != NULL && range->required_bytes != 0)
		bytes = (uint64_t)range->required_bytes;
	else if (!range_contains(range, bytes))
		bytes = (uint64_t)range->limit_bytes / SIZE_UNIT_BYTES * SIZE_UNIT_BYTES;
	*ret = u64_round_up(bytes > bytes_min ? bytes : bytes_min, SIZE_UNIT_BYTES);
	if (*ret > VOLUME_BYTES_MAX)
		return call_fail(call, GRPC_OUT_OF_RANGE, "a volume can have at most 1 EiB");
	if (!range_contains(range, *ret))
		return call_fail(call, GRPC_OUT_OF_RANGE,
				 "the volume needs %" PRIu64 " bytes, which exceeds limit_bytes",
				 *ret);
	return 0;
}
