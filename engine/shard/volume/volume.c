/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/shard/volume/volume.c
 * Purpose.     Exports, clients, and the life of one client operation.
 * Invariants.  V1 An operation is in the gate from submission to its end.
 *              V2 -ERR_CLOSED is the only answer once an epoch is over; everything else is decided
 *                 before an LSN is given (QUORUM J13).
 *              V3 A read is answered only if a lease is held after the content was read (R9).
 *              V4 An operation given up with an LSN may still happen: nobody is let in before it is
 *                 decided, so it is never merged with, nor read around, by a later one.
 *              V5 It begins when all earlier ones that overlap have ended and its turn has come (throttle.h).
 * States.      IO_CLAIM -> IO_GATE, IO_END                                   (writer.c)
 *              IO_GATE -> IO_EDGE -> IO_MERGE -> IO_EDGE -> IO_QUEUED -> IO_END   (writes)
 *              IO_GATE, IO_QUEUED -> IO_SPACE -> IO_GATE                      (space_wait.c)
 *              IO_GATE -> IO_READING -> IO_LEASE -> IO_END                        (reads)
 *              IO_SNAPSHOT -> IO_READING -> IO_END           (reads of a snapshot: export.c)
 *              IO_SNAPSHOT <-> IO_READING -> IO_LEASE, IO_END (extents.c)
 * Ownership.   volume_io is the client's; a reference on its buf is held until the end.
 * Limits.      As many operations as the front door lets in.
 */
#include "engine/shard/volume/volume.h"

#include <stdio.h>
#include <string.h>

#include "engine/base/counters.h"
#include "engine/base/err.h"
#include "engine/base/seeded_bug.h"
#include "engine/shard/volume/activity.h"
#include "engine/shard/volume/export.h"
#include "engine/shard/volume/incomplete.h"
#include "engine/shard/volume/io.h"
#include "engine/shard/volume/silence.h"
#include "engine/shard/volume/standby_lock.h"
#include "engine/shard/volume/writer.h"
#include "proto/deleted.h"

#define W_EDGE 1u
#define W_READ 2u
#define EDGE_BUF_RESERVE 8u /* for headers of records: what waits in the queue needs one to end */
#define EXTENT_BLOCKS_MAX (1u << 24) /* proto/record.h */

static void io_step(struct op *op);
static bool io_run(struct volume_io *io);
static bool io_edge(struct volume_io *io);
static void io_merge(struct volume_io *io);
static bool io_start_read(struct volume_io *io, uint64_t block, uint32_t count, uint8_t *data);
static void io_finish(struct volume_io *io);

struct volume *volume_named(struct group *g, const char *name, uint32_t bytes)
{
	LIST_FOR_EACH(n, &g->catalog.volumes) {
		struct volume *v = container_of(n, struct volume, link);

		if (!v->gone && strlen(v->name) == bytes && memcmp(v->name, name, bytes) == 0)
			return v;
	}
	return NULL;
}

/* Why a group is not served here, in words for a client. */
static int volume_refusal(struct group *g, char *message, uint32_t bytes)
{
	struct conductor *c = g->c;
	char why[REQUEST_TEXT_BYTES];

	if (g->view.cfg != 0 && g->view.primary != c->o.site) {
		snprintf(message, bytes,
			 "group %s is primary at site %s, not at this site (%s); connect to the "
			 "primary",
			 g->name, conductor_site_name(c, g->view.primary),
			 conductor_site_name(c, c->o.site));
		return -ERR_NOT_PRIMARY;
	}
	if (g->eff.demoted)
		snprintf(message, bytes, "group %s is demoted", g->name);
	else if (group_is_rolling_back(g))
		snprintf(message, bytes, "group %s is being rolled back: try again", g->name);
	else if (g->open_phase == OPEN_DONE && g->c->o.ops->explain(g, why))
		snprintf(message, bytes, "group %s is suspended: %s", g->name, why);
	else if (g->open_phase == OPEN_DONE)
		snprintf(message, bytes, "group %s is suspended: see 'twinshore explain %s'",
			 g->name, g->name);
	else
		snprintf(message, bytes, "group %s is not being served at site %s yet: try again",
			 g->name, conductor_site_name(c, c->o.site));
	return -ERR_SUSPENDED;
}

