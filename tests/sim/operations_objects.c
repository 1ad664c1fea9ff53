/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The commands of sim_operations for labels, holders, deny lists, holds and cloned volumes.
 *
 * They act on a group of their own, "objects", which clones the client's volume from "g".  The two
 * groups fail over and resync independently, so a replica often lacks a clone's origin.  In every
 * second run the group has only two free slots, which are then reused all the time.  In every
 * fourth, the other slots hold a sparse volume of several TiB and its clones.
 */
#include <stdio.h>
#include <stdlib.h>

#include "engine/base/err.h"
#include "engine/store/labels.h"
#include "engine/store/snapshot.h"
#include "proto/deleted.h"
#include "tests/sim/operations.h"
#include "tests/sim/shapes.h"

#define NAME(field, ...) snprintf(field, sizeof(field), __VA_ARGS__)
#define DENIED LABEL_DENY "192.0.2.0/24"

static uint32_t below(struct ops *o, uint32_t count)
{
	return (uint32_t)prng_below(&o->sim.prng, count);
}

static struct conductor_request request_of(const struct request_kind *kind, uint32_t volume)
{
	struct conductor_request q = {.kind = kind, .group = OPS_OBJECTS, .object = OBJECT_VOLUME};

	NAME(q.name, "c%u", volume);
	if (kind == REQUEST_VOLUME_CREATE)
		*volume_args(&q) = (struct volume_args){OPS_VOLUME_BYTES, BLOCK_BYTES};
	return q;
}

static bool ask(struct ops *o, const struct conductor_request *q, int done_before)
{
	return ops_expect(o, ops_ask(o, OPS_PRIMARY, q, done_before), "a command for objects");
}

static bool writer_is_idle(struct sim *s)
{
	return client_is_idle(container_of(s, struct ops, sim)->sparse_writer);
}

static void create_sparse_origin(struct ops *o)
{
	struct conductor_request q = request_of(REQUEST_VOLUME_CREATE, OPS_CLONES);
	struct client_opts writer = {.name = "c2",
				     .address = {"tcp:a:10809"},
				     .address_count = 1,
				     .bytes = OPS_VOLUME_BYTES,
				     .depth = 4,
				     .think_ns = 10 * MS_NS,
				     .timeout_ns = 3 * SEC_NS,
				     .seed = o->sim.w->seed,
				     .align = BLOCK_BYTES,
				     .max_bytes = 16 * BLOCK_BYTES};

	volume_args(&q)->bytes = (2ull + below(o, 15)) << 40;
	if (!ask(o, &q, 0))
		return;
	shapes_scatter(sim_shapes(&o->sim), OPS_OBJECTS, q.name, volume_args(&q)->bytes);
	NAME(writer.export, OPS_OBJECTS "/%s", q.name);
	o->sparse_writer = client_new(o->sim.w, &writer);
	client_start(o->sparse_writer);
	sim_run(&o->sim, SEC_NS / 2, NULL);
	client_quiesce(o->sparse_writer);
	if (!sim_run(&o->sim, 10 * SEC_NS, writer_is_idle) ||
	    client_stats(o->sparse_writer)->acked == 0)
		sim_fail(&o->sim, "the sparse volume was not written");
	o->sparse_image = ops_read_slot(o, &o->sim.sites[0], OPS_OBJECTS, NULL, 0);
}

void ops_objects_setup(struct ops *o)
{
	struct conductor_request q = request_of(REQUEST_GROUP_CREATE, 0);
	bool sparse = o->sim.w->seed % 4 == 2;
	uint32_t slots = below(o, 2) != 0 || sparse ? VOLUMES_MAX : 0;

	if (o->sim.no_quorum)
		NAME(group_args(&q)->async_site, "b");
	else
		NAME(group_args(&q)->sync_site, "b");
	label_terms_add(&q.terms, TERM_SET, "counter", "0");
	ops_expect(o, ops_ask(o, 0, &q, 0), "group create");
	if (sparse)
		create_sparse_origin(o);
	for (uint32_t i = OPS_CLONES + sparse; i < slots && !o->sim.failed; i++) {
		q = request_of(REQUEST_VOLUME_CREATE, i);
		if (sparse) {
			*volume_args(&q) = (struct volume_args){.origin = {OPS_OBJECTS}};
			NAME(volume_args(&q)->origin.volume, "c%u",
			     OPS_CLONES + below(o, i - OPS_CLONES));
		}
		ask(o, &q, 0);
	}
}

