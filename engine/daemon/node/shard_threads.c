/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The threads that run the shards of a daemon.
 *
 * A worker has its own loop, buffers and TLS contexts, and implements struct shard_host with a call queue.
 * Workers start as stores are added.  If `threads` is less than the number of stores, they are shared in turn.
 * The worker of `store:` is the site's own thread, where a call is a function call.
 */
#include "engine/daemon/node/shard_threads.h"

#include <semaphore.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "engine/base/log.h"
#include "engine/config/certs.h"
#include "engine/config/config_stores.h"
#include "engine/daemon/node/log_queue.h"
#include "engine/daemon/node/seal.h"
#include "engine/daemon/node/watchdog.h"
#include "engine/os/posix/file.h"
#include "engine/os/uring/call.h"
#include "engine/os/uring/disk.h"
#include "engine/os/uring/mailbox.h"
#include "engine/os/uring/thread.h"
#include "engine/sched/jobs.h"

/* A call is tried twice, because the first timeout may come from a pause of the whole process. */
#define CALL_TIMEOUT_S 1u
#define STOP_TIMEOUT_S 15u

enum { LINKS, CLIENTS, USES };

struct worker {
	struct shard_host host;
	const struct config *config; /* only fields that a reload leaves alone */
	struct uring_thread *thread; /* NULL: not started, or the site's own */
	struct disk *locked;	     /* of `store:`, until its shard takes it */
	sem_t started, released;     /* the call queue exists; nobody uses it any more */
	struct uring_loop *loop;
	struct call_queue *calls;
	struct watchdog *watchdog;
	struct op op;
	struct seal *seals[USES];
	struct completion seals_stopped[USES];
	bool stop;
	char name[16];
};

struct shard_threads {
	const struct config *config;
	struct uring_options options;
	struct mailbox *inbox;
	struct shard_set *set;
	struct seal *tls[USES];
	struct worker workers[SHARDS_MAX];
	struct site_activity activity;
	_Atomic uint64_t used_ns;
};

static struct mono_ns share_activity(struct site_activity *a, struct mono_ns used)
{
	struct shard_threads *t = container_of(a, struct shard_threads, activity);
	uint64_t seen_ns = atomic_load_explicit(&t->used_ns, memory_order_relaxed);

	if (used.v <= seen_ns)
		return (struct mono_ns){seen_ns};
	/* A race can only lose a slightly later time. */
	atomic_store_explicit(&t->used_ns, used.v, memory_order_relaxed);
	return used;
}

struct site_activity *shard_threads_activity(struct shard_threads *t)
{
	return &t->activity;
}

static int worker_call(struct shard_host *h, void (*function)(void *arg), void *arg)
{
	struct call_queue *q = container_of(h, struct worker, host)->calls;

	if (q == NULL) {
		function(arg);
		return 0;
	}
	if (call_queue_is_stalled(q))
		return -ERR_TIMEOUT;
	return call_queue_run(q, function, arg, CALL_TIMEOUT_S) == 0
		       ? 0
		       : call_queue_run(q, function, arg, CALL_TIMEOUT_S);
}

static void report_unopened(const struct worker *w, const char *path, int rc)
{
	bool is_absent = rc == -ERR_NOT_FOUND || rc == -ERR_NOT_STORE;
	char advice[CONFIG_ADVICE_BYTES];

	log_error(w->host.env->log, "node", "cannot open the store %s: %s%s%s", path, err_text(rc),
		  is_absent ? "; " : "",
		  is_absent ? config_missing_store_advice(w->config, path, advice) : "");
}

/* Another disk can have taken the name of ours. */
static void worker_report_no_store(struct shard_host *h, const char *path)
{
	if (config_store_is_device(path))
		report_unopened(container_of(h, struct worker, host), path, -ERR_NOT_STORE);
}

static int worker_open_disk(struct shard_host *h, const char *path, struct store_opts *opts,
			    struct disk **ret_disk)
{
	struct worker *w = container_of(h, struct worker, host);
	/* Waiting for the lock would hold up a store that this thread already serves. */
	struct uring_disk_options o = {.lock_wait_ms = w->calls != NULL && w->watchdog == NULL
							       ? URING_LOCK_WAIT_MS / 2
							       : 0,
				       .host_memory_bytes = config_watermark_bytes(w->config)};
	int rc = w->locked != NULL ? 0 : uring_disk_open(w->loop, path, &o, &w->locked);

