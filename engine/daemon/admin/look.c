/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The commands `snapshot list` and `diff`.
 *
 * engine/shard/ops/snapshot_walk.c produces the parts, and each becomes one response.  The next is taken only when
 * that has been sent, so a slow client holds one part in memory.
 */
#include "engine/daemon/admin/session.h"
#include "engine/shard/ops/snapshot_walk.h"

#define LIST_TIMEOUT_MS 30000u /* of a request that names none */

static void begin(struct session *s, struct walk_spec spec)
{
	const char *missing;
	int rc;

	spec.op = &s->channel.op;
	spec.bit = SESSION_WAIT_REQUEST;
	rc = snapshot_walk_open(s->server->o.conductor, &spec, &missing, &s->look);
	if (rc == 0)
		s->state = SESSION_SNAPSHOTS;
	else if (missing != NULL)
		session_refuse(s, rc, "Run 'twinshore snapshot list GROUP' to list snapshots.",
			       "group %s has no snapshot %.80s", spec.group, missing);
	else if (rc == -ERR_NOT_FOUND)
		session_refuse(s, rc, "Run 'twinshore group list' to list groups.",
			       "no group named %.80s has data at this site", spec.group);
	else if (rc == -ERR_CLOSED)
		session_refuse(s, rc, "", "the daemon is stopping, or its store has failed");
	else
		session_refuse(s, rc, "", "cannot build the response: out of memory");
}

void serve_snapshot_list(struct session *s, const Adm__SnapshotList *m, uint32_t timeout_ms)
{
	uint64_t ms = timeout_ms != 0 ? timeout_ms : LIST_TIMEOUT_MS;
	uint64_t now = clock_now(s->server->env->clock).v;

	begin(s, (struct walk_spec){m->group,
				    .owned_until.v = m->without_owned ? 1 : now + ms * MS_NS / 2});
}

void serve_diff(struct session *s, const Adm__Diff *m, uint32_t timeout_ms)
{
	if (m->volume[0] == '\0' || name_ok(s, "volume", m->volume))
		begin(s, (struct walk_spec){m->group, m->from, m->to, m->volume, m->offset});
}

void look_cancel(struct session *s)
{
	if (s->look != NULL)
		snapshot_walk_cancel(s->look);
}

void look_free(struct session *s)
{
	snapshot_walk_close(&s->look);
}

void look_abandon(struct session *s)
{
	snapshot_walk_abandon(&s->look);
}

static void send_snapshot(struct session *s, Adm__Response response, const struct walk_part *p)
{
	Adm__SnapshotsReply reply = ADM__SNAPSHOTS_REPLY__INIT;
	Adm__Snapshot m = ADM__SNAPSHOT__INIT, *list = &m;
	const struct snapshot_status *i = &p->snapshot;
	char uuid[UUID_TEXT_BYTES], *sites[SITES_MAX];

	for (m.sites = sites; m.n_sites < p->site_count; m.n_sites++)
		sites[m.n_sites] =
			(char *)conductor_site_name(s->server->o.conductor, p->sites[m.n_sites]);
	uuid_format(&i->uuid, uuid);
	m.uuid = uuid;
	m.name = (char *)i->name;
	m.lsn = i->lsn.v;
	m.time_ns = i->time.v;
	m.used = i->used_bytes;
	m.volumes = i->volume_count;
	m.hold_until_ns = i->held_until.v;
	m.clones = i->clones;
	m.readers = i->readers;
	m.pinned = i->pinned;
	m.past = i->past;
	m.missing = i->missing;
	m.partial = i->partial;
	m.deferred = i->deferred;
	m.kept = i->kept;
	m.branch = i->branch;
	m.scheduled = i->scheduled;
	m.owned_known = p->owned_known;
	m.owned = p->owned_bytes;
	reply.group = (char *)p->group;
	reply.snapshots = &list;
	reply.n_snapshots = !p->last;
	response.body_case = ADM__RESPONSE__BODY_SNAPSHOTS;
	response.snapshots = &reply;
	session_answer(s, &response);
}

static void send_runs(struct session *s, Adm__Response response, const struct walk_part *p)
{
	Adm__DiffRun runs[WALK_RUNS_MAX], *list[WALK_RUNS_MAX];
	Adm__DiffReply reply = ADM__DIFF_REPLY__INIT;

	for (uint32_t i = 0; i < p->run_count; i++) {
		adm__diff_run__init(&runs[i]);
		runs[i].offset = p->runs[i].offset;
		runs[i].bytes = p->runs[i].bytes;
		runs[i].kind = p->runs[i].kind;
		list[i] = &runs[i];
	}
	reply.volume = (char *)p->volume;
	reply.volume_size = p->volume_bytes;
	reply.runs = list;
	reply.n_runs = p->run_count;
	response.body_case = ADM__RESPONSE__BODY_DIFF;
	response.diff = &reply;
	session_answer(s, &response);
}

bool look_next(struct session *s)
{
	Adm__Response response = ADM__RESPONSE__INIT;
	struct walk_part part;
	int rc = snapshot_walk_next(s->look, &part);

	if (rc == 0)
		return false; /* wait: the store */
	response.id = s->id;
	response.more = rc > 0 && !part.last;
	if (!response.more)
		s->state = SESSION_IDLE;
	if (rc < 0)
		session_refuse(s, rc, "", "cannot %s of group %s: %s", part.failed_action,
			       part.group, err_text(rc));
	else
		(part.is_list ? send_snapshot : send_runs)(s, response, &part);
	if (!response.more)
		look_free(s);
	return true;
}
