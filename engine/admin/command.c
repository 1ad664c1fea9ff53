/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/admin/command.c
 * Purpose.     What each request of the admin protocol does.
 * Failure.     Bad arguments are refused here with a sentence; the conductor says the rest.
 * Limits.      A change waits TIMEOUT_MS_MAX at most; a scrub or growth as long as the client asks.
 */
#include <stdio.h>
#include <string.h>

#include "engine/admin/frame.h"
#include "engine/admin/objects.h"
#include "engine/admin/protect.h"
#include "engine/admin/session.h"
#include "engine/admin/shards.h"
#include "engine/admin/status.h"
#include "engine/base/assert.h"
#include "engine/base/err.h"
#include "engine/base/log.h"
#include "engine/base/size.h"
#include "engine/base/utf8.h"

#define TIMEOUT_MS_DEFAULT 30000u
#define TIMEOUT_MS_MAX 600000u
#define EVENTS_PER_PART 64u

bool name_ok(struct session *s, const char *what, const char *name)
{
	if (name_is_valid(name))
		return true;
	session_refuse(
		s, -ERR_INVALID,
		"Use 1 to 63 letters, digits, '.', '_' or '-', starting with a letter or digit.",
		"'%.80s' is not a valid %s name", name, what);
	return false;
}

static bool site_ok(struct session *s, const char *name)
{
	const struct conductor *c = s->server->o.conductor;
	char known[REQUEST_TEXT_BYTES] = "";

	for (uint32_t id = 0; name[0] != '\0' && id < 32; id++) {
		const char *site = conductor_site_name(c, id);
		size_t at = strlen(known);

		if (strcmp(site, name) == 0)
			return true;
		if (site_name_is_valid(site))
			snprintf(known + at, sizeof(known) - at, "%s%s", at != 0 ? ", " : "", site);
	}
	if (name[0] == '\0')
		return true;
	session_refuse(s, -ERR_NOT_FOUND,
		       "List the site under 'sites' in the configuration of every daemon.",
		       "no site named %.40s; known sites: %s", name, known);
	return false;
}

static void fill(char *to, size_t bytes, const char *from)
{
	snprintf(to, bytes, "%s", from);
}

struct conductor_request *change_new(struct session *s, enum request_kind kind, uint32_t timeout_ms)
{
	struct conductor_request *r = &s->change;

	memset(r, 0, sizeof(*r));
	r->kind = kind;
	r->deadline_ms = timeout_ms == 0	       ? TIMEOUT_MS_DEFAULT
			 : timeout_ms > TIMEOUT_MS_MAX ? TIMEOUT_MS_MAX
						       : timeout_ms;
	if (timeout_ms != 0 && (kind == REQUEST_SCRUB || kind == REQUEST_STORE_GROW))
		r->deadline_ms = timeout_ms;
	return r;
}

void change_submit(struct session *s)
{
	s->state = SESSION_CHANGE;
	completion_arm(&s->change.done, &s->channel.op, SESSION_WAIT_REQUEST);
	conductor_submit(s->server->o.conductor, &s->change);
}

static bool group_create_ok(struct session *s, const Adm__GroupCreate *m, uint32_t timeout_ms)
{
	struct conductor_request *r = change_new(s, REQUEST_GROUP_CREATE, timeout_ms);

	if (!name_ok(s, "group", m->name) || !site_ok(s, m->sync_site) ||
	    !site_ok(s, m->async_site) || !site_ok(s, m->primary_site))
		return false;
	if (m->min_isr > 2) {
		session_refuse(s, -ERR_INVALID, "", "--min-isr must be 1 or 2");
		return false;
	}
	fill(r->group.name, sizeof(r->group.name), m->name);
	fill(r->group.sync_site, sizeof(r->group.sync_site), m->sync_site);
	r->group.mode_snapshot = m->mode_snapshot;
	r->group.every_s = m->every_seconds;
	fill(r->group.async_site, sizeof(r->group.async_site), m->async_site);
	if (!allow_is_valid(m->allow)) {
		session_refuse(s, -ERR_INVALID, "",
			       "the allow list is too long or has an invalid entry");
		return false;
	}
	fill(r->group.allow, sizeof(r->group.allow), m->allow);
	fill(r->group.near, sizeof(r->group.near), m->near);
	fill(r->group.primary_site, sizeof(r->group.primary_site), m->primary_site);
	r->group.on_peer_loss_stop = m->on_peer_loss_stop;
	r->group.on_full_stop = m->on_full_stop;
	r->group.ack_received = m->ack_received;
	r->group.min_isr = m->min_isr == 0 ? 1 : m->min_isr;
	return true;
}

