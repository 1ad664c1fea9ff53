/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Queries about snapshots that have to read the store's maps.
 *
 * A list asks the store what each snapshot owns, until its time is up.  A diff opens both snapshots and walks the delta of each volume.
 * One request to the store is in flight at a time, and the shard does not stop before the walk is closed.
 */
#include "engine/shard/ops/snapshot_walk.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "engine/base/err.h"
#include "engine/base/size.h"
#include "engine/store/labels.h"
#include "engine/store/snapshot.h"
#include "proto/deleted.h"
#include "proto/round.h"

static_assert(DELTA_RUNS_MAX <= WALK_RUNS_MAX, "a delta fits a part");

enum look_phase { LOOK_LIST, LOOK_OWNED, LOOK_OPEN_FROM, LOOK_OPEN_TO, LOOK_VOLUME, LOOK_RUNS };

struct look_volume {
	struct uuid uuid;
	char name[NAME_BYTES_MAX + 1];
	uint64_t bytes; /* the larger of both */
};

struct snapshot_walk {
	enum look_phase phase;
	struct conductor *conductor;
	struct op *op;
	uint32_t bit;
	char group[NAME_BYTES_MAX + 1];
	/* list */
	struct snapshot_info *infos;
	uint32_t count, at;
	struct snapshot_owned owned;
	/* diff */
	struct snapshot_info from_info, to_info;
	struct snapshot *from, *to;
	struct completion opened;
	struct snapshot_delta delta;
	char only[NAME_BYTES_MAX + 1]; /* "": all volumes */
	uint64_t offset;
	struct look_volume volumes[2 * VOLUMES_MAX];
};

static int open_list(struct snapshot_walk *l, const struct replica *r)
{
	l->count = replica_snapshots(r, NULL, 0);
	l->infos = calloc(l->count + 1, sizeof(*l->infos));
	if (l->infos == NULL)
		return -ERR_NOMEM;
	(void)replica_snapshots(r, l->infos, l->count);
	return 0;
}

static int open_diff(struct snapshot_walk *l, struct replica *r, const struct walk_spec *spec,
		     const char **ret_missing)
{
	bool one = spec->volume[0] != '\0', from_nothing = one && spec->from[0] == '\0';

	if (!from_nothing && replica_snapshot_by_name(r, spec->from, &l->from_info) < 0)
		*ret_missing = spec->from;
	else if (replica_snapshot_by_name(r, spec->to, &l->to_info) < 0)
		*ret_missing = spec->to;
	if (*ret_missing != NULL)
		return -ERR_NOT_FOUND;
	snprintf(l->only, sizeof(l->only), "%s", spec->volume);
	l->offset = one ? spec->offset : 0;
	l->phase = LOOK_OPEN_FROM;
	if (!from_nothing) {
		completion_arm(&l->opened, l->op, l->bit);
		replica_snapshot_open(r, &l->from_info.uuid, &l->from, &l->opened);
	}
	return 0;
}

int snapshot_walk_open(struct conductor *c, const struct walk_spec *spec, const char **ret_missing,
		       struct snapshot_walk **ret)
{
	struct replica *r = name_is_valid(spec->group) ? conductor_replica(c, spec->group) : NULL;
	struct snapshot_walk *l;
	int rc;

	*ret_missing = NULL;
	if (r == NULL)
		return -ERR_NOT_FOUND;
	l = calloc(1, sizeof(*l));
	if (l == NULL)
		return -ERR_NOMEM;
	if (!conductor_attach(c)) {
		free(l);
		return -ERR_CLOSED;
	}
	l->conductor = c;
	l->op = spec->op;
	l->bit = spec->bit;
	l->owned.deadline = spec->owned_until;
	snprintf(l->group, sizeof(l->group), "%s", spec->group);
	rc = spec->to == NULL ? open_list(l, r) : open_diff(l, r, spec, ret_missing);
	if (rc < 0)
		snapshot_walk_close(&l);
	*ret = l;
	return rc;
}

void snapshot_walk_cancel(struct snapshot_walk *w)
{
	w->owned.deadline.v = 1;
}