/* A compare-and-set that was lost or applied twice makes the next one fail. */
static void count_up(struct ops *o)
{
	struct conductor_request q = request_of(REQUEST_LABEL, 0);
	char value[16];

	q.object = OBJECT_GROUP;
	NAME(value, "%u", o->counter++);
	label_terms_add(&q.terms, TERM_EQUAL, "counter", value);
	NAME(value, "%u", o->counter);
	label_terms_add(&q.terms, TERM_SET, "counter", value);
	label_terms_add(&q.terms, o->counter % 2 != 0 ? TERM_SET : TERM_REMOVE, DENIED, "");
	ask(o, &q, -ERR_STALE);
}

static void change_holder(struct ops *o, uint32_t i, bool release)
{
	struct conductor_request q = request_of(REQUEST_HOLDER, i);

	q.force = true;
	*label_args(&q) = (struct label_args){.holder.node = "node", .release = release};
	if (o->clones[i].exists && ask(o, &q, 0))
		NAME(o->clones[i].token, "%s",
		     release ? "" : label_args(&o->request)->holder.token);
}

/* A replica that is behind can still have the snapshot under its former name. */
static bool has_by_name(struct sim_site *x, const struct ops_snapshot *snapshot)
{
	struct replica *r = sim_site_replica(x);
	struct snapshot_info info;

	return r != NULL && replica_snapshot_by_name(r, snapshot->name, &info) == 0 &&
	       uuid_equal(&info.uuid, &snapshot->uuid);
}

static void replace_clone(struct ops *o, uint32_t i)
{
	const struct ops_snapshot *snapshot = &o->snapshots[below(o, OPS_SNAPSHOTS)];
	struct conductor_request q = request_of(REQUEST_VOLUME_DELETE, i);
	struct ops_clone *clone = &o->clones[i], *other = &o->clones[1 - i];

	if (clone->token[0] != '\0')
		change_holder(o, i, true);
	if (clone->exists && below(o, 4) == 0)
		q.cluster_keep_deleted_s = 1; /* the audit expects that it expires */
	if (clone->exists)
		ask(o, &q, -ERR_NOT_FOUND);
	q = request_of(REQUEST_VOLUME_CREATE, i);
	memset(clone->image, 0, OPS_VOLUME_BYTES);
	if (snapshot->image != NULL && has_by_name(&o->sim.sites[0], snapshot) &&
	    has_by_name(&o->sim.sites[1], snapshot)) {
		volume_args(&q)->origin = (struct origin_spec){"g", "v"};
		NAME(volume_args(&q)->origin.snapshot, "%s", snapshot->name);
		memcpy(clone->image, snapshot->image, OPS_VOLUME_BYTES);
	} else if (other->exists && below(o, 4) != 0) {
		volume_args(&q)->origin = (struct origin_spec){OPS_OBJECTS};
		NAME(volume_args(&q)->origin.volume, "c%u", 1 - i);
		memcpy(clone->image, other->image, OPS_VOLUME_BYTES);
	}
	if (volume_args(&q)->origin.group[0] != '\0')
		volume_args(&q)->block_bytes = 0;
	clone->exists = ask(o, &q, 0);
}

static struct uuid uuid_of_volume(struct ops *o, const char *name)
{
	struct sim_site *x = ops_primary(o, OPS_OBJECTS);
	struct replica_volume volumes[VOLUMES_MAX];
	uint32_t count =
		x != NULL ? replica_volumes(ops_replica(x, OPS_OBJECTS), volumes, VOLUMES_MAX) : 0;

	for (uint32_t i = 0; i < count; i++)
		if (!volumes[i].deleted && strcmp(volumes[i].name, name) == 0)
			return volumes[i].uuid;
	return (struct uuid){0};
}

/* The audit compares the volume's data, and expects that no snapshot is left of any attempt. */
static void delete_and_undelete(struct ops *o, uint32_t i)
{
	struct conductor_request q = request_of(REQUEST_VOLUME_DELETE, i);
	struct uuid uuid;
	uint64_t end;
	int rc;

	if (!o->clones[i].exists)
		return;
	if (o->clones[i].token[0] != '\0')
		change_holder(o, i, true);
	uuid = uuid_of_volume(o, q.name);
	q.cluster_keep_deleted_s = KEEP_DELETED_UNSET;
	if (!ask(o, &q, -ERR_NOT_FOUND))
		return;
	q = request_of(REQUEST_VOLUME_UNDELETE, i);
	NAME(volume_args(&q)->deleted_name, "%s", q.name);
	end = o->sim.w->now + OPS_PATIENCE_NS;
	do /* a primary that was copied in full may have yet to hear of the snapshot */
		rc = ops_ask(o, OPS_PRIMARY, &q, 0);
	while (rc == -ERR_NOT_FOUND && o->sim.w->now < end && sim_run(&o->sim, SEC_NS, NULL));
	/* A repetition by name may mean an older entry, so the commands give the UUID. */
	if (rc == -ERR_EXISTS && o->attempts > 1) {
		volume_args(&q)->deleted_uuid = uuid;
		rc = ops_ask(o, OPS_PRIMARY, &q, 0);
	}
	ops_expect(o, rc, "volume undelete");
}

