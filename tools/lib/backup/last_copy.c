/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The backups that a policy keeps because they are the last to have a deleted volume.
 *
 * Retention finds them from the layers' volumes.  One object per group remembers when each deletion
 * happened, and only a prune writes it, under its lease.  If the object is lost, the periods start again.
 */
#include "tools/lib/backup/catalog.h"

#define LAST_COPIES_KEY "last-copies/%s"

bool point_is_last_copy(json_t *seen, const struct point *p)
{
	json_t *volumes = json_object();
	bool last;

	for (size_t i = 0; p->layer != NULL && i < p->layer->volume_count; i++)
		json_object_set_new(volumes, UUID_TEXT(&p->layer->volumes[i].uuid), json_true());
	last = point_is_complete(p) &&
	       retention_is_last_copy(seen, volumes, p->info.unreadable_bytes == 0);
	json_decref(volumes);
	return last;
}

int last_copies_load(struct catalog *c, struct ts_error *error)
{
	char key[KEY_BYTES];
	json_t *document;

	FORMAT(key, LAST_COPIES_KEY, c->group);
	document = object_get_advice(c->repo, key, error);
	if (document == NULL)
		return -1;
	for (size_t i = 0; i < c->point_count; i++) {
		struct backup_point *p = &c->points[i].info;

		p->deleted_at_s = member_number(json_object_get(document, p->id), "deleted");
		p->last_copy_until_s = member_number(json_object_get(document, p->id), "until");
	}
	json_decref(document);
	return 0;
}

int last_copies_store(const struct catalog *c, struct ts_error *error)
{
	json_t *document = json_object();
	char key[KEY_BYTES];

	for (size_t i = 0; i < c->point_count; i++) {
		const struct backup_point *p = &c->points[i].info;

		if (p->last_copy_until_s != 0)
			json_object_set_new(document, p->id,
					    json_pack("{sI sI}", "deleted",
						      (json_int_t)p->deleted_at_s, "until",
						      (json_int_t)p->last_copy_until_s));
	}
	FORMAT(key, LAST_COPIES_KEY, c->group);
	/* The prune of a full target has to go on. */
	return object_put_document(c->repo, key, document, 0, error) == 0 ||
			       ts_error_is(error, "full")
		       ? 0
		       : -1;
}