void snapshot_walk_close(struct snapshot_walk **w)
{
	struct snapshot_walk *l = *w;

	if (l == NULL)
		return;
	assert((l->op->waits & l->bit) == 0);
	if (l->from != NULL)
		replica_snapshot_close(&l->from);
	if (l->to != NULL)
		replica_snapshot_close(&l->to);
	conductor_detach(l->conductor);
	snapshot_walk_abandon(w);
}

void snapshot_walk_abandon(struct snapshot_walk **w)
{
	if (*w != NULL)
		free((*w)->infos);
	free(*w);
	*w = NULL;
}

static int next_snapshot(struct snapshot_walk *l, struct walk_part *ret)
{
	struct replica *r = conductor_replica(l->conductor, l->group);
	struct snapshot_info *info = &l->infos[l->at];

	while (l->phase == LOOK_LIST && l->at < l->count &&
	       (r == NULL || replica_snapshot_by_uuid(r, &info->uuid, info) < 0 ||
		is_round_snapshot(&info->uuid) ||
		replica_label(r, &info->uuid, LABEL_DELETED) != NULL))
		info = &l->infos[++l->at]; /* deleted meanwhile, or a deleted volume */
	ret->last = l->at == l->count;
	if (ret->last)
		return 1;
	if (l->phase == LOOK_LIST && info->pinned) {
		l->phase = LOOK_OWNED;
		l->owned.snapshot = info->uuid;
		completion_arm(&l->owned.done, l->op, l->bit);
		replica_snapshot_owned(r, &l->owned);
		return 0;
	}
	l->phase = LOOK_LIST;
	l->at++;
	ret->snapshot = snapshot_status_of(info);
	ret->owned_known = info->pinned && l->owned.done.rc == 0;
	ret->owned_bytes = ret->owned_known ? l->owned.bytes : 0;
	ret->site_count = conductor_snapshot_sites(l->conductor, l->group, info, ret->sites);
	return 1;
}

/* Volumes of both, each once, those of `from` first. */
static bool look_volumes(struct snapshot_walk *l)
{
	struct replica_volume *v = calloc(VOLUMES_MAX, sizeof(*v));

	l->count = 0;
	for (uint32_t side = 0; v != NULL && side < 2; side++) {
		uint32_t n = snapshot_volumes(side == 0 ? l->from : l->to, v, VOLUMES_MAX);

		for (uint32_t i = 0; i < n && i < VOLUMES_MAX; i++) {
			uint32_t k = 0;

			while (k < l->count && !uuid_equal(&l->volumes[k].uuid, &v[i].uuid))
				k++;
			if (v[i].deleted)
				continue;
			if (k == l->count)
				l->volumes[l->count++] = (struct look_volume){.uuid = v[i].uuid};
			memcpy(l->volumes[k].name, v[i].name, sizeof(v[i].name));
			if (v[i].bytes > l->volumes[k].bytes)
				l->volumes[k].bytes = v[i].bytes;
		}
	}
	free(v);
	return v != NULL;
}

static int look_member(const struct snapshot *snap, const char *name, struct look_volume *ret)
{
	struct replica_volume *v = calloc(VOLUMES_MAX, sizeof(*v));
	uint32_t n = v != NULL ? snapshot_volumes(snap, v, VOLUMES_MAX) : 0;
	int rc = v != NULL ? -ERR_NOT_FOUND : -ERR_NOMEM;

	for (uint32_t i = 0; i < n; i++) {
		if (strcmp(v[i].name, name) != 0)
			continue;
		*ret = (struct look_volume){.uuid = v[i].uuid, .bytes = v[i].bytes};
		memcpy(ret->name, v[i].name, sizeof(ret->name));
		rc = 0;
	}
	free(v);
	return rc;
}

static int fail(struct walk_part *ret, int rc, const char *action)
{
	ret->failed_action = action;
	return rc;
}

