/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/shard/group/earlier.c
 * Purpose.     Snapshots that were made before a site got its copy of the group come afterwards, so that they are there after a
 *              failover, too.  snapshot_sync.c finds what a site lacks, in either role; it is copied oldest first, each as what
 *              differs from one that it has.
 * Invariants.  EA1 Only beside the stream: nothing waits for these copies, and they end when the stream does.  What had come
 *                  of one stays staged, and the next attempt begins with it.
 *              EA2 One that a record would have brought is not lacking: only those below the own commit LSN count.
 *              EA3 Not those that were made for a distant site (ship.c): they are replaced at each interval.
 *              EA4 Not without room to spare: the stream needs it.
 *              EA5 The primary knows what each site lacks from its questions, in this reign only.
 *              EA6 A follower lists its snapshots only when the list is durable: the primary lets it join on that answer.
 * Ownership.   follower and sources are the group's.
 * Failure.     A copy that fails is tried again, later each time; one that lacked space, also when there is more.
 * Limits.      One copy per group and site at a time; EARLIER_NAMED_MAX are named to the primary.
 */
#include "engine/shard/group/earlier.h"

#include <string.h>

#include "engine/base/err.h"
#include "engine/base/log.h"
#include "engine/base/saturate.h"
#include "engine/shard/group/features.h"
#include "engine/store/admission.h"
#include "engine/store/snapshot_catalog.h"
#include "engine/store/unverified.h"
#include "proto/round.h"

#define W_EARLIER 1024u
#define ASK_MS 1000u /* unanswered */
#define PURGE_MS 2000u
#define RETRY_MIN_MS 2000u
#define LOOK_MS 5000u /* nobody asks any more */
#define RETRY_MAX_MS 120000u
#define STALLED_MS 15000u

static void answer(struct group *g, uint32_t site, uint32_t from);

static struct replica *own_replica(const struct group *g)
{
	return replica_find(g->c->store, &g->uuid);
}

static uint64_t now_of(const struct group *g)
{
	return clock_now(g->c->env->clock).v;
}

/* --- the site that lacks some --- */

bool earlier_stop(struct group *g)
{
	struct group_earlier *e = &g->features->earlier;

	if (e->closing && !completion_armed(&e->closed))
		e->closing = false;
	if (e->follower == NULL)
		return !e->closing;
	assert(!e->closing);
	e->closing = true;
	completion_arm(&e->closed, &g->op, W_EARLIER);
	repl_follower_close(&e->follower, &e->closed);
	return false;
}

int earlier_ask_send(struct group *g, uint32_t site, const struct earlier_ask *a)
{
	struct link_msg *m = &g->c->msg;

	memset(m, 0, sizeof(*m));
	m->kind = LINK_SNAPS_ASK;
	m->view_bytes = earlier_ask_encode(m->view, a);
	return group_send(g, site, m);
}

void earlier_list_send(struct group *g, uint32_t site, enum link_kind kind,
		       const struct earlier_told *t)
{
	struct link_msg *m = &g->c->msg;

	memset(m, 0, sizeof(*m));
	m->kind = kind;
	m->view_bytes = earlier_told_encode(m->view, t);
	(void)!group_send(g, site, m);
}

/* --- is one there? --- */

int earlier_look(struct group *g, const struct uuid *snapshot)
{
	struct group_earlier *e = &g->features->earlier;
	uint64_t now = now_of(g);
	bool mine = uuid_equal(&e->look.snapshot, snapshot);
	int rc = -ERR_AGAIN;

	if (!mine && !uuid_is_nil(&e->look.snapshot) && now < e->look.until.v)
		return -ERR_BUSY;
	if (!mine || now >= e->look.until.v || e->look.epoch != g->view.epoch) {
		memset(&e->look, 0, sizeof(e->look));
		e->look.epoch = g->view.epoch;
		e->look.snapshot = *snapshot;
	}
	e->look.until.v = now + LOOK_MS * MS_NS;
	if (e->look.found || e->look.ended) {
		rc = e->look.found ? -ERR_EXISTS : 0;
		memset(&e->look, 0, sizeof(e->look));
		return rc;
	}
	if (now >= e->look.ask_at.v) {
		const struct earlier_ask a = {.group = g->uuid, .from = e->look.from};

		e->look.ask_at.v = now + ASK_MS * MS_NS;
		(void)!earlier_ask_send(g, g->view.primary, &a); /* repeated at ask_at */
	}
	return rc;
}

