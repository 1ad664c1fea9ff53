/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Matching the volumes of a standby with those of a backup.
 *
 * The plan is complete before the first change, so renames and deletions cannot affect it.  Volumes are
 * matched by UUID, whatever their names.  The rollback of one volume gives it a new UUID, and no backup
 * says where its blocks came from.  A new volume therefore starts as a clone of the one that had its name,
 * or of one that is going away, and then takes space only for the blocks that differ.  A wrong guess costs
 * a comparison, never correctness.
 */
#include "tools/lib/backup/standby_plan.h"

struct planner {
	const struct standby_state *state;
	json_t *volumes;
	const struct point_content *backup;
	struct standby_plan *plan;
};

typedef bool match_test(const struct planner *p, const char *name, const struct archive_volume *v);

static bool same(const char *a, const char *b)
{
	return b != NULL && strcmp(a, b) == 0;
}

static const char *source_of(const json_t *volume)
{
	return member_text(json_object_get(volume, "labels"), STANDBY_SOURCE);
}

/* The volume's UUID in the backup that the recovery point equals. */
static const char *identity_of(const struct planner *p, const json_t *volume)
{
	bool is_own_backup = starts_with(p->state->snapshot, STANDBY_OWNED_PREFIX);

	return is_own_backup || source_of(volume)[0] == '\0' ? member_text(volume, "id")
							     : source_of(volume);
}

/* A label can outlive an apply that was undone, so two volumes can claim one UUID. */
static bool is_same_volume(const struct planner *p, const char *name,
			   const struct archive_volume *v)
{
	const char *identity = identity_of(p, json_object_get(p->volumes, name));
	size_t claims = 0;

	if (!same(identity, UUID_TEXT(&v->uuid)))
		return false;
	for (void *i = json_object_iter(p->volumes); i != NULL;
	     i = json_object_iter_next(p->volumes, i))
		claims += same(identity, identity_of(p, json_object_iter_value(i)));
	return claims == 1;
}

/* The UUIDs of the two clusters can differ, as in pairs made by 0.5.0.  One then names the other. */
static bool is_related(const struct planner *p, const char *name, const struct archive_volume *v)
{
	const char *source = label_set_get(&p->backup->labels, &v->uuid, STANDBY_SOURCE);
	const json_t *volume = json_object_get(p->volumes, name);
	const char *id = member_text(volume, "id");

	return same(id, UUID_TEXT(&v->uuid)) || same(source_of(volume), UUID_TEXT(&v->uuid)) ||
	       (same(name, v->name) && (same(id, source) || same(source_of(volume), source)));
}

static bool has_same_name(const struct planner *p, const char *name, const struct archive_volume *v)
{
	return same(name, v->name);
}

static bool is_left_over(const struct planner *p, const char *name, const struct archive_volume *v)
{
	for (uint32_t i = 0; i < p->backup->begin.volume_count; i++)
		if (same(p->plan->volumes[i].name, name))
			return false;
	return (uint64_t)member_number(json_object_get(p->volumes, name), "size") == v->bytes;
}

/* Neither a volume nor a clone can shrink. */
static bool can_become(const json_t *volume, const struct archive_volume *v)
{
	return (uint64_t)member_number(volume, "size") <= v->bytes &&
	       member_number(volume, "block_size") == v->block_bytes;
}

static void match(const struct planner *p, enum volume_action action, match_test *test)
{
	for (uint32_t k = 0; k < p->backup->begin.volume_count; k++) {
		const struct archive_volume *v = &p->backup->begin.volumes[k];
		struct volume_plan *step = &p->plan->volumes[k];

		for (void *i = json_object_iter(p->volumes);
		     i != NULL && !v->deleted && step->action == VOLUME_CREATE;
		     i = json_object_iter_next(p->volumes, i)) {
			const char *name = json_object_iter_key(i);

			if (!can_become(json_object_iter_value(i), v) || !test(p, name, v) ||
			    (action != VOLUME_CLONE && standby_plan_keeps(p->plan, name)))
				continue;
			step->action = action;
			COPY(step->name, name);
		}
	}
}

void standby_plan(const struct standby_state *state, json_t *volumes,
		  const struct point_content *backup, struct standby_plan *ret)
{
	const struct planner p = {state, volumes, backup, ret};

	memset(ret, 0, sizeof(*ret));
	match(&p, VOLUME_UPDATE, is_same_volume);
	match(&p, VOLUME_COMPARE, is_related);
	if (state->snapshot[0] == '\0')
		return;
	match(&p, VOLUME_CLONE, has_same_name);
	match(&p, VOLUME_CLONE, is_left_over);
}

bool standby_plan_keeps(const struct standby_plan *plan, const char *name)
{
	for (const struct volume_plan *v = plan->volumes; v < plan->volumes + VOLUMES_MAX; v++)
		if ((v->action == VOLUME_UPDATE || v->action == VOLUME_COMPARE) &&
		    same(v->name, name))
			return true;
	return false;
}