	if (rc == -ERR_NOT_FOUND && config_store_is_device(path))
		report_unopened(w, path, rc);
	if (rc < 0)
		return rc;
	*ret_disk = w->locked;
	w->locked = NULL;
	if (file_store_hazard(path) != NULL)
		log_warn(h->env->log, "node", "the store %s %s", path, file_store_hazard(path));
	config_store_mark(path, w->config->store);
	opts->journal_percent = config_journal_percent(w->config, (*ret_disk)->bytes);
	return w->watchdog != NULL || w->calls == NULL
		       ? 0
		       : watchdog_start(w->loop, h->env->log, w->config->timers.hang_ms,
					&w->watchdog);
}

static void worker_close_disk(struct shard_host *h, struct disk **disk)
{
	uring_disk_close(disk);
}

static void worker_step(struct op *op)
{
	container_of(op, struct worker, op)->stop = op->waits == 0;
}

static void worker_stop(void *arg)
{
	struct worker *w = arg;

	for (uint32_t use = 0; use < USES; use++) {
		if (w->seals[use] == NULL)
			continue;
		completion_arm(&w->seals_stopped[use], &w->op, 1u << use);
		seal_stop(w->seals[use], &w->seals_stopped[use]);
	}
	op_wake(&w->op);
}

static void abandon_process(struct log *log, const char *thread, const char *cause)
{
	log_error(log, "node", "thread %s %s; exiting", thread, cause);
	log_queue_linger();
	_exit(1);
}

static void worker_init(struct worker *w, struct uring_loop *loop)
{
	struct env *env = uring_loop_env(loop);

	w->loop = loop;
	w->host = (struct shard_host){env,
				      {env->net},
				      {env->net},
				      worker_call,
				      worker_open_disk,
				      worker_close_disk,
				      worker_report_no_store};
}

static int worker_run(struct uring_loop *loop, void *arg)
{
	struct worker *w = arg;
	struct env *env = uring_loop_env(loop);
	int rc = call_queue_open(loop, &w->calls);

	worker_init(w, loop);
	op_init(&w->op, env->ready, worker_step);
	sem_post(&w->started);
	if (rc < 0)
		return rc;
	if (uring_loop_run(loop, &w->stop) < 0)
		abandon_process(env->log, w->name, "cannot submit I/O");
	watchdog_stop(&w->watchdog);
	for (uint32_t use = 0; use < USES; use++)
		seal_close(&w->seals[use]);
	while (sem_wait(&w->released) != 0)
		;
	call_queue_close(&w->calls);
	return 0;
}

struct credentials {
	struct worker *worker;
	const struct config *config;
	enum seal_use use;
	struct identity *identity;
	int rc;
};

static void install(void *arg)
{
	struct credentials *c = arg;
	struct shard_host *h = &c->worker->host;
	struct seal **seal = &c->worker->seals[c->use == SEAL_NBD ? CLIENTS : LINKS];

	if (*seal != NULL)
		seal_renew(*seal, &c->identity);
	else if ((c->rc = seal_open(h->env, c->config, c->use, &c->identity, seal)) < 0)
		return;
	tls_use_threads(seal_tls(*seal), uring_loop_io_threads(c->worker->loop));
	if (c->use == SEAL_REPLICATION)
		seal_set_sites(*seal, c->config);
	(c->use == SEAL_NBD ? &h->nbd : &h->replication)->encrypted = tls_net(seal_tls(*seal));
}

static int worker_secure(struct shard_threads *t, struct worker *w, const struct config *config)
{
	int rc = 0;

	for (uint32_t use = 0; use < USES && rc == 0; use++) {
		struct credentials c = {w, config, use == LINKS ? SEAL_REPLICATION : SEAL_NBD};
		struct identity_fault fault;

		if (t->tls[use] != NULL && w->thread == NULL)
			(use == LINKS ? &w->host.replication : &w->host.nbd)->encrypted =
				tls_net(seal_tls(t->tls[use]));
		if (t->tls[use] == NULL || w->thread == NULL)
			continue;
		rc = certs_load(config, seal_identity_use(c.use), &c.identity, &fault);
		if (rc == 0)
			rc = worker_call(&w->host, install, &c);
		rc = rc < 0 ? rc : c.rc;
		identity_close(&c.identity);
	}
	if (rc < 0)
		log_error(t->options.log, "node", "cannot load the certificates in thread %s: %s",
			  w->name, err_text(rc));
	return rc;
}