/* A single volume must be in both snapshots. */
static int choose_volumes(struct snapshot_walk *l, struct walk_part *ret)
{
	int rc;

	l->phase = LOOK_VOLUME;
	if (l->only[0] == '\0')
		return look_volumes(l) ? 0 : fail(ret, -ERR_NOMEM, "list the volumes");
	rc = look_member(l->to, l->only, &l->volumes[0]);
	if (rc == 0 && l->from != NULL)
		rc = look_member(l->from, l->only, &l->volumes[1]);
	if (rc == 0 && l->from != NULL && !uuid_equal(&l->volumes[0].uuid, &l->volumes[1].uuid))
		rc = -ERR_NOT_FOUND; /* it was deleted and created again in between */
	if (rc < 0)
		return fail(ret, rc, "find that volume in these snapshots");
	if (l->offset > l->volumes[0].bytes)
		return fail(ret, -ERR_RANGE, "start at that offset in a snapshot");
	l->count = l->offset < l->volumes[0].bytes;
	return 0;
}

static void request_delta(struct snapshot_walk *l)
{
	l->phase = LOOK_RUNS;
	completion_arm(&l->delta.done, l->op, l->bit);
	snapshot_delta(&l->delta);
}

static int take_runs(struct snapshot_walk *l, struct walk_part *ret)
{
	const struct look_volume *v = &l->volumes[l->at];
	/* Comparing moved blocks takes long and finds nothing; empty parts keep the client waiting. */
	bool any = l->delta.run_count != 0 || !l->delta.end;

	if (l->delta.done.rc < 0)
		return fail(ret, l->delta.done.rc, "compare volumes");
	ret->volume = v->name;
	for (const struct delta_run *d = l->delta.runs; d < l->delta.runs + l->delta.run_count;
	     d++) {
		uint64_t begin = d->block * BLOCK_BYTES;
		uint64_t end = d->count > UINT64_MAX / BLOCK_BYTES - d->block
				       ? UINT64_MAX
				       : (d->block + d->count) * BLOCK_BYTES;

		if (begin >= v->bytes)
			continue;
		ret->runs[ret->run_count].offset = begin;
		ret->runs[ret->run_count].bytes = (end < v->bytes ? end : v->bytes) - begin;
		ret->runs[ret->run_count++].kind = (uint32_t)d->kind;
	}
	if (l->delta.end) {
		l->at++;
		l->phase = LOOK_VOLUME;
	} else {
		request_delta(l); /* the next part is made while this one is on its way */
	}
	return any;
}

static int next_difference(struct snapshot_walk *l, struct walk_part *ret)
{
	struct replica *r = conductor_replica(l->conductor, l->group);

	if (l->opened.rc < 0 || (l->phase == LOOK_OPEN_FROM && r == NULL))
		return fail(ret, l->opened.rc < 0 ? l->opened.rc : -ERR_NOT_FOUND,
			    "open a snapshot");
	if (l->phase == LOOK_OPEN_FROM) {
		l->phase = LOOK_OPEN_TO;
		completion_arm(&l->opened, l->op, l->bit);
		replica_snapshot_open(r, &l->to_info.uuid, &l->to, &l->opened);
		return 0;
	}
	if (l->phase == LOOK_OPEN_TO)
		return choose_volumes(l, ret);
	ret->volume_bytes = l->only[0] != '\0' ? l->volumes[0].bytes : 0;
	if (l->phase == LOOK_RUNS)
		return take_runs(l, ret);
	ret->last = l->at == l->count;
	if (ret->last)
		return 1;
	l->delta.from = l->from;
	l->delta.to = l->to;
	l->delta.volume = l->volumes[l->at].uuid;
	l->delta.by_content = true;
	l->delta.block = l->offset / BLOCK_BYTES;
	request_delta(l);
	return 0;
}

int snapshot_walk_next(struct snapshot_walk *w, struct walk_part *ret)
{
	int rc;

	if ((w->op->waits & w->bit) != 0)
		return 0;
	*ret = (struct walk_part){.group = w->group, .is_list = w->infos != NULL, .volume = ""};
	rc = w->infos != NULL ? next_snapshot(w, ret) : next_difference(w, ret);
	if (rc == 0 && (w->op->waits & w->bit) == 0)
		op_wake(w->op);
	return rc;
}
