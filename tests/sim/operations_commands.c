/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The commands of sim_operations.  Each one runs while the client writes, checks its answer and
 * updates the model.  To cover a new command, add a function to the table at the end.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "engine/base/err.h"
#include "engine/shard/ops/handler.h"
#include "engine/store/snapshot.h"
#include "proto/deleted.h"
#include "tests/sim/operations.h"

#define SET_NAME(field, text) snprintf(field, sizeof(field), "%s", text)

static uint32_t below(struct ops *o, uint32_t count)
{
	return (uint32_t)prng_below(&o->sim.prng, count);
}

static struct conductor_request request_of(const struct request_kind *kind, const char *name)
{
	struct conductor_request q = {.kind = kind, .group = "g"};

	SET_NAME(q.name, name);
	return q;
}

/* A snapshot that a failover cannot hide from the next command; NULL: none was drawn. */
static struct ops_snapshot *shared_snapshot(struct ops *o)
{
	struct ops_snapshot *m = &o->snapshots[below(o, OPS_SNAPSHOTS)];

	return m->image != NULL && ops_has_snapshot(&o->sim.sites[0], &m->uuid) &&
			       ops_has_snapshot(&o->sim.sites[1], &m->uuid)
		       ? m
		       : NULL;
}

/* The site that has a new snapshot may be down, and the primary may be yet to receive it. */
static struct sim_site *holder_of(struct ops *o, struct ops_snapshot *m)
{
	uint64_t end = o->sim.w->now + OPS_PATIENCE_NS;
	struct snapshot_info info;
	struct sim_site *x;

	while (o->sim.w->now < end && (x = ops_primary(o, "g")) != NULL) {
		if (replica_snapshot_by_name(sim_site_replica(x), m->name, &info) == 0) {
			m->uuid = info.uuid;
			return x;
		}
		sim_run(&o->sim, 100 * MS_NS, NULL);
	}
	sim_fail(&o->sim, "the primary does not have snapshot %s", m->name);
	return NULL;
}

static void snapshot_create(struct ops *o)
{
	struct ops_snapshot *m = &o->snapshots[below(o, OPS_SNAPSHOTS)];
	struct conductor_request q = request_of(REQUEST_SNAPSHOT_CREATE, m->name);
	struct oracle *oracle = client_oracle(o->sim.clients[0]);
	struct sim_site *x;
	uint64_t answered;
	uint32_t read;

	if (m->image != NULL)
		return;
	read = oracle_read_begin(oracle, o->sim.w->now);
	ops_expect(o, ops_ask(o, OPS_PRIMARY, &q, -ERR_EXISTS), "snapshot create");
	answered = o->sim.w->now;
	x = holder_of(o, m);
	if (x == NULL)
		return;
	m->image = ops_read(o, x, "g", &m->uuid);
	if (!o->sim.failed &&
	    !oracle_read_check(oracle, read, answered, 0, OPS_VOLUME_BYTES, m->image))
		sim_fail(&o->sim, "snapshot %s: %s", m->name, oracle_error(oracle));
}

static void snapshot_delete(struct ops *o)
{
	struct ops_snapshot *m = &o->snapshots[below(o, OPS_SNAPSHOTS)];
	struct conductor_request q = request_of(REQUEST_SNAPSHOT_DELETE, m->name);
	bool crashes = o->crashes;
	int rc;

	if (m->image == NULL || holder_of(o, m) == NULL)
		return;
	/* "Not found" from a new primary proves the deletion only if it had the snapshot. */
	o->crashes = ops_has_snapshot(&o->sim.sites[0], &m->uuid) &&
		     ops_has_snapshot(&o->sim.sites[1], &m->uuid);
	sim_run(&o->sim, 200 * MS_NS, NULL); /* a backfilled one is listed before it is durable */
	rc = ops_ask(o, OPS_PRIMARY, &q, -ERR_NOT_FOUND);
	o->crashes = crashes;
	if (rc == -ERR_IN_USE || !ops_expect(o, rc, "snapshot delete"))
		return;
	free(m->image);
	m->image = NULL;
}

