/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Snapshots and group snapshots.
 *
 * Either is one engine snapshot of chosen volumes, so it is atomic and a failure leaves nothing
 * behind.  A label records which of the two it is.  The members of a group snapshot have ordinary
 * snapshot ids and can be restored one by one, but are deleted only together.
 */
#include <poll.h>

#include "tools/cmd/csi/groups.h"
#include "tools/cmd/csi/listing.h"
#include "tools/cmd/csi/services.h"

#define KIND_SINGLE "snapshot"
#define KIND_GROUP "group-snapshot"
#define READY_WAIT_MS 5000u /* after that, the caller polls */
#define READY_POLL_MS 10

static bool is_group_snapshot(const Adm__Object *snapshot)
{
	return streq(label_of(snapshot, LABEL_REQUEST), KIND_GROUP);
}

static Csi__V1__Timestamp *time_of(struct call *call, const Adm__Object *snapshot)
{
	Csi__V1__Timestamp *time = NEW(call, csi__v1__timestamp);

	time->seconds = (int64_t)(snapshot->time_ns / 1000000000);
	time->nanos = (int32_t)(snapshot->time_ns % 1000000000);
	return time;
}

static Csi__V1__Snapshot *describe(struct call *call, const Adm__Object *object,
				   const Adm__Volume *member)
{
	Csi__V1__Snapshot *snapshot = NEW(call, csi__v1__snapshot);

	snapshot->source_volume_id = call_printf(call, "%s/%s", object->group, member->name);
	snapshot->snapshot_id =
		call_printf(call, "%s@%s", snapshot->source_volume_id, object->name);
	snapshot->size_bytes = (int64_t)member->size;
	snapshot->creation_time = time_of(call, object);
	snapshot->ready_to_use = object->ready;
	if (is_group_snapshot(object))
		snapshot->group_snapshot_id =
			call_printf(call, "%s@%s", object->group, object->name);
	return snapshot;
}

static Csi__V1__VolumeGroupSnapshot *describe_group(struct call *call, const Adm__Object *object)
{
	Csi__V1__VolumeGroupSnapshot *group = NEW(call, csi__v1__volume_group_snapshot);

	group->group_snapshot_id = call_printf(call, "%s@%s", object->group, object->name);
	group->creation_time = time_of(call, object);
	group->ready_to_use = object->ready;
	for (size_t i = 0; i < object->n_members; i++)
		APPEND(call, group, snapshots, describe(call, object, object->members[i]));
	return group;
}

/* Whether the volume or snapshot ids name exactly the members, in any order. */
static bool has_members(struct call *call, const Adm__Object *object, char *const *ids,
			size_t count, enum id_kind kind)
{
	for (size_t i = 0; i < object->n_members; i++) {
		const Csi__V1__Snapshot *member = describe(call, object, object->members[i]);

		if (!strings_contain(ids, count,
				     kind == ID_VOLUME ? member->source_volume_id
						       : member->snapshot_id))
			return false;
	}
	return object->n_members == count;
}

static int take(struct call *call, char *name, const char *kind, char *const *sources, size_t count,
		struct found *ret)
{
	Adm__SnapshotCreate create = ADM__SNAPSHOT_CREATE__INIT;

	for (size_t i = 0; i < count; i++) {
		int rc = catalog_find_ours(call, sources[i], ID_VOLUME, ret);

		if (rc != 0)
			return rc;
		if (strings_contain(sources, i, sources[i]))
			return call_fail(call, GRPC_INVALID_ARGUMENT, "%s is listed twice",
					 sources[i]);
		if (i > 0 && !streq(create.group, ret->id.group))
			return call_fail(
				call, GRPC_FAILED_PRECONDITION,
				"cannot snapshot %s with %s: they are in different groups. "
				"Use one namespace and one StorageClass.",
				sources[0], sources[i]);
		create.group = ret->id.group;
		APPEND(call, &create, volumes, ret->id.volume);
	}
	create.name = name;
	PUT(call, &create, labels, LABEL_REQUEST, kind);
	return pool_object(call, ret->pool, REQUEST(SNAPSHOT_ENSURE, snapshot_ensure, &create),
			   &ret->object);
}

