/* SPDX-License-Identifier: Apache-2.0 */
/*
 * How write throughput grows with the number of shards when only the CPU limits it.
 *
 * usage: shard_bench [SECONDS [SHARDS [ROUNDS]]]
 *
 * A standalone site runs in this process, with its stores in memory.  Each shard has one volume and a load generator
 * in its own thread, which keeps 32 random 4 KiB writes in flight.  They take the engine's whole write path, including
 * destaging, but no socket or disk.  Rounds alternate between load on one shard and load on all of them.
 */
#include <semaphore.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "engine/daemon/node/log_stderr.h"
#include "engine/daemon/site/directory.h"
#include "engine/daemon/site/shard_set.h"
#include "engine/os/uring/call.h"
#include "engine/os/uring/mailbox.h"
#include "engine/os/uring/thread.h"
#include "engine/quorum/member/member.h"
#include "engine/shard/volume/volume.h"
#include "tests/lib/requests.h"

#define STORE_BYTES (512ull << 20)
#define VOLUME_BYTES (128u << 20)
#define DEPTH 32u
#define ROUNDS_MAX 99u

struct memory_disk {
	struct disk disk;
	uint8_t *data;
};

struct worker {
	struct shard_host host;
	struct call_queue *calls;
	sem_t started;
	struct memory_disk disk;
	struct op op, idle;
	struct conductor_request request;
	struct volume_client client;
	struct volume_io ios[DEPTH];
	unsigned seed;
	bool wanted, loaded, answered;
	uint64_t writes, writes_seen;
} __attribute__((aligned(128)));

struct bench {
	struct log_stderr log;
	struct uring_options options;
	struct uring_loop *loop;
	struct shard_directory *shards;
	struct memory_disk registry;
	uint32_t count;
	struct worker workers[SHARDS_MAX];
};

static void must(int rc, const char *action)
{
	if (rc >= 0)
		return;
	fprintf(stderr, "shard_bench: cannot %s: %s\n", action, err_text(rc));
	_exit(1);
}

static double seconds_of(clockid_t clock)
{
	struct timespec t;

	clock_gettime(clock, &t);
	return (double)t.tv_sec + (double)t.tv_nsec / 1e9;
}

static void memory_submit(struct disk *disk, struct disk_req *req)
{
	uint8_t *at = container_of(disk, struct memory_disk, disk)->data + req->off;

	for (uint32_t i = 0; i < req->iov_count; at += req->iov[i++].iov_len)
		if (req->kind == DISK_READ)
			memcpy(req->iov[i].iov_base, at, req->iov[i].iov_len);
		else
			memcpy(at, req->iov[i].iov_base, req->iov[i].iov_len);
	completion_fire(&req->done, 0);
}

static void memory_open(struct memory_disk *d, uint64_t bytes)
{
	static const struct disk_ops ops = {memory_submit};

	*d = (struct memory_disk){{.ops = &ops, .bytes = bytes, .name = "memory"},
				  aligned_alloc(BLOCK_BYTES, bytes)};
	must(d->data != NULL ? 0 : -ERR_NOMEM, "allocate a store");
	memset(d->data, 0, bytes);
}

static int host_call(struct shard_host *h, void (*function)(void *arg), void *arg)
{
	return call_queue_run(container_of(h, struct worker, host)->calls, function, arg, 30);
}

static int host_open(struct shard_host *h, const char *path, struct store_opts *opts,
		     struct disk **ret_disk)
{
	*ret_disk = &container_of(h, struct worker, host)->disk.disk;
	return 0;
}

static void host_close(struct shard_host *h, struct disk **disk)
{
	*disk = NULL;
}

static void ignore(struct op *op)
{
}

static void generate(struct op *op)
{
	struct worker *w = container_of(op, struct worker, op);

	for (uint32_t i = 0; i < DEPTH && w->loaded; i++) {
		struct volume_io *io = &w->ios[i];

		if (completion_armed(&io->done))
			continue;
		must(io->done.rc, "write");
		w->writes++;
		io->off = (uint64_t)rand_r(&w->seed) % (VOLUME_BYTES / BLOCK_BYTES) * BLOCK_BYTES;
		completion_arm(&io->done, op, 1u << i);
		volume_submit(&w->client, io);
	}
}

