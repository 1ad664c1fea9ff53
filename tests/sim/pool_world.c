/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The machines of sim_pool, sim_copies and sim_cluster: sites with one store each.
 *
 * Unlike site_world.c, it has no fixed pair and no fixed group.  A site that fails ends the run,
 * unless the run has made its store stale.  A site that joins does what the daemon does: it waits for
 * its id, keeps the newest roster across restarts, and applies each change of it.
 */
#include "tests/sim/pool_world.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include "engine/base/err.h"
#include "engine/config/config.h"
#include "engine/store/watermark.h"
#include "proto/quorum.h"
#include "tests/sim/lockout.h"
#include "tests/sim/quorum_log.h"
#include "tests/sim/site_etcd.h"

#define STORE_BYTES (192ull << 20)
#define SLICE_NS (10 * MS_NS)
#define FOUNDERS 2u
#define DISTANT_ID (CONFIG_DISTANT_ID + FOUNDERS + 1)
#define DISTANT_TIMEOUT_MS 10000u
#define FIRST_ID (ROSTER_LAST_ID - 2 * WORLD_NODES_MAX) /* as after many years */
#define JOIN_NS (60 * SEC_NS)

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
	const struct roster *list = n->seed.saved.version != 0 ? &n->seed.saved : &n->seed.file;

	for (const struct roster_site *x = list->sites; x < list->sites + list->count; x++) {
		struct conductor_site *s = &o->sites[o->site_count++];
		struct repl_peer_opts *peer = &o->peers[o->peer_count];

		s->id = x->id;
		s->is_distant = s->is_async = x->distant;
		snprintf(s->name, sizeof(s->name), "%s", x->name);
		if (x->id == n->id) {
			snprintf(s->zone, sizeof(s->zone), "%s", n->zone);
			continue;
		}
		peer->site = x->id;
		peer->distant = x->distant || n->distant;
		peer->timeout_ms = x->distant || n->distant ? DISTANT_TIMEOUT_MS : 0;
		snprintf(peer->name, sizeof(peer->name), "%s", x->name);
		snprintf(peer->address, sizeof(peer->address), "%s", x->address);
		if (x->distant && n->pool->spec.has_firewall) {
			snprintf(peer->address, sizeof(peer->address), "%s:1", x->name);
			peer->limit.bytes_s = 8U << 20;
		}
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
		.groups_max = n->pool->spec.groups_max,
		.probe_ms = n->pool->spec.probe_ms,
		.keep_crc32c = n->pool->spec.keeps_crc32c,
		.inbox = n->inbox,
		.outbox = n->outbox,
		.own_disk = &n->own_disk->disk,
		.own_format = quorum_log_is_blank(n->own_disk),
		.rules_mutant = n->pool->mutant};

	o.store.mutant = n->pool->store_mutant;
	o.store.unaudited = n->unaudited;
	n->unaudited = false;
	if (n->pool->spec.large_bytes != 0)
		o.store.memory_bytes *= 4;
	snprintf(o.name, sizeof(o.name), "%s", n->name);
	snprintf(o.endpoints.nbd, sizeof(o.endpoints.nbd), "%s", n->nbd);
	list_sites(n, &o);
	n->host = (struct shard_host){env, {env->net}, {env->net}, call, open_disk, close_disk};
	if (shard_set_open(env, world_mailbox_new(n->engine), &n->shards) < 0)
		return -ERR_NOMEM;
	shard_set_add(n->shards, "store", &n->host);
	o.shards = n->shards;
	n->applied = n->seed.saved.version;
	op_init(&n->op, env->ready, ignore_step);
	return site_open(env, &o, &n->op, &n->site);
}

