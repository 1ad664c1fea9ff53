/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Old copies in the simulator (rules R18 and PL12).
 *
 * Four sites and a witness hold a group with one copy and a group with two.  A run plays each event
 * once in a random order, and then some more.  Machines are restored from old images, the quorum loses
 * its state or forgets a deletion, replaced sites return or are promoted, and snapshots are made of
 * earlier times.  After each event, every replica and snapshot must have the model's bytes.
 */
#include <stdio.h>
#include <stdlib.h>

#include "engine/base/err.h"
#include "engine/quorum/fsm/fsm.h"
#include "engine/quorum/rules/registration.h"
#include "engine/shard/ops/request_cluster.h"
#include "tests/sim/copies_run.h"
#include "tests/sim/runner.h"

#define EXTRA_EVENTS 2U
#define FIRST_WRITES_BYTES (4U << 20)

struct image {
	uint8_t **store, **own;
};

struct run {
	struct copies_run c;
	struct prng prng;
	struct image images[COPIES_SITES + 1];
	uint32_t snapshots_made;
};

enum { RESTORED, RESTORED_MEMBER, RECOVERED, REFUSED, KINDS };
static struct runner_kind kinds[KINDS] = {{"restored machines", 0, true},
					  {"restored in-sync replicas", 0, true},
					  {"recovered points in time", 0, true},
					  {"refused points in time", 0, true}};

static const char *const mutants[] = {
	"none", "register-empty", "register-forgetful", "register-unasked", "forget-deletions",
	NULL};
static const uint32_t mutant_numbers[] = {
	0, REGISTRATION_MUTANT_EMPTY, REGISTRATION_MUTANT_FORGETFUL, REGISTRATION_MUTANT_UNASKED,
	PLAN_MUTANT_FORGET_DELETIONS};

static uint32_t draw(struct run *r, uint32_t below)
{
	return (uint32_t)prng_below(&r->prng, below);
}

static struct pool_node *node_of(struct run *r, uint32_t site)
{
	return &r->c.pool.nodes[site - 1];
}

static bool pass(struct run *r, uint32_t ms)
{
	return pool_run(&r->c.pool, ms * MS_NS);
}

static void boot_all(struct run *r)
{
	for (uint32_t i = 1; i <= r->c.pool.node_count; i++)
		pool_boot(node_of(r, i));
	pass(r, 4000);
}

/* --- commands --- */

static struct conductor_request *request(struct run *r, const struct request_kind *kind,
					 const char *group)
{
	struct conductor_request *q = pool_request(&r->c.pool, kind, group);

	q->deadline_ms = 20000;
	return q;
}

static void expect(struct run *r, uint32_t site, int wanted)
{
	struct pool *p = &r->c.pool;
	int rc = pool_submit(node_of(r, site));

	if (rc != wanted)
		pool_fail(p, "%s: %s: %s", p->request.kind->name, err_name(rc), p->request.text);
}

static struct vg_view create(struct run *r, uint32_t site, const char *name, uint8_t copies)
{
	const struct vg_view *v = NULL;

	group_args(request(r, REQUEST_GROUP_CREATE, name))->config = (struct vg_config){
		.copies = copies, .rebuild_after_s = VG_REBUILD_NEVER, .min_isr = 1};
	expect(r, site, 0);
	if (!r->c.pool.failed)
		v = authority_view_by_name(site_authority(node_of(r, site)->site), name);
	return v != NULL ? *v : (struct vg_view){.primary = site};
}

static void move_from(struct run *r, struct model_group *g, uint32_t site)
{
	if (vg_site_index(&g->view, site) < 0)
		return;
	move_args(request(r, REQUEST_GROUP_MOVE, g->name))->from[0] = node_of(r, site)->name[0];
	expect(r, g->view.primary, 0);
	copies_settle(&r->c, g);
}

static void delete_snapshot(struct run *r, struct model_group *g, struct model_snapshot *s)
{
	if (s->name[0] == '\0')
		return;
	memcpy(request(r, REQUEST_SNAPSHOT_DELETE, g->name)->name, s->name, sizeof(s->name));
	expect(r, g->view.primary, 0);
	s->name[0] = '\0';
}

