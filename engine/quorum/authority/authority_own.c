/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/quorum/authority/authority_own.c
 * Purpose.     A small authority of this site's own, in a file of its own, beside what the quorum says or other sites tell: it
 *              remembers their word, for the day when nobody can be asked, and holds the groups that an operator took
 *              without the quorum (VG_FLAG_TAKEN).
 * Invariants.  OW1 Of a group that was taken its primary decides alone: the authority goes with the role (SWITCH), and any
 *                  other site only has a copy of its word, in which nothing is ever proposed.
 *              OW2 While this site holds a group, nobody else's word counts here until a newer one of the quorum is durable in
 *                  this file: the quorum's view may be older after a restart than what was given to it.
 *              OW3 To anybody else the greater epoch counts.  Epochs of a taken group are VG_GENERATION above those that the
 *                  lost quorum may still give, so whoever hears of it stops, and its durable floor (J10) keeps it so.
 *              OW4 What is only remembered is shown and followed, never claimed by.
 *              OW5 So is what the quorum was asked to have back (VG_FLAG_GIVEN): it may have it already, and have given the next
 *                  epoch to another site.  Only its primary goes on, in the epoch that it serves.
 * Failure.     -ERR_UNSUPPORTED: this site has no such file.  A failed one ends the site (authority_own_rc).
 * Limits.      Those of an authority alone.
 */
#include <stdlib.h>
#include <string.h>

#include "engine/base/assert.h"
#include "engine/base/err.h"
#include "engine/quorum/authority/authority_state.h"
#include "engine/quorum/rules/move.h"

#define REMOVALS_PER_TIDY 16u

int authority_own_open(struct authority *a, struct disk *disk,
		       const struct authority_alone_opts *opts)
{
	int rc;

	assert(a->own == NULL && a->parent == NULL);
	rc = authority_alone_open(a->env, disk, opts, &a->own);
	if (rc < 0)
		return rc;
	a->own->parent = a;
	fsm_allow_large(a->own->fsm);
	return 0;
}

int authority_own_rc(const struct authority *a)
{
	return a->own != NULL ? a->own->status.rc : 0;
}

const struct vg_view *authority_own_view(const struct authority *a, const struct uuid *vg)
{
	return a->own != NULL ? authority_view(a->own, vg) : NULL;
}

void authority_set_standalone(struct authority *a, const struct authority *former)
{
	if (a->standalone != NULL)
		return;
	a->standalone = former->fsm;
	a->version++;
	authority_changed(a);
}

const struct vg_view *authority_standalone_view(const struct authority *a, const struct uuid *vg)
{
	return a->standalone != NULL ? fsm_find(a->standalone, vg) : NULL;
}

const struct vg_view *authority_own_at(const struct authority *a, uint32_t index)
{
	return a->own != NULL ? authority_view_at(a->own, index) : NULL;
}

const struct vg_view *authority_own_named(const struct authority *a, const char *name)
{
	const struct vg_view *own = a->own != NULL ? authority_view_by_name(a->own, name) : NULL;
	const struct vg_view *v = own != NULL ? authority_view(a, &own->vg) : NULL;

	return v != NULL && strcmp(v->name, name) == 0 ? v : NULL;
}

const struct vg_view *authority_resolve_name(const struct authority *a, const char *name)
{
	const struct vg_view *v = authority_own_named(a, name);

	return v != NULL ? v : authority_view_by_name(a, name);
}

bool authority_has_own(const struct authority *a)
{
	return a->own != NULL;
}

const struct vg_view *authority_base_view(const struct authority *a, const struct uuid *vg)
{
	const struct vg_view *v = a->status.ready ? fsm_find(a->fsm, vg) : NULL;

	return v != NULL && !vg_is_placeholder(v) ? v : NULL;
}

const struct vg_view *authority_placeholder(const struct authority *a, const struct uuid *vg)
{
	const struct vg_view *v = fsm_find(a->fsm, vg);

	return v != NULL && vg_is_placeholder(v) ? v : NULL;
}

const struct vg_view *authority_placeholder_named(const struct authority *a, const char *name)
{
	const struct vg_view *v = fsm_find_name(a->fsm, name);

	return v != NULL && vg_is_placeholder(v) ? v : NULL;
}

bool authority_awaits_recovery(const struct authority *a, const struct uuid *vg)
{
	const struct vg_view *own;

	if (a->status.generation == 0 || a->status.alone || authority_base_view(a, vg) != NULL)
		return false;
	own = authority_own_view(a, vg);
	return own != NULL && (own->flags & (VG_FLAG_TAKEN | VG_FLAG_GIVEN)) == 0;
}

static bool is_held(const struct authority *a, const struct vg_view *own)
{
	return own != NULL && own->primary == a->status.self &&
	       (own->flags & (VG_FLAG_TAKEN | VG_FLAG_GIVEN | VG_FLAG_ENDED)) ==
		       VG_FLAG_TAKEN; /* OW1, OW5 */
}

