/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Applying a backup to a standby group.
 *
 * We write the layers since the recovery point to the live volumes over NBD, so they are replicated like
 * any other data.  Clients meanwhile read the recovery point's snapshot.  A new snapshot and one label
 * change then publish all volumes at once.  An interrupted run continues from its checkpoint if the
 * repository still has the same layers, and is rolled back otherwise.
 *
 * A volume is created anew and copied in full if it is new, was renamed or has shrunk, or if the backup's
 * chain does not pass through the recovery point, as after a prune or a change of the owner.
 */
#include <sys/param.h>

#include "engine/base/placeholder.h"
#include "engine/base/size.h"
#include "tools/backup/layer.h"
#include "tools/backup/nbd_link.h"
#include "tools/backup/standby.h"

#define CHECKPOINT_NS (5 * SEC_NS)
#define TRIM_BYTES_MAX (UINT64_C(1) << 30)

struct apply {
	struct standby *standby;
	struct catalog catalog;
	struct point *point;
	struct point_content content;
	uint32_t new_layers; /* since the recovery point; 0: the chain does not contain it */
	json_t *volumes;     /* of the standby */
	struct nbd_link link;
	bool is_full; /* the current volume began empty */
	uint64_t checkpoint_ns;
};

static bool is_of_owner(const struct ownership *record, const struct point *p)
{
	if (record->final[0] != '\0')
		return strcmp(p->info.id, record->final) == 0;
	return strcmp(p->info.group_id, record->group_id) == 0 &&
	       (int64_t)p->info.lsn >= record->first_lsn;
}

/* A client cannot write an unreadable block, and zeroes in its place would hide the loss. */
static bool is_whole(const struct point *p)
{
	return !p->info.damaged && p->info.unreadable_bytes == 0;
}

/* The owner's newest backup after the recovery point, or NULL. */
static struct point *newest_point(const struct apply *a, bool whole)
{
	const struct standby *s = a->standby;

	for (size_t i = a->catalog.point_count; i-- > 0;) {
		struct point *p = &a->catalog.points[i];

		if (!is_of_owner(&s->record, p))
			continue;
		if (strcmp(p->info.id, s->state.point) == 0 ||
		    (p->order_ns < s->state.order_ns && s->state.point_s <= wall_s()))
			break;
		if (!whole || is_whole(p))
			return p;
	}
	return NULL;
}

static struct point *resumable_point(const struct apply *a)
{
	const struct standby *s = a->standby;
	struct point *p = catalog_point(&a->catalog, s->state.applying);
	char chain[ID_BYTES];

	if (p == NULL || !is_whole(p) || strcmp(p->info.group_id, s->record.group_id) != 0 ||
	    (int64_t)p->info.lsn < s->record.first_lsn)
		return NULL;
	chain_id(&a->catalog, p->layer, STANDBY_TASK, chain);
	return strcmp(chain, s->state.chain) == 0 ? p : NULL;
}

static uint32_t layers_since(const struct point *p, const char *base)
{
	uint32_t count = 1;

	for (const struct layer *l = p->layer; l != NULL && base[0] != '\0'; l = l->parent, count++)
		if (strcmp(l->from, base) == 0)
			return count;
	return 0;
}

static int list_volumes(struct apply *a, struct ts_error *error)
{
	json_decref(a->volumes);
	a->volumes = standby_list(a->standby, ADM__OBJECT_KIND__VOLUME, error);
	return a->volumes != NULL ? 0 : -1;
}

static json_t *labels_of(const json_t *objects, const char *name)
{
	return json_object_get(json_object_get(objects, name), "labels");
}