/* Begins the request for a snapshot that takes the place of a random one. */
static struct model_snapshot *begin_snapshot(struct run *r, struct model_group *g)
{
	struct model_snapshot *s = &g->snapshots[draw(r, COPIES_SNAPSHOTS)];

	delete_snapshot(r, g, s);
	snprintf(s->name, sizeof(s->name), "s%u", r->snapshots_made++);
	memcpy(request(r, REQUEST_SNAPSHOT_CREATE, g->name)->name, s->name, sizeof(s->name));
	return s;
}

static void work(struct run *r, struct model_group *g)
{
	copies_write(&r->c, g, (200 + draw(r, 600)) * MS_NS);
	begin_snapshot(r, g)->content = g->live;
	expect(r, g->view.primary, 0);
}

/* --- images --- */

static void drop_image(struct run *r, uint32_t site)
{
	if (r->images[site].store == NULL)
		return;
	sim_disk_save_free(node_of(r, site)->disk, &r->images[site].store);
	sim_disk_save_free(node_of(r, site)->own_disk, &r->images[site].own);
}

static void take_image(struct run *r, uint32_t site)
{
	drop_image(r, site);
	r->images[site] = (struct image){sim_disk_save(node_of(r, site)->disk),
					 sim_disk_save(node_of(r, site)->own_disk)};
}

static void erase_quorum_state(struct pool_node *n)
{
	uint8_t **empty = NULL;

	pool_crash(n, WORLD_CRASH_POWER, 0);
	sim_disk_load_take(n->quorum_disk, &empty);
}

static void restore_image(struct run *r, uint32_t site)
{
	struct pool_node *n = node_of(r, site);

	erase_quorum_state(n);
	sim_disk_load_take(n->disk, &r->images[site].store);
	sim_disk_load_take(n->own_disk, &r->images[site].own);
	kinds[RESTORED].count++;
	kinds[RESTORED_MEMBER].count += vg_in_isr(&r->c.groups[1].view, site);
}

/* Returns a site that has an image, after moving the group with one copy away from it. */
static uint32_t outdate_image(struct run *r)
{
	uint32_t site = r->c.groups[draw(r, 3) / 2].view.primary;

	if (r->images[site].store == NULL || draw(r, 2) == 0)
		take_image(r, site);
	move_from(r, &r->c.groups[0], site);
	for (uint32_t i = 0; i < COPIES_GROUPS; i++)
		work(r, &r->c.groups[i]);
	return site;
}

/* --- events --- */

static void machine_is_restored(struct run *r)
{
	uint32_t site = outdate_image(r);

	restore_image(r, site);
	for (uint32_t starts = 1 + draw(r, 3); starts > 0; starts--) {
		pool_crash(node_of(r, site), WORLD_CRASH_KILL, 0);
		pool_boot(node_of(r, site));
		pass(r, draw(r, 6000));
	}
	pool_readmit(node_of(r, site), node_of(r, site % COPIES_SITES + 1));
}

/* The site with the current copy helps to form the new quorum, but its store may open late. */
static void quorum_is_recreated(struct run *r)
{
	uint32_t site = outdate_image(r);
	struct pool_node *holder = node_of(r, r->c.groups[0].view.primary);

	move_from(r, &r->c.groups[1], site);
	pass(r, 1500);
	restore_image(r, site);
	for (uint32_t i = 1; i <= r->c.pool.node_count; i++)
		erase_quorum_state(node_of(r, i));
	holder->disk->faults.stuck = true;
	for (uint32_t i = 1; i <= r->c.pool.node_count; i++)
		pool_boot(node_of(r, i));
	pass(r, draw(r, 4) != 0 ? 8000 : draw(r, 2000));
	sim_disk_unstick(holder->disk);
}

