/* SPDX-License-Identifier: Apache-2.0 */
/* The stores of a site in a status reply.  Clients that know only one store see the total. */
#include <string.h>

#include "engine/daemon/admin/server_state.h"
#include "engine/daemon/admin/shards.h"
#include "engine/daemon/admin/status.h"
#include "engine/daemon/admin/store_moves.h"
#include "engine/quorum/authority/authority.h"
#include "engine/shard/diagnosis/site.h"

static Adm__Store *store_message(struct arena *a, const struct store_report *r, const char *path,
				 const char *state)
{
	Adm__Store *m = arena_message(a, &adm__store__descriptor);
	Adm__Usage *u = arena_message(a, &adm__usage__descriptor);
	char *uuid = arena_take(a, UUID_TEXT_BYTES);

	if (m == NULL || u == NULL || uuid == NULL)
		return NULL;
	u->live = r->usage.live;
	u->snapshots = r->usage.snapshots;
	u->journal = r->usage.journal;
	u->metadata = r->usage.metadata;
	u->reserved = r->usage.reserved;
	u->writable = r->usage.writable;
	u->provisioned = r->usage.provisioned;
	u->limit = r->usage.limit;
	if (r->bytes != 0)
		uuid_format(&r->uuid, uuid);
	m->path = (char *)path;
	m->state = (char *)state;
	if (r->stalled_replicas > 0 && strcmp(state, "ok") == 0) {
		m->state = (char *)"degraded";
		m->problem = (char *)"destaging has stalled; 'twinshore status' names the groups";
	} else if (r->disk_is_sick && strcmp(state, "ok") == 0) {
		m->state = (char *)"degraded";
		m->problem = (char *)"its disk keeps stalling; check the device and the path to it";
	}
	m->room = (char *)(r->room != NULL ? r->room : "unknown");
	m->uuid = uuid;
	m->usage = u;
	m->free = u->writable;
	m->reclaimable = r->failed ? 0 : r->reclaimable_bytes;
	m->size = r->bytes;
	m->used = r->used_bytes;
	m->duplicated = r->duplicate_bytes;
	m->map_miss_percent = r->map_miss_percent;
	m->journal_size = r->journal_bytes;
	m->journal_used = r->journal_used_bytes;
	m->incarnation = r->incarnation;
	m->scrub_done = r->scrub.done_bytes;
	m->scrub_total = r->scrub.total_bytes;
	m->audit_percent = r->scrub.audit_percent;
	m->audit_keeps_space = r->scrub.audit_keeps_space;
	m->repairs = r->scrub.repairs;
	m->repair_bytes = r->scrub.repair_bytes;
	m->repair_obstacle = arena_format(a, "%s", r->scrub.repair_obstacle);
	m->volume_snapshots = r->snapshot_volumes;
	m->volume_snapshots_limit = r->snapshot_volumes_max;
	m->grow_done = r->grow_done_bytes;
	m->grow_total = r->grow_total_bytes;
	return m;
}

static void report_limit(struct diagnosis *d, const Adm__StatusReply *reply, const char *warning)
{
	diagnosis_add(d, &(struct cause_subject){.self = reply->site},
		      &(struct cause_arguments){CAUSE_STORE_LIMITED, .evidence = warning});
}

static void report_too_old(struct diagnosis *d, const Adm__StatusReply *reply, const char *peer)
{
	diagnosis_add(d, &(struct cause_subject){.self = reply->site},
		      &(struct cause_arguments){CAUSE_PEER_TOO_OLD, .site = peer});
}

/* Replication refuses sites, and the quorum refuses its members, which include the witness. */
static void check_releases(const struct admin_server *s, const struct site_set *refused,
			   const Adm__StatusReply *reply, struct diagnosis *d)
{
	const struct authority_status *q = authority_status(s->o.authority);

	for (uint32_t i = 0; i < refused->count; i++)
		report_too_old(d, reply, admin_site_name(s, refused->ids[i]));
	for (const struct authority_member *m = q->member; m < q->member + q->member_count; m++)
		if (m->too_old && !site_set_has(refused, m->id))
			report_too_old(d, reply, m->name);
}

static bool add_store(struct arena *a, const struct shard_summary *s, const struct store_report *r,
		      Adm__StatusReply *reply, struct diagnosis *d)
{
	Adm__Store *m = store_message(a, r, s->path, s->state);
	char *warning;

	if (m == NULL)
		return false;
	m->groups = s->group_count;
	m->draining = s->draining;
	if (s->problem[0] != '\0')
		m->problem = (char *)s->problem;
	reply->stores[reply->n_stores++] = m;
	if (s->problem[0] != '\0')
		warning = arena_format(a, "store %s is out of service: %s", s->path, s->problem);
	else if (s->shadowed != 0)
		warning = arena_format(
			a,
			"store %s has second copies of %u group(s) that another store serves (%s); keep it until they are in sync, because a restart picks the later copy of each",
			s->path, s->shadowed, s->shadowed_names);
	else if (r->snapshot_limit != NULL)
		warning = arena_format(a, "cannot create snapshots on store %s: %s", s->path,
				       r->snapshot_limit);
	else
		return true;
	if (s->problem[0] == '\0')
		report_limit(d, reply, warning);
	reply->warnings[reply->n_warnings++] = warning;
	return warning != NULL;
}

bool status_stores(struct arena *a, const struct admin_server *s, Adm__StatusReply *m,
		   struct diagnosis *d)
{
	const char *state = "ok";
	struct site_report r;

	admin_site_report(s, &r);
	diagnose_event_loops(m->site, r.counters.longest_step_ns, r.counters.starved_percent, d);
	check_releases(s, &r.total.too_old, m, d);
	if (r.total.failed)
		state = r.healthy_count != 0 ? "degraded" : "failed";
	m->store = store_message(a, &r.total,
				 r.stores[0].summary.path != NULL ? r.stores[0].summary.path
								  : s->o.store_path,
				 state);
	m->stores = arena_take(a, SHARDS_MAX * sizeof(Adm__Store *));
	if (m->store == NULL || m->stores == NULL || !store_moves_status(a, s, m))
		return false;
	for (uint32_t i = 0; i < r.store_count; i++)
		if (!add_store(a, &r.stores[i].summary, &r.stores[i].figures, m, d))
			return false;
	if (r.store_count != 0 || r.total.snapshot_limit == NULL)
		return true;
	m->warnings[m->n_warnings] =
		arena_format(a, "cannot create snapshots: %s", r.total.snapshot_limit);
	report_limit(d, m, m->warnings[m->n_warnings]);
	return m->warnings[m->n_warnings++] != NULL;
}