/* Suspended for longer than suspend_max: clients are closed and refused, until what was left
 * undecided then is decided (V4).  A rollback lets nobody in, too. */
bool group_is_shut(const struct group *g)
{
	return g->io.orphans != 0 || group_is_rolling_back(g) || g->eff.demoted ||
	       (g->suspension.suspended_since.v != 0 &&
		clock_now(g->c->env->clock).v - g->suspension.suspended_since.v >
			g->c->o.timers.suspend_max_ms * MS_NS);
}

static int volume_find_only(struct conductor *c, struct volume **ret, char *message, uint32_t bytes)
{
	struct volume *only = NULL;

	LIST_FOR_EACH(n, &c->groups) {
		struct group *g = container_of(n, struct group, link);

		LIST_FOR_EACH(m, &g->catalog.volumes) {
			struct volume *v = container_of(m, struct volume, link);

			if (v->gone || is_deleted_group_name(g->name, &g->uuid))
				continue;
			if (only != NULL) {
				snprintf(message, bytes,
					 "this site has several volumes; use the export name "
					 "GROUP/VOLUME");
				return -ERR_NOT_FOUND;
			}
			only = v;
		}
	}
	if (only == NULL) {
		snprintf(message, bytes, "this site has no volume yet");
		return -ERR_NOT_FOUND;
	}
	if (only->g->open_phase != OPEN_DONE || group_is_shut(only->g))
		return volume_refusal(only->g, message, bytes);
	*ret = only;
	return 0;
}

/* A client must not conclude that a group was deleted because it has moved away from this site. */
static int refuse_absent_group(const struct conductor *c, const char *name, uint32_t name_bytes,
			       char *message, uint32_t bytes)
{
	const struct authority *a = c->site.authority;
	const struct vg_view *v;
	char group[NAME_BYTES_MAX + 2]; /* a longer name must not match */

	snprintf(group, sizeof(group), "%.*s", (int)name_bytes, name);
	v = authority_status(a)->told ? NULL : authority_view_by_name(a, group);
	if (v == NULL || vg_site_index(v, c->o.site) >= 0) {
		snprintf(message, bytes, "no such group: %s", group);
		return -ERR_NOT_FOUND;
	}
	snprintf(message, bytes,
		 "group %s has no replica at this site (%s); connect to its primary, %s", group,
		 conductor_site_name(c, c->o.site), conductor_site_name(c, v->primary));
	return -ERR_NOT_PRIMARY;
}

static int volume_lookup(struct conductor *c, const char *name, uint32_t name_bytes, bool has_token,
			 struct volume **ret_volume, char *message, uint32_t message_bytes)
{
	const char *slash = memchr(name, '/', name_bytes);
	struct standby_lock lock;
	struct volume *v;
	struct group *g;
	uint32_t left;

	message[0] = '\0';
	if (name_bytes == 0)
		return volume_find_only(c, ret_volume, message, message_bytes);
	if (slash == NULL) {
		snprintf(message, message_bytes, "invalid export name: expected GROUP/VOLUME");
		return -ERR_NOT_FOUND;
	}
	left = (uint32_t)(slash - name);
	g = conductor_group_named(c, name, left);
	if (g == NULL)
		return refuse_absent_group(c, name, left, message, message_bytes);
	if (is_deleted_group_name(g->name, &g->uuid)) {
		snprintf(message, message_bytes, "group %s was deleted", g->name);
		return -ERR_NOT_FOUND;
	}
	if (memchr(slash, '@', name_bytes - left) != NULL)
		return export_find(g, slash + 1, name_bytes - left - 1, ret_volume, message,
				   message_bytes);
	v = volume_named(g, slash + 1, name_bytes - left - 1);
	if (g->open_phase != OPEN_DONE) /* until then, the volumes are those of an earlier epoch */
		return volume_refusal(g, message, message_bytes);
	if (!has_token && standby_lock_get(g, &lock))
		return standby_lock_redirect(g, slash + 1, name_bytes - left - 1, ret_volume,
					     message, message_bytes);
	if (v == NULL) {
		snprintf(message, message_bytes, "group %s has no such volume", g->name);
		return -ERR_NOT_FOUND;
	}
	if (group_is_shut(g))
		return volume_refusal(g, message, message_bytes);
	*ret_volume = v;
	return 0;
}

