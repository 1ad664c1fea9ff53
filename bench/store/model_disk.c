/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A modelled disk and an event loop in virtual time.
 *
 * Requests pass the limits on operations and bandwidth in order, and complete a fixed latency later.
 * The processor is infinitely fast, so counts and virtual times are the same in every run.
 *
 * Data blocks all hold one pattern and are not kept.  The second copy of a page is a reference to the
 * first.  Any other block is stored as the words that differ from those one leaf entry earlier, so a
 * full TiB takes about 300 MiB.
 */
#include "bench/store/model_disk.h"

#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#include "engine/base/buf.h"
#include "engine/base/err.h"
#include "engine/base/saturate.h"
#include "proto/store.h"

#define DATA_WORD (MODEL_DATA_BYTE * 0x0101010101010101ull)
#define BLOCK_WORDS (BLOCK_BYTES / sizeof(uint64_t))
#define MASK_WORDS (BLOCK_WORDS / 64)
#define ENTRY_WORDS (sizeof(struct disk_chunk) / sizeof(uint64_t))
#define ROW_BLOCKS 4096u
#define ROWS (1u << 22)
#define BYTES_PER_OPERATION (256u << 10) /* as cloud disks count them */
#define TURN_STEPS 4096u		 /* as in the daemon */
#define WALL_BEGIN_NS (1800000000 * SEC_NS)

static uint64_t second_copy;

void model_check(int rc, const char *what)
{
	if (rc >= 0)
		return;
	fprintf(stderr, "store_model: %s: %s\n", what, err_text(rc));
	exit(1);
}

void *model_alloc(uint64_t bytes)
{
	void *memory = calloc(1, bytes);

	MUST(memory == NULL ? -ERR_NOMEM : 0);
	return memory;
}

uint64_t model_random(uint64_t *state)
{
	uint64_t x = *state += 0x9e3779b97f4a7c15ull;

	x = (x ^ x >> 30) * 0xbf58476d1ce4e5b9ull;
	x = (x ^ x >> 27) * 0x94d049bb133111ebull;
	return x ^ x >> 31;
}

static uint64_t real_ns(clockid_t clock)
{
	struct timespec t;

	clock_gettime(clock, &t);
	return (uint64_t)t.tv_sec * SEC_NS + (uint64_t)t.tv_nsec;
}

uint64_t model_cpu_ns(void)
{
	return real_ns(CLOCK_THREAD_CPUTIME_ID);
}

/* --- content --- */

static uint64_t *block_pack(const uint64_t *words)
{
	uint64_t packed[MASK_WORDS + BLOCK_WORDS], count = MASK_WORDS;

	for (uint32_t m = 0, i = 0; m < MASK_WORDS; m++) {
		uint64_t mask = 0;

		for (uint32_t k = 0; k < 64; k++, i++) {
			if (i >= ENTRY_WORDS && words[i] == words[i - ENTRY_WORDS])
				continue;
			mask |= 1ull << k;
			packed[count++] = words[i];
		}
		packed[m] = mask;
	}
	return memcpy(model_alloc(count * sizeof(*packed)), packed, count * sizeof(*packed));
}

static enum io_class block_write(struct model_disk *d, uint64_t off, const uint64_t *words)
{
	uint64_t ***row = &d->rows[off / BLOCK_BYTES / ROW_BLOCKS], **slot;
	struct disk_page page;

	if (*row == NULL && words[0] == DATA_WORD)
		return IO_DATA;
	if (*row == NULL)
		*row = model_alloc(ROW_BLOCKS * sizeof(**row));
	slot = &(*row)[off / BLOCK_BYTES % ROW_BLOCKS];
	if (*slot != &second_copy)
		free(*slot);
	*slot = NULL;
	if (words[0] == DATA_WORD)
		return IO_DATA;
	memcpy(&page, words, sizeof(page));
	*slot = page.magic == PAGE_MAGIC && page.address != off ? &second_copy : block_pack(words);
	if (page.magic != PAGE_MAGIC)
		return words[0] == SUPER_MAGIC ? IO_OTHER : IO_DATA;
	return page.kind == PAGE_LEAF || page.kind == PAGE_INNER || page.kind == PAGE_ADDRESSES
		       ? IO_MAP
		       : IO_OTHER;
}

