/* SPDX-License-Identifier: Apache-2.0 */
/*
 * CreateVolume, DeleteVolume and GetCapacity.
 *
 * The engine creates a volume together with its labels, limits and content.  One label is a hash
 * of the request, which tells a retry from a different request for the same name.  Both calls also
 * finish whatever an interrupted attempt has left to do about the group.
 */
#include <inttypes.h>

#include "proto/protect.h"
#include "tools/cmd/csi/capability.h"
#include "tools/cmd/csi/claim_guard.h"
#include "tools/cmd/csi/encryption.h"
#include "tools/cmd/csi/groups.h"
#include "tools/cmd/csi/overcommit.h"
#include "tools/cmd/csi/ownership.h"
#include "tools/cmd/csi/placement.h"
#include "tools/cmd/csi/purge_event.h"
#include "tools/cmd/csi/services.h"
#include "tools/cmd/csi/topology.h"
#include "tools/cmd/csi/volume.h"

#define DEFAULT_BYTES (1ull << 30)
#define REQUEST_HASH_CHARS 16u
#define TEMPORARY_CLONES_DEFAULT "velero,openshift-adp"

struct order {
	const Csi__V1__CapacityRange *range;
	struct storage_class class;
	char *name, *hash;
	const char *source_id; /* "" for an empty volume */
	enum id_kind source_kind;
	uint64_t bytes_min;
	const char *block_mode; /* the value of LABEL_BLOCK, or NULL */
	struct preference preference;
};

static int parse_source(struct call *call, const Csi__V1__VolumeContentSource *source,
			struct order *order)
{
	order->source_id = "";
	if (source == NULL)
		return 0;
	if (source->type_case == CSI__V1__VOLUME_CONTENT_SOURCE__TYPE_SNAPSHOT) {
		order->source_id = source->snapshot->snapshot_id;
		order->source_kind = ID_SNAPSHOT;
	} else if (source->type_case == CSI__V1__VOLUME_CONTENT_SOURCE__TYPE_VOLUME) {
		order->source_id = source->volume->volume_id;
		order->source_kind = ID_VOLUME;
	}
	if (order->source_id[0] == '\0')
		return call_fail(call, GRPC_INVALID_ARGUMENT,
				 "volume_content_source needs a snapshot id or a volume id");
	return 0;
}

static int parse_encryption(struct call *call, const Csi__V1__CreateVolumeRequest *request,
			    struct order *order)
{
	int rc = 0;

	if (order->class.encryption.value == 0)
		return 0;
	order->bytes_min += LUKS_HEADER_BYTES;
	for (size_t i = 0; rc == 0 && i < request->n_volume_capabilities; i++) {
		struct access access;

		rc = capability_parse(call, request->volume_capabilities[i], &access);
		if (rc == 0)
			rc = encryption_check_access(call, &access);
	}
	return rc;
}

static int parse_order(struct call *call, const Csi__V1__CreateVolumeRequest *request,
		       struct order *order)
{
	const struct storage_class *class = &order->class;
	int rc = id_name(call, request->name, VOLUME_NAME_CHARS, &order->name);

	order->range = request->capacity_range;
	topology_prefer(call, request->accessibility_requirements, &order->preference);
	for (size_t i = 0; rc == 0 && i < request->n_volume_capabilities; i++) {
		struct access access;

		rc = capability_parse(call, request->volume_capabilities[i], &access);
		if (access.bytes_min > order->bytes_min)
			order->bytes_min = access.bytes_min;
		if (access.fs_type[0] == '\0' && (order->block_mode == NULL || access.multi_node))
			order->block_mode = !access.multi_node ? "ReadWriteOnce"
					    : access.read_only ? "ReadOnlyMany"
							       : "ReadWriteMany";
	}
	if (rc == 0)
		rc = range_check(call, order->range);
	if (rc == 0)
		rc = parse_source(call, request->volume_content_source, order);
	if (rc == 0)
		rc = storage_class_parse(call, PAIRS(request, parameters),
					 PAIRS(request, mutable_parameters), &order->class);
	if (rc == 0)
		rc = parse_encryption(call, request, order);
	if (rc == 0) {
		const char *normalized = call_printf(call, "%s %s %s", class->full_key,
						     class->namespace, order->source_id);

		order->hash = id_hash(call, normalized, REQUEST_HASH_CHARS);
	}
	return rc;
}