/* For a name that was not found: only the current primary can tell a holder to stop waiting. */
static bool volume_is_deleted(struct conductor *c, const char *name, uint32_t name_bytes)
{
	const char *slash = memchr(name, '/', name_bytes);
	const struct group *g =
		slash != NULL ? conductor_group_named(c, name, (uint32_t)(slash - name)) : NULL;

	return g != NULL && group_is_current(g);
}

int volume_find(struct conductor *c, const char *name, uint32_t name_bytes,
		struct volume **ret_volume, char *message, uint32_t message_bytes)
{
	const char *mark = memchr(name, FENCE_TOKEN_MARK, name_bytes);
	uint32_t own = mark != NULL ? (uint32_t)(mark - name) : name_bytes;
	int rc = volume_lookup(c, name, own, mark != NULL, ret_volume, message, message_bytes);

	if (rc == -ERR_NOT_FOUND && mark != NULL && volume_is_deleted(c, name, own)) {
		snprintf(message, message_bytes, BDEV_FENCED "the volume does not exist");
		return -ERR_PERMISSION;
	}
	if (rc == 0)
		rc = fence_admit(*ret_volume, name + own, name_bytes - own, message, message_bytes);
	return rc < 0 ? rc : incomplete_admit(*ret_volume, message, message_bytes);
}

void volume_info(const struct volume *v, struct volume_info *ret)
{
	const struct replica *r;

	memset(ret, 0, sizeof(*ret));
	if (v->export != NULL)
		snprintf(ret->name, sizeof(ret->name), "%s/%s@%s", v->g->name, v->name,
			 v->export->snapshot.name);
	else
		snprintf(ret->name, sizeof(ret->name), "%s/%s", v->g->name, v->name);
	ret->uuid = v->uuid;
	ret->group = v->g->uuid;
	ret->epoch = v->g->view.epoch;
	ret->bytes = v->bytes;
	ret->block_bytes = v->block_bytes;
	ret->read_only = v->export != NULL;
	ret->exclusive = v->options.exclusive == EXCLUSIVE_ON;
	position_describe(v, ret);
	ret->fua_is_free = v->g->view.config.ack == VG_ACK_JOURNALED;
	ret->low_on_space = store_room(v->g->c->store) != STORE_ROOM_OK;
	currency_access(v->g, ret);
	/* An attachment that hears this asks no other site, but without our lease one may have taken over. */
	if (group_is_current(v->g))
		space_wait_describe(v, ret->waiting);
	r = v->export == NULL ? replica_find(v->g->c->store, &v->g->uuid) : NULL;
	if (r != NULL)
		ret->content_generation = volume_content_generation(v);
}

bool volume_list(struct conductor *c, uint32_t index, struct volume_info *ret)
{
	LIST_FOR_EACH(n, &c->groups) {
		struct group *g = container_of(n, struct group, link);

		if (g->open_phase != OPEN_DONE || is_deleted_group_name(g->name, &g->uuid))
			continue;
		LIST_FOR_EACH(m, &g->catalog.volumes) {
			struct volume *v = container_of(m, struct volume, link);

			if (!v->gone && index-- == 0) {
				volume_info(v, ret);
				return true;
			}
		}
	}
	return export_list(c, index, ret);
}

