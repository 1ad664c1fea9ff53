/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The checks of the stores that all runs on site_world.c share.
 *
 * Every crash is followed by the offline check, and so is the end of the run.  Before that, a run can
 * end its own invariants and play the shapes of shapes.c on the sites a and b.
 */
#include <stdlib.h>

#include "tests/sim/disk_check.h"
#include "tests/sim/shapes.h"
#include "tests/sim/site_sim.h"

void sim_check_stores(struct sim_site *x, bool reads_data)
{
	char text[DISK_CHECK_TEXT_BYTES];

	for (uint32_t i = 0; i < x->node->disk_count && !x->sim->failed; i++) {
		struct sim_disk *disk = x->node->disks[i];

		if (disk != x->qdisk && disk != x->odisk && !disk_check(disk, reads_data, text))
			sim_fail(x->sim, "the offline check of %s at %s: %s", disk->name, x->name,
				 text);
	}
}

static bool run(void *sim, uint64_t ns)
{
	return sim_run(sim, ns, NULL);
}

static void fail(void *sim, const char *text)
{
	sim_fail(sim, "shapes: %s", text);
}

static void crash(void *site, enum world_crash_how how, uint64_t down_ns)
{
	sim_site_crash(site, how, down_ns);
}

struct shapes *sim_shapes(struct sim *s)
{
	struct shape_bed *bed;

	if (s->shapes != NULL)
		return s->shapes;
	bed = shapes_new(s->w->seed, &s->shapes);
	*bed = (struct shape_bed){.w = s->w,
				  .is_async = s->no_quorum,
				  .simulator = s,
				  .run = run,
				  .fail = fail,
				  .crash = crash};
	for (struct sim_site *x = s->sites; x < s->sites + SIM_NODES; x++)
		if (x->engine != NULL)
			bed->sites[bed->site_count++] =
				(struct bed_site){x->name, &x->engine->env, x->disk, &x->site, x};
	return s->shapes;
}

static void play_shapes(struct sim *s)
{
	s->w->check = NULL;
	s->group_known = false;
	for (uint32_t i = 0; i < s->client_count; i++)
		client_quiesce(s->clients[i]);
	for (struct sim_site *x = s->sites; x < s->sites + SIM_NODES; x++)
		if (x->node != NULL && !x->node->up && x->down_until != 0)
			sim_site_boot(x);
	shapes_play(sim_shapes(s));
}

void sim_audit(struct sim *s, bool with_shapes)
{
	if (with_shapes && !s->failed)
		play_shapes(s);
	for (struct sim_site *x = s->sites; x < s->sites + SIM_NODES; x++)
		if (x->node != NULL)
			sim_check_stores(x, true);
}