static void looked(struct group *g, const struct earlier_told *t)
{
	struct group_earlier *e = &g->features->earlier;

	if (uuid_is_nil(&e->look.snapshot) || t->from != e->look.from || e->look.ended)
		return;
	for (uint32_t i = 0; i < t->count; i++)
		if (uuid_equal(&t->snaps[i].s.uuid, &e->look.snapshot))
			e->look.found = true;
	e->look.from = t->next;
	e->look.ask_at.v = 0;
	e->look.ended = t->next == 0;
	g->c->o.ops->wake_requests(g->c);
}

/* The nearest one that is here: before it, else behind it. */
static struct uuid choose_like(const struct group *g, struct lsn lsn)
{
	struct uuid like = {{0}};
	struct snapshot_info i;

	for (uint32_t k = 0; replica_snapshot_at(own_replica(g), k, &i); k++) {
		if (!i.pinned || i.damaged || (i.flags & RECORD_SNAP_BRANCH) != 0)
			continue;
		if (i.lsn.v > lsn.v && !uuid_is_nil(&like))
			break;
		if (is_round_snapshot(&like) && (i.flags & SNAPSHOT_PARTIAL) != 0)
			continue; /* it may have other volumes */
		like = i.uuid;
		if (i.lsn.v > lsn.v)
			break;
	}
	return like;
}

/* A delta passes on whatever differs in its base, and a comparison does not. */
static bool snapshots_are_trusted(const struct group *g)
{
	struct snapshot_info info;

	return !replica_is_unverified(own_replica(g)) &&
	       replica_snapshot_by_name(own_replica(g), DIFFERENCE_SNAPSHOT, &info) < 0;
}

/* An asynchronous replica claims kept data only for a snapshot whose size it knows. */
static bool can_measure(const struct group *g)
{
	const struct group_earlier *e = &g->features->earlier;

	return shortage_claim_kind(g) == CLAIM_SPARING &&
	       room_reclaimable_bytes(g->c, CLAIM_SPARING) != 0 &&
	       !uuid_equal(&e->measured, &e->want.s.uuid);
}

static bool must_measure(const struct group *g)
{
	const struct group_earlier *e = &g->features->earlier;
	enum store_room room = store_room(g->c->store);

	return can_measure(g) && room != STORE_ROOM_LITTLE &&
	       (room == STORE_ROOM_LOW || uuid_equal(&e->too_large, &e->want.s.uuid));
}

/* The last attempt ran out of space, and a deletion or purge has since made another one worthwhile. */
static bool may_fit_now(const struct group *g)
{
	const struct group_earlier *e = &g->features->earlier;

	if (!uuid_equal(&e->too_large, &e->want.s.uuid) || now_of(g) < e->attempt.settled.v)
		return false;
	return (e->attempt.filled_store && can_measure(g)) ||
	       sub_or_zero(store_writable_bytes(g->c->store), e->attempt.writable_bytes) >=
		       store_room_threshold(g->c->store, STORE_ROOM_LITTLE);
}

static bool copy_is_due(struct group *g)
{
	struct group_earlier *e = &g->features->earlier;
	struct store_status store;

	store_status_brief(g->c->store, &store);
	if (store.bytes != e->store_bytes)
		e->copy_at.v = e->retry_ms = 0;
	e->store_bytes = store.bytes;
	return now_of(g) >= e->copy_at.v || may_fit_now(g);
}

static void copy_begin(struct group *g)
{
	struct group_earlier *e = &g->features->earlier;
	struct repl_follow_spec spec = {.site = group_link(g, e->site),
					.dense = e->dense,
					.measure = must_measure(g),
					.group = g->uuid,
					.purpose = REPL_EARLIER,
					.earlier = e->want.s,
					.earlier_lsn = e->want.lsn,
					.like = choose_like(g, e->want.lsn),
					.like_is_base = rounds_are_received(g) || snapshots_are_trusted(g),
					.wake = &g->op};

	if (store_room(g->c->store) != STORE_ROOM_OK && !spec.measure)
		return; /* EA4 */
	if (!uuid_is_nil(&e->base))
		spec.like = e->base;
	e->base = (struct uuid){0};
	memcpy(spec.name, g->name, sizeof(spec.name));
	spec.epoch = (struct epoch){g->view.epoch, g->view.primary_incarnation, g->view.primary};
	e->epoch = g->view.epoch;
	e->copy_at.v = 0;
	if (!spec.measure)
		e->attempt.writable_bytes = store_writable_bytes(g->c->store);
	e->attempt.filled_store = false;
	if (repl_follow(g->c->repl, &spec, g->c->store, &e->follower) < 0) {
		e->follower = NULL;
		e->copy_at.v = now_of(g) + RETRY_MIN_MS * MS_NS;
	}
}