int volume_attach(struct volume *v, struct volume_client *client)
{
	assert(completion_armed(&client->revoked));
	if (v->export == NULL && (v->g->open_phase != OPEN_DONE || v->gone))
		return -ERR_NOT_PRIMARY;
	if (v->gone || v->replacement != NULL || (v->export == NULL && group_is_shut(v->g)))
		return -ERR_SUSPENDED; /* V4 */
	if (fence_denies(v->g, client) || standby_lock_excludes(v, client->token) ||
	    is_deleted_group_name(v->g->name, &v->g->uuid))
		return -ERR_PERMISSION;
	client->volume = v;
	client->epoch = v->g->open_epoch;
	client->in_flight = client->waiting_count = 0;
	client->closing = client->was_cut = client->detaches = client->is_claiming = false;
	client->claim = VOLUME_CLAIM_FREE; /* until writer_admit */
	client->claim_waiters = 0;
	client->refused_by = 0;
	client->has_logged_refusal = false;
	memset(&client->probed, 0, sizeof(client->probed));
	client->ping_mark = v->g->c->pings.ping_mark;
	client->refusal[0] = '\0';
	client->forsaken = client->awaits_admission = false;
	memset(client->done, 0, sizeof(client->done));
	client->collected_read_bytes = client->collected_written_bytes = 0;
	client->id = ++v->attachments;
	client->awaits_server = false;
	silence_heard(client);
	client->since = clock_wall(v->g->c->env->clock);
	list_link_init(&client->link);
	list_push_back(&v->clients, &client->link);
	if (v->export != NULL)
		export_open(v->export);
	return 0;
}

static void client_revoke(struct volume_client *client, int rc)
{
	if (completion_armed(&client->revoked))
		completion_fire(&client->revoked, rc);
}

void volume_detach(struct volume_client *client)
{
	struct volume *v = client->volume;

	assert(client->in_flight == 0);
	activity_collect(client);
	silence_detach(client);
	list_remove(&client->link);
	writer_detach(client);
	client_revoke(client, -ERR_CANCELED);
	client->volume = NULL;
	op_wake(&v->g->op); /* a deleted volume may be freed now */
}

void volume_revoke(struct volume *v)
{
	LIST_FOR_EACH(m, &v->clients)
		client_revoke(container_of(m, struct volume_client, link), -ERR_CLOSED);
	throttle_wake(&v->throttle);
	space_wait_drop(v);
}

void volume_forsake(struct volume_client *client)
{
	client->forsaken = true;
	throttle_wake(&client->volume->throttle);
	space_wait_drop(client->volume);
}

void volume_drain(struct volume_client *client)
{
	client->closing = true;
	space_wait_drop(client->volume);
}

void volume_revoke_all(struct group *g)
{
	LIST_FOR_EACH(n, &g->catalog.volumes)
		volume_revoke(container_of(n, struct volume, link));
}

/* --- one operation --- */

static int io_check(const struct volume *v, const struct volume_io *io)
{
	if (io->kind == VOLUME_FLUSH)
		return 0;
	if (v->export != NULL && io->kind != VOLUME_READ && io->kind != VOLUME_STATUS)
		return -ERR_READONLY;
	if (io->off > v->bytes || io->bytes > v->bytes - io->off)
		return -ERR_RANGE;
	if (io->bytes == 0)
		return 0;
	if (io->kind != VOLUME_STATUS && io->bytes > (EXTENT_BLOCKS_MAX - 1ull) * BLOCK_BYTES)
		return -ERR_RANGE;
	if (io->kind == VOLUME_READ || io->kind == VOLUME_WRITE) {
		assert(io->buf != NULL);
		assert(io->off / IO_BYTES_MAX == (io->off + io->bytes - 1) / IO_BYTES_MAX);
	}
	return 0;
}

