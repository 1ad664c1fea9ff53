/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The labels and snapshots of a standby group.
 *
 * A standby mirrors its owner's labels, so that orchestrators and policies find their state after a
 * takeover.  The results of policies, the pairing and the engine's own labels belong to one cluster.
 */
#include "proto/labels.h"
#include "proto/protect.h"
#include "tools/backup/standby.h"

struct listing {
	json_t *objects;
	char after[2 * NAME_BYTES];
};

static int add_objects(void *arg, const Adm__Response *response, struct ts_error *error)
{
	struct listing *l = arg;

	COPY(l->after, response->objects->next);
	for (size_t i = 0; i < response->objects->n_objects; i++) {
		const Adm__Object *o = response->objects->objects[i];
		json_t *labels = json_object();

		for (size_t k = 0; k < o->n_labels; k++)
			json_object_set_new(labels, o->labels[k]->key,
					    json_string(o->labels[k]->value));
		json_object_set_new(l->objects, o->name,
				    json_pack("{so sI sI sb}", "labels", labels, "lsn",
					      (json_int_t)o->lsn, "size",
					      (json_int_t)(o->volume != NULL ? o->volume->size : 0),
					      "held", o->holder != NULL));
	}
	return 0;
}

json_t *standby_list(const struct standby *s, Adm__ObjectKind kind, struct ts_error *error)
{
	struct listing l = {json_object()};

	do {
		if (site_stream(s->client,
				REQUEST_OF(OBJECT_LIST, object_list, .kind = kind,
					   .group = s->group, .after = l.after),
				ADM__RESPONSE__BODY_OBJECTS, add_objects, &l, error) < 0) {
			json_decref(l.objects);
			return NULL;
		}
	} while (l.after[0] != '\0');
	return l.objects;
}

static bool is_mirrored(const char *key)
{
	return key[0] != '.' && (!starts_with(key, PROTECT_PREFIX) ||
				 starts_with(key, PROTECT_POLICY) || strcmp(key, PROTECT_RTO) == 0);
}

/* A NULL value removes it. */
static int set_label(const struct standby *s, const char *volume, const char *key,
		     const char *value, struct ts_error *error)
{
	Adm__Label *label = LABEL_OF(key, value);

	return standby_call(s,
			    REQUEST_OF(LABEL_CHANGE, label_change, .group = s->group,
				       .volume = (char *)volume, .set = &label,
				       .n_set = value != NULL, .remove = &label->key,
				       .n_remove = value == NULL),
			    error);
}

int standby_copy_labels(const struct standby *s, const char *volume, json_t *present,
			const struct label_set *set, const struct uuid *owner,
			struct ts_error *error)
{
	struct label_range range = label_set_range(set, owner, "");

	for (void *i = json_object_iter(present); i != NULL;
	     i = json_object_iter_next(present, i)) {
		const char *key = json_object_iter_key(i);

		if (is_mirrored(key) && label_set_get(set, owner, key) == NULL &&
		    set_label(s, volume, key, NULL, error) < 0)
			return -1;
	}
	for (uint32_t i = range.begin; i < range.end; i++) {
		const struct label *l = set->items[i];
		const char *value = json_string_value(json_object_get(present, l->key));

		if (is_mirrored(l->key) && (value == NULL || strcmp(value, l->value) != 0) &&
		    set_label(s, volume, l->key, l->value, error) < 0)
			return -1;
	}
	return 0;
}

/* Since the recovery point, only standby_revert can have rolled back a locked group. */
static bool is_obsolete(const struct standby *s, const json_t *snapshots, const char *name)
{
	const json_t *snapshot = json_object_get(snapshots, name);
	const json_t *current = json_object_get(snapshots, s->state.snapshot);

	if (starts_with(name, "before-rollback-"))
		return standby_is_locked(&s->state) && current != NULL &&
		       member_number(snapshot, "lsn") > member_number(current, "lsn");
	return snapshot != current &&
	       member_text(json_object_get(snapshot, "labels"), STANDBY_ORIGIN)[0] != '\0';
}

int standby_tidy(const struct standby *s, struct ts_error *error)
{
	json_t *all = standby_list(s, ADM__OBJECT_KIND__SNAPSHOT, error);
	int rc = all != NULL ? 0 : -1;

	for (void *i = json_object_iter(all); rc == 0 && i != NULL;
	     i = json_object_iter_next(all, i))
		if (is_obsolete(s, all, json_object_iter_key(i)))
			rc = standby_call(s,
					  REQUEST_OF(SNAPSHOT_DELETE_DEFERRED,
						     snapshot_delete_deferred, .group = s->group,
						     .name = (char *)json_object_iter_key(i)),
					  error);
	json_decref(all);
	return rc;
}

int standby_revert(struct standby *s, struct ts_error *error)
{
	s->state.chain[0] = '\0'; /* the rollback invalidates the checkpoint */
	if (standby_lock(s, error) < 0)
		return -1;
	if (s->state.applying[0] == '\0' || s->state.snapshot[0] == '\0')
		return 0;
	if (standby_call(s,
			 REQUEST_OF(ROLLBACK, rollback, .group = s->group,
				    .name = s->state.snapshot, .force = true),
			 error) < 0 ||
	    standby_tidy(s, error) < 0)
		return -1;
	s->state.applying[0] = '\0';
	return standby_save(s, error);
}

int standby_volume_count(struct standby *s, struct ts_error *error)
{
	json_t *volumes = standby_list(s, ADM__OBJECT_KIND__VOLUME, error);
	int count = volumes != NULL ? (int)json_object_size(volumes) : -1;

	json_decref(volumes);
	return count;
}