static void group_create(struct session *s, const Adm__GroupCreate *m, uint32_t timeout_ms)
{
	if (group_create_ok(s, m, timeout_ms))
		change_submit(s);
}

static void group_ensure(struct session *s, const Adm__GroupCreate *m, uint32_t timeout_ms)
{
	if (group_create_ok(s, m, timeout_ms) && object_take_group(s, m))
		change_submit(s);
}

static void group_set(struct session *s, const Adm__GroupSet *m, uint32_t timeout_ms)
{
	struct conductor_request *r = change_new(s, REQUEST_GROUP_SET, timeout_ms);

	if (!name_ok(s, "group", m->name) || !site_ok(s, m->sync_site) ||
	    !site_ok(s, m->async_site) || !site_ok(s, m->remove_site))
		return;
	if (m->bandwidth_from_min >= DAY_MINUTES || m->bandwidth_to_min >= DAY_MINUTES) {
		session_refuse(s, -ERR_INVALID, "",
			       "invalid time of day: expected 0 to 1439 minutes");
		return;
	}
	if (m->min_isr > 2) {
		session_refuse(s, -ERR_INVALID, "", "--min-isr must be 1 or 2");
		return;
	}
	fill(r->group.name, sizeof(r->group.name), m->name);
	r->set_on_peer_loss = m->set_on_peer_loss;
	r->group.on_peer_loss_stop = m->on_peer_loss_stop;
	r->set_ack = m->set_ack || m->ack_received;
	r->group.ack_received = m->ack_received;
	r->set_history = m->set_history;
	r->group.history_s = m->history_seconds;
	r->group.history_bytes = m->history_bytes;
	r->set_branch_keep = m->set_branch_keep;
	r->group.branch_keep_h =
		m->branch_keep_hours < UINT16_MAX ? (uint16_t)m->branch_keep_hours : UINT16_MAX;
	if (m->set_allow && !allow_is_valid(m->allow)) {
		session_refuse(s, -ERR_INVALID, "",
			       "the allow list is too long or contains an invalid entry");
		return;
	}
	r->set_allow = m->set_allow;
	if (m->set_allow)
		fill(r->group.allow, sizeof(r->group.allow), m->allow);
	r->set_bandwidth = m->set_bandwidth;
	r->group.bandwidth = (struct hours){m->bandwidth_bytes_s, (uint16_t)m->bandwidth_from_min,
					    (uint16_t)m->bandwidth_to_min};
	r->set_strict_reads = m->set_strict_reads;
	r->group.strict_reads = m->strict_reads;
	r->set_solo = m->set_solo;
	r->group.solo_lease = m->solo_lease;
	r->set_on_full = m->set_on_full;
	r->group.on_full_stop = m->on_full_stop;
	fill(r->group.sync_site, sizeof(r->group.sync_site), m->sync_site);
	r->group.mode_snapshot = m->mode_snapshot;
	r->set_every = m->every_seconds != 0;
	r->group.every_s = m->every_seconds;
	r->set_rpo = m->set_rpo;
	r->group.rpo_s = m->rpo_seconds;
	r->set_ship_keep = m->ship_keep != 0;
	r->group.ship_keep = m->ship_keep < 1000 ? (uint16_t)m->ship_keep : 1000;
	fill(r->group.async_site, sizeof(r->group.async_site), m->async_site);
	fill(r->remove_site, sizeof(r->remove_site), m->remove_site);
	r->set_min_isr = m->min_isr != 0;
	r->group.min_isr = m->min_isr;
	change_submit(s);
}

static void group_delete(struct session *s, const Adm__GroupDelete *m, uint32_t timeout_ms)
{
	struct conductor_request *r = change_new(s, REQUEST_GROUP_DELETE, timeout_ms);

	if (!name_ok(s, "group", m->name))
		return;
	if (m->uuid[0] != '\0' && uuid_parse(m->uuid, &r->only_group) < 0) {
		session_refuse(s, -ERR_INVALID, "", "'%.80s' is not a UUID", m->uuid);
		return;
	}
	fill(r->group.name, sizeof(r->group.name), m->name);
	r->force = m->force;
	change_submit(s);
}