static bool is_reusable(const struct apply *a, const char *name)
{
	uint64_t bytes = (uint64_t)member_number(json_object_get(a->volumes, name), "size");
	const char *source = member_text(labels_of(a->volumes, name), STANDBY_SOURCE);

	for (uint32_t i = 0; a->new_layers != 0 && i < a->content.begin.volume_count; i++) {
		const struct archive_volume *v = &a->content.begin.volumes[i];

		if (!v->deleted && strcmp(v->name, name) == 0)
			return strcmp(source, UUID_TEXT(&v->uuid)) == 0 && bytes <= v->bytes &&
			       layers_inherited_blocks(a->point->layer, a->new_layers, &v->uuid) >=
				       u64_div_up(bytes, BLOCK_BYTES);
	}
	return false;
}

static int delete_volume(const struct apply *a, char *name, struct ts_error *error)
{
	const struct standby *s = a->standby;

	if (json_is_true(json_object_get(json_object_get(a->volumes, name), "held")) &&
	    standby_call(s,
			 REQUEST_OF(HOLDER_CHANGE, holder_change, .group = s->group, .volume = name,
				    .release = true),
			 error) < 0)
		return -1;
	return standby_call(
		s, REQUEST_OF(VOLUME_DELETE, volume_delete, .group = s->group, .name = name),
		error);
}

static int provide_volume(const struct apply *a, struct archive_volume *v, struct ts_error *error)
{
	Adm__Label *labels[] = {LABEL_OF(STANDBY_SOURCE, UUID_TEXT(&v->uuid)),
				LABEL_OF(STANDBY_ORIGIN, a->point->info.id)};
	const struct standby *s = a->standby;

	if (is_reusable(a, v->name))
		return standby_call(s,
				    REQUEST_OF(VOLUME_RESIZE, volume_resize, .group = s->group,
					       .name = v->name, .bytes = v->bytes),
				    error);
	return standby_call(s,
			    REQUEST_OF(VOLUME_ENSURE, volume_ensure, .group = s->group,
				       .name = v->name, .bytes = v->bytes,
				       .block_bytes = v->block_bytes, .labels = labels,
				       .n_labels = ARRAY_COUNT(labels)),
			    error);
}

/* A replica in snapshot mode would get half a backup without the recovery point. */
static int check_sites(const struct standby *s, struct ts_error *error)
{
	Adm__Response *status;
	bool ships;

	if (s->nbd_socket[0] == '\0')
		return FAIL(error, "config",
			    "site %s needs a unix: address in nbd.listen to apply backups",
			    ts_site_name(s->client));
	ts_disconnect(s->client); /* the daemon may have closed the idle connection */
	status = site_status(s->client, s->group, error);
	if (status == NULL)
		return -1;
	ships = false;
	for (size_t i = 0; i < status->status->groups[0]->n_peers; i++)
		ships |= ts_peer_mode(status->status->groups[0]->peers[i]) == TS_MODE_SNAPSHOT;
	ts_response_free(status);
	return ships ? FAIL(error, "config", "a standby cannot have a replica in snapshot mode")
		     : 0;
}

/* If the recovery point was lost with the only site that had it, start again with a full copy. */
static int revert(struct apply *a, struct ts_error *error)
{
	struct standby_state *state = &a->standby->state;

	if (standby_revert(a->standby, error) == 0)
		return 0;
	if (!ts_error_is(error, "not_found"))
		return -1;
	state->snapshot[0] = state->point[0] = '\0';
	state->point_s = state->applied_s = 0;
	a->new_layers = 0;
	return 0;
}

/* Give the group the volumes of the backup, and set the first checkpoint. */
static int begin(struct apply *a, struct ts_error *error)
{
	struct standby *s = a->standby;

	if (revert(a, error) < 0 || list_volumes(a, error) < 0)
		return -1;
	if (s->state.snapshot[0] == '\0' && s->state.applying[0] == '\0' &&
	    json_object_size(a->volumes) != 0)
		return FAIL(error, "exists", "group %s has volumes of its own", s->group);
	COPY(s->state.applying, a->point->info.id);
	if (standby_save(s, error) < 0)
		return -1;
	for (void *i = json_object_iter(a->volumes); i != NULL;
	     i = json_object_iter_next(a->volumes, i))
		if (!is_reusable(a, json_object_iter_key(i)) &&
		    delete_volume(a, (char *)json_object_iter_key(i), error) < 0)
			return -1;
	for (uint32_t i = 0; i < a->content.begin.volume_count; i++)
		if (!a->content.begin.volumes[i].deleted &&
		    provide_volume(a, &a->content.begin.volumes[i], error) < 0)
			return -1;
	chain_id(&a->catalog, a->point->layer, STANDBY_TASK, s->state.chain);
	s->state.volumes_done = s->state.packs_done = 0;
	return standby_save(s, error);
}

