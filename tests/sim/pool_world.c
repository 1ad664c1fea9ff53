/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The machines of sim_pool: sites with one store each, all of them members of the quorum.
 *
 * Unlike site_world.c, it has no fixed pair and no fixed group.  Nothing restarts a site that has failed,
 * because no run gives a site a reason to fail.
 */
#include "tests/sim/pool_world.h"

#include <stdarg.h>
#include <stdio.h>

#include "engine/base/err.h"
#include "engine/store/watermark.h"
#include "proto/quorum.h"

#define STORE_BYTES (192ull << 20)
#define SLICE_NS (10 * MS_NS)

void pool_fail(struct pool *p, const char *format, ...)
{
	va_list ap;
	int used;

	if (p->failed)
		return;
	p->failed = true;
	used = snprintf(p->what, sizeof(p->what), "[%.6f s] ", (double)p->w->now / 1e9);
	va_start(ap, format);
	vsnprintf(p->what + used, sizeof(p->what) - (size_t)used, format, ap);
	va_end(ap);
}

void pool_say(struct pool *p, const char *format, ...)
{
	va_list ap;

	if (p->w->log_level < 0)
		return;
	fprintf(stderr, "[%14.9f sim] ", (double)p->w->now / 1e9);
	va_start(ap, format);
	vfprintf(stderr, format, ap);
	va_end(ap);
	fputc('\n', stderr);
}

static void ignore_step(struct op *op)
{
}

static int call(struct shard_host *h, void (*function)(void *arg), void *arg)
{
	function(arg);
	return 0;
}

static int open_disk(struct shard_host *h, const char *path, struct store_opts *opts,
		     struct disk **ret_disk)
{
	*ret_disk = &container_of(h, struct pool_node, host)->disk->disk;
	return 0;
}

static void close_disk(struct shard_host *h, struct disk **disk)
{
	*disk = NULL;
}

static void list_sites(const struct pool_node *n, struct site_opts *o)
{
	for (const struct pool_node *x = n->pool->nodes; o->site_count < n->pool->site_count; x++) {
		struct conductor_site *s = &o->sites[o->site_count++];
		struct repl_peer_opts *peer = &o->peers[o->peer_count];

		s->id = x->id;
		snprintf(s->name, sizeof(s->name), "%s", x->name);
		if (x == n) {
			snprintf(s->zone, sizeof(s->zone), "%s", x->zone);
			continue;
		}
		peer->site = x->id;
		snprintf(peer->name, sizeof(peer->name), "%s", x->name);
		snprintf(peer->address, sizeof(peer->address), "%s", x->replication);
		o->peer_count++;
	}
}

static int boot_site(struct pool_node *n)
{
	struct env *env = &n->engine->env;
	struct site_opts o = {
		.id = n->id,
		.timers = {.ping_ms = 100,
			   .drop_ms = 600,
			   .lease_ms = 800,
			   .grace_ms = 880,
			   .hold_down_ms = 1000,
			   .suspend_max_ms = 8000,
			   .slow_ms = 300,
			   .peer_wait_ms = 5000,
			   .peer_wait_reboot_ms = PEER_WAIT_FOREVER},
		.store = {.memory_bytes = 16u << 20, .disk_stall_ms = 10000, .keep_staging = true},
		.replication_listen = n->replication,
		.nbd_listen = {n->nbd},
		.nbd_listen_count = 1,
		.groups_max = 16,
		.inbox = n->inbox,
		.outbox = n->outbox,
		.own_disk = &n->own_disk->disk,
		.own_format = !n->booted,
		.rules_mutant = n->pool->mutant};

	snprintf(o.name, sizeof(o.name), "%s", n->name);
	list_sites(n, &o);
	n->host = (struct shard_host){env, {env->net}, {env->net}, call, open_disk, close_disk};
	if (shard_set_open(env, world_mailbox_new(n->engine), &n->shards) < 0)
		return -ERR_NOMEM;
	shard_set_add(n->shards, "store", &n->host);
	o.shards = n->shards;
	op_init(&n->op, env->ready, ignore_step);
	return site_open(env, &o, &n->op, &n->site);
}

void pool_boot(struct pool_node *n)
{
	struct pool *p = n->pool;
	struct member_opts o = {.name = n->name,
				.members = p->members,
				.member_count = p->node_count,
				.listen = p->members[n->id - 1].address,
				.format = !n->booted};
	int rc;

	if (n->member != NULL)
		return;
	if (!n->node->up)
		world_boot(n->node);
	n->boot_at = 0;
	if (n->engine != NULL) {
		o.engine = n->inbox = world_mailbox_new(n->engine);
		o.inbox = n->outbox = world_mailbox_new(n->quorum);
	}
	rc = member_open(&n->quorum->env, &n->quorum_disk->disk, &o, &n->member);
	if (rc == 0 && n->engine != NULL)
		rc = boot_site(n);
	if (rc != 0)
		pool_fail(p, "cannot boot %s: %s", n->name, err_name(rc));
	n->booted = true;
	world_settle(p->w);
}

static void on_crash(struct world_node *node)
{
	struct pool_node *n = node->user;
	bool had_site = n->site != NULL;
	struct authority *a = NULL;
	struct completion done;

	if (n->site != NULL)
		site_close(&n->site);
	if (n->shards != NULL)
		shard_set_close(&n->shards);
	if (n->member != NULL)
		member_discard(&n->member);
	/* An authority that is opened and closed at once frees the mail that was on its way. */
	if (!had_site || authority_open(&n->engine->env, n->id, n->inbox, n->outbox, &a) < 0)
		return;
	op_unqueue(&n->op);
	op_init(&n->op, n->engine->env.ready, ignore_step);
	completion_arm(&done, &n->op, 1);
	authority_stop(a, &done);
	authority_close(&a);
	op_unqueue(&n->op);
}