static void volume_change(struct session *s, enum request_kind kind, const char *group,
			  const char *name, uint64_t bytes, uint32_t block_bytes,
			  const char *holder, uint32_t timeout_ms)
{
	struct conductor_request *r = change_new(s, kind, timeout_ms);

	if (!name_ok(s, "group", group) || !name_ok(s, "volume", name))
		return;
	if (block_bytes == 0)
		block_bytes = BLOCK_BYTES;
	if (block_bytes != 512 && block_bytes != BLOCK_BYTES) {
		session_refuse(s, -ERR_INVALID, "", "the block size must be 512 or 4096");
		return;
	}
	if (kind != REQUEST_VOLUME_DELETE && (bytes == 0 || bytes % 512 != 0)) {
		session_refuse(s, -ERR_INVALID, "",
			       "invalid volume size %llu: not a multiple of the block size",
			       (unsigned long long)bytes);
		return;
	}
	fill(r->volume.group, sizeof(r->volume.group), group);
	fill(r->volume.name, sizeof(r->volume.name), name);
	snprintf(r->object.holder.node, sizeof(r->object.holder.node), "%s", holder);
	r->volume.bytes = bytes;
	r->volume.block_bytes = block_bytes;
	change_submit(s);
}

static void volume_set(struct session *s, const Adm__VolumeSet *m, uint32_t timeout_ms)
{
	struct conductor_request *r = change_new(s, REQUEST_VOLUME_SET, timeout_ms);

	if (!name_ok(s, "group", m->group) || !name_ok(s, "volume", m->name))
		return;
	if (!limits_ok(s, m->iops, m->bandwidth_bytes_s))
		return;
	fill(r->volume.group, sizeof(r->volume.group), m->group);
	fill(r->volume.name, sizeof(r->volume.name), m->name);
	r->volume_set = (struct volume_set_spec){.options = {.iops = m->iops,
							     .bandwidth = m->bandwidth_bytes_s,
							     .reserve = m->reserve,
							     .exclusive = m->exclusive},
						 .set_reserve = m->set_reserve,
						 .set_iops = m->set_iops,
						 .set_bandwidth = m->set_bandwidth,
						 .set_exclusive = m->set_exclusive};
	change_submit(s);
}

/* What the commands about one snapshot have in common. */
static bool snapshot_named(struct session *s, struct conductor_request *r, const char *group,
			   const char *name)
{
	if (!name_ok(s, "group", group) || !name_ok(s, "snapshot", name))
		return false;
	fill(r->snapshot.group, sizeof(r->snapshot.group), group);
	fill(r->snapshot.name, sizeof(r->snapshot.name), name);
	return true;
}

static bool snapshot_create_ok(struct session *s, const Adm__SnapshotCreate *m, uint32_t timeout_ms)
{
	struct conductor_request *r = change_new(s, REQUEST_SNAPSHOT_CREATE, timeout_ms);

	if (!name_ok(s, "group", m->group) ||
	    (m->name[0] != '\0' && !name_ok(s, "snapshot", m->name)))
		return false;
	fill(r->snapshot.group, sizeof(r->snapshot.group), m->group);
	fill(r->snapshot.name, sizeof(r->snapshot.name), m->name);
	if (m->at > SNAPSHOT_AT_AGE) {
		session_refuse(s, -ERR_INVALID, "",
			       "cannot create the snapshot: unsupported point-in-time type %u",
			       m->at);
		return false;
	}
	r->snapshot.at = (enum snapshot_at)m->at;
	r->snapshot.at_lsn.v = m->at_lsn;
	r->snapshot.at_time.v = m->at_time_ns;
	r->snapshot.at_age_ns = m->at_age_ns;
	return true;
}

static void snapshot_create(struct session *s, const Adm__SnapshotCreate *m, uint32_t timeout_ms)
{
	if (snapshot_create_ok(s, m, timeout_ms))
		change_submit(s);
}

static void snapshot_ensure(struct session *s, const Adm__SnapshotCreate *m, uint32_t timeout_ms)
{
	if (snapshot_create_ok(s, m, timeout_ms) && object_take_snapshot(s, m))
		change_submit(s);
}

