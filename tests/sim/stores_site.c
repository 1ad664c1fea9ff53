/* SPDX-License-Identifier: Apache-2.0 */
/* A simulated site with several stores.  Each has an environment of its own, and a call is a function call. */
#include "tests/sim/stores_site.h"

static int call(struct shard_host *h, void (*function)(void *arg), void *arg)
{
	if (container_of(h, struct sim_store, host)->deaf)
		return -ERR_TIMEOUT;
	function(arg);
	return 0;
}

static int open_disk(struct shard_host *h, const char *path, struct store_opts *opts,
		     struct disk **ret_disk)
{
	struct sim_store *store = container_of(h, struct sim_store, host);

	if (store->missing)
		return -ERR_NOT_FOUND;
	*ret_disk = &store->disk->disk;
	return 0;
}

static void close_disk(struct shard_host *h, struct disk **disk)
{
	*disk = NULL;
}

void stores_site_init(struct stores_site *s, struct sim_site *x, uint32_t count)
{
	static const char *const names[SIM_STORES] = {"store0", "store1", "store2"};
	const struct buf_pool_sizes bufs = {.count = {1024, 128, 32}};

	*s = (struct stores_site){.x = x, .count = count};
	for (uint32_t i = 0; i < SIM_STORES && (i == 0 || i < count); i++) {
		struct env *env = &world_env_new(x->node, names[i], &bufs)->env;

		s->stores[i].host = (struct shard_host){env,  {env->net}, {env->net},
							call, open_disk,  close_disk};
		s->stores[i].disk =
			i == 0 ? x->disk : sim_disk_new(x->node, names[i], x->disk->disk.bytes);
		sim_site_format(x, s->stores[i].disk);
	}
}

static void keep_view(struct shard_view *v, void *arg)
{
	((struct sim_store *)arg)->view = v;
}

void stores_site_boot(struct stores_site *s, struct site_opts *opts)
{
	if (s->count == 0)
		return;
	if (shard_set_open(&s->x->engine->env, world_mailbox_new(s->x->engine), &s->set) < 0)
		UNREACHABLE("out of memory");
	s->first = (uint32_t)prng_below(&s->x->sim->prng, s->count);
	for (uint32_t i = 0; i < s->count; i++) {
		struct sim_store *store = &s->stores[(s->first + i) % s->count];

		store->view = NULL;
		shard_set_add(s->set, store->disk->name, &store->host);
	}
	opts->shards = s->set;
	opts->sharded = true;
}

void stores_site_crashed(struct stores_site *s)
{
	if (s->set != NULL)
		shard_set_close(&s->set);
}

void stores_site_reload(struct stores_site *s)
{
	for (uint32_t i = 0; i < s->count && sim_site_serving(s->x); i++)
		shard_set_retry(s->set, i);
}

struct conductor *stores_site_conductor(struct stores_site *s, uint32_t store)
{
	struct sim_store *wanted = &s->stores[store];
	struct shard_directory *d;

	if (!sim_site_serving(s->x) || wanted->disk == NULL)
		return NULL;
	if (s->count == 0)
		return site_conductor(s->x->site);
	d = shard_set_directory(s->set);
	if (wanted->view == NULL)
		(void)d->call(d, (store + s->count - s->first) % s->count, keep_view, wanted);
	return wanted->view != NULL ? wanted->view->conductor : NULL;
}
