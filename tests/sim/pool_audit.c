/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The checks of the stores that all runs on pool_world.c share.
 *
 * Every crash is followed by the offline check, and so is the end of the run.  Before that, a run can
 * end its own invariants, mend its faults and play the shapes of shapes.c on two sites that serve.
 */
#include "tests/sim/disk_check.h"
#include "tests/sim/pool_world.h"
#include "tests/sim/shapes.h"

#define LATENCY_NS (MS_NS / 10) /* comparing deep maps takes thousands of round trips */

void pool_check_store(struct pool_node *n, bool reads_data)
{
	char text[DISK_CHECK_TEXT_BYTES];

	if (n->disk != NULL && !n->pool->failed && !disk_check(n->disk, reads_data, text))
		pool_fail(n->pool, "the offline check at %s: %s", n->name, text);
}

static bool run(void *pool, uint64_t ns)
{
	return pool_run(pool, ns);
}

static void fail(void *pool, const char *text)
{
	pool_fail(pool, "shapes: %s", text);
}

static void crash(void *node, enum world_crash_how how, uint64_t down_ns)
{
	pool_crash(node, how, down_ns);
}

static void play_shapes(struct pool *p)
{
	/* Simulators with the same seed should not all play the same shapes. */
	uint64_t seed = p->w->seed + 1000ULL * p->w->node_count + 100ULL * p->spec.kind;
	struct shape_bed *bed = shapes_new(seed, &p->shapes);

	p->w->check = NULL;
	*bed = (struct shape_bed){
		.w = p->w, .simulator = p, .run = run, .fail = fail, .crash = crash};
	for (struct pool_node *n = p->nodes; n < p->nodes + p->node_count; n++) {
		for (const struct pool_node *other = p->nodes; other < p->nodes + p->node_count;
		     other++) {
			world_cut(n->node, other->node, false);
			world_link_set(n->node, other->node, LATENCY_NS, LATENCY_NS / 2);
		}
		if (pool_conductor(n) != NULL) /* a distant site is the last */
			bed->sites[bed->site_count++] =
				(struct bed_site){n->name, &n->engine->env, n->disk, &n->site, n};
	}
	shapes_play(p->shapes);
}

void pool_audit(struct pool *p, bool with_shapes)
{
	if (with_shapes && !p->failed)
		play_shapes(p);
	for (struct pool_node *n = p->nodes; n < p->nodes + p->node_count; n++)
		pool_check_store(n, true);
}