static void snapshot_delete(struct session *s, const Adm__SnapshotDelete *m, uint32_t timeout_ms)
{
	if (snapshot_named(s, change_new(s, REQUEST_SNAPSHOT_DELETE, timeout_ms), m->group,
			   m->name))
		change_submit(s);
}

static void snapshot_delete_deferred(struct session *s, const Adm__SnapshotDelete *m,
				     uint32_t timeout_ms)
{
	struct conductor_request *r = change_new(s, REQUEST_SNAPSHOT_DELETE, timeout_ms);

	r->object.defer = true;
	if (snapshot_named(s, r, m->group, m->name))
		change_submit(s);
}

static void rollback(struct session *s, const Adm__Rollback *m, uint32_t timeout_ms)
{
	struct conductor_request *r = change_new(s, REQUEST_ROLLBACK, timeout_ms);

	r->force = m->force;
	if (snapshot_named(s, r, m->group, m->name))
		change_submit(s);
}

static void clone_group(struct session *s, const Adm__Clone *m, uint32_t timeout_ms)
{
	struct conductor_request *r = change_new(s, REQUEST_CLONE, timeout_ms);

	if (!snapshot_named(s, r, m->group, m->name) || !name_ok(s, "group", m->new_group))
		return;
	fill(r->group.name, sizeof(r->group.name), m->new_group);
	r->local = m->local;
	change_submit(s);
}

static void role_change(struct session *s, struct conductor_request *r, const char *group,
			const char *site)
{
	bool all = r->all;

	if ((!all && !name_ok(s, "group", group)) || !site_ok(s, site))
		return;
	if (site[0] == '\0' || (all && group[0] != '\0')) {
		session_refuse(s, -ERR_INVALID, "",
			       site[0] == '\0' ? "no target site was specified"
					       : "specify either a group or --all");
		return;
	}
	fill(r->group.name, sizeof(r->group.name), group);
	fill(r->site, sizeof(r->site), site);
	change_submit(s);
}

static void switchover(struct session *s, const Adm__Switchover *m, uint32_t timeout_ms)
{
	struct conductor_request *r = change_new(s, REQUEST_SWITCHOVER, timeout_ms);

	r->all = m->all;
	role_change(s, r, m->group, m->site);
}

static void pause_site(struct session *s, const Adm__Pause *m, uint32_t timeout_ms)
{
	role_change(s, change_new(s, m->resume ? REQUEST_RESUME : REQUEST_PAUSE, timeout_ms),
		    m->group, m->site);
}

static void resync_submit(struct session *s, const Adm__Resync *m, struct conductor_request *r)
{
	r->force = m->discard_snapshots;
	if (!name_ok(s, "group", m->group) || !site_ok(s, m->from))
		return;
	fill(r->group.name, sizeof(r->group.name), m->group);
	fill(r->site, sizeof(r->site), m->from);
	change_submit(s);
}

static void resync(struct session *s, const Adm__Resync *m, uint32_t timeout_ms)
{
	resync_submit(s, m, change_new(s, REQUEST_RESYNC, timeout_ms));
}

static void resync_in_place(struct session *s, const Adm__Resync *m, uint32_t timeout_ms)
{
	resync_submit(s, m, change_new(s, REQUEST_RESYNC_IN_PLACE, timeout_ms));
}

static void group_quota(struct session *s, const Adm__GroupQuota *m, uint32_t timeout_ms)
{
	struct conductor_request *r = change_new(s, REQUEST_QUOTA, timeout_ms);

	if (!name_ok(s, "group", m->group))
		return;
	fill(r->object.group, sizeof(r->object.group), m->group);
	r->bytes = m->bytes;
	change_submit(s);
}

static bool fenced_ok(struct session *s, struct failover_spec *f, char **sites, size_t count)
{
	if (count > SITES_MAX) {
		session_refuse(s, -ERR_INVALID, "", "at most %u sites can be fenced", SITES_MAX);
		return false;
	}
	for (size_t i = 0; i < count; i++) {
		if (!site_ok(s, sites[i]))
			return false;
		fill(f->fenced[f->fenced_count++], sizeof(f->fenced[0]), sites[i]);
	}
	return true;
}

static void promote(struct session *s, const Adm__Promote *m, uint32_t timeout_ms)
{
	struct conductor_request *r = change_new(s, REQUEST_PROMOTE, timeout_ms);

	if (fenced_ok(s, &r->failover, m->fenced, m->n_fenced))
		role_change(s, r, m->group, s->server->o.site);
}