static void rollback(struct ops *o)
{
	const struct ops_snapshot *m = shared_snapshot(o);
	struct conductor_request q;

	if (m == NULL)
		return;
	q = request_of(REQUEST_ROLLBACK, m->name);
	q.force = true;
	ops_verify_volume(o);
	/* A verifying client reads again when it reconnects, perhaps after an unanswered rollback. */
	client_resume(o->sim.clients[0]);
	client_quiesce(o->sim.clients[0]);
	if (!ops_expect(o, ops_ask(o, OPS_PRIMARY, &q, 0), "rollback"))
		return;
	oracle_adopt(client_oracle(o->sim.clients[0]), OPS_VOLUME_BYTES, m->image);
	o->extra_bytes = 0;
	q = request_of(REQUEST_VOLUME_DELETE, "extra"); /* if the snapshot had it */
	(void)ops_ask(o, OPS_PRIMARY, &q, 0);
	ops_verify_volume(o);
	client_resume(o->sim.clients[0]);
}

static void change_volume(struct ops *o)
{
	static const struct request_kind *const kinds[] = {
		REQUEST_VOLUME_RESIZE, REQUEST_VOLUME_SET, REQUEST_VOLUME_DELETE};
	const struct request_kind *kind =
		o->extra_bytes == 0 ? REQUEST_VOLUME_CREATE : kinds[below(o, 3)];
	struct conductor_request q = request_of(kind, "extra");
	bool deletes = kind == REQUEST_VOLUME_DELETE;

	if (kind != REQUEST_VOLUME_SET)
		o->extra_bytes =
			deletes ? 0 : o->extra_bytes + ((uint64_t)BLOCK_BYTES << below(o, 28));
	*volume_args(&q) = (struct volume_args){
		o->extra_bytes, 4096, {.iops = 1000 + below(o, 1000)}, VOLUME_OPTION_BIT(IOPS)};
	ops_expect(o, ops_ask(o, OPS_PRIMARY, &q, deletes ? -ERR_NOT_FOUND : 0),
		   "a volume command");
}

static void group_delete_at(struct ops *o, uint32_t where, const char *name)
{
	struct conductor_request q = request_of(REQUEST_GROUP_DELETE, "");
	uint64_t end = o->sim.w->now + OPS_PATIENCE_NS;
	int rc;

	SET_NAME(q.group, name);
	q.force = true;
	rc = ops_try(o, where, &q);
	/* A group that is gone has no primary to ask. */
	for (o->repeated = true; rc < 0 && err_is_retryable(rc) && o->sim.w->now < end;) {
		if (!sim_run(&o->sim, 200 * MS_NS, NULL))
			return;
		rc = ops_try(o, o->sim.no_quorum ? where : below(o, SIM_SITES), &q);
	}
	o->repeated = false;
	ops_expect(o, rc == -ERR_NOT_FOUND ? 0 : rc, "group delete");
}

void ops_group_delete(struct ops *o, const char *name)
{
	group_delete_at(o, ops_primary(o, name) == &o->sim.sites[0] ? 0 : 1, name);
}

/* A limit of RULES.md: two stops have left its primary in a later epoch without a replica. */
static bool was_never_opened(const struct sim_site *x, const char *name)
{
	const struct vg_view *v =
		x->site != NULL ? authority_view_by_name(site_authority(x->site), name) : NULL;

	return v != NULL && v->epoch > 1 && vg_isr_count(v) == 1 &&
	       v->primary == (uint32_t)(x - x->sim->sites) + 1 &&
	       replica_find(site_store(x->site), &v->vg) == NULL;
}