static int worker_run(struct uring_loop *loop, void *arg)
{
	struct env *env = uring_loop_env(loop);
	struct worker *w = arg;
	struct store_format_opts format = {.uuid = {{(uint8_t)w->seed}}, .journal_percent = 25};

	w->host =
		(struct shard_host){env, {env->net}, {env->net}, host_call, host_open, host_close};
	op_init(&w->op, env->ready, generate);
	op_init(&w->idle, env->ready, ignore);
	memory_open(&w->disk, STORE_BYTES);
	completion_arm(&w->request.done, &w->idle, 1);
	store_format(env, &w->disk.disk, &format, &w->request.done);
	while (w->idle.waits != 0)
		must(uring_loop_turn(loop, MS_NS), "run a loop");
	must(w->request.done.rc, "format a store");
	must(call_queue_open(loop, &w->calls), "open a queue");
	sem_post(&w->started);
	return uring_loop_run(loop, &(bool){false});
}

static void submit(struct shard_view *v, void *arg)
{
	struct worker *w = arg;

	completion_arm(&w->request.done, &w->idle, 1);
	conductor_submit(v->conductor, &w->request);
}

static void attach(struct shard_view *v, void *arg)
{
	char message[REQUEST_TEXT_BYTES];
	struct worker *w = arg;
	struct volume *volume;

	must(volume_find(v->conductor, "", 0, &volume, message, sizeof(message)),
	     "find the volume");
	completion_arm(&w->client.revoked, &w->idle, 1);
	must(volume_attach(volume, &w->client), "attach the volume");
	for (struct volume_io *io = w->ios; io < w->ios + DEPTH; io++) {
		*io = (struct volume_io){.kind = VOLUME_WRITE,
					 .bytes = BLOCK_BYTES,
					 .buf = buf_take(v->env->bufs, BLOCK_BYTES)};
		memset(io->buf->data, (int)(io - w->ios) + 1, BLOCK_BYTES);
	}
}

static void poll_worker(struct shard_view *v, void *arg)
{
	struct worker *w = arg;

	w->answered = w->idle.waits == 0;
	w->loaded = w->wanted;
	w->writes_seen = w->writes;
	w->writes = 0;
	op_wake(&w->op);
}

static void call(struct bench *b, uint32_t shard, shard_function *f)
{
	must(b->shards->call(b->shards, shard, f, &b->workers[shard]), "reach a shard");
}

static void run_for(struct bench *b, double seconds)
{
	for (double end = seconds_of(CLOCK_MONOTONIC) + seconds; seconds_of(CLOCK_MONOTONIC) < end;)
		must(uring_loop_turn(b->loop, 20 * MS_NS), "run a loop");
}

static void create(struct bench *b, uint32_t shard, const struct request_kind *kind)
{
	struct worker *w = &b->workers[shard];

	w->request = (struct conductor_request){.kind = kind, .name = "v"};
	if (kind == REQUEST_VOLUME_CREATE)
		*volume_args(&w->request) = (struct volume_args){VOLUME_BYTES, BLOCK_BYTES};
	w->request.group[0] = (char)('a' + shard);
	call(b, shard, submit);
	for (w->answered = false; !w->answered; call(b, shard, poll_worker))
		run_for(b, 0.01);
	must(w->request.done.rc, "create a volume");
}

