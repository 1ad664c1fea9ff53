/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Finding the maps that may already hold the blocks of an import.
 *
 * Clones and snapshots share blocks only at equal volume offsets, so the question is never where in
 * a map to look, only which maps to look in.  Everything here is a hint; import_share.c compares the
 * data.  An import tries, in this order:
 *
 *  1. The donors that were useful most recently.  The first import into a volume adds its known
 *     relatives: its origin, the same volume in a cloned group, and for a backfilled snapshot the
 *     live volume and the next snapshot.
 *  2. The maps into which a block with the same offset and checksum was imported lately.  A table of
 *     fixed size keeps a uniform sample of these fingerprints.  One hit is enough, because the donor
 *     then stays among the recent ones.
 *  3. A few maps from a sweep over the whole store, which finds relatives that nothing names.  It is
 *     paid for by the blocks that found no donor, so its cost follows the size of the copy.
 */
#include "engine/store/replica/donors.h"

#include <stdlib.h>

#include "engine/base/err.h"
#include "engine/base/saturate.h"
#include "engine/port/clock.h"
#include "engine/store/snapshot/snapshot_state.h"
#include "engine/store/state/replica_state.h"
#include "engine/store/state/store_state.h"

#define MEMORY_PER_FINGERPRINT 2048u
#define FINGERPRINTS_MIN 4096u
#define FINGERPRINTS_MAX (1u << 20)
#define FINGERPRINTS_IDLE_NS (600 * SEC_NS)
#define OWNERS 2048u
#define OWNERS_SEARCHED 32u
#define SNAPSHOT_MAPS (DONORS_OPEN_MAX + DONORS_RECENT)
#define RELATIVES_MAX 2u
#define PROBE_BLOCKS 64u /* the price of one probe of the sweep */
#define PROBES_PER_IMPORT 8u
#define PROBES_AT_FIRST 256u
#define PROBES_AT_FIRST_BACKFILL 16u
#define SWEEP_SNAPSHOT_VOLUMES 256u /* the newest of each group */

struct fingerprint {
	uint32_t tag;
	uint32_t owner; /* serial number; 0: free */
};

/* Opening a snapshot would open the maps of all its volumes, and closing it would evict their pages. */
struct snapshot_map {
	struct map *map;
	uint64_t root, root_crc, last_use;
	uint32_t users;
};

struct donors {
	struct store *s;
	struct fingerprint *fingerprints; /* allocated with the first import, as is `owners` */
	uint32_t fingerprint_count;
	struct donor_id *owners; /* a ring, by serial number */
	uint32_t newest_owner;
	struct mono_ns recorded;
	struct snapshot_map maps[SNAPSHOT_MAPS];
	uint64_t uses;
};

int donors_open(struct store *s, struct donors **ret)
{
	*ret = calloc(1, sizeof(**ret));
	if (*ret == NULL)
		return -ERR_NOMEM;
	(*ret)->s = s;
	return 0;
}

static void fingerprints_free(struct donors *d)
{
	free(d->fingerprints);
	free(d->owners);
	d->fingerprints = NULL;
	d->owners = NULL;
	d->newest_owner = 0;
}

void donors_close(struct donors **d)
{
	if (*d == NULL)
		return;
	for (uint32_t i = 0; i < SNAPSHOT_MAPS; i++)
		map_free(&(*d)->maps[i].map);
	fingerprints_free(*d);
	free(*d);
	*d = NULL;
}

static bool same_donor(const struct donor_id *a, const struct donor_id *b)
{
	return memcmp(a, b, sizeof(*a)) == 0;
}

static bool has_bit(const uint64_t *bits, uint32_t i)
{
	return (bits[i / 64] >> i % 64 & 1) != 0;
}

static bool is_live(const struct rvolume *v)
{
	return v->used && !v->v.deleted && v->map != NULL && !v->cloning;
}

/* --- recent donors and relatives --- */

void donor_promote(struct replica *staging, const struct donor_id *id)
{
	struct donor_memory *m = &staging->donors;
	uint32_t at = 0;

	while (at < m->recent_count && !same_donor(&m->recent[at], id))
		at++;
	if (at == m->recent_count && at < DONORS_RECENT)
		m->recent_count++;
	memmove(m->recent + 1, m->recent, min_u64(at, DONORS_RECENT - 1) * sizeof(*id));
	m->recent[0] = *id;
}

static bool name_is(const char *name, const char *text, size_t bytes)
{
	return strlen(name) == bytes && memcmp(name, text, bytes) == 0;
}