static void change_side_group(struct ops *o)
{
	struct ops_group *m = &o->groups[below(o, OPS_SIDE_GROUPS)];
	const struct ops_snapshot *base = shared_snapshot(o);
	struct conductor_request q = request_of(REQUEST_GROUP_CREATE, "");
	uint32_t where = below(o, SIM_SITES);
	int rc;

	m->exists = !m->exists;
	free(m->image);
	m->image = NULL;
	if (!m->exists) {
		ops_group_delete(o, m->name);
		return;
	}
	if (o->sim.no_quorum)
		SET_NAME(group_args(&q)->async_site, o->sim.sites[1 - where].name);
	else if (o->sim.w->seed % 2 == 0)
		group_args(&q)->default_copies = true;
	else
		SET_NAME(group_args(&q)->sync_site, o->sim.sites[1 - where].name);
	if (base != NULL) {
		q = request_of(REQUEST_CLONE, base->name);
		where = OPS_PRIMARY;
		m->image = malloc(OPS_VOLUME_BYTES);
		assert(m->image != NULL);
		memcpy(m->image, base->image, OPS_VOLUME_BYTES);
	}
	snprintf(base != NULL ? snapshot_args(&q)->clone : q.group, sizeof(q.group), "%s", m->name);
	rc = ops_ask(o, where, &q, base != NULL ? 0 : -ERR_EXISTS);
	if (rc == -ERR_TIMEOUT && base == NULL && was_never_opened(&o->sim.sites[where], m->name)) {
		group_delete_at(o, where, m->name);
		m->exists = false;
		return;
	}
	if (rc == -ERR_EXISTS && o->attempts > 1) { /* the clone was interrupted by a failover */
		ops_group_delete(o, m->name);
		m->exists = false;
		return;
	}
	ops_expect(o, rc, base != NULL ? "clone" : "group create");
}

/* Switch between NAME and NAMEr. */
static void other_name(const char *name, char ret[8])
{
	size_t length = strlen(name);

	snprintf(ret, 8, "%.*s%s", (int)(length - (name[length - 1] == 'r')), name,
		 name[length - 1] == 'r' ? "" : "r");
}

/* After an attempt without an answer, renaming the new name to itself tells whether it exists. */
static bool rename_at_any_site(struct ops *o, Adm__Rename m)
{
	struct conductor_request q = request_of(REQUEST_LABEL, ""), done = q;
	uint64_t end = o->sim.w->now + OPS_PATIENCE_NS;
	bool is_group = m.snapshot[0] == '\0', accepted;
	int rc = -ERR_AGAIN;

	SET_NAME(q.group, m.group);
	accepted = command_rename(&q, &m);
	*(is_group ? &m.group : &m.snapshot) = m.to;
	SET_NAME(done.group, m.group);
	accepted &= command_rename(&done, &m);
	assert(accepted);
	for (uint32_t site = 0; o->sim.w->now < end; site = 1 - site) {
		rc = ops_try(o, site, &q);
		o->repeated = true;
		if (rc == -ERR_NOT_FOUND)
			rc = ops_try(o, site, &done);
		if (rc == 0 || (rc != -ERR_NOT_FOUND && !err_is_retryable(rc)) ||
		    !sim_run(&o->sim, 100 * MS_NS, NULL))
			break;
	}
	o->repeated = false;
	return rc != -ERR_IN_USE && ops_expect(o, rc, "rename");
}

/* The audit finds the object under its new name at both sites. */
static void rename_object(struct ops *o)
{
	struct ops_snapshot *snapshot = shared_snapshot(o);
	struct ops_group *group = &o->groups[below(o, OPS_SIDE_GROUPS)];
	char *name = snapshot != NULL ? snapshot->name : group->name, to[8];
	Adm__Rename m = ADM__RENAME__INIT;

	other_name(name, to);
	m.group = snapshot != NULL ? (char *)"g" : name;
	m.snapshot = snapshot != NULL ? name : m.snapshot;
	m.to = to;
	if ((snapshot != NULL || group->exists) && rename_at_any_site(o, m))
		memcpy(name, to, sizeof(to));
}

/* Repeat a request at alternating sites until the group has a primary under the name `after`. */
static bool ask_until_named(struct ops *o, const struct conductor_request *q, const char *after)
{
	uint64_t end = o->sim.w->now + OPS_PATIENCE_NS;
	bool may_be_done = false; /* else a site with the name `after` is only behind */
	int rc = -ERR_AGAIN;

	for (uint32_t site = 0; o->sim.w->now < end; site = 1 - site) {
		rc = ops_try(o, site, q);
		o->repeated = true;
		if (rc == -ERR_NOT_FOUND && may_be_done &&
		    ops_replica(&o->sim.sites[site], after) != NULL)
			rc = 0;
		may_be_done |= rc < 0 && err_is_retryable(rc);
		if (rc == 0 || (rc != -ERR_NOT_FOUND && !err_is_retryable(rc)) ||
		    !sim_run(&o->sim, 100 * MS_NS, NULL))
			break;
	}
	o->repeated = false;
	return ops_expect(o, rc, q->kind->name) && ops_primary(o, after) != NULL;
}