bool authority_is_held(const struct authority *a, const struct uuid *vg)
{
	return is_held(a, authority_own_view(a, vg));
}

/* By the quorum; of a group that was taken it does not decide. */
static bool is_deleted(const struct authority *a, const struct vg_view *own)
{
	return (own->flags & VG_FLAG_TAKEN) == 0 && fsm_find(a->fsm, &own->vg) == NULL &&
	       base_was_deleted(a, &own->vg);
}

const struct vg_view *own_or_base(const struct authority *a, const struct uuid *vg)
{
	const struct vg_view *own = authority_own_view(a, vg), *base = authority_base_view(a, vg);

	if (own == NULL)
		return base;
	if ((own->flags & VG_FLAG_ENDED) != 0)
		return NULL;
	if (is_held(a, own))
		return own; /* OW2 */
	if (base == NULL)
		return is_deleted(a, own) ? NULL : own;
	if ((own->flags & VG_FLAG_GIVEN) != 0 && base->cfg <= own->cfg)
		return own; /* OW5: until the quorum's word can be followed */
	if (base->epoch != own->epoch)
		return base->epoch > own->epoch ? base : own; /* OW3 */
	return base->cfg >= own->cfg ? base
				     : own; /* a member that has just started is behind this file */
}

/* Without a quorum these are all the views, so a scan continues where the last call has ended. */
const struct vg_view *own_only_at(const struct authority *a, uint32_t index)
{
	struct own_cursor *last = (struct own_cursor *)(uintptr_t)&a->own_cursor, at = {a->version};
	const struct vg_view *v;

	if (last->version == a->version && last->index < index)
		at = *last;
	for (; a->own != NULL && (v = authority_view_at(a->own, at.position)) != NULL; at.position++) {
		if (fsm_find(a->fsm, &v->vg) != NULL || own_or_base(a, &v->vg) == NULL)
			continue;
		if (at.index == index) {
			*last = at;
			return v;
		}
		at.index++;
	}
	return NULL;
}

/* A site outside the quorum holds the groups that it creates. */
static int create_held(struct authority *a, const struct vg_cmd *cmd)
{
	struct fsm *empty = NULL;
	struct vg_view v;
	int rc = fsm_open(&empty);

	if (rc == 0)
		rc = fsm_apply(empty, cmd, &v);
	fsm_close(&empty);
	if (rc < 0)
		return rc;
	v.flags = VG_FLAGS_LOCAL | VG_FLAG_PLANNED;
	return authority_own_put(a, &v);
}

/* The tombstone frees the name at once. */
static int delete_held(struct authority *a, const struct vg_view *own)
{
	struct vg_view v = *own;

	v.cfg++;
	v.flags = (v.flags & ~VG_FLAGS_SETTLED) | VG_FLAG_ENDED;
	uuid_format(&v.vg, v.name);
	return authority_own_put(a, &v);
}

/*
 * The quorum has the group again, but the file still says that this site must give it back.  A
 * deletion has to wait for the file: otherwise the group would be given back a second time.
 */
static bool is_return_unrecorded(const struct authority *a, const struct vg_view *own)
{
	return own != NULL && own->primary == a->status.self &&
	       (own->flags & (VG_FLAG_GIVEN | VG_FLAG_ENDED)) == VG_FLAG_GIVEN;
}

/* Each command to whoever decides of its group; what nobody here may decide is dropped (OW1). */
int own_propose(struct authority *a, const struct vg_cmd *cmds, uint32_t n)
{
	struct vg_cmd *mine = malloc(n * sizeof(*mine)), *others = malloc(n * sizeof(*others));
	uint32_t mine_count = 0, other_count = 0;
	int rc = -ERR_REFUSED;

	if (mine == NULL || others == NULL) {
		free(mine);
		free(others);
		return -ERR_NOMEM;
	}
	for (uint32_t i = 0; i < n; i++) {
		const struct vg_view *own = authority_own_view(a, &cmds[i].vg);

		if (cmds[i].kind == VG_CREATE && a->status.told)
			rc = create_held(a, &cmds[i]);
		else if (cmds[i].kind == VG_DELETE && authority_is_held(a, &cmds[i].vg))
			rc = delete_held(a, own);
		else if (cmds[i].kind == VG_DELETE && is_return_unrecorded(a, own))
			continue;
		else if (own == NULL || own != own_or_base(a, &cmds[i].vg))
			others[other_count++] = cmds[i];
		else if (authority_is_held(a, &cmds[i].vg))
			mine[mine_count++] = cmds[i];
	}
	if (mine_count > 0)
		rc = authority_propose(a->own, mine, mine_count);
	if (other_count > 0)
		rc = base_propose(a, others, other_count);
	free(mine);
	free(others);
	return rc;
}