void model_disk_fill(struct model_disk *d, uint64_t off, uint64_t bytes)
{
	static const uint64_t data[BLOCK_WORDS] = {DATA_WORD};

	for (uint64_t at = off; at < off + bytes; at += BLOCK_BYTES)
		(void)block_write(d, at, data);
}

static const uint64_t *block_find(const struct model_disk *d, uint64_t off)
{
	uint64_t **row = d->rows[off / BLOCK_BYTES / ROW_BLOCKS];

	return row != NULL ? row[off / BLOCK_BYTES % ROW_BLOCKS] : NULL;
}

static enum io_class block_read(const struct model_disk *d, uint64_t off, uint64_t *words)
{
	const uint64_t *packed = block_find(d, off);

	if (packed == &second_copy)
		packed = block_find(d, page_twin(off, d->segment_bytes));
	if (packed == NULL || packed == &second_copy) {
		memset(words, MODEL_DATA_BYTE, BLOCK_BYTES);
		return IO_READ_DATA;
	}
	for (uint32_t i = 0, next = MASK_WORDS; i < BLOCK_WORDS; i++)
		words[i] = (packed[i / 64] >> i % 64 & 1) != 0 ? packed[next++]
							       : words[i - ENTRY_WORDS];
	return IO_READ_PAGE;
}

/* Returns the class of the last block. */
static enum io_class transfer(struct model_disk *d, const struct disk_req *q)
{
	enum io_class class = IO_OTHER;
	uint64_t off = q->off;

	if (d->fd >= 0) {
		ssize_t bytes = (q->kind == DISK_READ ? preadv : pwritev)(
			d->fd, q->iov, (int)q->iov_count, (off_t)off);

		model_check(bytes == (ssize_t)q->bytes ? 0 : -ERR_IO, "the store's file");
		return class;
	}
	for (uint32_t i = 0; i < q->iov_count; i++) {
		for (uint64_t at = 0; at < q->iov[i].iov_len; at += BLOCK_BYTES) {
			uint64_t *words = (uint64_t *)q->iov[i].iov_base + at / sizeof(*words);

			class = q->kind == DISK_READ ? block_read(d, off, words)
						     : block_write(d, off, words);
			if (class == IO_DATA && (q->flags & DISK_FUA) != 0)
				class = IO_JOURNAL;
			d->counts.bytes[class] += BLOCK_BYTES;
			off += BLOCK_BYTES;
		}
	}
	return class;
}

/* --- ports --- */

static void on_submit(struct disk *disk, struct disk_req *q)
{
	struct model_disk *d = container_of(disk, struct model_disk, disk);
	uint64_t bytes = q->kind == DISK_READ || q->kind == DISK_WRITE ? q->bytes : 0;
	uint64_t operations = (bytes + BYTES_PER_OPERATION - 1) / BYTES_PER_OPERATION, done_ns;
	bool separate = q->kind == DISK_READ && d->read_iops != 0;
	uint64_t *free_at_ns = separate ? &d->reads_free_at_ns : &d->free_at_ns;
	uint64_t iops = separate ? d->read_iops : d->iops;

	MUST(disk->bytes / BLOCK_BYTES / ROW_BLOCKS >= ROWS || d->mibps == 0 ? -ERR_RANGE : 0);
	disk_count_submission(disk, q);
	d->counts.operations[bytes > 0 ? transfer(d, q) : IO_OTHER]++;
	*free_at_ns = max_u64(*free_at_ns, d->now_ns) +
		      max_u64(bytes * SEC_NS / (d->mibps << 20),
			      iops != 0 ? operations * SEC_NS / iops : 0);
	done_ns = *free_at_ns + d->latency_us * 1000;
	memset(q->private, 0, sizeof(q->private));
	MUST(heap_push(&d->requests, done_ns, q, (uint32_t *)(void *)q->private));
	d->counts.busy_ns += done_ns - d->now_ns;
	d->counts.peak_depth = max_u64(d->counts.peak_depth, heap_count(&d->requests));
}