/* Where operations of a volume are counted. */
static uint32_t *volume_ios(const struct volume *v)
{
	return v->export != NULL ? &v->g->catalog.export_ios : &v->g->io.ios;
}

void volume_submit(struct volume_client *client, struct volume_io *io)
{
	struct io_state *s = io_state(io);
	struct volume *v = client->volume;
	struct group *g = v->g;
	uint64_t last = io->off + io->bytes;

	memset(s, 0, sizeof(*s));
	io->client = client;
	op_init(&io->op, g->c->env->ready, io_step);
	list_link_init(&io->link);
	list_link_init(&io->turn_link);
	if (io->buf != NULL)
		v->demand.buffer_bytes += buf_ref(io->buf)->bytes;
	s->v = v;
	s->began = clock_now(g->c->env->clock);
	s->ping_mark = g->c->pings.ping_mark;
	client->in_flight++;
	*volume_ios(v) += 1;
	s->phase = IO_END;
	s->rc = io_check(v, io);
	if (!volume_io_is_open(io) || v->gone)
		s->rc = -ERR_CLOSED;
	else if (s->rc == 0 && io->kind != VOLUME_FLUSH && io->bytes != 0)
		s->phase = v->export != NULL || io->kind == VOLUME_STATUS ? IO_SNAPSHOT : IO_GATE;
	else if (s->rc == 0 && io->kind == VOLUME_FLUSH && v->export == NULL &&
		 group_flush_waits(g, io))
		s->phase = IO_QUEUED;
	s->begin = io->off / BLOCK_BYTES;
	s->end = (last + BLOCK_BYTES - 1) / BLOCK_BYTES;
	if (io->kind == VOLUME_TRIM) { /* a hint: rounded in */
		s->begin = (io->off + BLOCK_BYTES - 1) / BLOCK_BYTES;
		s->end = last == v->bytes ? s->end : last / BLOCK_BYTES;
		if (s->begin >= s->end)
			s->phase = IO_END;
	}
	if (s->phase == IO_GATE && io->kind != VOLUME_READ &&
	    (client->claim == VOLUME_CLAIM_NONE || client->claim == VOLUME_CLAIM_LOST ||
	     client->claim_waiters != 0))
		writer_await_claim(io);
	else
		op_wake(&io->op);
}

bool volume_io_is_open(const struct volume_io *io)
{
	const struct volume *v = io->client->volume;

	return (v->export != NULL || v->g->open_epoch == io->client->epoch) &&
	       completion_armed(&io->client->revoked) && !io->client->forsaken;
}

void volume_io_ended(struct volume_io *io, int rc)
{
	struct io_state *s = io_state(io);

	s->rc = rc;
	s->phase = IO_END;
	op_wake(&io->op);
}

static void io_step(struct op *op)
{
	struct volume_io *io = container_of(op, struct volume_io, op);

	if (op->waits != 0)
		return; /* wait: a buf or a read */
	while (io_state(io)->phase != IO_END)
		if (!io_run(io))
			return; /* wait: see io_run */
	io_finish(io);
}

static bool io_gate(struct volume_io *io)
{
	struct io_state *s = io_state(io);

	if (!s->gated) {
		s->gated = true; /* V1 */
		gate_enter(&s->v->gate, &s->gate, s->begin, s->end, io->kind != VOLUME_READ,
			   &io->op);
		if (!s->has_waited)
			throttle_enter(&s->v->throttle, &s->turn, io->buf != NULL ? io->bytes : 0,
				       &io->op);
		if (!throttle_may_run(&s->turn))
			s->v->g->io.schedule.limited_at = s->v->demand.limited_at = s->began;
	}
	if (!gate_may_run(&s->gate) || !throttle_may_run(&s->turn))
		return false; /* wait: an overlapping operation, or the volume's limits */
	if (io->kind != VOLUME_READ && space_wait_is_blocked(io)) {
		space_wait_enter(io);
		return true;
	}
	if (io->kind != VOLUME_READ) {
		demand_enter(io);
		s->phase = IO_EDGE;
		return true;
	}
	if (!demand_read_begin(io))
		return false; /* wait: its turn */
	s->phase = IO_READING;
	return io_start_read(io, s->begin, (uint32_t)(s->end - s->begin), io->buf->data);
}