/* GRPC_NOT_FOUND if no volume has this name. */
static int find_existing(struct call *call, const struct survey *survey, const struct order *order,
			 struct found *ret)
{
	char *group;
	int rc = catalog_locate(call, survey, ADM__OBJECT_KIND__VOLUME, order->name, &group);

	if (rc != 0 || group == NULL)
		return rc != 0 ? rc : GRPC_NOT_FOUND;
	rc = catalog_find(call, call_printf(call, "%s/%s", group, order->name), ID_VOLUME, ret);
	if (rc != 0)
		return rc;
	if (!streq(label_of(ret->object, LABEL_REQUEST), order->hash))
		return call_fail(call, GRPC_ALREADY_EXISTS,
				 "volume %s/%s exists with other parameters or another source",
				 group, order->name);
	if (!range_contains(order->range, ret->volume->size) ||
	    (ret->object->origin == NULL && ret->volume->size < order->bytes_min))
		return call_fail(call, GRPC_ALREADY_EXISTS,
				 "volume %s/%s exists with %" PRIu64 " bytes", group, order->name,
				 ret->volume->size);
	return 0;
}

/*
 * A backup tool reads a snapshot through a clone in its own namespace, and deletes that after each backup.
 * What it restores is no clone, or is in the application's namespace.
 */
static bool is_temporary(struct call *call, const struct order *order, const struct found *source)
{
	const char *listed = call->config->temporary_clones, *namespace = order->class.namespace;

	return order->source_kind == ID_SNAPSHOT && namespace[0] != '\0' &&
	       !streq(namespace, label_of(source->group, LABEL_NAMESPACE)) &&
	       strstr(call_printf(call, ",%s,", listed != NULL ? listed : TEMPORARY_CLONES_DEFAULT),
		      call_printf(call, ",%s,", namespace)) != NULL;
}

static int prepare_clone(struct call *call, const struct order *order, struct found *source,
			 Adm__VolumeCreate *create)
{
	int rc = catalog_find(call, order->source_id, order->source_kind, source);

	if (rc != 0)
		return rc;
	if (order->source_kind == ID_VOLUME && label_of(source->object, LABEL_REQUEST)[0] != '\0' &&
	    volume_is_encrypted(source->object) != (order->class.encryption.value != 0))
		return call_fail(
			call, GRPC_INVALID_ARGUMENT,
			"cannot clone %s: it is %sencrypted, and the clone's class must agree",
			order->source_id, volume_is_encrypted(source->object) ? "" : "not ");
	if (is_temporary(call, order, source))
		PUT(call, create, labels, LABEL_TEMPORARY, "true");
	create->source = NEW(call, adm__origin);
	create->source->group = source->id.group;
	create->source->volume = source->id.volume;
	create->source->snapshot = source->id.snapshot;
	create->block_bytes = source->volume->block_size;
	return range_choose(call, order->range, source->volume->size, source->volume->size,
			    &create->bytes);
}