/* A retry succeeds even if the source volumes have been deleted since. */
static int ensure(struct call *call, const char *csi_name, const char *kind, char *const *sources,
		  size_t count, Adm__Object **ret)
{
	struct found found = {0};
	struct survey survey;
	char *name, *group;
	int rc = id_name(call, csi_name, SNAPSHOT_NAME_CHARS, &name);

	if (rc != 0)
		return rc;
	catalog_survey(call, &survey);
	rc = catalog_locate(call, &survey, ADM__OBJECT_KIND__SNAPSHOT, name, &group);
	if (rc != 0)
		return rc;
	if (group != NULL)
		rc = catalog_find(call, call_printf(call, "%s@%s", group, name), ID_GROUP_SNAPSHOT,
				  &found);
	if (group == NULL || rc == GRPC_NOT_FOUND)
		rc = take(call, name, kind, sources, count, &found);
	for (uint64_t end_ms = monotonic_ms() + READY_WAIT_MS;
	     rc == 0 && !found.object->ready && monotonic_ms() < end_ms;) {
		poll(NULL, 0, READY_POLL_MS);
		rc = catalog_get(call, found.pool, ADM__OBJECT_KIND__SNAPSHOT, found.id.group, name,
				 &found.object);
	}
	if (rc != 0)
		return rc;
	*ret = found.object;
	if (!streq(label_of(*ret, LABEL_REQUEST), kind) ||
	    !has_members(call, *ret, sources, count, ID_VOLUME))
		return call_fail(call, GRPC_ALREADY_EXISTS,
				 "snapshot %s@%s exists with another source", found.id.group, name);
	return 0;
}

/* `rc` is the result of looking the snapshot up. */
static int remove_snapshot(struct call *call, const struct found *found, int rc)
{
	if (rc == 0 && catalog_may_delete(call, found))
		rc = pool_change(call, found->pool,
				 REQUEST_OF(SNAPSHOT_DELETE_DEFERRED, snapshot_delete_deferred,
					    .group = found->id.group, .name = found->id.snapshot));
	return rc == 0 || rc == GRPC_NOT_FOUND ? groups_prune(call, found->pool, found->group) : rc;
}

static int create_snapshot(struct call *call, const void *in, void *out)
{
	const Csi__V1__CreateSnapshotRequest *request = in;
	Csi__V1__CreateSnapshotResponse *response = out;
	Adm__Object *object;
	int rc = snapshot_class_check(call, PAIRS(request, parameters));

	if (rc == 0)
		rc = ensure(call, request->name, KIND_SINGLE, &request->source_volume_id, 1,
			    &object);
	if (rc == 0)
		response->snapshot = describe(call, object, object->members[0]);
	return rc;
}

static int delete_snapshot(struct call *call, const void *in, void *out)
{
	const Csi__V1__DeleteSnapshotRequest *request = in;
	struct found found;
	int rc = catalog_find(call, request->snapshot_id, ID_SNAPSHOT, &found);

	if (rc == 0 && is_group_snapshot(found.object))
		return call_fail(call, GRPC_INVALID_ARGUMENT,
				 "cannot delete %s: it is part of a group snapshot",
				 request->snapshot_id);
	return remove_snapshot(call, &found, rc);
}

static int get_snapshot(struct call *call, const void *in, void *out)
{
	const Csi__V1__GetSnapshotRequest *request = in;
	Csi__V1__GetSnapshotResponse *response = out;
	struct found found;
	int rc = catalog_find(call, request->snapshot_id, ID_SNAPSHOT, &found);

	if (rc == 0)
		response->snapshot = describe(call, found.object, found.volume);
	return rc;
}

struct snapshot_listing {
	struct listing listing;
	const char *source; /* a volume id, or "" for all */
};

static void list_member(struct call *call, struct snapshot_listing *list, const Adm__Object *object,
			const Adm__Volume *member)
{
	Csi__V1__ListSnapshotsResponse__Entry *entry =
		NEW(call, csi__v1__list_snapshots_response__entry);

	entry->snapshot = describe(call, object, member);
	if (list->source[0] == '\0' || streq(list->source, entry->snapshot->source_volume_id))
		listing_add(call, &list->listing, entry->snapshot->snapshot_id, entry);
}

static void list_snapshot(struct call *call, const Adm__Object *object, void *arg)
{
	if (label_of(object, LABEL_REQUEST)[0] != '\0')
		for (size_t i = 0; i < object->n_members; i++)
			list_member(call, arg, object, object->members[i]);
}

static int list_group(struct call *call, const struct surveyed_group *group,
		      struct listing *listing)
{
	struct snapshot_listing *list = container_of(listing, struct snapshot_listing, listing);

	if (group->object->snapshot_count == 0 ||
	    strncmp(list->source, group->object->name, strcspn(list->source, "/")) != 0)
		return 0;
	return catalog_list(call, group, ADM__OBJECT_KIND__SNAPSHOT, list_snapshot, list);
}