/* The audit finds the group at both sites, with its data. */
static void delete_and_undelete_group(struct ops *o)
{
	const struct ops_group *m = &o->groups[below(o, OPS_SIDE_GROUPS)];
	struct conductor_request q = request_of(REQUEST_GROUP_DELETE, "");
	struct sim_site *x = m->exists && m->image != NULL ? ops_primary(o, m->name) : NULL;
	char kept[NAME_BYTES_MAX + 1];
	struct replica_status st;

	if (x == NULL)
		return;
	replica_status(ops_replica(x, m->name), &st);
	deleted_group_name(m->name, &st.group, kept);
	SET_NAME(q.group, m->name);
	q.force = true;
	q.cluster_keep_deleted_s = KEEP_DELETED_UNSET;
	if (!ask_until_named(o, &q, kept))
		return;
	q = request_of(REQUEST_LABEL, "");
	SET_NAME(q.group, kept);
	if (command_group_undelete(&q, &(Adm__GroupUndelete)ADM__GROUP_UNDELETE__INIT))
		ask_until_named(o, &q, m->name);
}

static void group_set(struct ops *o)
{
	struct conductor_request q = request_of(REQUEST_GROUP_SET, "");

	SET_GROUP_OPTION(&q, HISTORY)->history_bytes = (uint64_t)below(o, 2) << 21;
	SET_GROUP_OPTION(&q, STRICT_READS)->strict_reads = below(o, 2) == 0;
	SET_GROUP_OPTION(&q, ON_PEER_LOSS)->on_peer_loss = below(o, 4) == 0;
	SET_GROUP_OPTION(&q, MIN_ISR)->min_isr = !o->sim.no_quorum && below(o, 5) == 0 ? 2 : 1;
	ops_expect(o, ops_ask(o, OPS_PRIMARY, &q, 0), "group set");
}

/* The quota is above what the volumes can hold, but low enough that every write is looked up. */
static void space_set(struct ops *o)
{
	struct conductor_request q = request_of(REQUEST_VOLUME_SET, "");

	SET_NAME(q.name, "v");
	volume_args(&q)->given = VOLUME_OPTION_BIT(RESERVE);
	volume_args(&q)->options.reserve = below(o, 2) == 0;
	ops_expect(o, ops_ask(o, OPS_PRIMARY, &q, 0), "volume set --reserve");
	q = request_of(REQUEST_QUOTA, "");
	label_args(&q)->quota_bytes = (uint64_t)below(o, 2) * 8 * OPS_VOLUME_BYTES;
	ops_expect(o, ops_ask(o, OPS_PRIMARY, &q, 0), "group set --quota");
}

static void store_grow_once(struct ops *o)
{
	struct conductor_request q = request_of(REQUEST_STORE_GROW, "");
	uint32_t where = below(o, SIM_SITES);
	struct sim_disk *disk = o->sim.sites[where].disk;

	grow_args(&q)->bytes = disk->grow_max = disk->disk.bytes + (8u << 20);
	ops_expect(o, ops_ask(o, where, &q, 0), "store grow");
}

/* End a demotion.  That is refused while the other site may have been promoted unseen. */
static void resume_service(struct ops *o)
{
	const struct conductor_request q = request_of(REQUEST_PROMOTE, "");
	uint64_t end = o->sim.w->now + OPS_PATIENCE_NS;
	int rc;

	do
		rc = ops_ask(o, OPS_PRIMARY, &q, 0);
	while (rc == -ERR_REFUSED && o->sim.w->now < end && sim_run(&o->sim, 200 * MS_NS, NULL));
	ops_expect(o, rc, "promote");
}