static void copy_watch(struct group *g)
{
	struct group_earlier *e = &g->features->earlier;
	struct repl_follower_status fs;

	repl_follower_status(e->follower, &fs);
	if (!uuid_is_nil(&fs.better_base)) {
		e->base = fs.better_base;
		(void)!earlier_stop(g);
		return;
	}
	if (fs.state == REPL_DONE) {
		conductor_event(g->c, EVENT_SNAPSHOT, g, "", e->want.s.name, fs.base_bytes, 0,
				"copied snapshot %.64s@%.64s from %s", g->name, e->want.s.name,
				conductor_site_name(g->c, e->site));
		e->retry_ms = 0;
		e->dense = false;
	} else if (fs.state == REPL_FAILED || fs.state == REPL_REFUSED || fs.state == REPL_CLOSED) {
		e->too_large = fs.rc == -ERR_FULL ? e->want.s.uuid : e->too_large;
		e->measured = fs.measured ? e->want.s.uuid : (struct uuid){0};
		e->measured_bytes = fs.differing_bytes;
		e->dense |= fs.rc == -ERR_CORRUPT || fs.rc == -ERR_IO;
		e->retry_ms = e->retry_ms == 0 ? RETRY_MIN_MS : e->retry_ms * 2;
		e->retry_ms = e->retry_ms < RETRY_MAX_MS ? e->retry_ms : RETRY_MAX_MS;
	} else {
		return; /* wait: the copy */
	}
	e->copy_at.v = now_of(g) + e->retry_ms * MS_NS;
	e->attempt.settled.v = now_of(g) + PURGE_MS * MS_NS;
	if (fs.state == REPL_DONE)
		snapshot_sync_copied(g);
	else
		snapshot_sync_rescan(g);
	(void)!earlier_stop(g);
}

struct repl_source *earlier_source(const struct group *g, uint32_t site)
{
	for (uint32_t i = 0; i < GROUP_SOURCES_MAX; i++)
		if (g->features->earlier.sites[i].site == site)
			return g->features->earlier.sites[i].source;
	return NULL;
}

uint64_t group_snapshot_copy_position(const struct group *g, uint32_t site)
{
	struct repl_source_status ss = {.sent_bytes = 0};

	if (earlier_source(g, site) != NULL)
		repl_source_status(earlier_source(g, site), &ss);
	for (uint32_t i = 0; i < GROUP_SOURCES_MAX; i++)
		if (g->features->earlier.sites[i].site == site)
			return ss.sent_bytes + ss.base_bytes_left * 2 +
			       g->features->earlier.sites[i].lacks.count + 1;
	return 0;
}

static void sources_progress(struct group *g)
{
	for (uint32_t i = 0; i < GROUP_SOURCES_MAX; i++) {
		struct repl_source_status ss;

		if (g->features->earlier.sites[i].source == NULL)
			continue;
		g->features->earlier.sites[i].progress.v = now_of(g);
		repl_source_status(g->features->earlier.sites[i].source, &ss);
		if (ss.state == REPL_CLOSED || ss.state == REPL_FAILED || g->c->stopping ||
		    (g->open_epoch == 0 &&
		     !snapshot_sync_is_partner(g, g->features->earlier.sites[i].site)) ||
		    site_set_has(&g->send.paused, g->features->earlier.sites[i].site))
			repl_source_close(&g->features->earlier.sites[i].source);
	}
}

/* Free what an unfinished copy holds. */
static void staged_drop(struct group *g)
{
	const struct replica *staging = replica_staging(g->c->store, &g->uuid);
	struct uuid aside = staging != NULL ? replica_stage_aside(staging) : (struct uuid){{0}};

	if (!uuid_is_nil(&aside))
		(void)replica_stage_drop(g->c->store, &g->uuid);
}

/* Any measurement is outdated now.  The pause ends early with the session, or with may_fit_now(). */
static void copy_filled_store(struct group *g)
{
	struct group_earlier *e = &g->features->earlier;

	log_warn(g->c->env->log, "volume",
		 "cannot copy snapshot %s@%s to this site: the store is almost full", g->name,
		 e->want.s.name);
	if (uuid_equal(&e->measured, &e->want.s.uuid))
		e->retry_ms = RETRY_MAX_MS; /* the next measurement must not restart the copy */
	e->too_large = e->want.s.uuid;
	e->measured = (struct uuid){0};
	e->attempt.filled_store = true;
	e->attempt.settled.v = now_of(g) + PURGE_MS * MS_NS;
	e->copy_at.v = now_of(g) + RETRY_MAX_MS * MS_NS;
}