/* One phase; false: waiting. */
static bool io_run(struct volume_io *io)
{
	struct io_state *s = io_state(io);
	struct group *g = s->v->g;

	if (!volume_io_is_open(io) && !list_linked(&io->link)) {
		volume_io_ended(io, -ERR_CLOSED); /* V2 */
		return true;
	}
	switch (s->phase) {
	case IO_CLAIM:
		return false; /* wait: a verdict */
	case IO_GATE:
		return io_gate(io);
	case IO_EDGE:
		return io_edge(io);
	case IO_MERGE:
		s->rc = s->read.done.rc;
		if (s->rc < 0)
			s->phase = IO_END;
		else
			io_merge(io);
		return true;
	case IO_SNAPSHOT:
		s->phase = IO_READING;
		return io->kind == VOLUME_STATUS ? extents_start(io) : export_read(io);
	case IO_READING:
		if (io->kind == VOLUME_STATUS)
			return extents_next(io);
		s->rc = s->read.done.rc;
		demand_read_end(io, s->rc == 0 && (s->read.holes[0] & 1) == 0);
		memcpy(io->holes, s->read.holes, sizeof(io->holes));
		s->phase = s->rc < 0 || s->v->export != NULL ? IO_END : IO_LEASE;
		if (SEEDED_BUG(g->c->o.mutant, RULES_MUTANT_READ_UNCHECKED))
			s->phase = IO_END;
		return true;
	case IO_LEASE:
		if (g->eff.may_read && clock_now(g->c->env->clock).v < g->eff.lease_until.v &&
		    ping_confirms(g, io)) { /* V3 */
			volume_io_ended(io, 0);
			return true;
		}
		if (!list_linked(&io->link))
			list_push_back(&g->io.parked, &io->link);
		op_wake(&g->op);
		return false; /* wait: a lease, or the end of the epoch */
	case IO_QUEUED:
		return false; /* wait: commit, or that it is stable (group_io.c) */
	case IO_SPACE:
		return false; /* wait: a retry */
	case IO_END:
		return true;
	}
	UNREACHABLE("phase");
}

static bool io_start_read(struct volume_io *io, uint64_t block, uint32_t count, uint8_t *data)
{
	struct io_state *s = io_state(io);
	struct replica *r = replica_find(s->v->g->c->store, &s->v->g->uuid);

	if (r == NULL) {
		volume_io_ended(io, -ERR_CLOSED);
		return true;
	}
	s->read.volume = s->v->slot;
	s->read.block = block;
	s->read.count = count;
	s->read.data = data;
	s->read.crcs = NULL;
	s->read.only = NULL;
	s->read.from_cache = s->phase == IO_MERGE; /* that block is being replaced */
	completion_arm(&s->read.done, &io->op, W_READ);
	replica_read(r, &s->read);
	return false; /* wait: content */
}

/* Is block `edge` (0 first, 1 last) only partly covered? */
static bool io_edge_is_partial(const struct volume_io *io, uint32_t edge)
{
	uint64_t last = io->off + io->bytes;

	if (io->kind == VOLUME_TRIM)
		return false;
	if (edge == 0)
		return io->off % BLOCK_BYTES != 0 ||
		       (last / BLOCK_BYTES == io->off / BLOCK_BYTES && last % BLOCK_BYTES != 0);
	return last % BLOCK_BYTES != 0 && last / BLOCK_BYTES != io->off / BLOCK_BYTES;
}