static int boot_member(struct pool_node *n)
{
	const struct pool *p = n->pool;
	const struct member_peer self = {n->name, ""};
	const struct member_opts o = {.name = n->name,
				      .members = n->joins ? &self : p->members,
				      .member_count = n->joins ? 1 : p->member_count,
				      .listen = n->quorum_address,
				      .format = quorum_log_is_blank(n->quorum_disk),
				      .snapshot_entries = p->snapshot_entries,
				      .engine = n->inbox,
				      .inbox = n->outbox,
				      .join = n->joins,
				      .mutant = p->member_mutant,
				      .site = n->engine != NULL ? n->id : 0,
				      .seed = n->engine != NULL ? &n->seed : NULL};

	return member_open(&n->quorum->env, &n->quorum_disk->disk, &o, &n->member);
}

static void boot_keeper(struct pool_node *n)
{
	struct keeper_opts o = {
		.self = n->id, .seed = &n->seed, .inbox = n->outbox, .engine = n->inbox};

	for (const struct roster_site *s = n->seed.file.sites;
	     o.site_count < n->seed.file.count && !s->distant; s++) {
		o.sites[o.site_count].id = s->id;
		memcpy(o.sites[o.site_count++].name, s->name, sizeof(s->name));
	}
	sim_etcd_boot(n->pool->etcd, n->quorum, &o);
}

void pool_boot(struct pool_node *n)
{
	struct pool *p = n->pool;
	int rc = 0;

	if (n->running)
		return;
	if (!n->node->up)
		world_boot(n->node);
	n->boot_at = 0;
	if (n->engine != NULL && !n->distant) {
		n->inbox = world_mailbox_new(n->engine);
		n->outbox = world_mailbox_new(n->quorum);
	}
	if (p->etcd == NULL && !n->distant)
		rc = boot_member(n);
	else if (n->inbox != NULL)
		boot_keeper(n);
	if (rc == 0 && n->engine != NULL && n->id != 0)
		rc = boot_site(n);
	if (rc != 0)
		pool_fail(p, "cannot boot %s: %s", n->name, err_name(rc));
	n->running = true;
	world_settle(p->w);
}

static void await_id(struct pool_node *n)
{
	int rc = authority_await_id(n->inbox, &n->id, &n->seed.saved);

	if (rc == 0)
		rc = boot_site(n);
	if (rc < 0 && rc != -ERR_AGAIN)
		pool_fail(n->pool, "%s cannot join: %s", n->name, err_name(rc));
}

/* A refusal is temporary: the site's views may not yet show that a removed site has no replica. */
static void follow_roster(struct pool_node *n)
{
	const struct roster *roster = authority_roster(site_authority(n->site));
	struct site_opts o = {.replication_listen = n->replication};
	char text[REQUEST_TEXT_BYTES];

	if (roster_version(roster) > n->seed.saved.version)
		n->seed.saved = *roster;
	list_sites(n, &o);
	if (site_set_sites(n->site, &o, text) == 0)
		n->applied = n->seed.saved.version;
}

static struct conductor *conductor_of(struct world_node *node)
{
	return pool_conductor(node->user);
}