void earlier_progress(struct group *g)
{
	struct group_earlier *e = &g->features->earlier;
	uint32_t site;

	sources_progress(g);
	if (e->answer_due && !snapshot_sync_is_inheriting(g) &&
	    !completion_armed(&g->features->snapshot_sync.flushed)) { /* EA6 */
		e->answer_due = false;
		if (snapshot_sync_is_partner(g, g->view.primary))
			answer(g, g->view.primary, e->asked);
	}
	if (e->follower != NULL && e->epoch == g->view.epoch &&
	    snapshot_sync_is_partner(g, e->site) &&
	    store_room(g->c->store) != STORE_ROOM_LITTLE) { /* EA1, EA4 */
		copy_watch(g);
		return;
	}
	if (e->follower != NULL) {
		if (store_room(g->c->store) == STORE_ROOM_LITTLE)
			copy_filled_store(g);
		snapshot_sync_rescan(g);
	}
	if (!earlier_stop(g))
		return; /* wait: the last one's end */
	if (e->epoch != g->view.epoch || !snapshot_sync_is_partner(g, e->site))
		e->copy_at.v = e->retry_ms = 0;
	if (g->open_phase != OPEN_DONE && !group_streams(g))
		return;
	site = snapshot_sync_wanted(g, &e->want);
	if (replica_staging(g->c->store, &g->uuid) != NULL &&
	    ((site == 0 && !snapshot_sync_is_pending(g)) ||
	     store_room(g->c->store) != STORE_ROOM_OK))
		staged_drop(g);
	if (site != 0 && copy_is_due(g)) {
		e->site = site;
		copy_begin(g);
	}
}

/* --- the site that has them --- */

static int site_place(struct group *g, uint32_t site)
{
	int place = -1;

	earlier_forget_removed_sites(g); /* its source may have been open when it left */
	for (int i = 0; i < (int)GROUP_SOURCES_MAX; i++) {
		if (g->features->earlier.sites[i].site == site)
			return i;
		if (g->features->earlier.sites[i].site == 0 && place < 0)
			place = i;
	}
	if (place >= 0)
		g->features->earlier.sites[place].site = site;
	return place;
}

static void asked(struct group *g, uint32_t site, const struct earlier_ask *a)
{
	int place = site_place(g, site);

	if (place < 0 || vg_site_index(&g->view, site) < 0)
		return;
	if (a->known) {
		if (!g->features->earlier.sites[place].known ||
		    g->features->earlier.sites[place].lacks.count != a->lacks.count)
			g->features->earlier.sites[place].progress.v = now_of(g);
		g->features->earlier.sites[place].known = true;
		g->features->earlier.sites[place].lacks = a->lacks;
		if (a->lacks.count == 0 && (site == g->view.config.relocation.to ||
					    g->features->earlier.sites[place].copied))
			op_wake(&g->op); /* it may join now (PL11) */
	}
	answer(g, site, a->from);
}

static void answer(struct group *g, uint32_t site, uint32_t from)
{
	struct earlier_told t = {.group = g->uuid, .from = from};
	struct snapshot_info i;

	for (uint32_t k = from, cursor = from; replica_snapshot_next(own_replica(g), &cursor, &i);
	     k = cursor) {
		struct earlier_one one = {.s = {.uuid = i.uuid, .time = i.time, .flags = i.flags},
					  .lsn = i.lsn,
					  .whole = i.pinned && !i.damaged};

		if ((i.flags & RECORD_SNAP_BRANCH) != 0)
			continue; /* this site's own */
		memcpy(one.s.name, i.name, sizeof(one.s.name));
		if (!earlier_told_fits(&t, &one)) {
			t.next = k;
			break;
		}
		t.snaps[t.count++] = one;
	}
	earlier_list_send(g, site, LINK_SNAPS_TOLD, &t);
}