static void group_adopt(struct session *s, const Adm__GroupAdopt *m, uint32_t timeout_ms)
{
	struct conductor_request *r = change_new(s, REQUEST_ADOPT, timeout_ms);

	r->force = m->force;
	role_change(s, r, m->name, s->server->o.site);
}

static void failover(struct session *s, const Adm__Failover *m, uint32_t timeout_ms)
{
	struct conductor_request *r = change_new(s, REQUEST_FAILOVER, timeout_ms);
	struct failover_spec *f = &r->failover;

	memset(f, 0, sizeof(*f));
	f->without_quorum = m->without_quorum;
	f->accept_unknown = m->accept_unknown;
	f->accept = m->accept;
	f->accept_bytes = m->accept_bytes;
	if (!fenced_ok(s, f, m->fenced, m->n_fenced))
		return;
	fill(f->who, sizeof(f->who),
	     s->access.door == REMOTE_DOOR ? s->access.principal.name : s->access.peer);
	if (!utf8_escape(m->reason, f->reason, sizeof(f->reason)))
		log_warn(s->server->env->log, "admin", "truncated the failover reason: %s",
			 m->reason);
	role_change(s, r, m->group, m->site);
}

static void scrub(struct session *s, const Adm__Scrub *m, uint32_t timeout_ms)
{
	struct conductor_request *r = change_new(s, REQUEST_SCRUB, timeout_ms);

	if (m->group[0] != '\0' && !name_ok(s, "group", m->group))
		return;
	fill(r->group.name, sizeof(r->group.name), m->group);
	r->all = m->group[0] == '\0';
	change_submit(s);
}

static void verify(struct session *s, const Adm__Verify *m, uint32_t timeout_ms)
{
	struct conductor_request *r = change_new(s, REQUEST_VERIFY, timeout_ms);

	if (!name_ok(s, "group", m->group))
		return;
	if (m->snapshot[0] != '\0' && !name_ok(s, "snapshot", m->snapshot))
		return;
	fill(r->snapshot.name, sizeof(r->snapshot.name), m->snapshot);
	fill(r->group.name, sizeof(r->group.name), m->group);
	change_submit(s);
}

/* Ask the primary, or wait: what else a person can do. */
static const char *change_hint(int rc)
{
	if (rc == -ERR_NOT_PRIMARY)
		return "Run this command on the primary, which 'twinshore status' shows.";
	if (rc == -ERR_TIMEOUT)
		return "The operation may still complete. Check 'twinshore status' before you retry.";
	if (rc == -ERR_NO_QUORUM)
		return "Check 'twinshore quorum status', and retry when the quorum is available.";
	if (rc == -ERR_FULL)
		return "Free some space, or raise the limit: 'twinshore store grow', or 'twinshore group set --quota'.";
	return "";
}

void command_done(struct session *s)
{
	Adm__Response response = ADM__RESPONSE__INIT;
	Adm__Done done = ADM__DONE__INIT;

	response.id = s->id;
	response.body_case = ADM__RESPONSE__BODY_DONE;
	response.done = &done;
	session_answer(s, &response);
}

/* A snapshot was made: this one. */
static void answer_made(struct session *s)
{
	Adm__Response response = ADM__RESPONSE__INIT;
	Adm__SnapshotMade made = ADM__SNAPSHOT_MADE__INIT;
	char uuid[UUID_TEXT_BYTES];

	uuid_format(&s->change.snapshot.uuid, uuid);
	made.name = s->change.snapshot.name;
	made.uuid = uuid;
	made.lsn = s->change.snapshot.lsn.v;
	made.at_time_ns = s->change.snapshot.at_time.v;
	response.id = s->id;
	response.body_case = ADM__RESPONSE__BODY_SNAPSHOT_MADE;
	response.snapshot_made = &made;
	session_answer(s, &response);
}

static void answer_scrubbed(struct session *s)
{
	Adm__Response response = ADM__RESPONSE__INIT;
	Adm__ScrubReply reply = ADM__SCRUB_REPLY__INIT;
	const struct scrub_totals *n = &s->change.scrub;

	reply.bytes = n->bytes;
	reply.bad = n->bad;
	reply.repaired = n->repaired;
	reply.unrepairable = n->unrepairable;
	response.id = s->id;
	response.body_case = ADM__RESPONSE__BODY_SCRUB;
	response.scrub = &reply;
	session_answer(s, &response);
}