static int end_pack(struct apply *a, struct ts_error *error)
{
	if (nbd_link_wait(&a->link, error) < 0)
		return -1;
	a->standby->state.packs_done++;
	if (monotonic_ns() - a->checkpoint_ns < CHECKPOINT_NS)
		return 0;
	a->checkpoint_ns = monotonic_ns();
	return nbd_link_flush(&a->link, error) < 0 ? -1 : standby_save(a->standby, error);
}

static int write_extent(void *arg, const struct extent *e, struct ts_error *error)
{
	struct apply *a = arg;
	uint64_t offset = e->block * BLOCK_BYTES;
	uint64_t end = MIN(offset + e->count * BLOCK_BYTES, a->link.bytes);

	if (e->count == 0)
		return end_pack(a, error);
	for (uint64_t i = 0; e->data != NULL && i < e->count; i++)
		if (block_is_placeholder(e->data + i * BLOCK_BYTES, e->crcs[i], NULL))
			return nbd_link_wait(&a->link, error) < 0
				       ? -1
				       : unreadable_fail(e->block + i, error);
	if (e->data != NULL && offset < end)
		return nbd_link_write(&a->link, offset, e->data, end - offset, error);
	for (; !a->is_full && offset < end; offset += TRIM_BYTES_MAX)
		if (nbd_link_trim(&a->link, offset, MIN(end - offset, TRIM_BYTES_MAX), error) < 0)
			return -1;
	return 0;
}

static int write_volume(struct apply *a, const struct archive_volume *v, struct ts_error *error)
{
	const struct standby *s = a->standby;
	struct layers_reading how = {write_extent, a, &v->uuid, (uint64_t)s->state.packs_done};
	const struct layer *last = a->point->layer;
	char address[2 * PATH_BYTES], export[PATH_BYTES];
	int rc;

	a->is_full = strcmp(member_text(labels_of(a->volumes, v->name), STANDBY_ORIGIN),
			    a->point->info.id) == 0;
	FORMAT(address, "unix:%s", s->nbd_socket);
	FORMAT(export, "%s/%s+%s", s->group, v->name, s->token);
	rc = nbd_link_open(&a->link, address, export, NULL, error);
	if (rc == 0)
		rc = layers_read_with(&a->catalog, last, a->is_full ? last->depth : a->new_layers,
				      &how, error);
	if (rc == 0)
		rc = nbd_link_flush(&a->link, error);
	nbd_link_close(&a->link);
	return rc;
}

static int copy_labels(struct apply *a, struct ts_error *error)
{
	const struct standby *s = a->standby;
	json_t *groups = standby_list(s, ADM__OBJECT_KIND__GROUP, error);
	int rc = groups != NULL ? 0 : -1;

	for (uint32_t i = 0; rc == 0 && i < a->content.begin.volume_count; i++) {
		const struct archive_volume *v = &a->content.begin.volumes[i];

		if (!v->deleted)
			rc = standby_copy_labels(s, v->name, labels_of(a->volumes, v->name),
						 &a->content.labels, &v->uuid, error);
	}
	if (rc == 0)
		rc = standby_copy_labels(s, "", labels_of(groups, s->group), &a->content.labels,
					 NULL, error);
	json_decref(groups);
	return rc;
}