void earlier_link(struct conductor *c, const struct link_msg *m)
{
	uint32_t site = m->site;
	struct earlier_told t;
	struct earlier_ask a;
	struct group *g;

	if (m->kind == LINK_SNAPS_ASK) {
		if (earlier_ask_decode(m->view, m->view_bytes, &a) < 0)
			return;
		g = route_group(c, m, &a.group);
		if (g != NULL && g->open_phase == OPEN_DONE) {
			asked(g, site, &a);
		} else if (g != NULL && site == g->view.primary) {
			g->features->earlier.asked = a.from;
			g->features->earlier.answer_due = true;
			op_wake(&g->op);
		}
		return;
	}
	if (earlier_told_decode(m->view, m->view_bytes, &t) < 0)
		return;
	g = route_group(c, m, &t.group);
	if (g == NULL)
		return;
	if (m->kind == LINK_SNAPS_DELETED) {
		snapshot_sync_deleted(g, site, &t);
		return;
	}
	if (site == g->view.primary)
		looked(g, &t);
	snapshot_sync_listed(g, site, &t);
}

void earlier_attach(struct group *g, const struct repl_attach *a)
{
	struct repl_source_spec spec = {
		.attach = *a,
		.epoch = {g->view.epoch, g->view.primary_incarnation, g->view.primary},
		.replica = own_replica(g),
		.store = g->c->store,
		.wake = &g->op,
		.at_commit = true,
	};
	int place = site_place(g, a->site);

	if (!rounds_admit_backfill(g, a->site, &a->snapshot)) {
		repl_attach_refuse(g->c->repl, a, "the snapshot follows after the next round");
		return;
	}
	if (place < 0 || replica_snapshot_peek(spec.replica, &a->snapshot, &spec.ship.to) < 0) {
		repl_attach_refuse(g->c->repl, a, "the snapshot no longer exists at this site");
		return;
	}
	if (g->features->earlier.sites[place].source != NULL)
		repl_source_close(&g->features->earlier.sites[place].source);
	if (repl_source_open(g->c->repl, &spec, &g->features->earlier.sites[place].source) < 0) {
		g->features->earlier.sites[place].source = NULL;
		replica_snapshot_peeked(&spec.ship.to);
	}
}

void earlier_shut(struct group *g)
{
	for (uint32_t i = 0; i < GROUP_SOURCES_MAX; i++)
		if (g->features->earlier.sites[i].source != NULL)
			repl_source_close(&g->features->earlier.sites[i].source);
	memset(g->features->earlier.sites, 0, sizeof(g->features->earlier.sites));
}

bool earlier_is_idle(const struct group *g)
{
	for (uint32_t i = 0; i < GROUP_SOURCES_MAX; i++)
		if (g->features->earlier.sites[i].source != NULL)
			return false;
	return g->features->earlier.follower == NULL &&
	       !completion_armed(&g->features->earlier.closed) &&
	       !completion_armed(&g->features->snapshot_sync.flushed);
}

bool earlier_lacks_of(const struct group *g, uint32_t site, uint32_t *ret_count,
		      struct mono_ns *ret_progress)
{
	const struct group_earlier *e = &g->features->earlier;

	for (uint32_t i = 0; i < GROUP_SOURCES_MAX; i++) {
		if (e->sites[i].site != site || !e->sites[i].known)
			continue;
		*ret_count = e->sites[i].lacks.count;
		*ret_progress = e->sites[i].progress;
		return true;
	}
	return false;
}

bool earlier_site_has(const struct group *g, uint32_t site, const struct snapshot_info *i)
{
	struct lsn durable;

	if (ships_has(g, site, i))
		return true;
	if (!group_mark(g, site, &durable) || durable.v <= i->lsn.v)
		return false;
	for (uint32_t k = 0; k < GROUP_SOURCES_MAX; k++) {
		const struct earlier_lacks *l = &g->features->earlier.sites[k].lacks;

		if (g->features->earlier.sites[k].site != site ||
		    !g->features->earlier.sites[k].known)
			continue;
		for (uint32_t n = 0; n < l->named; n++)
			if (uuid_equal(&l->snaps[n], &i->uuid))
				return false;
		return l->count == l->named; /* else it may be one of those that were not named */
	}
	return false;
}

uint32_t earlier_snapshot_sites(struct conductor *c, const char *group,
				const struct snapshot_info *i, uint32_t ret[SITES_MAX])
{
	const struct group *g = conductor_group_named(c, group, (uint32_t)strlen(group));
	uint32_t n = 0;

	if (!i->missing && !i->damaged)
		ret[n++] = c->o.site;
	for (uint32_t k = 0; g != NULL && g->open_phase == OPEN_DONE && k < g->view.site_count; k++)
		if (g->view.site[k].id != c->o.site && (i->flags & RECORD_SNAP_BRANCH) == 0 &&
		    earlier_site_has(g, g->view.site[k].id, i))
			ret[n++] = g->view.site[k].id;
	return n;
}

