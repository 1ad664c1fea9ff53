/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Commands without options on a pair of sites, against a model of what they may destroy.
 *
 * The seed chooses creations and deletions at the limit on groups, with restarts in between.  The model predicts each
 * answer and the entries that remain.  Rollbacks past held and renamed volumes follow, and then a default copy for which
 * the peer has room only if it purges.
 */
#include <stdio.h>

#include "engine/base/err.h"
#include "engine/shard/ops/default_mutants.h"
#include "engine/shard/ops/handler.h"
#include "proto/deleted.h"
#include "tests/sim/cluster_run.h"
#include "tests/sim/runner.h"

#define GROUPS_MAX 4U
#define STEPS 24U
#define ASKED_S 86400U

static const char *const mutants[] = {
	"none",		 "one-copy",	      "copy-purges", "limit-purges-any",
	"rollback-held", "rollback-namesake", NULL};

enum fate { LIVE, KEPT_BY_DEFAULT, KEPT_ON_REQUEST, GONE };

struct model {
	struct cluster_run *run;
	struct entry {
		char name[8];
		struct uuid uuid;
		enum fate fate;
		uint32_t deleted_at;
	} groups[STEPS];
	uint32_t count;
};

static struct conductor_request *begin(struct pool *p, const struct request_kind *kind,
				       const char *group, const char *name)
{
	struct conductor_request *q = pool_request(p, kind, group);

	snprintf(q->name, sizeof(q->name), "%s", name);
	q->from_client = true;
	q->cluster_keep_deleted_s = KEEP_DELETED_UNSET;
	return q;
}

static const struct vg_view *view_named(struct pool *p, const char *name)
{
	return authority_view_by_name(site_authority(p->nodes->site), name);
}

static bool exists(struct pool *p, const struct uuid *uuid)
{
	return authority_view(site_authority(p->nodes->site), uuid) != NULL;
}

/* Submit the request at its group's primary, or at `n` for a new group. */
static void expect_answer(struct pool_node *n, int expected)
{
	struct pool *p = n->pool;
	const struct vg_view *v = view_named(p, p->request.group);
	int rc = pool_submit(v != NULL ? pool_site(p, v->primary) : n);

	if (rc != expected)
		pool_fail(p, "%s of %s: %s instead of %s: %s", p->request.kind->name,
			  p->request.group, err_name(rc), err_name(expected), p->request.text);
	pool_run(p, SEC_NS);
}

static void create_group(struct pool_node *n, const char *name, bool alone, int expected)
{
	struct conductor_request *q = begin(n->pool, REQUEST_GROUP_CREATE, name, "");

	group_args(q)->default_copies = !alone;
	expect_answer(n, expected);
}

static void create_volume(struct pool *p, const char *group, const char *name, uint64_t thick_bytes)
{
	*volume_args(begin(p, REQUEST_VOLUME_CREATE, group, name)) =
		(struct volume_args){thick_bytes != 0 ? thick_bytes : RUN_VOLUME_BYTES, 4096,
				     .options.reserve = thick_bytes != 0};
	expect_answer(p->nodes, 0);
}

static void delete_group(struct pool *p, const char *name, uint32_t keep_s)
{
	struct conductor_request *q = begin(p, REQUEST_GROUP_DELETE, name, "");

	q->force = true;
	q->cluster_keep_deleted_s = keep_s;
	expect_answer(p->nodes, 0);
}

/* --- the limit on groups --- */

static void create_at_limit(struct model *m)
{
	struct pool *p = &m->run->pool;
	struct entry *g = &m->groups[m->count], *oldest = NULL;
	const struct vg_view *v;
	uint32_t used = 0;

	for (struct entry *e = m->groups; e < g; e++) {
		used += e->fate != GONE;
		if (e->fate == KEPT_BY_DEFAULT &&
		    (oldest == NULL || e->deleted_at < oldest->deleted_at))
			oldest = e;
	}
	snprintf(g->name, sizeof(g->name), "g%u", m->count);
	create_group(&p->nodes[run_draw(m->run, 2)], g->name, false,
		     used < GROUPS_MAX || oldest != NULL ? 0 : -ERR_FULL);
	v = view_named(p, g->name);
	if (v == NULL)
		return;
	if (v->site_count != 2)
		pool_fail(p, "%s has a single copy", g->name);
	if (used == GROUPS_MAX && oldest != NULL)
		oldest->fate = GONE;
	g->uuid = v->vg;
	m->count++;
	create_volume(p, g->name, "v", 0);
}