static void deletion_is_forgotten(struct run *r)
{
	uint32_t site = 1 + draw(r, COPIES_SITES), other = site % COPIES_SITES + 1;
	const struct vg_view lost = create(r, site, "lost", 0);

	pass(r, 1500);
	pool_crash(node_of(r, site), WORLD_CRASH_KILL, 0);
	pass(r, 4000);
	request(r, REQUEST_GROUP_DELETE_LOST, "lost");
	expect(r, other, 0);
	r->c.deleted = lost.vg;
	for (uint32_t i = 0; i < FSM_DELETED_MAX + r->c.pool.snapshot_entries; i++) {
		(void)create(r, other, "brief", 0);
		request(r, REQUEST_GROUP_DELETE, "brief");
		expect(r, other, 0);
	}
	for (uint32_t i = 1; i <= r->c.pool.node_count; i++)
		pool_crash(node_of(r, i), WORLD_CRASH_KILL, 0);
	boot_all(r);
	pass(r, 4000);
	request(r, REQUEST_GROUP_DELETE, "lost")->force = true;
	expect(r, site, 0);
}

/* Returns the secondary, which is down and no longer part of the group. */
static uint32_t replace_secondary(struct run *r, struct model_group *g)
{
	uint32_t site = vg_peers(&g->view, g->view.primary).ids[0];

	pool_crash(node_of(r, site), WORLD_CRASH_POWER, 0);
	pass(r, 3000);
	move_from(r, g, site);
	return site;
}

static void replaced_site_misses_deletions(struct run *r)
{
	struct model_group *g = &r->c.groups[1];
	uint32_t second;

	(void)replace_secondary(r, g);
	for (uint32_t i = 0; i < COPIES_SNAPSHOTS; i++)
		if (draw(r, 4) != 0)
			delete_snapshot(r, g, &g->snapshots[i]);
	work(r, g);
	second = vg_peers(&g->view, g->view.primary).ids[0];
	move_from(r, g, g->view.primary);
	pass(r, 3000);
	move_from(r, g, second);
}

static void replaced_site_is_promoted(struct run *r)
{
	struct model_group *g = &r->c.groups[1];
	uint32_t site = replace_secondary(r, g);
	struct failover_spec consent = {.accept_unknown = true, .fenced_count = 2};

	for (uint32_t i = 0; i < 2 && !r->c.pool.failed; i++) {
		consent.fenced[i][0] = node_of(r, g->view.site[i].id)->name[0];
		pool_crash(node_of(r, g->view.site[i].id), WORLD_CRASH_POWER, 0);
	}
	pool_boot(node_of(r, site));
	pass(r, 6000);
	for (uint32_t other = 1; other <= COPIES_SITES; other++) {
		request(r, REQUEST_GROUP_DELETE_LOST, g->name);
		if (node_of(r, other)->running)
			expect(r, other, -ERR_IN_USE);
	}
	role_args(request(r, REQUEST_FAILOVER, g->name))->site[0] = node_of(r, site)->name[0];
	expect(r, site, -ERR_REFUSED);
	role_args(request(r, REQUEST_FAILOVER, g->name))->site[0] = node_of(r, site)->name[0];
	role_args(&r->c.pool.request)->failover = consent;
	expect(r, site, 0);
}

/* The command may be refused, but must never return the content of another time. */
static void time_is_recovered(struct run *r)
{
	struct model_group *g = &r->c.groups[draw(r, COPIES_GROUPS)];
	struct snapshot_args *a;
	struct model_snapshot *s;
	int rc;

	if (g->noted.v == 0 || draw(r, 4) != 0) {
		g->noted = clock_wall(node_of(r, g->view.primary)->engine->env.clock);
		g->noted_content = g->live;
	}
	pass(r, 10);
	work(r, g);
	for (uint32_t moves = draw(r, 3); moves > 0; moves--)
		move_from(r, g, g->view.primary);
	pass(r, draw(r, 3000));
	s = begin_snapshot(r, g);
	s->content = g->noted_content;
	a = snapshot_args(&r->c.pool.request);
	a->at = SNAPSHOT_AT_TIME;
	a->at_time = g->noted;
	rc = pool_submit(node_of(r, g->view.primary));
	kinds[rc == 0 ? RECOVERED : REFUSED].count++;
	if (rc == -ERR_TRIMMED)
		s->name[0] = '\0';
	else if (rc != 0)
		pool_fail(&r->c.pool, "cannot recover %s: %s", g->name, r->c.pool.request.text);
}

/* --- a run --- */