static bool io_edge(struct volume_io *io)
{
	struct io_state *s = io_state(io);
	struct group *g = s->v->g;
	uint32_t i = s->edge_now;

	if (i == 2) {
		s->phase = IO_QUEUED;
		batch_queue(g, io);
		op_wake(&g->io.op);
		return false; /* wait: commit */
	}
	if (!io_edge_is_partial(io, i)) {
		s->edge_now++;
		return true;
	}
	s->edge[i] = buf_take_reserve(g->c->env->bufs, BLOCK_BYTES, EDGE_BUF_RESERVE);
	if (s->edge[i] == NULL) {
		buf_unref(&s->edge[0]); /* who waits holds nothing that others wait for */
		s->edge_now = 0;
		counter_add(g->c->env->counters, CTR_QUEUE_FULL_BUF, 1);
		list_link_init(&s->wait.link);
		completion_arm(&s->wait.done, &io->op, W_EDGE);
		buf_wait(g->c->env->bufs, &s->wait);
		return false; /* wait: a buf */
	}
	s->phase = IO_MERGE;
	return io_start_read(io, i == 0 ? s->begin : s->end - 1, 1, s->edge[i]->data);
}

/* WRITE: old bytes around the new ones go into io->buf.  ZERO: zeroes go into the old block. */
static void io_merge(struct volume_io *io)
{
	struct io_state *s = io_state(io);
	uint32_t i = s->edge_now;
	uint64_t block = i == 0 ? s->begin : s->end - 1, base = block * BLOCK_BYTES;
	uint32_t from = io->off > base ? (uint32_t)(io->off - base) : 0;
	uint64_t last = io->off + io->bytes;
	uint32_t to = last < base + BLOCK_BYTES ? (uint32_t)(last - base) : BLOCK_BYTES;
	uint8_t *old = s->edge[i]->data;

	if (io->kind == VOLUME_WRITE) {
		uint8_t *now = io->buf->data + (block - s->begin) * BLOCK_BYTES;

		memcpy(now, old, from);
		memcpy(now + to, old + to, BLOCK_BYTES - to);
		buf_unref(&s->edge[i]);
	} else {
		memset(old + from, 0, to - from);
		if (old[0] == 0 && memcmp(old, old + 1, BLOCK_BYTES - 1) == 0)
			buf_unref(&s->edge[i]); /* nothing of it is left: it goes with the rest */
	}
	s->edge_now++;
	s->phase = IO_EDGE;
}

uint32_t io_pieces(struct volume_io *io, struct io_piece ret[IO_EXTENTS_MAX])
{
	struct io_state *s = io_state(io);
	uint64_t begin = s->begin + s->split_blocks, end = s->end;
	uint32_t n = 0;

	if (io->kind == VOLUME_WRITE) {
		ret[0] = (struct io_piece){EXTENT_DATA, begin, (uint32_t)(end - begin), io->buf,
					   io->buf->data + s->split_blocks * BLOCK_BYTES};
		return 1;
	}
	if (s->edge[0] != NULL)
		ret[n++] = (struct io_piece){EXTENT_DATA, begin++, 1, s->edge[0], s->edge[0]->data};
	if (s->edge[1] != NULL)
		ret[n++] = (struct io_piece){EXTENT_DATA, --end, 1, s->edge[1], s->edge[1]->data};
	if (begin < end)
		ret[n++] = (struct io_piece){io->kind == VOLUME_TRIM ||
							     (io->flags & VOLUME_IO_NO_HOLE) == 0
						     ? EXTENT_DISCARD
						     : EXTENT_ZERO,
					     begin, (uint32_t)(end - begin), NULL, NULL};
	return n;
}

uint32_t io_payload_blocks(struct volume_io *io)
{
	struct io_state *s = io_state(io);

	if (io->kind == VOLUME_WRITE)
		return (uint32_t)(s->end - s->begin) - s->split_blocks;
	return (s->edge[0] != NULL ? 1u : 0u) + (s->edge[1] != NULL ? 1u : 0u);
}