static int list_snapshots(struct call *call, const void *in, void *out)
{
	const Csi__V1__ListSnapshotsRequest *request = in;
	Csi__V1__ListSnapshotsResponse *response = out;
	struct snapshot_listing list = {.source = request->source_volume_id};
	struct found found;
	int rc = listing_begin(call, request->max_entries, request->starting_token, ID_SNAPSHOT,
			       &list.listing);

	if (rc != 0)
		return rc;
	if (request->snapshot_id[0] == '\0')
		rc = listing_fill(call, &list.listing, list_group);
	else if ((rc = catalog_find(call, request->snapshot_id, ID_SNAPSHOT, &found)) == 0)
		list_member(call, &list, found.object, found.volume);
	for (size_t i = 0; i < list.listing.n_items; i++)
		APPEND(call, response, entries, list.listing.items[i]->entry);
	response->next_token = list.listing.next_token;
	return rc == GRPC_NOT_FOUND ? 0 : rc;
}

static const struct grpc_method methods[] = {
	{"CreateSnapshot", create_snapshot, "name source_volume_id", "snapshot name"},
	{"DeleteSnapshot", delete_snapshot, "snapshot_id", "snapshot"},
	{"GetSnapshot", get_snapshot, "snapshot_id"},
	{"ListSnapshots", list_snapshots},
	{NULL},
};

const struct grpc_service snapshot_service = {&csi__v1__controller__descriptor, methods};

static int get_group_capabilities(struct call *call, const void *in, void *out)
{
	Csi__V1__GroupControllerGetCapabilitiesResponse *response = out;
	Csi__V1__GroupControllerServiceCapability *capability =
		NEW(call, csi__v1__group_controller_service_capability);

	capability->type_case = CSI__V1__GROUP_CONTROLLER_SERVICE_CAPABILITY__TYPE_RPC;
	capability->rpc = NEW(call, csi__v1__group_controller_service_capability__rpc);
	capability->rpc->type =
		CSI__V1__GROUP_CONTROLLER_SERVICE_CAPABILITY__RPC__TYPE__CREATE_DELETE_GET_VOLUME_GROUP_SNAPSHOT;
	APPEND(call, response, capabilities, capability);
	return 0;
}

static int create_group_snapshot(struct call *call, const void *in, void *out)
{
	const Csi__V1__CreateVolumeGroupSnapshotRequest *request = in;
	Csi__V1__CreateVolumeGroupSnapshotResponse *response = out;
	Adm__Object *object;
	int rc = snapshot_class_check(call, PAIRS(request, parameters));

	if (rc == 0)
		rc = ensure(call, request->name, KIND_GROUP, request->source_volume_ids,
			    request->n_source_volume_ids, &object);
	if (rc == 0)
		response->group_snapshot = describe_group(call, object);
	return rc;
}

/* The member list is checked if the caller passes one. */
static int find_group_snapshot(struct call *call, const char *id, char *const *members,
			       size_t count, struct found *ret)
{
	int rc = catalog_find(call, id, ID_GROUP_SNAPSHOT, ret);

	if (rc == 0 && streq(label_of(ret->object, LABEL_REQUEST), KIND_SINGLE))
		return call_fail(call, GRPC_NOT_FOUND, "%s is not a group snapshot", id);
	if (rc == 0 && count > 0 && !has_members(call, ret->object, members, count, ID_SNAPSHOT))
		return call_fail(call, GRPC_INVALID_ARGUMENT,
				 "snapshot_ids are not the members of %s", id);
	return rc;
}

static int delete_group_snapshot(struct call *call, const void *in, void *out)
{
	const Csi__V1__DeleteVolumeGroupSnapshotRequest *request = in;
	struct found found;
	int rc = find_group_snapshot(call, request->group_snapshot_id, request->snapshot_ids,
				     request->n_snapshot_ids, &found);

	return remove_snapshot(call, &found, rc);
}

static int get_group_snapshot(struct call *call, const void *in, void *out)
{
	const Csi__V1__GetVolumeGroupSnapshotRequest *request = in;
	Csi__V1__GetVolumeGroupSnapshotResponse *response = out;
	struct found found;
	int rc = find_group_snapshot(call, request->group_snapshot_id, request->snapshot_ids,
				     request->n_snapshot_ids, &found);

	if (rc == 0)
		response->group_snapshot = describe_group(call, found.object);
	return rc;
}

static const struct grpc_method group_methods[] = {
	{"GroupControllerGetCapabilities", get_group_capabilities},
	{"CreateVolumeGroupSnapshot", create_group_snapshot, "name source_volume_ids",
	 "snapshot name"},
	{"DeleteVolumeGroupSnapshot", delete_group_snapshot, "group_snapshot_id", "snapshot"},
	{"GetVolumeGroupSnapshot", get_group_snapshot, "group_snapshot_id"},
	{NULL},
};

const struct grpc_service group_snapshot_service = {&csi__v1__group_controller__descriptor,
						    group_methods};