static void answer_verified(struct session *s)
{
	struct verify_result *v = &s->change.verify;
	Adm__Response response = ADM__RESPONSE__INIT;
	Adm__VerifyReply reply = ADM__VERIFY_REPLY__INIT;
	Adm__VerifySite sites[SITES_MAX], *site_list[SITES_MAX];
	Adm__VerifyRange ranges[VERIFY_RANGES_MAX], *range_list[VERIFY_RANGES_MAX];
	char digests[SITES_MAX][24];

	for (uint32_t i = 0; i < v->site_count; i++) {
		adm__verify_site__init(&sites[i]);
		digests[i][0] = '\0';
		if (v->sites[i].known)
			snprintf(digests[i], sizeof(digests[i]), "%016llx",
				 (unsigned long long)v->sites[i].digest);
		sites[i].name = v->sites[i].name;
		sites[i].state = v->sites[i].state;
		sites[i].digest = digests[i];
		sites[i].snapshot = v->sites[i].snapshot;
		sites[i].lsn = v->sites[i].lsn.v;
		site_list[i] = &sites[i];
	}
	for (uint32_t i = 0; i < v->range_count; i++) {
		adm__verify_range__init(&ranges[i]);
		ranges[i].site = v->sites[v->ranges[i].site].name;
		ranges[i].volume = v->ranges[i].volume;
		ranges[i].offset = v->ranges[i].offset;
		ranges[i].bytes = v->ranges[i].bytes;
		range_list[i] = &ranges[i];
	}
	reply.group = s->change.group.name;
	reply.snapshot = v->snapshot;
	reply.lsn = v->lsn.v;
	reply.n_sites = v->site_count;
	reply.sites = site_list;
	reply.n_ranges = v->range_count;
	reply.ranges = range_list;
	reply.more = v->more;
	reply.current = v->current;
	response.id = s->id;
	response.body_case = ADM__RESPONSE__BODY_VERIFY;
	response.verify = &reply;
	session_answer(s, &response);
}

/* P6: what is known, beside the refusal. */
static void refuse_loss(struct session *s, int rc)
{
	struct failover_loss *l = &s->change.loss;
	char *fence[SITES_MAX], *asked[LOSS_ASKED_MAX];
	Adm__Loss m = ADM__LOSS__INIT;

	m.bytes_known = l->bytes_known;
	m.bytes = l->bytes;
	m.at_least = l->least;
	m.seconds_known = l->seconds_known;
	m.seconds = l->seconds;
	m.newest_lsn = l->newest.v;
	m.newest_time_ns = l->newest_time.v;
	m.newer_at = l->newer_at;
	m.heard_lsn = l->heard.v;
	m.heard_time_ns = l->heard_time.v;
	for (uint32_t i = 0; i < l->fence_count; i++)
		fence[m.n_fence++] = l->fence[i];
	m.fence = fence;
	m.heard_final = l->heard_final;
	for (uint32_t i = 0; i < l->asked_count; i++)
		asked[m.n_asked++] = l->asked[i];
	m.asked = asked;
	session_refuse_loss(
		s, rc,
		"If the former primary returns, it keeps the discarded writes in a branch "
		"snapshot.",
		s->change.text, &m);
}

void command_changed(struct session *s)
{
	int rc = s->change.done.rc;
	const char *text = s->change.text;

	s->state = SESSION_IDLE;
	if (rc == 0 && s->change.object.group[0] != '\0')
		object_answer(s);
	else if (rc == 0 &&
		 (s->change.kind == REQUEST_SNAPSHOT_CREATE || s->change.kind == REQUEST_ROLLBACK))
		answer_made(s);
	else if (rc == 0 && s->change.kind == REQUEST_SCRUB)
		answer_scrubbed(s);
	else if (rc == 0 && s->change.kind == REQUEST_VERIFY)
		answer_verified(s);
	else if (rc == 0)
		command_done(s);
	else if (rc == -ERR_REFUSED && s->change.kind == REQUEST_FAILOVER && s->change.loss.stated)
		refuse_loss(s, rc);
	else
		session_refuse(s, rc, change_hint(rc), "%s", text[0] != '\0' ? text : err_text(rc));
}