void volume_io_time(struct volume_io *io, enum io_stage stage)
{
	static const enum io_op ops[] = {[VOLUME_READ] = IO_OP_READ,
					 [VOLUME_WRITE] = IO_OP_WRITE,
					 [VOLUME_FLUSH] = IO_OP_FLUSH,
					 [VOLUME_TRIM] = IO_OP_TRIM,
					 [VOLUME_ZERO] = IO_OP_TRIM};
	struct io_state *s = io_state(io);
	struct hist *stages = s->v->hist[ops[io->kind]];
	const struct group *g = s->v->g;
	uint64_t ns = clock_now(g->c->env->clock).v - s->began.v;

	hist_record(&stages[stage], ns);
	if (stage == IO_STAGE_TOTAL && io->kind == VOLUME_READ)
		hist_record(&g->c->env->counters->client_reads, ns);
	if (stage == IO_STAGE_TOTAL && io->kind == VOLUME_WRITE)
		hist_record(&g->c->env->counters->client_writes, ns);
	if (stage == IO_STAGE_REMOTE && g->lease.round_trip_ns != 0)
		hist_record(&stages[IO_STAGE_NETWORK],
			    g->lease.round_trip_ns < ns ? g->lease.round_trip_ns : ns);
}

static void io_count(struct volume_io *io)
{
	io->client->done[io->kind].count++; /* activity.c takes it from there */
	io->client->done[io->kind].bytes += io->bytes;
	volume_io_time(io, IO_STAGE_TOTAL);
}

void volume_io_release(struct volume_io *io)
{
	struct io_state *s = io_state(io);

	demand_leave(io);
	if (s->gated) {
		throttle_leave(&s->v->throttle, &s->turn);
		gate_leave(&s->v->gate, &s->gate);
	}
	buf_unref(&s->edge[0]);
	buf_unref(&s->edge[1]);
	s->gated = false;
	s->edge_now = 0;
	if (io->buf != NULL && !s->has_waited) /* otherwise it is not in the pool */
		s->v->demand.buffer_bytes -= io->buf->bytes;
}

static void io_finish(struct volume_io *io)
{
	struct io_state *s = io_state(io);
	struct group *g = s->v->g;

	if (list_linked(&io->link))
		list_remove(&io->link);
	space_wait_leave(io);
	volume_io_release(io);
	if (io->buf != NULL) {
		struct buf *b = io->buf;

		buf_unref(&b); /* the client keeps its own reference and pointer */
	}
	if (s->rc == 0 && io->kind != VOLUME_STATUS)
		io_count(io);
	assert(io->client->in_flight > 0 && *volume_ios(s->v) > 0);
	io->client->in_flight--;
	*volume_ios(s->v) -= 1;
	if (g->open_epoch == 0 || s->v->gone)
		op_wake(&g->op);
	op_unqueue(&io->op);		   /* its last phase may have woken it */
	op_unqueue(&io->op);		   /* ended within its own step: it was woken, too */
	completion_fire(&io->done, s->rc); /* last: io is the client's again */
}

uint64_t ping_confirmed_mark(const struct group *g)
{
	uint64_t mark = UINT64_MAX;

	FOR_EACH_SYNC_PEER(p, g) {
		if (site_set_has(&g->eff.lease_sites, p->site) && p->confirmed < mark)
			mark = p->confirmed;
	}
	return mark;
}

/* PG2.  A client that alone can have written needs a confirmation only once for its connection. */
bool ping_confirms(const struct group *g, struct volume_io *io)
{
	if (SEEDED_BUG(g->c->o.mutant, RULES_MUTANT_STRICT_BY_LEASE) ||
	    SEEDED_BUG(g->c->o.mutant, WRITER_MUTANT_UNCONFIRMED_READS))
		return true;
	if (g->view.config.strict_reads == 0 && writer_reads_alone(io->client))
		return ping_confirmed_mark(g) > io->client->ping_mark;
	return ping_confirmed_mark(g) > io_state(io)->ping_mark;
}