/* The audit expects that the snapshot is gone once its hold has ended. */
static void hold_and_defer(struct ops *o, uint32_t i)
{
	struct conductor_request q = request_of(REQUEST_SNAPSHOT_CREATE, i);
	struct sim_site *x;
	int rc;

	label_terms_add(&q.terms, TERM_MEMBER, q.name, "");
	NAME(q.name, "held%u", o->holds++);
	snapshot_args(&q)->may_exist = true;
	if (!o->clones[i].exists || !ask(o, &q, 0) || (x = ops_primary(o, OPS_OBJECTS)) == NULL)
		return;
	request_reuse(&q, REQUEST_HOLD)->object = OBJECT_SNAPSHOT;
	q.terms.bytes = 0;
	label_args(&q)->hold_until.v = clock_wall(x->engine->env.clock).v + 20 * SEC_NS;
	rc = ops_ask(o, OPS_PRIMARY, &q, -ERR_INVALID); /* crashes can outlast the hold */
	request_reuse(&q, REQUEST_SNAPSHOT_DELETE);
	snapshot_args(&q)->defer = true;
	if (ops_expect(o, rc, "snapshot hold"))
		ask(o, &q, -ERR_NOT_FOUND);
}

void ops_objects_command(struct ops *o)
{
	uint32_t i = below(o, OPS_CLONES), choice = below(o, 10);

	if (choice == 0) {
		count_up(o);
	} else if (choice == 1) {
		change_holder(o, i, false);
	} else if (choice == 2) {
		hold_and_defer(o, i);
	} else if (choice == 3) {
		struct conductor_request q = request_of(REQUEST_RESYNC, 0);

		(void)ops_try(o, below(o, SIM_SITES), &q); /* the primary refuses */
		replace_clone(o, i);
	} else if (choice >= 8) {
		delete_and_undelete(o, i);
	} else {
		replace_clone(o, i);
	}
}

bool ops_objects_settled(struct sim *s)
{
	const struct ops *o = container_of(s, struct ops, sim);
	char counter[16];

	NAME(counter, "%u", o->counter);
	for (struct sim_site *x = s->sites; x < s->sites + SIM_SITES; x++) {
		const struct replica *r = ops_replica(x, OPS_OBJECTS);
		const char *value = r != NULL ? replica_label(r, NULL, "counter") : NULL;
		struct uuid unowned;

		if (value == NULL || strcmp(value, counter) != 0 || ops_shared_snapshots(r) != 0 ||
		    (replica_label(r, NULL, DENIED) != NULL) != (o->counter % 2 != 0) ||
		    replica_labels_unowned(r, &unowned, 1) != 0)
			return false;
	}
	return true;
}

static void audit_sparse_clone(struct ops *o, struct sim_site *x, const struct replica_volume *v)
{
	uint8_t *image = ops_read_slot(o, x, OPS_OBJECTS, NULL, v->slot);

	if (v->bytes < 2ull << 40 || memcmp(image, o->sparse_image, OPS_VOLUME_BYTES) != 0)
		sim_fail(&o->sim, "%s differs from its sparse origin at %s", v->name, x->name);
	free(image);
	shapes_verify_scattered(sim_shapes(&o->sim), (uint32_t)(x - o->sim.sites), OPS_OBJECTS,
				v->slot);
}

void ops_objects_audit(struct ops *o, struct sim_site *x)
{
	struct replica_volume volumes[VOLUMES_MAX];
	uint32_t count = replica_volumes(ops_replica(x, OPS_OBJECTS), volumes, VOLUMES_MAX);
	uint32_t found = 0;

	for (const struct replica_volume *v = volumes; v < volumes + count && !o->sim.failed; v++) {
		unsigned long i = strtoul(v->name + 1, NULL, 10);
		struct holder holder;
		uint8_t *image;

		if (o->sparse_image != NULL && i >= OPS_CLONES && below(o, 32) == 0)
			audit_sparse_clone(o, x, v);
		if (v->deleted || i >= OPS_CLONES)
			continue;
		found++;
		(void)holder_get(replica_labels(ops_replica(x, OPS_OBJECTS)), &v->uuid, &holder);
		image = ops_read_slot(o, x, OPS_OBJECTS, NULL, v->slot);
		if (strcmp(holder.token, o->clones[i].token) != 0 ||
		    memcmp(image, o->clones[i].image, OPS_VOLUME_BYTES) != 0)
			sim_fail(&o->sim, "the holder or data of %s differs from the model at %s",
				 v->name, x->name);
		free(image);
	}
	if (found != (uint32_t)o->clones[0].exists + o->clones[1].exists)
		sim_fail(&o->sim, "%s has %u cloned volumes", x->name, found);
}