/* Send the reply that was built in the arena, or say that it could not be. */
static void answer_built(struct session *s, Adm__Response *response, const void *built)
{
	if (built == NULL) {
		s->state = SESSION_IDLE;
		session_refuse(s, -ERR_NOMEM, "", "cannot build the response: out of memory");
		return;
	}
	response->id = s->id;
	session_answer(s, response);
}

bool command_status_next(struct session *s)
{
	Adm__Response response = ADM__RESPONSE__INIT;
	struct arena arena;
	struct event e;
	char last[NAME_BYTES_MAX + 1];

	while (s->last[0] == '\0' && admin_event_after(s->server, s->since, &e))
		s->since = e.seq;
	arena_init(&arena, FRAME_ARENA_BYTES);
	memcpy(last, s->last, sizeof(last));
	response.body_case = ADM__RESPONSE__BODY_STATUS;
	response.status = status_part(&arena, s->server, s->only, last, s->last);
	if (response.status != NULL && response.status->last) {
		s->last[0] = '\0';
		s->between = true;
		response.more = s->repeat;
		if (!s->repeat)
			s->state = SESSION_IDLE;
	} else {
		response.more = true;
	}
	answer_built(s, &response, response.status);
	arena_fini(&arena);
	return true;
}

static Adm__Event *event_message(struct arena *a, const struct event *e)
{
	Adm__Event *m = arena_take(a, sizeof(*m));

	if (m == NULL)
		return NULL;
	adm__event__init(m);
	m->seq = e->seq;
	m->time_ns = e->time.v;
	m->kind = arena_text(a, event_kind_word(e->kind));
	m->group = arena_text(a, e->group);
	m->site = arena_text(a, e->site);
	m->from = arena_text(a, e->from);
	m->to = arena_text(a, e->to);
	m->reason = arena_text(a, e->reason);
	m->bytes = e->bytes;
	m->seconds = e->seconds;
	return m->kind != NULL && m->group != NULL && m->site != NULL && m->from != NULL &&
			       m->to != NULL && m->reason != NULL
		       ? m
		       : NULL;
}

/* How many events were put into m, or -ERR_NOMEM. */
static int events_collect(struct session *s, struct arena *a, Adm__EventsReply *m)
{
	struct event e;

	m->events = arena_take(a, EVENTS_PER_PART * sizeof(Adm__Event *));
	if (m->events == NULL)
		return -ERR_NOMEM;
	while (m->n_events < EVENTS_PER_PART && admin_event_after(s->server, s->since, &e)) {
		m->events[m->n_events] = event_message(a, &e);
		if (m->events[m->n_events] == NULL)
			return -ERR_NOMEM;
		m->n_events++;
		s->since = e.seq;
	}
	return (int)m->n_events;
}

bool command_events_next(struct session *s)
{
	Adm__Response response = ADM__RESPONSE__INIT;
	Adm__EventsReply reply = ADM__EVENTS_REPLY__INIT;
	struct arena arena;
	struct event e;
	int n;

	arena_init(&arena, FRAME_ARENA_BYTES);
	n = events_collect(s, &arena, &reply);
	if (n == 0 && s->repeat) {
		arena_fini(&arena);
		return false;
	}
	response.body_case = ADM__RESPONSE__BODY_EVENTS;
	response.events = &reply;
	response.more = s->repeat || admin_event_after(s->server, s->since, &e);
	if (!response.more)
		s->state = SESSION_IDLE;
	answer_built(s, &response, n < 0 ? NULL : &reply);
	arena_fini(&arena);
	return true;
}

static void status_start(struct session *s, const Adm__StatusRequest *m, uint32_t timeout_ms)
{
	struct group_status g;

	if (m->group[0] != '\0' && !status_find(s->server, m->group, &g)) {
		session_refuse(s, -ERR_NOT_FOUND, "Run 'twinshore group list' to list groups.",
			       "no group named %.80s", m->group);
		return;
	}
	fill(s->only, sizeof(s->only), m->group);
	s->last[0] = '\0';
	s->repeat = m->watch;
	s->between = false;
	s->since = 0;
	s->state = SESSION_STATUS;
}

/* Numbers restart if the event file is lost: who goes on from one that is not reached yet has missed all there are. */
static void events_start(struct session *s, const Adm__EventsRequest *m, uint32_t timeout_ms)
{
	struct event e;
	bool is_known = m->since != 0 && admin_event_after(s->server, m->since - 1, &e);

	s->since = is_known ? m->since : 0;
	s->repeat = m->follow;
	s->state = SESSION_EVENTS;
}