static struct mono_ns on_now(struct clock *c)
{
	return (struct mono_ns){container_of(c, struct model_disk, clock)->now_ns};
}

static struct wall_ns on_wall(struct clock *c)
{
	return (struct wall_ns){WALL_BEGIN_NS + on_now(c).v};
}

static void on_arm(struct clock *c, struct timer *t)
{
	struct model_disk *d = container_of(c, struct model_disk, clock);

	MUST(heap_push(&d->timers, t->deadline.v, t, &t->heap_index));
}

static void on_disarm(struct clock *c, struct timer *t)
{
	if (!timer_armed(t))
		return;
	heap_remove(&container_of(c, struct model_disk, clock)->timers, &t->heap_index);
	completion_fire(&t->done, -ERR_CANCELED);
}

static void on_random(struct random_port *r, void *to, uint32_t bytes)
{
	struct model_disk *d = container_of(r, struct model_disk, random);

	for (uint32_t i = 0; i < bytes; i++)
		((uint8_t *)to)[i] = (uint8_t)model_random(&d->random_state);
}

static void on_log(struct log *log, enum log_level level, const char *module, const char *line)
{
	fprintf(stderr, "%s\n", line);
}

void model_disk_init(struct model_disk *d)
{
	static const struct disk_ops disk_ops = {on_submit};
	static const struct clock_ops clock_ops = {
		.now = on_now, .wall = on_wall, .arm = on_arm, .disarm = on_disarm};
	const struct buf_pool_sizes buffers = {
		.count = {[BUF_4K] = 1024, [BUF_64K] = 64, [BUF_1M] = 16}};

	*d = (struct model_disk){.fd = -1,
				 .now_ns = SEC_NS,
				 .disk = {.ops = &disk_ops, .name = "model"},
				 .clock = {&clock_ops},
				 .random = {on_random},
				 .log = {LOG_WARN, on_log},
				 .rows = model_alloc(ROWS * sizeof(*d->rows))};
	d->env = (struct env){.ready = &d->ready,
			      .clock = &d->clock,
			      .random = &d->random,
			      .log = &d->log,
			      .counters = &d->counters};
	ready_init(&d->ready);
	heap_init(&d->timers);
	heap_init(&d->requests);
	MUST(buf_pool_open(&buffers, &d->env.bufs));
}

/* --- the loop --- */

void model_disk_reset_counts(struct model_disk *d)
{
	d->counts = (struct disk_counts){0};
	d->counters = (struct counters){0};
	d->sampled_cpu_ns = model_cpu_ns();
}

static uint64_t first_due_ns(const struct heap *events)
{
	return heap_count(events) > 0 ? heap_first_key(events) : MODEL_FOREVER;
}

static void deliver(struct model_disk *d, uint64_t until_ns)
{
	until_ns = min_u64(until_ns, min_u64(first_due_ns(&d->timers), first_due_ns(&d->requests)));
	model_check(until_ns == MODEL_FOREVER ? -ERR_TIMEOUT : 0, "the store is stuck");
	d->now_ns = max_u64(d->now_ns, until_ns);
	while (first_due_ns(&d->requests) <= d->now_ns) {
		struct disk_req *q = heap_pop(&d->requests);

		disk_count_completion(&d->disk, q, 0);
		completion_fire(&q->done, 0);
	}
	while (first_due_ns(&d->timers) <= d->now_ns)
		completion_fire(&((struct timer *)heap_pop(&d->timers))->done, 0);
}

void model_disk_turn(struct model_disk *d, uint64_t until_ns)
{
	uint64_t cpu_ns;

	if (list_empty(&d->ready.ops))
		deliver(d, until_ns);
	ready_run(&d->ready, TURN_STEPS);
	if (real_ns(CLOCK_MONOTONIC) < d->sampled_at_ns + MS_NS)
		return; /* reading the CPU time is a system call */
	cpu_ns = model_cpu_ns();
	d->counts.longest_step_ns = max_u64(d->counts.longest_step_ns, cpu_ns - d->sampled_cpu_ns);
	d->sampled_cpu_ns = cpu_ns;
	d->sampled_at_ns = real_ns(CLOCK_MONOTONIC);
}