static void demote_and_promote(struct ops *o)
{
	struct conductor_request q = request_of(REQUEST_DEMOTE, "");

	ops_expect(o, ops_ask(o, OPS_PRIMARY, &q, 0), "demote");
	q.kind = REQUEST_PROMOTE;
	(void)ops_try(o, below(o, SIM_SITES), &q);
	resume_service(o);
}

static bool client_has_stopped(struct sim *s)
{
	return client_is_idle(s->clients[0]);
}

/* The primary of an asynchronous pair dies under load, the replica is forced, and the other returns. */
static void disaster(struct ops *o)
{
	struct sim *s = &o->sim;
	struct oracle *oracle = client_oracle(s->clients[0]);
	struct conductor_request q = request_of(REQUEST_FAILOVER, "");
	struct sim_site *lost, *heir;
	uint8_t *image;
	uint32_t read;

	if (!s->no_quorum)
		return;
	o->crashes = false;
	read = oracle_read_begin(oracle, s->w->now);
	demote_and_promote(o); /* the replica has every earlier command and write */
	sim_run(s, 4 * SEC_NS, NULL);
	lost = ops_primary(o, "g");
	if (lost == NULL)
		return;
	heir = &s->sites[lost == s->sites ? 1 : 0];
	client_quiesce(s->clients[0]);
	sim_site_crash(lost, WORLD_CRASH_POWER, 8 * SEC_NS);
	sim_run(s, 5 * SEC_NS, client_has_stopped);
	role_args(&q)->failover = (struct failover_spec){
		.without_quorum = true, .accept_unknown = true, .fenced_count = 1};
	SET_NAME(role_args(&q)->failover.fenced[0], lost->name);
	SET_NAME(role_args(&q)->site, heir->name);
	ops_expect(o, ops_ask(o, heir->id - 1, &q, 0), "failover");
	image = ops_read(o, heir, "g", NULL);
	if (!s->failed && !oracle_read_check(oracle, read, s->w->now, 0, OPS_VOLUME_BYTES, image))
		sim_fail(s, "after a forced failover: %s", oracle_error(oracle));
	oracle_adopt(oracle, OPS_VOLUME_BYTES, image);
	free(image);
	client_resume(s->clients[0]);
	sim_run(s, 12 * SEC_NS, NULL);
	o->crashes = true;
}

/* These may be refused; the invariants and the audit judge what they did. */
static void maintain(struct ops *o)
{
	static const struct request_kind *const kinds[] = {
		REQUEST_SWITCHOVER,	 REQUEST_FAILOVER, REQUEST_RESYNC,
		REQUEST_RESYNC_IN_PLACE, REQUEST_SCRUB,	   REQUEST_VERIFY};
	struct conductor_request q = request_of(kinds[below(o, ARRAY_COUNT(kinds))], "");
	uint32_t secondary = ops_primary(o, "g") == &o->sim.sites[0] ? 1 : 0;
	bool at_primary = q.kind == REQUEST_SWITCHOVER || q.kind == REQUEST_VERIFY;

	if (q.kind == REQUEST_SWITCHOVER || q.kind == REQUEST_FAILOVER)
		SET_NAME(role_args(&q)->site, o->sim.sites[secondary].name);
	if (ops_try(o, at_primary ? OPS_PRIMARY : secondary, &q) == 0 &&
	    ((q.kind == REQUEST_VERIFY && verify_result(&o->request)->range_count > 0) ||
	     (q.kind == REQUEST_SCRUB && scrub_totals(&o->request)->bad > 0)))
		sim_fail(&o->sim, "verify or scrub found damage");
	if (q.kind == REQUEST_SWITCHOVER)
		resume_service(o);
}

void ops_random_command(struct ops *o)
{
	static void (*const commands[])(struct ops *) = {
		snapshot_create, snapshot_create,    snapshot_delete,
		rollback,	 change_volume,	     change_side_group,
		group_set,	 store_grow_once,    maintain,
		maintain,	 demote_and_promote, disaster,
		space_set,	 rename_object,	     delete_and_undelete_group,
	};

	commands[below(o, ARRAY_COUNT(commands))](o);
	if (below(o, 2) == 0)
		ops_objects_command(o);
}