static void explain(struct session *s, const Adm__ExplainRequest *m, uint32_t timeout_ms)
{
	Adm__Response response = ADM__RESPONSE__INIT;
	struct group_status g;
	struct arena arena;

	if (!status_find(s->server, m->group, &g)) {
		session_refuse(s, -ERR_NOT_FOUND, "Run 'twinshore group list' to list groups.",
			       "no group named %.80s", m->group);
		return;
	}
	arena_init(&arena, FRAME_ARENA_BYTES);
	response.body_case = ADM__RESPONSE__BODY_EXPLAIN;
	response.explain = explain_group(&arena, s->server, &g);
	answer_built(s, &response, response.explain);
	arena_fini(&arena);
}

static void quorum(struct session *s, const Adm__QuorumRequest *m, uint32_t timeout_ms)
{
	Adm__Response response = ADM__RESPONSE__INIT;
	Adm__QuorumReply reply = ADM__QUORUM_REPLY__INIT;
	struct arena arena;

	arena_init(&arena, FRAME_ARENA_BYTES);
	response.body_case = ADM__RESPONSE__BODY_QUORUM;
	response.quorum = &reply;
	reply.quorum = status_quorum(&arena, s->server);
	answer_built(s, &response, reply.quorum);
	arena_fini(&arena);
}

static void grow(struct session *s, const Adm__StoreGrow *m, uint32_t timeout_ms)
{
	change_new(s, REQUEST_STORE_GROW, timeout_ms)->bytes = m->bytes;
	change_submit(s);
}

static void ping(struct session *s, const Adm__Ping *m, uint32_t timeout_ms)
{
	command_done(s);
}

static void other(struct session *s, const Adm__Other *m, uint32_t timeout_ms)
{
	session_refuse(s, -ERR_UNSUPPORTED, "", "%.80s is not available in this version", m->name);
}

static void volume_create(struct session *s, const Adm__VolumeCreate *m, uint32_t timeout_ms)
{
	volume_change(s, REQUEST_VOLUME_CREATE, m->group, m->name, m->bytes, m->block_bytes, "",
		      timeout_ms);
}

static void volume_resize(struct session *s, const Adm__VolumeResize *m, uint32_t timeout_ms)
{
	volume_change(s, REQUEST_VOLUME_RESIZE, m->group, m->name, m->bytes, 0, "", timeout_ms);
}

static void volume_delete(struct session *s, const Adm__VolumeDelete *m, uint32_t timeout_ms)
{
	volume_change(s, REQUEST_VOLUME_DELETE, m->group, m->name, 0, 0, m->holder, timeout_ms);
}

static void demote(struct session *s, const Adm__Demote *m, uint32_t timeout_ms)
{
	role_change(s, change_new(s, REQUEST_DEMOTE, timeout_ms), m->group, s->server->o.site);
}

static void snapshot_list(struct session *s, const Adm__SnapshotList *m, uint32_t timeout_ms)
{
	look_snapshots(s, m);
}

static void diff(struct session *s, const Adm__Diff *m, uint32_t timeout_ms)
{
	look_diff(s, m);
}

static void snapshot_export(struct session *s, const Adm__SnapshotExport *m, uint32_t timeout_ms)
{
	carry_export(s, m);
}

static void snapshot_import(struct session *s, const Adm__SnapshotImport *m, uint32_t timeout_ms)
{
	carry_import(s, m);
}

void command_run(struct session *s, const Adm__Request *m)
{
	if (access_admit(s, m) && !forward_request(s, m))
		command_dispatch(s, m);
}

void command_dispatch(struct session *s, const Adm__Request *m)
{
	switch (m->command_case) {
#define ADMIN_COMMAND(CASE, field, handler, ...)     \
	case ADM__REQUEST__COMMAND_##CASE:           \
		handler(s, m->field, m->timeout_ms); \
		return;
#include "engine/admin/commands.tbl"
#undef ADMIN_COMMAND
	case ADM__REQUEST__COMMAND__NOT_SET:
	case _ADM__REQUEST__COMMAND__CASE_IS_INT_SIZE:
	default:
		UNREACHABLE("access_admit refuses unknown commands");
	}
}