static int publish(struct apply *a, struct ts_error *error)
{
	Adm__Label *label = LABEL_OF(STANDBY_ORIGIN, a->point->info.id);
	struct standby *s = a->standby;
	char name[NAME_BYTES], time[UTC_BYTES];

	FORMAT(name, "standby-%s-%.8s", utc_format(a->point->info.time_s, true, time), s->token);
	if (standby_save(s, error) < 0 || copy_labels(a, error) < 0 ||
	    standby_call(s,
			 REQUEST_OF(SNAPSHOT_ENSURE, snapshot_ensure, .group = s->group,
				    .name = name, .labels = &label, .n_labels = 1,
				    .must_be_new = true),
			 error) < 0)
		return -1;
	COPY(s->state.snapshot, name);
	COPY(s->state.point, a->point->info.id);
	s->state.point_s = a->point->info.time_s;
	s->state.order_ns = a->point->order_ns;
	s->state.applied_s = wall_s();
	s->state.applying[0] = s->state.chain[0] = '\0';
	return standby_save(s, error) < 0 ? -1 : standby_tidy(s, error);
}

static int apply_point(struct apply *a, struct point *p, bool urgent, struct ts_error *error)
{
	struct standby *s = a->standby;

	a->point = p;
	a->new_layers = p != NULL ? layers_since(p, s->state.point) : 0;
	if (p == NULL || (urgent && a->new_layers == 0))
		return 0;
	if (check_sites(s, error) < 0)
		return -1;
	label_set_clear(&a->content.labels);
	memset(&a->content, 0, sizeof(a->content));
	if (point_load(&a->catalog, p, &a->content, error) < 0 ||
	    (p == resumable_point(a) ? standby_lock(s, error) : begin(a, error)) < 0 ||
	    list_volumes(a, error) < 0)
		return -1;
	while ((uint64_t)s->state.volumes_done < a->content.begin.volume_count) {
		const struct archive_volume *v = &a->content.begin.volumes[s->state.volumes_done];

		if (!v->deleted && write_volume(a, v, error) < 0)
			return FAIL(error, error->code, "cannot apply backup %s to volume %s: %s",
				    p->info.name, v->name, error->message);
		s->state.volumes_done++;
		s->state.packs_done = 0;
	}
	return publish(a, error);
}

static int check_skipped(const struct apply *a, struct ts_error *error)
{
	const struct point *p = newest_point(a, false);

	if (p == NULL || is_whole(p))
		return catalog_check_damage(&a->catalog, error);
	if (p->info.damaged)
		return FAIL(error, "corrupt", "backup %s@%s is damaged", p->info.group,
			    p->info.name);
	return FAIL(error, "io",
		    "cannot apply backup %s@%s: it lacks %s that is unreadable at its owner",
		    p->info.group, p->info.name, SIZE_SHORT(p->info.unreadable_bytes));
}

int standby_apply(struct standby *s, bool urgent, struct ts_error *error)
{
	struct apply *a = allocate(sizeof(*a));
	struct lease *lease = NULL;
	int rc;

	a->standby = s;
	a->catalog = (struct catalog){s->repo, s->group};
	metadata_cache_open(s->repo, s->group, false);
	rc = catalog_load(&a->catalog, error);
	/* A failover does not wait for the lease of a prune that was lost with its cluster. */
	if (rc == 0 && !urgent && newest_point(a, true) != NULL) {
		lease = lease_acquire(s->repo, s->group, LEASE_READ, error);
		rc = catalog_load(&a->catalog, error);
	}
	metadata_cache_close(s->repo);
	if (rc == 0 && (apply_point(a, resumable_point(a), urgent, error) < 0 ||
			apply_point(a, newest_point(a, true), urgent, error) < 0 ||
			(!urgent && check_skipped(a, error) < 0)))
		rc = -1;
	lease_release(lease);
	catalog_free(&a->catalog);
	label_set_clear(&a->content.labels);
	json_decref(a->volumes);
	free(a);
	s->state = standby_state_of(s->labels, s->state.id); /* forget what was not committed */
	return rc;
}
