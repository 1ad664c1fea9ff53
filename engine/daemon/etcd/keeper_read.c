/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/daemon/etcd/keeper_read.c
 * Purpose.     What etcd holds becomes what is known of groups and sites.
 * Invariants.  R1  Of a group only the newest is taken: answers may overtake each other.  Its end, too, may overtake a look.
 *              R2  (epoch, cfg) never goes back, and no group ceases but by the document that says so: etcd may have been
 *                  restored, or somebody may have deleted its keys (I10).  Then nothing is decided of that group here.
 *                  Revisions alone do not tell: a restored etcd may number on from far above (etcdutl's --bump-revision),
 *                  or others have written much.  But the last change of a key never gets older within one history, and no
 *                  group's key goes while the group is known here.
 *              R3  A site's number means the same site everywhere, or nothing is done at all.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "engine/base/err.h"
#include "engine/base/size.h"
#include "engine/daemon/etcd/keeper_state.h"

struct entry *keeper_entry(struct keeper *k, const struct uuid *vg)
{
	for (uint32_t i = 0; i < k->entry_count; i++)
		if (uuid_equal(&k->entry[i]->vg, vg))
			return k->entry[i];
	return NULL;
}

struct entry *keeper_entry_add(struct keeper *k, const struct uuid *vg)
{
	struct entry **grown = realloc(k->entry, (k->entry_count + 1) * sizeof(struct entry *));
	struct entry *e = calloc(1, sizeof(*e));

	if (grown != NULL)
		k->entry = grown;
	if (grown == NULL || e == NULL) {
		free(e);
		return NULL;
	}
	e->vg = *vg;
	k->entry[k->entry_count++] = e;
	return e;
}

void keeper_entry_drop(struct keeper *k, struct entry *e)
{
	uint32_t i = 0;

	while (k->entry[i] != e)
		i++;
	k->entry[i] = k->entry[--k->entry_count];
	free(e->value);
	free(e->there.value);
	free(e->next);
	free(e);
}

static bool add_news(struct keeper *k, const struct vg_view *v)
{
	if (!k->loaded)
		return true; /* everything will be told */
	if (k->news_count == k->news_room) {
		uint32_t room = k->news_room == 0 ? 16 : k->news_room * 2;
		struct vg_view *grown = realloc(k->news, room * sizeof(*grown));

		if (grown == NULL)
			return false;
		k->news = grown;
		k->news_room = room;
	}
	k->news[k->news_count++] = *v;
	return true;
}

static bool is_same(const struct entry *e, const struct wire_kv *kv)
{
	return e != NULL && e->value != NULL && e->value_bytes == kv->value_bytes &&
	       memcmp(e->value, kv->value, kv->value_bytes) == 0;
}

/* For what an operator decides in its place.  v, kv: NULL, there is none. */
static void note_there(struct entry *e, const struct vg_view *v, const struct wire_kv *kv)
{
	char *value = kv != NULL ? strdup(kv->value) : NULL;

	free(e->there.value);
	memset(&e->there, 0, sizeof(e->there));
	e->there.value = value;
	e->there.differs = kv == NULL || value != NULL;
	if (value == NULL)
		return;
	e->there.bytes = strlen(value);
	e->there.mod = kv->mod;
	e->there.cfg = v->cfg;
	e->there.epoch = v->epoch;
}

void keeper_gone(struct keeper *k, struct entry *e)
{
	note_there(e, NULL, NULL);
	k->went_back = true;
	keeper_warn(k, "a group's key is missing from etcd, which was restored from an older "
		       "copy or edited; the group cannot change roles");
}

void keeper_list_lost(const struct keeper *k, struct authority_status *s)
{
	s->lost_count = 0;
	s->lost_unknown = k->unreadable;
	memset(s->lost, 0, sizeof(s->lost));
	for (uint32_t i = 0; i < k->entry_count && k->went_back; i++)
		if (k->entry[i]->there.differs && s->lost_count++ < AUTHORITY_LOST_MAX)
			s->lost[s->lost_count - 1] = k->entry[i]->vg;
}

/* A lost group has been registered again or deleted.  With the last one, etcd is trusted again. */
static void note_repaired(struct keeper *k)
{
	for (uint32_t i = 0; i < k->entry_count; i++)
		if (k->entry[i]->there.differs)
			return;
	if (k->unreadable || k->whole)
		return; /* there may be others */
	k->went_back = false;
	k->warning[0] = '\0';
}

/* R2 */
static bool went_back(struct keeper *k, const struct vg_view *v, struct entry *e,
		      const struct wire_kv *kv)
{
	const struct vg_view *was = fsm_find(k->fsm, &v->vg);

	if (was == NULL && !fsm_was_deleted(k->fsm, &v->vg))
		return false;
	if (was != NULL && (is_same(e, kv) || (v->cfg > was->cfg && v->epoch >= was->epoch)))
		return false;
	if (e != NULL)
		note_there(e, v, kv);
	k->went_back = true;
	keeper_warn(k,
		    "etcd has stale state for group %s: it was restored from an older copy or "
		    "edited; the group cannot change roles",
		    v->name);
	return true;
}

static bool take(struct keeper *k, const struct vg_view *v, struct entry *e,
		 const struct wire_kv *kv)
{
	const struct vg_view *was = fsm_find(k->fsm, &v->vg);
	bool news = was == NULL || was->cfg != v->cfg;
	bool repairs = news && e != NULL && e->there.differs;
	char *value = malloc(kv->value_bytes + 1);

	if (e == NULL)
		e = keeper_entry_add(k, &v->vg);
	if (value == NULL || e == NULL || (news && !add_news(k, v))) {
		free(value);
		return false;
	}
	memcpy(value, kv->value, kv->value_bytes + 1);
	free(e->there.value);
	memset(&e->there, 0, sizeof(e->there));
	free(e->value);
	e->value = value;
	e->value_bytes = kv->value_bytes;
	e->mod = kv->mod;
	e->name_remains = false;
	e->look = k->looks;
	if (repairs)
		note_repaired(k);
	return fsm_mirror_view(k->fsm, v) == 0;
}

static bool take_deleted(struct keeper *k, const struct vg_view *v, struct entry *e,
			 const struct wire_kv *kv)
{
	bool repairs = e != NULL && e->there.differs;

	if (e != NULL)
		keeper_entry_drop(k, e);
	if (repairs)
		note_repaired(k);
	return keeper_ended(k, &v->vg, kv) && add_news(k, v) && fsm_mirror_view(k->fsm, v) == 0;
}

/* R2.  The answer is from after the change that is known here, and does not have it. */
static bool is_lost(struct keeper *k, uint64_t change, const struct wire_kv *kv, uint64_t revision)
{
	if (kv->mod >= change || change > revision)
		return false;
	k->went_back = true;
	keeper_warn(k, "etcd has lost an update to a group: it was restored from an older copy");
	return true;
}

void keeper_read_group(struct keeper *k, const struct uuid *vg, const struct wire_kv *kv,
		       uint64_t revision)
{
	struct entry *e = keeper_entry(k, vg);
	uint64_t end = e == NULL ? keeper_ended_at(k, vg) : 0;
	struct vg_view v;
	int rc;

	if (e != NULL)
		e->look = k->looks;
	if (e != NULL && is_lost(k, e->mod, kv, revision))
		e->mod = 1;
	if (e != NULL && e->mod > 1 && (kv->mod < e->mod || (kv->mod == e->mod && is_same(e, kv))))
		return; /* R1 */
	if (is_lost(k, end, kv, revision) || end >= kv->mod)
		return; /* R1, R2 */
	rc = value_group_read(kv->value, kv->value_bytes, &v);
	if (rc == -ERR_VERSION) {
		keeper_fail(k, rc,
			    "a group in etcd has options that this version does not support; "
			    "upgrade this site");
	} else if (rc == -ERR_NOMEM) {
		keeper_fail(k, rc, "cannot read groups from etcd: out of memory");
	} else if (rc < 0 || !uuid_equal(&v.vg, vg)) {
		k->unreadable = k->unreadable || e != NULL; /* what it said is not known: E5 */
		k->went_back = k->went_back || k->unreadable;
		keeper_warn(k, "ignoring the etcd key %s: its value is invalid", kv->key);
	} else if ((v.flags & VG_FLAG_DELETED) != 0) {
		if (!take_deleted(k, &v, e, kv))
			keeper_fail(k, -ERR_NOMEM,
				    "cannot record the deletion of a group: out of memory");
	} else if (!went_back(k, &v, e, kv) && !take(k, &v, e, kv)) {
		keeper_fail(k, -ERR_FULL,
			    "etcd has more groups under this prefix than a site supports");
	}
}

/* A site that shares no address with its namesake in etcd belongs to another cluster. */
static bool is_unrelated(const struct value_site *own, const struct value_site *found)
{
	for (uint32_t i = 0; i < SMALL_CLUSTER_SITES && found->addresses[i][0] != '\0'; i++)
		for (uint32_t j = 0; j < SMALL_CLUSTER_SITES; j++)
			if (strcmp(found->addresses[i], own->addresses[j]) == 0)
				return false;
	return found->addresses[0][0] != '\0';
}

/* R3 */
static void read_site(struct keeper *k, uint32_t id, const struct wire_kv *kv)
{
	struct value_site found = {.id = id};
	char why[sizeof(k->warning)];

	for (uint32_t i = 0; i < k->o.site_count; i++) {
		struct value_site *s = &k->o.sites[i];
		char *value;

		if (s->id != id)
			continue;
		if (value_site_read(kv->value, kv->value_bytes, &found) < 0 ||
		    strcmp(found.name, s->name) != 0) {
			snprintf(why, sizeof(why),
				 "site %u is %.32s in this configuration but '%.32s' in etcd; "
				 "list sites in the same order everywhere, or use another prefix",
				 id, s->name, found.name);
			keeper_fail(k, -ERR_CONFIG, why);
			return;
		}
		if (id == k->o.self && k->o.prefix_is_default && !k->loaded &&
		    is_unrelated(s, &found)) {
			snprintf(
				why, sizeof(why),
				"cannot use the default etcd prefix: another cluster (%.48s) uses it. "
				"Set quorum.etcd.prefix to a value that is unique to this cluster",
				found.addresses[0]);
			keeper_fail(k, -ERR_CONFIG, why);
			return;
		}
		s->commands = found.commands;
		value = id == k->o.self ? strdup(kv->value) : NULL;
		if (value == NULL)
			return;
		free(k->own.value);
		k->own.value = value;
		k->own.value_bytes = strlen(value);
		k->own.mod = kv->mod;
	}
}

void keeper_read_whole(struct keeper *k, uint64_t revision)
{
	for (uint32_t i = 0; i < k->entry_count; i++) {
		struct entry *e = k->entry[i];

		if (e->value != NULL && e->mod <= revision && e->look != k->looks)
			keeper_gone(k, e); /* R2 */
	}
}

void keeper_read(struct keeper *k, const struct wire_kv *kv, uint64_t revision)
{
	size_t bytes = strlen(k->prefix);
	const char *name = kv->key + bytes;
	struct uuid vg;
	uint64_t id;

	if (strncmp(kv->key, k->prefix, bytes) != 0)
		return;
	if (strncmp(name, "groups/", 7) == 0 && uuid_parse(name + 7, &vg) == 0)
		keeper_read_group(k, &vg, kv, revision);
	else if (strncmp(name, "sites/", 6) == 0 && number_parse(name + 6, &id) == 0)
		read_site(k, (uint32_t)id, kv);
}