/* On success, ret->group is the group as it was after the volume had been created. */
static int create_in_group(struct call *call, const struct survey *survey,
			   const struct order *order, const struct found *source,
			   Adm__VolumeCreate *create, struct found *ret)
{
	struct preference preference = order->preference;
	int rc;

	preference.bytes = order->class.volume.reserve ? create->bytes : 0;
	if (source == NULL || order->source_kind == ID_VOLUME) /* a snapshot's is a restore */
		preference.limited_bytes = create->bytes;
	rc = groups_provide(call, survey, &order->class, order->name, source, preference, ret);
	if (rc != 0)
		return rc;
	create->group = ret->group->name;
	if (source != NULL && order->source_kind == ID_VOLUME &&
	    !streq(source->group->primary, ret->group->primary))
		rc = call_fail(call, GRPC_INVALID_ARGUMENT,
			       "cannot clone %s into group %s: their primaries differ. "
			       "Restore from a snapshot instead.",
			       order->source_id, create->group);
	else if (preference.limited_bytes != 0)
		rc = overcommit_check(call, ret->pool, create->group, create->bytes);
	if (rc == 0)
		rc = pool_object(
			call, ret->pool,
			create->n_options != 0
				? REQUEST(VOLUME_CREATE_OPTIONS, volume_create_options, create)
				: REQUEST(VOLUME_ENSURE, volume_ensure, create),
			&ret->object);
	if (rc == 0)
		return catalog_get(call, ret->pool, ADM__OBJECT_KIND__GROUP, create->group, "",
				   &ret->group);
	if (!status_is_uncertain(rc)) {
		const char *cause = call_printf(call, "%s", call->error);

		if (status_is_uncertain(groups_prune(call, ret->pool, ret->group)))
			rc = GRPC_ABORTED;
		call_set_error(call, "%s", cause);
	}
	return rc;
}

/* Nobody can pass --purge for a claim, so a deletion that cannot be kept proceeds. */
static int remove_volume(struct call *call, const struct found *found, bool purge)
{
	Adm__Request *request =
		REQUEST_OF(VOLUME_DELETE, volume_delete, .group = found->object->group,
			   .name = found->object->name, .purge = purge);
	const char *message;
	int rc = ownership_drop_stale_hold(call, found);

	if (rc != 0)
		return rc;
	rc = pool_change(call, found->pool, request);
	if (rc != GRPC_RESOURCE_EXHAUSTED || purge)
		return rc;
	message = call_printf(
		call, "volume %s/%s of claim %s/%s was deleted and cannot be undeleted: %s",
		found->object->group, found->object->name, label_of(found->group, LABEL_NAMESPACE),
		label_of(found->object, LABEL_CLAIM), call->error);
	request->volume_delete->purge = request->volume_delete->warn = true;
	rc = pool_change(call, found->pool, request);
	if (rc != 0)
		return rc;
	csi_log("warning: %s", message);
	message = serves_kubernetes(call->config) ? purge_event_record(found->object->name, message)
						  : NULL;
	if (message != NULL)
		csi_log("cannot record that as an event: %s", message);
	return 0;
}

static int create_new(struct call *call, const struct survey *survey, const struct order *order,
		      struct found *ret)
{
	Adm__VolumeCreate create = ADM__VOLUME_CREATE__INIT;
	const struct storage_class *class = &order->class;
	bool clones = order->source_id[0] != '\0', is_ephemeral = false;
	struct found source;
	int rc;

	create.name = order->name;
	create.block_bytes = class->block_size.value != 0 ? 512 : 4096;
	storage_class_volume_options(call, class, &create.base);
	PUT(call, &create, labels, LABEL_REQUEST, order->hash);
	if (class->claim[0] != '\0')
		PUT(call, &create, labels, LABEL_CLAIM, class->claim);
	if (order->block_mode != NULL)
		PUT(call, &create, labels, LABEL_BLOCK, order->block_mode);
	if (class->encryption.value != 0)
		PUT(call, &create, labels, LABEL_ENCRYPTION, class->encryption.text);
	if (class->direct.value != 0)
		PUT(call, &create, labels, LABEL_DIRECT, "true");
	else if (class->direct.text[0] != '\0')
		PUT(call, &create, labels, LABEL_NO_DIRECT, "true");
	if (class->no_trim.value != 0)
		PUT(call, &create, labels, LABEL_NO_TRIM, "true");
	/* Before the source is looked up, because a rebuilt cluster may not have it. */
	rc = claim_guard_check(call, survey, class->namespace, class->claim);
	if (rc == 0)
		rc = claim_guard_check_waiting(call, survey, class, clones, &is_ephemeral);
	if (rc == 0)
		rc = clones ? prepare_clone(call, order, &source, &create)
			    : range_choose(call, order->range, order->bytes_min, DEFAULT_BYTES,
					   &create.bytes);
	if (rc != 0)
		return rc;
	if (is_ephemeral)
		PUT(call, &create, labels, LABEL_EPHEMERAL, "true");
	rc = create_in_group(call, survey, order, clones ? &source : NULL, &create, ret);
	if (rc == 0 && label_of(ret->group, LABEL_CLOSED)[0] != '\0') {
		if (remove_volume(call, ret, true) == 0 &&
		    groups_prune(call, ret->pool, ret->group) != 0)
			return GRPC_ABORTED;
		return call_fail(call, GRPC_ABORTED, "another controller is deleting group %s",
				 create.group);
	}
	return rc == GRPC_NOT_FOUND ? GRPC_ABORTED
				    : rc; /* the group or the source was just deleted */
}