static void on_crash(struct world_node *node)
{
	struct pool_node *n = node->user;
	bool had_site = n->site != NULL && !n->distant;
	struct authority *a = NULL;
	struct completion done;

	if (n->site != NULL)
		site_close(&n->site);
	if (n->shards != NULL)
		shard_set_close(&n->shards);
	if (n->member != NULL)
		member_discard(&n->member);
	if (n->pool->etcd != NULL)
		sim_etcd_crashed(n->pool->etcd, node);
	n->running = false;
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
	pool_check_store(n, false);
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
			if (n->running && n->joins && n->id == 0)
				await_id(n);
			if (pool_conductor(n) != NULL &&
			    roster_version(authority_roster(site_authority(n->site))) > n->applied)
				follow_roster(n);
			if (p->restarts_stale_sites && n->site != NULL &&
			    site_rc(n->site) == -ERR_STALE)
				pool_crash(n, WORLD_CRASH_KILL, SEC_NS);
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

void pool_format_store(struct pool_node *n)
{
	struct store_format_opts o = {.journal_percent = n->pool->spec.large_bytes != 0 ? 10 : 25};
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

static void set_name(struct pool_node *n, const char *name)
{
	snprintf(n->name, sizeof(n->name), "%s", name);
	snprintf(n->replication, sizeof(n->replication), "tcp:%.7s:7000", name);
	snprintf(n->nbd, sizeof(n->nbd), "tcp:%.7s:10809", name);
	snprintf(n->quorum_address, sizeof(n->quorum_address), "tcp:%.7s:7100", name);
}

static void add_node(struct pool *p, uint32_t index, const char *name, const char *zone, bool joins)
{
	const struct buf_pool_sizes bufs = {.count = {1024, 128, 32}}, none = {.count = {0, 0, 0}};
	const struct buf_pool_sizes many = {.count = {4096, 512, 192}};
	struct pool_node *n = &p->nodes[index];

	memset(n, 0, sizeof(*n));
	n->pool = p;
	n->zone = zone;
	n->distant = p->spec.has_distant && index + 1 == p->site_count;
	n->id = n->distant ? DISTANT_ID : 0;
	n->joins = joins && !n->distant;
	set_name(n, name);
	if (!joins) {
		p->members[p->member_count++] = (struct member_peer){n->name, n->quorum_address};
		n->id = p->member_count;
	}
	n->node = world_node_new(p->w, n->name);
	n->node->host = p->spec.has_hosts ? n->node->id + 1 : 0;
	n->node->user = n;
	n->node->on_crash = on_crash;
	n->node->conductor = conductor_of;
	p->w->operator= & lockout_operator;
	n->quorum = world_env_new(n->node, "quorum", &none);
	n->quorum_disk = sim_disk_new(n->node, "quorum", MEMBER_FILE_BYTES);
	if (index >= p->site_count)
		return;
	n->engine = world_env_new(n->node, "engine", p->spec.large_bytes != 0 ? &many : &bufs);
	n->disk = sim_disk_new(n->node, "store",
			       p->spec.large_bytes != 0 ? p->spec.large_bytes : STORE_BYTES);
	n->own_disk = sim_disk_new(n->node, "own", MEMBER_FILE_BYTES);
	sim_disk_add_host_memory(n->disk, WATERMARK_BYTES);
	pool_format_store(n);
}

static struct roster_site describe(const struct pool_node *n)
{
	struct roster_site s = {.id = (uint16_t)n->id, .async = n->distant, .distant = n->distant};

	snprintf(s.name, sizeof(s.name), "%s", n->name);
	snprintf(s.zone, sizeof(s.zone), "%s", n->zone);
	snprintf(s.address, sizeof(s.address), "%s", n->replication);
	if (n->pool->etcd == NULL && !n->distant)
		snprintf(s.quorum_address, sizeof(s.quorum_address), "%s", n->quorum_address);
	return s;
}

/* As from a configuration file, which lists the first sites, or none at a site that joins. */
static void configure(struct pool_node *n)
{
	const struct pool *p = n->pool;

	n->seed.self = describe(n);
	n->seed.file.next_id = FIRST_ID;
	for (const struct pool_node *x = p->nodes; x < p->nodes + p->site_count && !n->joins; x++) {
		const struct roster_site s = describe(x);

		if (!x->joins && roster_add(&n->seed.file, &s) < 0)
			pool_fail(n->pool, "cannot list %s", x->name);
	}
}

static void change_at(const struct pool_node *at, const struct pool_node *n,
		      enum members_ask_kind kind)
{
	struct pool *p = n->pool;
	struct members_ask ask = {.kind = kind, .timeout_ms = 10000};
	struct members_answer answer = {.text = "the request was not accepted"};

	snprintf(ask.name, sizeof(ask.name), "%s", n->name);
	snprintf(ask.zone, sizeof(ask.zone), "%s", n->zone);
	snprintf(ask.address, sizeof(ask.address), "%s",
		 kind == MEMBERS_REPLACE ? "" : n->replication);
	snprintf(ask.quorum_address, sizeof(ask.quorum_address), "%s", n->quorum_address);
	for (uint64_t end = p->w->now + JOIN_NS; p->w->now < end && pool_run(p, SLICE_NS);) {
		struct authority *a = site_authority(at->site);
		uint64_t ticket;

		if (a == NULL || authority_members(a, &ask, &ticket) < 0)
			continue;
		do
			answer = authority_status(a)->change;
		while ((answer.ticket != ticket || !answer.done) && pool_run(p, SLICE_NS));
		if (answer.rc == 0)
			return;
	}
	pool_fail(p, "cannot change site %s: %s", n->name, answer.text);
}

/* At the first site, which must be up. */
static void change_sites(const struct pool_node *n, enum members_ask_kind kind)
{
	change_at(n->pool->nodes, n, kind);
}

void pool_readmit(const struct pool_node *n, const struct pool_node *at)
{
	change_at(at, n, MEMBERS_REPLACE);
}

static void await_roster(struct pool *p)
{
	for (uint64_t end = p->w->now + JOIN_NS; pool_run(p, 10 * SLICE_NS);) {
		const struct pool_node *n = p->nodes;

		while (n < p->nodes + p->site_count && pool_conductor(n) != NULL &&
		       n->applied == p->nodes[0].applied && n->seed.saved.count == p->site_count)
			n++;
		if (n == p->nodes + p->site_count)
			return;
		if (p->w->now > end)
			pool_fail(p, "%s does not have the list of sites", n->name);
	}
}

void pool_open(struct pool *p, uint64_t seed, const struct pool_spec *spec)
{
	bool fixed = spec->kind == POOL_FIXED;

	p->w = world_new(seed);
	p->spec = *spec;
	p->site_count = spec->site_count;
	p->node_count = fixed ? p->site_count | 1 : p->site_count + 1;
	for (uint32_t i = 0; i < p->site_count; i++) {
		char name[16];

		snprintf(name, sizeof(name), fixed ? "%c" : "s%u", fixed ? 'a' + i : i);
		add_node(p, i, name, spec->zones[i], !fixed && i >= FOUNDERS);
	}
	if (p->node_count > p->site_count)
		add_node(p, p->site_count, "w", "", false);
	if (spec->kind == POOL_ETCD)
		p->etcd = sim_etcd_new(p->nodes[p->site_count].node, seed);
	for (uint32_t i = 0; i < p->site_count; i++)
		configure(&p->nodes[i]);
	for (uint32_t i = 0; i < p->node_count; i++)
		pool_boot(&p->nodes[i]);
	if (fixed || p->site_count - spec->has_distant == FOUNDERS)
		return;
	for (uint32_t i = FOUNDERS; i < p->site_count - spec->has_distant; i++)
		change_sites(&p->nodes[i], MEMBERS_SITE_ADD);
	await_roster(p);
}

struct pool_node *pool_site(struct pool *p, uint32_t id)
{
	for (uint32_t i = 0; i < p->site_count; i++)
		if (p->nodes[i].id == id)
			return &p->nodes[i];
	return NULL;
}

void pool_replace(struct pool_node *n, const char *name)
{
	struct pool *p = n->pool;

	pool_crash(n, WORLD_CRASH_POWER, 0);
	change_sites(n, MEMBERS_SITE_REMOVE);
	add_node(p, (uint32_t)(n - p->nodes), name, n->zone, true);
	configure(n);
	pool_boot(n);
	change_sites(n, MEMBERS_SITE_ADD);
	await_roster(p);
}

void pool_close(struct pool *p)
{
	p->w->check = NULL;
	for (uint32_t i = 0; i < p->node_count; i++)
		if (p->nodes[i].node->up)
			on_crash(p->nodes[i].node);
	if (p->etcd != NULL)
		sim_etcd_free(&p->etcd);
	world_free(&p->w);
	free(p->shapes);
}