static int worker_start(struct shard_threads *t, struct worker *w)
{
	struct uring_thread_options o = {w->name, t->options, worker_run, w};
	int rc;

	snprintf(w->name, sizeof(w->name), "shard-%u", (uint8_t)(w - t->workers));
	w->config = t->config;
	sem_init(&w->started, 0, 0);
	sem_init(&w->released, 0, 0);
	rc = uring_thread_start(&o, &w->thread);
	while (rc == 0 && sem_wait(&w->started) != 0)
		;
	return rc == 0 && w->calls == NULL ? uring_thread_join(&w->thread) : rc;
}

static int add_store(struct shard_threads *t, const struct config *config, const char *path)
{
	uint32_t threads = t->config->threads != 0 ? t->config->threads : SHARDS_MAX;
	int rc = shard_set_next(t->set);
	struct worker *w = &t->workers[rc < 0 ? 0 : (uint32_t)rc % threads];

	if (rc >= 0 && w->loop == NULL)
		rc = worker_start(t, w);
	if (rc >= 0)
		rc = worker_secure(t, w, config);
	if (rc < 0)
		log_error(t->options.log, "node", "cannot add store %s: %s", path, err_text(rc));
	else
		shard_set_add(t->set, path, &w->host);
	return rc;
}

int shard_threads_apply(struct shard_threads *t, const struct config *config, const char **ret_kept)
{
	uint32_t known = 0;
	int rc = 0;

	*ret_kept = NULL;
	for (uint32_t shard = 0; shard < SHARDS_MAX; shard++) {
		const char *path = shard_set_path(t->set, shard);
		uint32_t i = 0;

		if (path == NULL)
			continue;
		while (config_store_at(config, i) != NULL &&
		       strcmp(config_store_at(config, i), path) != 0)
			i++;
		known |= 1u << i;
		if (config_store_at(config, i) != NULL)
			shard_set_retry(t->set, shard);
		else if (shard_set_remove(t->set, shard) < 0)
			*ret_kept = path;
	}
	for (uint32_t i = 0; config_store_at(config, i) != NULL && rc == 0; i++)
		if ((known >> i & 1u) == 0)
			rc = add_store(t, config, config_store_at(config, i));
	return rc;
}

int shard_threads_secure(struct shard_threads *t, const struct config *config,
			 struct seal *replication, struct seal *nbd)
{
	int rc = 0;

	t->tls[LINKS] = replication;
	t->tls[CLIENTS] = nbd;
	for (struct worker *w = t->workers; w < t->workers + SHARDS_MAX; w++)
		if (w->loop != NULL && worker_secure(t, w, config) < 0)
			rc = -ERR_FAILED;
	return rc;
}

/* The store is locked before any other file of the site is touched. */
static int lock_only_store(struct worker *w, struct uring_loop *loop, const struct config *config)
{
	struct uring_disk_options o = {.lock_wait_ms = URING_LOCK_WAIT_MS,
				       .host_memory_bytes = config_watermark_bytes(config)};
	int rc = uring_disk_open(loop, config->store, &o, &w->locked);

	worker_init(w, loop);
	w->config = config;
	if (rc < 0)
		report_unopened(w, config->store, rc);
	return rc;
}

int shard_threads_open(struct uring_loop *loop, const struct uring_options *options,
		       const struct config *config, struct shard_threads **ret)
{
	struct shard_threads *t = calloc(1, sizeof(*t));
	int rc = t == NULL ? -ERR_NOMEM : uring_mailbox_open(loop, &t->inbox);

	if (rc == 0 && (rc = shard_set_open(uring_loop_env(loop), t->inbox, &t->set)) < 0)
		uring_mailbox_close(&t->inbox);
	if (rc < 0) {
		free(t);
		return rc;
	}
	t->config = config;
	t->options = *options;
	t->activity.share = share_activity;
	*ret = t;
	return config->store_count == 0 ? lock_only_store(t->workers, loop, config) : 0;
}

struct shard_set *shard_threads_set(struct shard_threads *t)
{
	return t->set;
}

void shard_threads_close(struct shard_threads **tp)
{
	struct shard_threads *t = *tp;

	*tp = NULL;
	if (t == NULL)
		return;
	for (struct worker *w = t->workers; w < t->workers + SHARDS_MAX; w++) {
		if (w->locked != NULL)
			uring_disk_close(&w->locked);
		if (w->thread == NULL)
			continue;
		if (!shard_set_is_closed(t->set) ||
		    call_queue_run(w->calls, worker_stop, w, STOP_TIMEOUT_S) < 0)
			abandon_process(t->options.log, w->name,
					"cannot be stopped, because a store does not respond");
		sem_post(&w->released);
		(void)uring_thread_join(&w->thread);
	}
	shard_set_close(&t->set);
	uring_mailbox_close(&t->inbox);
	free(t);
}