/* `origin` is "VOLUME" or "VOLUME@SNAPSHOT" of the group of `from`. */
static void add_origin(struct replica *staging, const struct replica *from, const char *origin)
{
	size_t bytes = strcspn(origin, "@");

	for (uint32_t i = 0; i < from->volume_count; i++)
		if (is_live(&from->volumes[i]) && name_is(from->volumes[i].v.name, origin, bytes))
			donor_promote(staging,
				      &(struct donor_id){.group = from->group,
							 .volume = from->volumes[i].v.uuid});
	LIST_FOR_EACH(link, &from->snaps.list) {
		const struct snapshot *snap = container_of(link, struct snapshot, link);

		if (origin[bytes] == '\0' || strcmp(snap->name, origin + bytes + 1) != 0)
			continue;
		for (uint32_t i = 0; i < snap->volume_count; i++) {
			const struct replica_volume *v = snapshot_member(snap, i);

			if (name_is(v->name, origin, bytes))
				donor_promote(staging,
					      &(struct donor_id){from->group, v->uuid, snap->uuid});
		}
	}
}

static void add_relatives(struct replica *staging, const struct replica_volume *v)
{
	const char *origin = replica_label(staging, &v->uuid, LABEL_ORIGIN);
	const char *slash = origin != NULL ? strchr(origin, '/') : NULL;
	struct store *s = staging->s;
	uint32_t found = 0;

	for (struct replica *r = store_first_replica(s); r != NULL; r = store_next_replica(s, r)) {
		if (slash != NULL && name_is(r->name, origin, (size_t)(slash - origin)))
			add_origin(staging, r, slash + 1);
		/* The volumes of a cloned group keep their slots and UUIDs. */
		if (found == RELATIVES_MAX || uuid_equal(&r->group, &staging->group) ||
		    v->slot >= r->volume_count ||
		    !uuid_equal(&r->volumes[v->slot].v.uuid, &v->uuid))
			continue;
		found++;
		donor_promote(staging, &(struct donor_id){.group = r->group, .volume = v->uuid});
		staging->donors.sweep_group = r->group;
		staging->donors.sweep_position = 0;
	}
}

static void add_successors(struct replica *staging, const struct replica *visible,
			   const struct uuid *volume)
{
	donor_promote(staging, &(struct donor_id){.group = visible->group, .volume = *volume});
	LIST_FOR_EACH(link, &visible->snaps.list) {
		const struct snapshot *snap = container_of(link, struct snapshot, link);

		if (snap->listed && snap->lsn.v > staging->commit.v) {
			donor_promote(staging,
				      &(struct donor_id){visible->group, *volume, snap->uuid});
			return;
		}
	}
}

/*
 * An ordinary comparison brings only new writes, so it begins without hints or credit.  A volume that
 * only an interrupted copy has is still new.
 */
static void volume_begin(struct replica *staging, const struct rvolume *v)
{
	const struct replica *visible = replica_find(staging->s, &staging->group);
	struct donor_memory *m = &staging->donors;
	bool is_new = map_used_bytes(v->map) == 0 || visible == NULL ||
		      !uuid_equal(&visible->volumes[v->v.slot].v.uuid, &v->v.uuid);
	uint32_t probes = 0;

	m->begun[v->v.slot / 64] |= 1ull << v->v.slot % 64;
	if (visible != NULL && !uuid_is_nil(&staging->stage_aside)) {
		add_successors(staging, visible, &v->v.uuid);
		probes = PROBES_AT_FIRST_BACKFILL;
	} else if (is_new || (visible != NULL &&
			      visible->content_generation != staging->content_generation)) {
		add_relatives(staging, &v->v);
		probes = PROBES_AT_FIRST;
	}
	m->credit_blocks = (uint32_t)max_u64(m->credit_blocks, (uint64_t)probes * PROBE_BLOCKS);
}

/* --- fingerprints --- */

static struct fingerprint *fingerprint_find(const struct donors *d, const struct replica_import *im,
					    uint32_t i, uint32_t *ret_tag)
{
	uint64_t x = (im->block + i) * 0x9e3779b97f4a7c15ull ^ im->crcs[i];

	x = (x ^ x >> 30) * 0xbf58476d1ce4e5b9ull;
	x = (x ^ x >> 27) * 0x94d049bb133111ebull;
	x ^= x >> 31;
	*ret_tag = (uint32_t)(x >> 32);
	return &d->fingerprints[(uint32_t)x % d->fingerprint_count];
}

static bool fingerprint_is_valid(const struct donors *d, const struct fingerprint *f)
{
	return f->owner != 0 && d->newest_owner - f->owner < OWNERS;
}