static void create_group(struct run *r, uint8_t copies, uint64_t seed)
{
	struct model_group *g = &r->c.groups[copies - 1];
	struct client_opts o = {.address_count = COPIES_SITES,
				.bytes = COPIES_VOLUME_BYTES,
				.depth = 2,
				.think_ns = 20 * MS_NS,
				.timeout_ns = 3 * SEC_NS,
				.seed = seed + copies,
				.zero_percent = 10,
				.trim_percent = 5,
				.align = BLOCK_BYTES,
				.max_bytes = 32U << 10};

	g->name = copies == 1 ? "single" : "pair";
	g->view = create(r, 1, g->name, copies);
	copies_settle(&r->c, g);
	request(r, REQUEST_VOLUME_CREATE, g->name)->name[0] = 'v';
	*volume_args(&r->c.pool.request) = (struct volume_args){1U << 20, BLOCK_BYTES};
	expect(r, g->view.primary, 0);
	for (uint32_t i = 0; i < COPIES_SITES; i++)
		snprintf(o.address[i], sizeof(o.address[i]), "%s", node_of(r, i + 1)->nbd);
	snprintf(o.name, sizeof(o.name), "client-%s", g->name);
	snprintf(o.export, sizeof(o.export), "%s/v", g->name);
	g->client = client_new(r->c.pool.w, &o);
	client_start(g->client);
	/* A new replica replays the whole journal for as long as that still has its start. */
	while (client_stats(g->client)->bytes_written < FIRST_WRITES_BYTES && pass(r, 100))
		;
	work(r, g);
	pass(r, 5000);
	request(r, REQUEST_GROUP_SET, g->name);
	SET_GROUP_OPTION(&r->c.pool.request, HISTORY)->history_s = 3600;
	expect(r, g->view.primary, 0);
	work(r, g);
}

typedef void event(struct run *r);

static void play(struct run *r)
{
	event *events[] = {machine_is_restored,
			   machine_is_restored,
			   quorum_is_recreated,
			   deletion_is_forgotten,
			   replaced_site_misses_deletions,
			   replaced_site_is_promoted,
			   time_is_recovered,
			   time_is_recovered};
	const uint32_t count = ARRAY_COUNT(events);

	for (uint32_t i = 0; i < count + EXTRA_EVENTS && !r->c.pool.failed; i++) {
		uint32_t first = i % count, chosen = first + draw(r, count - first);
		event *next = events[chosen];

		events[chosen] = events[first];
		events[first] = next;
		pool_say(&r->c.pool, "event %u", i);
		next(r);
		boot_all(r);
		for (uint32_t k = 0; k < COPIES_GROUPS; k++)
			copies_audit(&r->c, &r->c.groups[k]);
		take_image(r, 1 + draw(r, COPIES_SITES));
	}
}

static void run(const struct runner_opts *opts, uint64_t seed, struct runner_result *ret)
{
	static const char *const zones[COPIES_SITES] = {"", "", "", ""};
	struct run *r = calloc(1, sizeof(*r));
	struct pool *p;

	assert(r != NULL);
	p = &r->c.pool;
	prng_init(&r->prng, seed, 67);
	p->mutant = mutant_numbers[opts->mutant];
	p->snapshot_entries = 16;
	p->restarts_stale_sites = true;
	pool_open(p, seed, &(struct pool_spec){POOL_FIXED, COPIES_SITES, zones, 16});
	p->w->check = copies_check;
	p->w->check_ctx = &r->c;
	boot_all(r);
	create_group(r, 1, seed);
	create_group(r, 2, seed);
	play(r);
	pool_audit(p, runner_has_shapes(seed));
	*ret = (struct runner_result){.failed = p->failed, .hash = p->w->hash, .sim_ns = p->w->now};
	memcpy(ret->what, p->what, sizeof(ret->what));
	for (uint32_t i = 0; i < COPIES_GROUPS; i++)
		client_free(&r->c.groups[i].client);
	for (uint32_t site = 1; site <= COPIES_SITES; site++)
		drop_image(r, site);
	pool_close(p);
	free(r);
}

int main(int argc, char **argv)
{
	struct runner r = {.name = "sim_copies",
			   .mutants = mutants,
			   .kinds = kinds,
			   .kind_count = KINDS,
			   .kinds_from = 8,
			   .run = run};

	return runner_main(&r, argc, argv);
}