static void play_limit(struct model *m)
{
	struct pool *p = &m->run->pool;

	for (uint32_t step = 0; step < STEPS && !p->failed; step++) {
		struct entry *g =
			&m->groups[m->count - run_draw(m->run, m->count < 3 ? m->count + 1 : 4)];

		if (g == m->groups + m->count || g->fate != LIVE) {
			create_at_limit(m);
		} else {
			g->fate = run_draw(m->run, 4) == 0 ? KEPT_ON_REQUEST : KEPT_BY_DEFAULT;
			g->deleted_at = step;
			delete_group(p, g->name,
				     g->fate == KEPT_ON_REQUEST ? ASKED_S : KEEP_DELETED_UNSET);
		}
		if (run_draw(m->run, 12) == 0) {
			pool_crash(&p->nodes[run_draw(m->run, 2)], WORLD_CRASH_POWER, 2 * SEC_NS);
			pool_run(p, 15 * SEC_NS);
		}
		for (const struct entry *e = m->groups; !p->failed && e < m->groups + m->count; e++)
			if (exists(p, &e->uuid) != (e->fate != GONE))
				pool_fail(p, "%s %s purged", e->name,
					  e->fate == GONE ? "was not" : "was");
	}
}

/* --- rollbacks --- */

static void rename_volume(struct pool *p, const char *from, const char *to)
{
	Adm__Rename m = ADM__RENAME__INIT;

	m.group = (char *)"g";
	m.volume = (char *)from;
	m.to = (char *)to;
	if (!command_rename(begin(p, REQUEST_ROLLBACK, "g", ""), &m))
		pool_fail(p, "cannot rename %s: %s", from, p->request.text);
	expect_answer(p->nodes, 0);
}

static void roll_back(struct pool *p, bool force, int expected)
{
	begin(p, REQUEST_ROLLBACK, "g", "s")->force = force;
	expect_answer(p->nodes, expected);
}

static void play_rollbacks(struct model *m)
{
	struct pool *p = &m->run->pool;
	struct conductor_request *q;

	create_group(&p->nodes[run_draw(m->run, 2)], "g", false, 0);
	create_volume(p, "g", "db", 0);
	create_volume(p, "g", "db2", 0);
	begin(p, REQUEST_SNAPSHOT_CREATE, "g", "s");
	expect_answer(p->nodes, 0);

	create_volume(p, "g", "newer", 0);
	q = begin(p, REQUEST_HOLDER, "g", "newer");
	q->object = OBJECT_VOLUME;
	*label_args(q) = (struct label_args){.add = true, .holder.node = "node"};
	expect_answer(p->nodes, 0);
	roll_back(p, false, -ERR_IN_USE);
	roll_back(p, true, 0);

	begin(p, REQUEST_VOLUME_DELETE, "g", "db");
	expect_answer(p->nodes, 0);
	rename_volume(p, "db2", "db");
	roll_back(p, run_draw(m->run, 2) == 0, -ERR_EXISTS);
	rename_volume(p, "db", "other");
	roll_back(p, false, 0);
}

/* --- the copy of a restored group --- */

static void play_default_copy(struct model *m)
{
	struct pool *p = &m->run->pool;
	struct pool_node *home = &p->nodes[run_draw(m->run, 2)],
			 *peer = &p->nodes[home == p->nodes];
	uint64_t bytes = (uint64_t)(70 + run_draw(m->run, 20)) << 20; /* a store has room for one */
	Adm__DefaultCopy wish = ADM__DEFAULT_COPY__INIT;
	struct uuid kept;

	create_group(peer, "kept", true, 0);
	create_volume(p, "kept", "v", bytes);
	create_group(home, "g", true, 0);
	create_volume(p, "g", "v", bytes);
	if (p->failed)
		return;
	kept = view_named(p, "kept")->vg;
	delete_group(p, "kept", KEEP_DELETED_UNSET);
	(void)command_default_copy(begin(p, REQUEST_ROLLBACK, "g", ""), &wish);
	expect_answer(home, 0);
	if (pool_run(p, 20 * SEC_NS) && (!exists(p, &kept) || view_named(p, "g")->site_count != 1))
		pool_fail(p, "the default copy has taken the space of kept data");
	if (p->failed)
		return;
	begin(p, REQUEST_GROUP_DELETE, authority_view(site_authority(peer->site), &kept)->name, "");
	p->request.force = p->request.purge = true;
	expect_answer(peer, 0);
	if (pool_run(p, 20 * SEC_NS) && vg_isr_count(view_named(p, "g")) != 2)
		pool_fail(p, "the default copy is not made although it fits");
}

static void run(const struct runner_opts *opts, uint64_t seed, struct runner_result *ret)
{
	static void (*const plays[])(struct model *) = {play_limit, play_rollbacks,
							play_default_copy};
	uint32_t mutant = opts->mutant != 0 ? DEFAULT_MUTANT_FIRST + opts->mutant - 1 : 0;

	*ret = (struct runner_result){0};
	for (size_t i = 0; i < ARRAY_COUNT(plays) && !ret->failed; i++) {
		struct model m = {run_open(seed, POOL_RAFT, 2, GROUPS_MAX, mutant)};
		struct pool *p = &m.run->pool;

		plays[i](&m);
		pool_audit(p, false);
		*ret = (struct runner_result){p->failed, ret->hash ^ p->w->hash,
					      ret->sim_ns + p->w->now};
		memcpy(ret->what, p->what, sizeof(ret->what));
		run_close(m.run);
	}
}

int main(int argc, char **argv)
{
	struct runner r = {.name = "sim_defaults", .mutants = mutants, .run = run};

	return runner_main(&r, argc, argv);
}