static void start_site(struct bench *b)
{
	struct site_opts o = {.id = 1,
			      .name = "bench",
			      .sites = {{1, "bench"}},
			      .site_count = 1,
			      .sharded = true,
			      .timers = {100, 600, 800, 880, 1000, 8000},
			      .store = {.memory_bytes = 256u << 20, .disk_stall_ms = 30000},
			      .alone_disk = &b->registry.disk,
			      .alone_format = true};
	struct uring_thread *thread;
	struct mailbox *inbox;
	struct site *site;

	log_stderr_init(&b->log, STDERR_FILENO, LOG_ERROR, false);
	b->options = (struct uring_options){.bufs = {{12288, 768, 96}}, .log = &b->log.log};
	must(uring_loop_open(&b->options, &b->loop), "open a loop");
	must(uring_mailbox_open(b->loop, &inbox), "open a mailbox");
	must(shard_set_open(uring_loop_env(b->loop), inbox, &o.shards), "open the shards");
	for (struct worker *w = b->workers; w < b->workers + b->count; w++) {
		w->seed = (unsigned)(w - b->workers) + 1;
		sem_init(&w->started, 0, 0);
		must(uring_thread_start(
			     &(struct uring_thread_options){"shard", b->options, worker_run, w},
			     &thread),
		     "start a thread");
		sem_wait(&w->started);
		shard_set_add(o.shards, "memory", &w->host);
	}
	memory_open(&b->registry, MEMBER_FILE_BYTES);
	must(site_open(uring_loop_env(b->loop), &o, NULL, &site), "open the site");
	while (site_state(site) == SITE_OPENING)
		run_for(b, 0.01);
	must(site_rc(site), "open the site");
	b->shards = shard_set_directory(o.shards);
}

/* Puts load on the first `count` shards, and returns the writes since the last call. */
static double set_load(struct bench *b, uint32_t count)
{
	double writes = 0;

	for (uint32_t i = 0; i < b->count; i++) {
		b->workers[i].wanted = i < count;
		call(b, i, poll_worker);
		writes += (double)b->workers[i].writes_seen;
	}
	return writes;
}

static double measure(struct bench *b, uint32_t count, double seconds)
{
	double wall, cpu, writes;

	set_load(b, count);
	run_for(b, 1); /* journals reach their steady state */
	set_load(b, count);
	wall = seconds_of(CLOCK_MONOTONIC);
	cpu = seconds_of(CLOCK_PROCESS_CPUTIME_ID);
	run_for(b, seconds);
	writes = set_load(b, 0);
	wall = seconds_of(CLOCK_MONOTONIC) - wall;
	cpu = seconds_of(CLOCK_PROCESS_CPUTIME_ID) - cpu;
	printf("%6u %10.0f %13.2f %11.2f\n", count, writes / wall, cpu / writes * 1e6, cpu / wall);
	fflush(stdout);
	return writes / wall;
}

static int ascending(const void *a, const void *b)
{
	return (*(const double *)a > *(const double *)b) -
	       (*(const double *)a < *(const double *)b);
}

int main(int argc, char **argv)
{
	static struct bench b;
	double seconds = argc > 1 ? strtod(argv[1], NULL) : 4, ratios[ROUNDS_MAX];
	size_t rounds = argc > 3 ? strtoul(argv[3], NULL, 10) : 5;

	b.count = argc > 2 ? (uint32_t)strtoul(argv[2], NULL, 10) : 2;
	if (!(seconds > 0) || b.count < 2 || b.count > SHARDS_MAX || rounds == 0 ||
	    rounds > ROUNDS_MAX) {
		fprintf(stderr,
			"usage: shard_bench [SECONDS [SHARDS (2 to 16) [ROUNDS (1 to 99)]]]\n");
		return 2;
	}
	start_site(&b);
	for (uint32_t i = 0; i < b.count; i++) {
		create(&b, i, REQUEST_GROUP_CREATE);
		create(&b, i, REQUEST_VOLUME_CREATE);
		call(&b, i, attach);
	}
	printf("shards   writes/s  CPU us/write  cores used\n");
	for (size_t i = 0; i < rounds; i++) {
		double one = measure(&b, 1, seconds);

		ratios[i] = measure(&b, b.count, seconds) / one;
	}
	qsort(ratios, rounds, sizeof(*ratios), ascending);
	printf("%u shards against one: %.2f times (median of %zu rounds; %.2f to %.2f)\n", b.count,
	       ratios[rounds / 2], rounds, ratios[0], ratios[rounds - 1]);
	return 0;
}