/* The sample starts afresh after a pause, so that earlier copies do not crowd out the next one. */
static bool fingerprints_prepare(struct donors *d)
{
	struct mono_ns now = clock_now(d->s->env->clock);

	if (now.v - d->recorded.v > FINGERPRINTS_IDLE_NS || d->newest_owner == UINT32_MAX)
		fingerprints_free(d);
	d->recorded = now;
	if (d->fingerprints != NULL)
		return true;
	d->fingerprint_count = (uint32_t)min_u64(
		max_u64(d->s->opts.memory_bytes / MEMORY_PER_FINGERPRINT, FINGERPRINTS_MIN),
		FINGERPRINTS_MAX);
	d->fingerprints = calloc(d->fingerprint_count, sizeof(*d->fingerprints));
	d->owners = calloc(OWNERS, sizeof(*d->owners));
	if (d->fingerprints == NULL || d->owners == NULL)
		fingerprints_free(d);
	return d->fingerprints != NULL;
}

static uint32_t owner_serial(struct donors *d, const struct donor_id *id)
{
	for (uint32_t age = 0; age < OWNERS_SEARCHED && age < d->newest_owner; age++)
		if (same_donor(&d->owners[(d->newest_owner - age) % OWNERS], id))
			return d->newest_owner - age;
	d->owners[++d->newest_owner % OWNERS] = *id;
	return d->newest_owner;
}

void donors_record(struct donors *d, const struct donor_search *q, const struct replica_import *im,
		   const uint64_t *written)
{
	struct donor_memory *m = &im->r->donors;
	uint32_t owner = 0, tag;

	if (!fingerprints_prepare(d))
		return;
	for (uint32_t i = 0; i < im->count; i++) {
		struct fingerprint *f;

		if (!has_bit(written, i))
			continue;
		m->credit_blocks += m->credit_blocks < PROBES_AT_FIRST * PROBE_BLOCKS;
		owner = owner != 0 ? owner : owner_serial(d, &q->self);
		f = fingerprint_find(d, im, i, &tag);
		/* Keeping the lowest tag samples all blocks evenly, and not just the latest. */
		if (!fingerprint_is_valid(d, f) || tag <= f->tag)
			*f = (struct fingerprint){tag, owner};
	}
}

/* --- the sweep --- */

/* Live volumes by slot, and then the volumes of snapshots, newest first.  False at the end. */
static bool sweep_position(const struct replica *r, uint32_t position, struct donor_id *ret)
{
	*ret = (struct donor_id){.group = r->group};
	if (position < r->volume_count) {
		ret->volume = r->volumes[position].v.uuid;
		return true;
	}
	position -= r->volume_count;
	if (position >= SWEEP_SNAPSHOT_VOLUMES)
		return false;
	for (struct list_link *link = list_last(&r->snaps.list); link != NULL;
	     link = link == list_first(&r->snaps.list) ? NULL : link->prev) {
		const struct snapshot *snap = container_of(link, struct snapshot, link);

		if (position < snap->volume_count) {
			ret->snapshot = snap->uuid;
			ret->volume = snapshot_member(snap, position)->uuid;
			return true;
		}
		position -= snap->volume_count;
	}
	return false;
}

static void sweep_step(struct donor_search *q, struct replica *staging)
{
	struct donor_memory *m = &staging->donors;
	struct store *s = staging->s;
	struct replica *r =
		replica_find(s, uuid_is_nil(&m->sweep_group) ? &staging->group : &m->sweep_group);
	struct donor_id id;

	if (r != NULL && sweep_position(r, m->sweep_position++, &id)) {
		donor_search_add(q, &id);
		return;
	}
	r = r != NULL ? replica_next(s, r) : NULL;
	r = r != NULL ? r : replica_next(s, NULL);
	m->sweep_group = r != NULL ? r->group : staging->group;
	m->sweep_position = 0;
}

/* --- one import's search --- */

void donor_search_add(struct donor_search *q, const struct donor_id *id)
{
	for (uint32_t i = 0; i < q->count; i++)
		if (same_donor(&q->ids[i], id))
			return;
	if (q->count < DONORS_TRIED_MAX && !same_donor(id, &q->self))
		q->ids[q->count++] = *id;
}

bool donor_search_begin(struct donor_search *q, const struct replica_import *im)
{
	struct replica *r = im->r;

	if (im->volume >= r->volume_count || !is_live(&r->volumes[im->volume]))
		return false;
	if (!has_bit(r->donors.begun, im->volume))
		volume_begin(r, &r->volumes[im->volume]);
	q->self = (struct donor_id){r->group, r->volumes[im->volume].v.uuid, r->stage_aside};
	q->count = q->next = q->lookup = q->swept = 0;
	for (uint32_t i = 0; i < r->donors.recent_count; i++)
		donor_search_add(q, &r->donors.recent[i]);
	return true;
}