bool earlier_holds_staging(const struct group *g)
{
	return g->features->earlier.follower != NULL ||
	       completion_armed(&g->features->earlier.closed);
}

bool earlier_is_copying(const struct group *g)
{
	return g->features->earlier.follower != NULL;
}

uint64_t earlier_missing_bytes(const struct group *g, struct uuid *ret_snapshot)
{
	const struct group_earlier *e = &g->features->earlier;
	uint64_t missing = sub_or_zero(store_room_threshold(g->c->store, STORE_ROOM_LOW),
				       store_writable_bytes(g->c->store));
	struct earlier_one wanted;

	if (e->follower != NULL || (missing == 0 && uuid_is_nil(&e->too_large)) ||
	    snapshot_sync_wanted(g, &wanted) == 0)
		return 0;
	*ret_snapshot = wanted.s.uuid;
	if (shortage_claim_kind(g) != CLAIM_SPARING)
		return max_u64(missing, uuid_equal(&e->too_large, &wanted.s.uuid));
	if (!uuid_equal(&e->measured, &wanted.s.uuid))
		return 0;
	return max_u64(missing,
		       sub_or_zero(e->measured_bytes + e->measured_bytes / 16 +
					   store_room_threshold(g->c->store, STORE_ROOM_LITTLE),
				   store_writable_bytes(g->c->store)));
}

void earlier_retry_soon(struct group *g)
{
	struct group_earlier *e = &g->features->earlier;

	e->too_large = (struct uuid){0};
	e->retry_ms = 0;
	e->copy_at.v = now_of(g) + PURGE_MS * MS_NS;
}

uint32_t earlier_stalled_site(const struct group *g)
{
	const struct group_earlier *e = &g->features->earlier;
	struct earlier_one wanted;

	if (e->follower == NULL && snapshot_sync_wanted(g, &wanted) != 0 &&
	    store_room(g->c->store) != STORE_ROOM_OK)
		return g->c->o.site; /* EA4 */
	for (uint32_t i = 0; i < GROUP_SOURCES_MAX; i++)
		if (e->sites[i].known && e->sites[i].lacks.count != 0 &&
		    e->sites[i].source == NULL &&
		    now_of(g) > e->sites[i].progress.v + STALLED_MS * MS_NS &&
		    snapshot_sync_is_partner(g, e->sites[i].site))
			return e->sites[i].site;
	return 0;
}

void earlier_forget_lacks(struct group *g, uint32_t site)
{
	int place = site_place(g, site);

	if (place < 0)
		return;
	g->features->earlier.sites[place].known = false;
	g->features->earlier.sites[place].copied = true;
}

void earlier_announce(struct group *g)
{
	for (uint32_t i = 0; i < g->view.site_count && g->open_phase == OPEN_DONE; i++) {
		uint32_t site = g->view.site[i].id;

		if (site == g->features->earlier.site || !snapshot_sync_is_partner(g, site))
			continue;
		earlier_forget_lacks(g, site);
		answer(g, site, 0);
	}
}

uint32_t earlier_lagging_site(const struct group *g)
{
	const struct group_earlier *e = &g->features->earlier;
	uint32_t cursor = 0;
	struct snapshot_info info;
	struct earlier_one wanted;

	if (vg_isr_count(&g->view) < 2 || !vg_in_isr(&g->view, g->c->o.site))
		return 0;
	if (vg_in_isr(&g->view, snapshot_sync_wanted(g, &wanted)))
		return g->c->o.site;
	for (uint32_t i = 0; i < GROUP_SOURCES_MAX && g->open_phase == OPEN_DONE; i++) {
		uint32_t peer = e->sites[i].site;

		if (!vg_in_isr(&g->view, peer))
			continue;
		if (e->sites[i].known
			    ? e->sites[i].lacks.count != 0
			    : e->sites[i].copied && snapshot_sync_is_partner(g, peer) &&
				      replica_snapshot_next(own_replica(g), &cursor, &info))
			return peer;
	}
	return 0;
}

void earlier_forget_removed_sites(struct group *g)
{
	for (uint32_t i = 0; i < GROUP_SOURCES_MAX; i++)
		if (g->features->earlier.sites[i].source == NULL &&
		    vg_site_index(&g->view, g->features->earlier.sites[i].site) < 0)
			memset(&g->features->earlier.sites[i], 0,
			       sizeof(g->features->earlier.sites[i]));
}