static int create_volume(struct call *call, const void *in, void *out)
{
	const Csi__V1__CreateVolumeRequest *request = in;
	Csi__V1__CreateVolumeResponse *response = out;
	struct order order = {0};
	struct survey survey;
	struct found found;
	int rc = parse_order(call, request, &order);

	if (rc == 0)
		rc = groups_lock(call, order.class.namespace, order.class.key);
	if (rc != 0)
		return rc;
	catalog_survey(call, &survey);
	rc = find_existing(call, &survey, &order, &found);
	if (rc == GRPC_NOT_FOUND)
		rc = create_new(call, &survey, &order, &found);
	if (rc != 0)
		return rc;
	response->volume = volume_describe(call, found.object);
	response->volume->content_source = request->volume_content_source;
	return 0;
}

static int delete_volume(struct call *call, const void *in, void *out)
{
	const Csi__V1__DeleteVolumeRequest *request = in;
	struct found found;
	int rc = catalog_find(call, request->volume_id, ID_VOLUME, &found);

	if (rc == 0 && catalog_may_delete(call, &found)) {
		claim_guard_note_deletion(call, &found);
		/* If the group has been empty before, its time starts again. */
		rc = catalog_label(call, found.pool, &found.group, PROTECT_EMPTIED, "");
		if (rc == 0)
			rc = remove_volume(call, &found,
					   label_of(found.object, LABEL_TEMPORARY)[0] != '\0');
	}
	return rc == 0 || rc == GRPC_NOT_FOUND ? groups_prune(call, found.pool, found.group) : rc;
}

static int get_capacity(struct call *call, const void *in, void *out)
{
	const Csi__V1__GetCapacityRequest *request = in;
	Csi__V1__GetCapacityResponse *response = out;
	struct storage_class class;
	struct preference preference = {.only_asks = true};
	struct placement placement;
	int rc = storage_class_parse(call, PAIRS(request, parameters), (struct pairs){0}, &class);

	for (size_t i = 0; rc == 0 && i < request->n_volume_capabilities; i++) {
		const Csi__V1__VolumeCapability *capability = request->volume_capabilities[i];
		struct access access;

		/* An incomplete capability is a wildcard here. */
		if (capability_check_complete(call, capability) == 0 &&
		    capability_parse(call, capability, &access) != 0)
			return 0;
	}
	topology_add(call, request->accessible_topology, &preference);
	if (rc == 0)
		rc = placement_choose(call, &class, NULL, &preference, &placement);
	if (rc == 0)
		response->available_capacity = (int64_t)placement.free_bytes;
	return rc == GRPC_RESOURCE_EXHAUSTED ? 0 : rc;
}

static const struct grpc_method methods[] = {
	{"CreateVolume", create_volume, "name volume_capabilities", "volume name"},
	{"DeleteVolume", delete_volume, "volume_id", "volume"},
	{"GetCapacity", get_capacity},
	{NULL},
};

const struct grpc_service provision_service = {&csi__v1__controller__descriptor, methods};
