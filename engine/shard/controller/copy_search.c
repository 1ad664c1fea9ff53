/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Searching the cluster for copies of a group.
 *
 * A view lists the current replicas, but a copy can also be at a former site or on a disk that was
 * moved, and the view itself can be out of date.  A search therefore asks every store of every
 * connected site.  The store that has the group answers for its site.  If none has it, any store
 * says so, but only when all stores of the site have been read.  Silence never means "no copy".
 *
 * A round ends when all connected sites have answered, or after ROUND_NS.  Only a few rounds run
 * at a time, so that thousands of groups cannot fill the links' queues.
 */
#include "engine/shard/controller/copy_search.h"

#include <stdio.h>
#include <stdlib.h>

#include "engine/shard/controller/group_recovery.h"

#define RUNNING_MAX 16U
#define ASK_NS (250 * MS_NS)
#define ROUND_NS (2 * SEC_NS)
#define REPEAT_NS SEC_NS
#define KEEP_NS (3 * SEC_NS) /* of a search that nobody reads */

struct search {
	struct list_link bucket;
	struct list_link link; /* in `queued` or `running` */
	struct uuid group;
	char name[NAME_BYTES_MAX + 1];
	struct mono_ns used, ask_at, finished;
	struct copy_reports round, result;
};

struct copy_searches {
	struct list buckets[UUID_BUCKETS];
	struct list queued, running;
	uint32_t count, running_count;
	struct mono_ns expire_at;
};

const struct copy_report *copy_report_of(const struct copy_reports *reports, uint32_t site)
{
	for (const struct copy_report *r = reports->of; r < reports->of + reports->count; r++)
		if (r->site == site)
			return r;
	return NULL;
}

/* --- the site that asks --- */

static struct search *find(struct copy_searches *t, const struct uuid *group)
{
	if (t == NULL)
		return NULL;
	LIST_FOR_EACH(n, &t->buckets[uuid_bucket(group)])
		if (uuid_equal(&container_of(n, struct search, bucket)->group, group))
			return container_of(n, struct search, bucket);
	return NULL;
}

static struct search *add(struct conductor *c, const struct uuid *group)
{
	struct copy_searches *t = c->cluster->searches;
	struct search *s;

	if (t == NULL) {
		t = c->cluster->searches = calloc(1, sizeof(*t));
		if (t == NULL)
			return NULL;
		for (uint32_t i = 0; i < UUID_BUCKETS; i++)
			list_init(&t->buckets[i]);
		list_init(&t->queued);
		list_init(&t->running);
	}
	s = t->count < VG_COUNT_MAX ? calloc(1, sizeof(*s)) : NULL;
	if (s == NULL)
		return NULL;
	s->group = *group;
	list_push_back(&t->buckets[uuid_bucket(group)], &s->bucket);
	t->count++;
	return s;
}

const struct copy_reports *copy_search(struct conductor *c, const struct uuid *group,
				       const char *name, struct mono_ns since)
{
	struct search *s = find(c->cluster->searches, group);
	bool usable;

	if (s == NULL)
		s = add(c, group);
	if (s == NULL)
		return NULL;
	snprintf(s->name, sizeof(s->name), "%s", name);
	s->used = clock_now(c->env->clock);
	usable = s->finished.v != 0 && s->result.asked.v >= since.v;
	if (!list_linked(&s->link) && (!usable || s->used.v >= s->finished.v + REPEAT_NS)) {
		list_push_back(&c->cluster->searches->queued, &s->link);
		op_wake(&c->op);
	}
	return usable ? &s->result : NULL;
}

/* Returns whether a connected site has yet to answer. */
static bool ask(struct conductor *c, struct search *s, struct mono_ns now)
{
	bool due = now.v >= s->ask_at.v, waiting = false;
	struct cursor out;

	FOR_EACH_LINK(p, c) {
		if (!p->up || copy_report_of(&s->round, p->site) != NULL)
			continue;
		waiting = true;
		if (!due)
			break;
		cluster_message_begin(c, CLUSTER_COPY_ASK, &out);
		put_bytes(&out, s->group.b, sizeof(s->group.b));
		put_u64(&out, s->round.asked.v);
		put_u8(&out, (uint8_t)strlen(s->name));
		put_bytes(&out, s->name, strlen(s->name));
		cluster_message_send(c, &out, p->link);
		s->ask_at.v = now.v + ASK_NS;
	}
	return waiting;
}

static void expire(struct copy_searches *t, struct mono_ns now)
{
	t->expire_at.v = now.v + SEC_NS;
	for (uint32_t i = 0; i < UUID_BUCKETS; i++) {
		LIST_FOR_EACH_SAFE(n, &t->buckets[i]) {
			struct search *s = container_of(n, struct search, bucket);

			if (list_linked(&s->link) || now.v < s->used.v + KEEP_NS)
				continue;
			list_remove(n);
			free(s);
			t->count--;
		}
	}
}

void copy_search_progress(struct conductor *c)
{
	struct copy_searches *t = c->cluster->searches;
	struct mono_ns now;

	if (t == NULL || t->count == 0)
		return;
	now = clock_now(c->env->clock);
	for (; t->running_count < RUNNING_MAX && !list_empty(&t->queued); t->running_count++) {
		struct search *s = container_of(list_pop_front(&t->queued), struct search, link);

		s->round.count = 0;
		s->round.asked = s->ask_at = now;
		list_push_back(&t->running, &s->link);
	}
	LIST_FOR_EACH_SAFE(n, &t->running) {
		struct search *s = container_of(n, struct search, link);

		if (now.v < s->round.asked.v + ROUND_NS && ask(c, s, now))
			continue;
		s->result = s->round;
		s->finished = now;
		list_remove(n);
		t->running_count--;
		op_wake(&c->op);
	}
	if (now.v >= t->expire_at.v)
		expire(t, now);
}

