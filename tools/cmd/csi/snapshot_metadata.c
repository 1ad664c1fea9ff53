/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The SnapshotMetadata service: changed block tracking for backup applications.
 *
 * The engine's diff of one volume is forwarded as it arrives, so memory use does not depend on the
 * volume's size.  A delta includes zeroed and discarded ranges, because their content has changed.
 * Both calls have the same response format on the wire.
 */
#include "tools/cmd/csi/catalog.h"
#include "tools/cmd/csi/services.h"

#define RANGES_MAX 4096 /* in one message */
#define RUN_DATA 0	/* DiffRun.kind */

struct forwarder {
	struct call *call;
	Csi__V1__GetMetadataDeltaResponse message;
	Csi__V1__BlockMetadata ranges[RANGES_MAX], *pointers[RANGES_MAX];
	size_t limit;
	uint64_t offset;
	bool data_only;
};

static int forward(const Adm__Response *response, void *arg)
{
	struct forwarder *f = arg;
	size_t *count = &f->message.n_block_metadata;

	if (response->body_case != ADM__RESPONSE__BODY_DIFF)
		return 0;
	for (size_t i = 0; i < response->diff->n_runs; i++) {
		const Adm__DiffRun *run = response->diff->runs[i];
		Csi__V1__BlockMetadata *range;

		if ((f->data_only && run->kind != RUN_DATA) ||
		    run->offset + run->bytes <= f->offset)
			continue;
		if (*count == f->limit) {
			int rc = grpc_send(f->call, &f->message.base);

			if (rc != 0)
				return rc;
			*count = 0;
		}
		range = &f->ranges[*count];
		f->pointers[(*count)++] = range;
		csi__v1__block_metadata__init(range);
		range->byte_offset = (int64_t)run->offset;
		range->size_bytes = (int64_t)run->bytes;
	}
	return 0;
}

/* `base` is the name of a snapshot, or "" for the allocated ranges. */
static int stream_ranges(struct call *call, char *base, const struct found *target, int64_t offset,
			 int32_t max_results)
{
	struct forwarder *f = call_alloc(call, sizeof(*f));
	int rc = 0;

	if (max_results < 0)
		return call_fail(call, GRPC_INVALID_ARGUMENT, "max_results must not be negative");
	if (offset < 0 || (uint64_t)offset > target->volume->size)
		return call_fail(call, GRPC_OUT_OF_RANGE, "starting_offset is outside the volume");
	f->call = call;
	f->limit = max_results == 0 || max_results > RANGES_MAX ? RANGES_MAX : (size_t)max_results;
	f->offset = (uint64_t)offset;
	f->data_only = base[0] == '\0';
	csi__v1__get_metadata_delta_response__init(&f->message);
	f->message.block_metadata_type = CSI__V1__BLOCK_METADATA_TYPE__VARIABLE_LENGTH;
	f->message.volume_capacity_bytes = (int64_t)target->volume->size;
	f->message.block_metadata = f->pointers;
	if (f->offset < target->volume->size)
		rc = pool_stream(call, target->pool,
				 REQUEST_OF(VOLUME_DIFF, volume_diff, .group = target->id.group,
					    .volume = target->id.volume, .from = base,
					    .to = target->id.snapshot, .offset = f->offset),
				 forward, f);
	return rc != 0 ? rc : grpc_send(call, &f->message.base);
}

static int get_allocated(struct call *call, const void *in, void *out)
{
	const Csi__V1__GetMetadataAllocatedRequest *request = in;
	struct found target;
	int rc = catalog_find(call, request->snapshot_id, ID_SNAPSHOT, &target);

	return rc != 0 ? rc
		       : stream_ranges(call, "", &target, request->starting_offset,
				       request->max_results);
}

static int get_delta(struct call *call, const void *in, void *out)
{
	const Csi__V1__GetMetadataDeltaRequest *request = in;
	struct found base, target;
	int rc = catalog_find(call, request->base_snapshot_id, ID_SNAPSHOT, &base);

	if (rc == 0)
		rc = catalog_find(call, request->target_snapshot_id, ID_SNAPSHOT, &target);
	if (rc != 0)
		return rc;
	if (!streq(base.id.group, target.id.group) ||
	    !streq(base.volume->uuid, target.volume->uuid))
		return call_fail(call, GRPC_INVALID_ARGUMENT,
				 "the snapshots are of different volumes");
	return stream_ranges(call, base.id.snapshot, &target, request->starting_offset,
			     request->max_results);
}

static const struct grpc_method methods[] = {
	{"GetMetadataAllocated", get_allocated, "snapshot_id", .streams = true},
	{"GetMetadataDelta", get_delta, "target_snapshot_id base_snapshot_id", .streams = true},
	{NULL},
};

const struct grpc_service snapshot_metadata_service = {&csi__v1__snapshot_metadata__descriptor,
						       methods};