/*
 * Groups can exchange their names while this site is away, and the file admits each name once.  A
 * rename skips one cfg, at which the former holder of a name can step aside.
 */
static void free_stale_name(struct authority *a, const struct vg_view *v)
{
	const struct vg_view *holder = authority_view_by_name(a->own, v->name);
	const struct vg_view *now = holder != NULL ? authority_view(a, &holder->vg) : NULL;
	struct vg_cmd cmd;

	if (now == NULL || uuid_equal(&now->vg, &v->vg) || strcmp(now->name, v->name) == 0 ||
	    now->cfg <= holder->cfg + 1)
		return;
	cmd = (struct vg_cmd){.kind = VG_ADOPT,
			      .vg = holder->vg,
			      .cfg = holder->cfg,
			      .from = a->status.self,
			      .site = holder->primary,
			      .view = *holder};
	cmd.view.cfg++;
	uuid_qualify_name(&holder->vg, holder->name, cmd.view.name, sizeof(cmd.view.name));
	(void)!alone_put(a->own, &cmd); /* the caller's write then fails too, and is repeated */
}

int authority_own_put(struct authority *a, const struct vg_view *v)
{
	const struct vg_view *was = authority_own_view(a, &v->vg);
	struct vg_cmd cmd = {.kind = VG_ADOPT,
			     .vg = v->vg,
			     .cfg = was != NULL ? was->cfg : 0,
			     .from = a->status.self,
			     .site = v->primary,
			     .view = *v};

	if (a->own == NULL)
		return -ERR_UNSUPPORTED;
	free_stale_name(a, v);
	return alone_put(a->own, &cmd);
}

static struct vg_cmd drop_of(const struct vg_view *v)
{
	return (struct vg_cmd){.kind = VG_DELETE,
			       .vg = v->vg,
			       .cfg = v->cfg,
			       .from = v->primary,
			       .site = v->primary};
}

/* The quorum's view, if it has removed this site and the file still names this site; otherwise NULL. */
static const struct vg_view *unrecorded_removal(const struct authority *a, const struct vg_view *own)
{
	const struct vg_view *base = authority_base_view(a, &own->vg);

	if (base == NULL || (own->flags & (VG_FLAG_TAKEN | VG_FLAG_GIVEN | VG_FLAG_ENDED)) != 0 ||
	    base->epoch < own->epoch || base->cfg <= own->cfg)
		return NULL;
	return vg_site_index(own, a->status.self) >= 0 && vg_site_index(base, a->status.self) < 0
		       ? base
		       : NULL;
}

/*
 * A shard records only the views of groups that it has, and a copy can be deleted before that.  If the quorum
 * then lost its state, this site would claim to be a replica, and the group would not resume.
 */
static void record_removals(struct authority *a)
{
	const struct vg_view *v;
	uint32_t n = 0;

	for (uint32_t i = 0;
	     a->own != NULL && n < REMOVALS_PER_TIDY && (v = authority_view_at(a->own, i)) != NULL;
	     i++) {
		const struct vg_view *base = unrecorded_removal(a, v);

		if (base == NULL)
			continue;
		(void)!authority_own_put(a, base); /* repeated at the next look if it fails */
		n++;
	}
}

/* All at once: hundreds may be deleted in a second. */
void authority_own_tidy(struct authority *a)
{
	struct vg_cmd *cmds = NULL;
	const struct vg_view *v;
	uint32_t n = 0;

	record_removals(a);
	for (uint32_t i = 0;
	     a->own != NULL && n < VG_BATCH_OLD && (v = authority_view_at(a->own, i)) != NULL;
	     i++) {
		if (!is_deleted(a, v))
			continue;
		if (cmds == NULL)
			cmds = calloc(VG_BATCH_OLD, sizeof(*cmds));
		if (cmds == NULL)
			return; /* at the next look */
		cmds[n++] = drop_of(v);
	}
	if (n > 0)
		(void)!authority_propose(a->own, cmds, n); /* the same */
	free(cmds);
}

int authority_own_drop(struct authority *a, const struct uuid *vg)
{
	const struct vg_view *v = authority_own_view(a, vg);
	struct vg_cmd cmd;

	if (v == NULL)
		return 0;
	cmd = drop_of(v);
	return authority_propose(a->own, &cmd, 1);
}

int authority_give_back(struct authority *a, const struct vg_view *v)
{
	const struct vg_view *was = authority_base_view(a, &v->vg);
	struct vg_cmd cmd = {.kind = VG_ADOPT,
			     .vg = v->vg,
			     .cfg = was != NULL ? was->cfg : 0,
			     .from = a->status.self,
			     .site = v->primary,
			     .view = *v};

	return base_propose(a, &cmd, 1);
}