void pool_crash(struct pool_node *n, enum world_crash_how how, uint64_t down_ns)
{
	pool_say(n->pool, "%s goes down", n->name);
	if (n->node->up)
		world_crash(n->node, how);
	n->boot_at = down_ns != 0 ? n->pool->w->now + down_ns : 0;
}

static bool has_failed(void *p)
{
	return ((struct pool *)p)->failed;
}

bool pool_run(struct pool *p, uint64_t ns)
{
	for (uint64_t end = p->w->now + ns; !p->failed && p->w->now < end;) {
		world_run_until(p->w, p->w->now + SLICE_NS, has_failed, p);
		for (struct pool_node *n = p->nodes; n < p->nodes + p->node_count; n++) {
			if (n->boot_at != 0 && p->w->now >= n->boot_at)
				pool_boot(n);
			if (n->site != NULL && site_state(n->site) == SITE_FAILED)
				pool_fail(p, "%s has failed: %s", n->name,
					  err_name(site_rc(n->site)));
		}
	}
	return !p->failed;
}

struct conductor *pool_conductor(const struct pool_node *n)
{
	return n->site != NULL && site_state(n->site) == SITE_SERVING ? site_conductor(n->site)
								      : NULL;
}

struct conductor_request *pool_request(struct pool *p, const struct request_kind *kind,
				       const char *group)
{
	p->request = (struct conductor_request){.kind = kind, .deadline_ms = 5000};
	snprintf(p->request.group, sizeof(p->request.group), "%s", group);
	return &p->request;
}

int pool_submit(struct pool_node *n)
{
	struct pool *p = n->pool;

	if (p->failed || pool_conductor(n) == NULL)
		return -ERR_CLOSED;
	op_init(&p->op, n->engine->env.ready, ignore_step);
	completion_arm(&p->request.done, &p->op, 1);
	conductor_submit(pool_conductor(n), &p->request);
	world_settle(p->w);
	while (p->op.waits != 0 && world_step(p->w))
		; /* also after a failure, because the conductor holds the request */
	pool_say(p, "%s %s at %s: %s %s", p->request.kind->name, p->request.group, n->name,
		 err_name(p->request.done.rc), p->request.text);
	return p->request.done.rc;
}

static void format_store(struct pool_node *n)
{
	struct store_format_opts o = {.journal_percent = 25};
	struct env *env = &n->engine->env;
	struct completion done;

	env->random->fill(env->random, o.uuid.b, sizeof(o.uuid.b));
	op_init(&n->op, env->ready, ignore_step);
	completion_arm(&done, &n->op, 1);
	store_format(env, &n->disk->disk, &o, &done);
	world_settle(n->pool->w);
	while (n->op.waits != 0 && world_step(n->pool->w))
		;
	if (n->op.waits != 0 || done.rc != 0)
		pool_fail(n->pool, "cannot format the store of %s", n->name);
}

static void add_node(struct pool *p, uint32_t index, const char *zone)
{
	static const struct member_peer all[POOL_NODES_MAX] = {{"a", "tcp:a:7100"},
							       {"b", "tcp:b:7100"},
							       {"c", "tcp:c:7100"},
							       {"d", "tcp:d:7100"},
							       {"w", "tcp:w:7100"}};
	const struct buf_pool_sizes bufs = {.count = {1024, 128, 32}}, none = {.count = {0, 0, 0}};
	struct pool_node *n = &p->nodes[index];

	p->members[index] = all[index];
	*n = (struct pool_node){.pool = p, .id = index + 1, .name = all[index].name, .zone = zone};
	snprintf(n->replication, sizeof(n->replication), "tcp:%.1s:7000", n->name);
	snprintf(n->nbd, sizeof(n->nbd), "tcp:%.1s:10809", n->name);
	n->node = world_node_new(p->w, n->name);
	n->node->user = n;
	n->node->on_crash = on_crash;
	n->quorum = world_env_new(n->node, "quorum", &none);
	n->quorum_disk = sim_disk_new(n->node, "quorum", MEMBER_FILE_BYTES);
	if (index >= p->site_count)
		return;
	n->engine = world_env_new(n->node, "engine", &bufs);
	n->disk = sim_disk_new(n->node, "store", STORE_BYTES);
	n->own_disk = sim_disk_new(n->node, "own", MEMBER_FILE_BYTES);
	sim_disk_add_host_memory(n->disk, WATERMARK_BYTES);
	format_store(n);
}

void pool_open(struct pool *p, uint64_t seed, uint32_t site_count, const char *const *zones)
{
	p->w = world_new(seed);
	p->site_count = site_count;
	p->node_count = site_count | 1;
	for (uint32_t i = 0; i < p->node_count; i++)
		add_node(p, i, i < site_count ? zones[i] : "");
	for (uint32_t i = 0; i < p->node_count; i++)
		pool_boot(&p->nodes[i]);
}

void pool_close(struct pool *p)
{
	p->w->check = NULL;
	for (uint32_t i = 0; i < p->node_count; i++)
		if (p->nodes[i].node->up)
			on_crash(p->nodes[i].node);
	world_free(&p->w);
}