void copy_search_answered(struct conductor *c, const struct link_msg *m, struct cursor *in)
{
	struct copy_report r = {.site = m->site};
	struct uuid group;
	struct search *s;
	uint64_t round;

	get_bytes(in, group.b, sizeof(group.b));
	round = get_u64(in);
	r.flags = get_u32(in);
	r.highest_site = get_u32(in);
	r.cfg = get_u64(in);
	r.epoch = get_u64(in);
	r.commit.v = get_u64(in);
	r.newest.v = get_u64(in);
	r.recovery = (struct recovery_copy){.epoch = r.epoch, .tail = r.commit.v};
	if (cursor_left(in) != 0) {
		r.recovery.generation = get_u64(in);
		r.recovery.epoch = get_u64(in);
		r.recovery.tail = get_u64(in);
		r.recovery.floor_epoch = get_u64(in);
		r.recovery.floor_cfg = get_u64(in);
		r.recovery.flags = get_u32(in);
		for (uint32_t left = get_u8(in); left > 0; left--) {
			uint16_t site = get_u16(in);

			if (site == 0 || !site_set_add(&r.recovery.sites, site))
				return;
		}
	}
	s = cursor_ok(in) ? find(c->cluster->searches, &group) : NULL;
	if (s == NULL || round != s->round.asked.v || s->round.count == CLUSTER_SITES_MAX ||
	    copy_report_of(&s->round, m->site) != NULL)
		return;
	s->round.of[s->round.count++] = r;
	op_wake(&c->op);
}

void copy_search_free_all(struct conductor *c)
{
	struct copy_searches *t = c->cluster != NULL ? c->cluster->searches : NULL;

	for (uint32_t i = 0; t != NULL && i < UUID_BUCKETS; i++)
		LIST_FOR_EACH_SAFE(n, &t->buckets[i])
			free(container_of(n, struct search, bucket));
	free(t);
}

/* --- the site that answers --- */

static bool speaks_for_site(const struct conductor *c, const struct uuid *group)
{
	if (!authority_is_loaded(c->site.authority) || !shard_may_act(c, group))
		return false;
	return c->o.map == NULL || !c->o.map->incomplete || replica_find(c->store, group) != NULL;
}

static uint32_t highest_site(const struct conductor *c)
{
	uint32_t highest = 0;

	for (uint32_t i = 0; i < c->o.site_count; i++)
		if (!c->site.sites[i].is_distant && c->site.sites[i].id > highest)
			highest = c->site.sites[i].id;
	return highest;
}

static uint32_t flags_of(struct conductor *c, const struct uuid *group, const char *name,
			 uint32_t asker)
{
	const struct vg_view *v = authority_view(c->site.authority, group);
	const struct vg_view *named = authority_view_by_name(c->site.authority, name);
	const struct group *g = conductor_group(c, group);
	uint32_t flags = 0;

	if (g != NULL && g->open_epoch != 0)
		flags |= COPY_SERVING;
	if (v != NULL && vg_site_index(v, asker) < 0)
		flags |= COPY_EXCLUDES;
	if (v == NULL && authority_was_deleted(c->site.authority, group))
		flags |= COPY_DELETED;
	if (named != NULL && !uuid_equal(&named->vg, group) && named->primary == c->o.site)
		flags |= COPY_NAMESAKE;
	return flags;
}

static void put_recovery(struct cursor *out, struct recovery_copy copy)
{
	put_u64(out, copy.generation);
	put_u64(out, copy.epoch);
	put_u64(out, copy.tail);
	put_u64(out, copy.floor_epoch);
	put_u64(out, copy.floor_cfg);
	put_u32(out, copy.flags);
	put_u8(out, (uint8_t)copy.sites.count);
	for (uint32_t i = 0; i < copy.sites.count; i++)
		put_u16(out, copy.sites.ids[i]);
}

void copy_search_asked(struct conductor *c, const struct link_msg *m, struct cursor *in)
{
	char name[UINT8_MAX + 1] = "";
	struct replica_status st = {0};
	const struct vg_view *v;
	struct uuid group;
	struct cursor out;
	uint64_t round;

	get_bytes(in, group.b, sizeof(group.b));
	round = get_u64(in);
	get_bytes(in, name, get_u8(in));
	if (!cursor_ok(in) || !speaks_for_site(c, &group))
		return;
	v = authority_view(c->site.authority, &group);
	if (replica_find(c->store, &group) != NULL)
		replica_status(replica_find(c->store, &group), &st);
	cluster_message_begin(c, CLUSTER_COPY_ANSWER, &out);
	put_bytes(&out, group.b, sizeof(group.b));
	put_u64(&out, round);
	put_u32(&out, flags_of(c, &group, name, m->site));
	put_u32(&out, highest_site(c));
	put_u64(&out, v != NULL ? v->cfg : 0);
	put_u64(&out, st.epoch.number);
	put_u64(&out, st.commit.v);
	put_u64(&out, st.newest.v);
	put_recovery(&out, group_recovery_copy(c, &group));
	cluster_message_send(c, &out, repl_link(m->site, m->shard));
}