bool donor_search_next(struct donors *d, struct donor_search *q, const struct replica_import *im,
		       const uint64_t *wanted, struct donor_id *ret)
{
	struct donor_memory *m = &im->r->donors;

	for (; q->next == q->count && q->lookup < im->count && d->fingerprints != NULL;
	     q->lookup++) {
		uint32_t tag;
		const struct fingerprint *f = fingerprint_find(d, im, q->lookup, &tag);

		if (has_bit(wanted, q->lookup) && f->tag == tag && fingerprint_is_valid(d, f))
			donor_search_add(q, &d->owners[f->owner % OWNERS]);
	}
	while (q->next == q->count && q->swept < PROBES_PER_IMPORT &&
	       m->credit_blocks >= PROBE_BLOCKS) {
		m->credit_blocks -= PROBE_BLOCKS;
		q->swept++;
		sweep_step(q, im->r);
	}
	if (q->next == q->count)
		return false;
	*ret = q->ids[q->next++];
	return true;
}

/* --- opening a donor --- */

static struct map *snapshot_map_get(struct donors *d, const struct volume_root *root)
{
	struct snapshot_map *found = NULL;

	for (struct snapshot_map *m = d->maps; m < d->maps + SNAPSHOT_MAPS; m++) {
		if (m->map != NULL && m->root == root->root && m->root_crc == root->root_crc) {
			found = m;
			break;
		}
		if (m->users == 0 && (found == NULL || m->last_use < found->last_use))
			found = m;
	}
	assert(found != NULL);
	if (found->map == NULL || found->root != root->root || found->root_crc != root->root_crc) {
		map_free(&found->map);
		*found = (struct snapshot_map){.root = root->root, .root_crc = root->root_crc};
		if (map_open(d->s, root, &found->map) < 0)
			return NULL;
		found->map->borrowed = true;
	}
	found->users++;
	found->last_use = ++d->uses;
	return found->map;
}

static void open_snapshot(struct donors *d, struct snapshot *snap, struct donor *donor)
{
	if (!snap->listed || !snap->pinned || snap->damaged)
		return;
	for (uint32_t i = 0; i < snap->volume_count && donor->map == NULL; i++) {
		struct volume_root root = snapshot_root(snap, i);

		if (uuid_equal(&root.volume.uuid, &donor->id.volume) && root.root != CHUNK_NONE)
			donor->map = snapshot_map_get(d, &root);
	}
	if (donor->map != NULL)
		donor->snapshot = snapshot_retain(snap);
}

static bool is_thick(const struct replica *r, uint32_t slot)
{
	return r->volumes[slot].v.options.reserve && uuid_is_nil(&r->stage_aside);
}

static void open_volume(struct replica *r, const struct replica_import *im, struct donor *donor)
{
	for (uint32_t i = 0; i < r->volume_count && !r->failed && !replica_trees_are_bad(r); i++) {
		if (!is_live(&r->volumes[i]) ||
		    !uuid_equal(&r->volumes[i].v.uuid, &donor->id.volume))
			continue;
		donor->thick = is_thick(r, i);
		if (donor->thick && is_thick(im->r, im->volume))
			return; /* both would reserve the block again, which takes more than a copy */
		donor->map = r->volumes[i].map;
		donor->replica = r;
		donor->slot = i;
		replica_hold(r);
		return;
	}
}

bool donor_open(struct donors *d, const struct donor_id *id, const struct replica_import *im,
		struct donor *ret)
{
	struct replica *visible = replica_find(d->s, &id->group);
	struct replica *staging = replica_staging(d->s, &id->group);
	bool live = uuid_is_nil(&id->snapshot);
	struct snapshot *snap =
		visible != NULL && !live ? replica_snap_find(visible, &id->snapshot) : NULL;

	*ret = (struct donor){.id = *id};
	/* A copy in progress comes first: holding the replica that it replaces would delay its switch. */
	if (staging != NULL && uuid_equal(&staging->stage_aside, &id->snapshot))
		open_volume(staging, im, ret);
	else if (snap != NULL)
		open_snapshot(d, snap, ret);
	else if (visible != NULL && live)
		open_volume(visible, im, ret);
	return ret->map != NULL;
}

bool donor_is_current(const struct donor *donor)
{
	return donor->replica == NULL ||
	       (!donor->replica->deleted && replica_map(donor->replica, donor->slot) == donor->map);
}

void donor_close(struct donors *d, struct donor *donor)
{
	for (uint32_t i = 0; i < SNAPSHOT_MAPS && donor->snapshot != NULL; i++)
		d->maps[i].users -= d->maps[i].map == donor->map;
	replica_snapshot_peeked(&donor->snapshot);
	if (donor->replica != NULL)
		replica_release(donor->replica);
	*donor = (struct donor){0};
}
