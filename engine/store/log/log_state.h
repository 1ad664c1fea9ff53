/* SPDX-License-Identifier: Apache-2.0 */
/* The inside of the shared log, for the files of this directory. */
#ifndef TS_STORE_LOG_STATE_H
#define TS_STORE_LOG_STATE_H

#include "engine/port/clock.h"
#include "engine/store/log/shared_log.h"
#include "engine/store/store.h"
#include "proto/shared_log.h"

constexpr uint32_t LOG_HALVES = 2;
constexpr uint32_t LOG_WRITES = 4; /* in flight; further small writes wait, and share one */
constexpr uint32_t LOG_READS = 8;
constexpr uint32_t LOG_RUNS = 8;
constexpr uint32_t LOG_RUN_BYTES = 128U << 10;
constexpr uint32_t LOG_FILTER_WORDS = 1U << 14;
static_assert(CHUNK_BLOCKS == 16, "a word of the filter has a bit for each");

/* The wait bits.  Each of the first three is followed by those of its other slots. */
constexpr uint32_t LOG_WAIT_WRITE = 1;
constexpr uint32_t LOG_WAIT_READ = LOG_WAIT_WRITE << LOG_WRITES;
constexpr uint32_t LOG_WAIT_RUN = LOG_WAIT_READ << LOG_READS;
constexpr uint32_t LOG_WAIT_STEP = LOG_WAIT_RUN << LOG_RUNS; /* a load, the flush or the tail */
constexpr uint32_t LOG_WAIT_TIMER = LOG_WAIT_STEP << 1;

enum half_state {
	HALF_FREE,
	HALF_FILLING,
	HALF_SEALED,
	HALF_DRAINING, /* its blocks are being written to their places */
	HALF_WRITTEN,  /* they are there, but a crash would still replay them */
	HALF_RETIRED,  /* only reads in flight still need its memory */
};

struct log_entry {
	uint64_t address;
	uint32_t at; /* of its content in the image */
	bool is_compact;
};

struct log_half {
	enum half_state state;
	uint8_t *image;	 /* as on the disk */
	uint64_t begin;	 /* the position of its first block */
	uint32_t blocks; /* in use */
	uint32_t readers;
	struct mono_ns since;
	uint32_t entry_count;
	struct log_entry entries[LOG_HALF_ENTRIES_MAX];
	uint16_t filter[LOG_FILTER_WORDS]; /* by a chunk's hash, its blocks with an entry */
};

/* Requests in the order of their arrival, linked by disk_req.next. */
struct request_queue {
	struct disk_req *first, *last;
	uint32_t count;
};

struct log_write {
	struct disk_req req;
	struct request_queue owners;
	uint64_t position; /* of its first frame; UINT64_MAX: it is one write to its own place */
};

struct log_read {
	struct disk_req req;
	struct disk_req *owner;
	bool uses[LOG_HALVES];
};

enum log_mode {
	LOG_OFF,
	LOG_LOADING,
	LOG_RECOVERED,	/* what was loaded has to be drained */
	LOG_STARTING,	/* the tail is being moved past all earlier frames */
	LOG_ON,		/* used as soon as the superblock has its salt */
	LOG_UNAVAILABLE /* there is no memory for it, or no room for its tail among the floors */
};

enum drain_phase { DRAIN_IDLE, DRAIN_RUNS, DRAIN_FLUSH, DRAIN_TAIL };

struct log_drain {
	enum drain_phase phase;
	uint64_t upto;	     /* the new tail */
	uint32_t half, next; /* the entry that is written next */
	uint8_t *buffers;
	struct disk_req runs[LOG_RUNS], flush;
	struct completion tail;
	struct timer timer;
};

struct log_load {
	struct completion *done;
	struct disk_req req;
	uint32_t block;	    /* the next one, counted over both halves */
	uint32_t single_to; /* up to here, blocks are read one by one after an error */
	uint32_t errors;
	uint32_t unreadable[LOG_HALVES]; /* the first such block */
};

struct shared_log {
	struct op op;
	struct store *s;
	struct disk disk, shared; /* store.disk and store.shared.disk */
	enum log_mode mode;
	uint64_t salt;
	uint64_t head;		 /* the position of the next frame */
	uint32_t capacity;	 /* the blocks of a half that the memory budget allows */
	uint32_t offers;	 /* while it is off */
	struct log_half *halves; /* nullptr until it is first needed */
	struct request_queue waiting, held;
	struct log_write writes[LOG_WRITES];
	struct log_read reads[LOG_READS];
	struct log_drain drain;
	struct log_load load;
	struct op *closer;
};

static inline void request_queue_push(struct request_queue *q, struct disk_req *req)
{
	req->next = nullptr;
	*(q->count++ == 0 ? &q->first : &q->last->next) = req;
	q->last = req;
}

static inline struct disk_req *request_queue_pop(struct request_queue *q)
{
	struct disk_req *req = q->first;

	assert(q->count > 0);
	q->first = req->next;
	q->count--;
	return req;
}

/* Submits the transfer of `owner` as `req`, so that its completion comes to us. */
static inline void log_forward(struct disk *disk, struct disk_req *req,
			       const struct disk_req *owner)
{
	*req = (struct disk_req){.done = req->done,
				 .kind = owner->kind,
				 .flags = owner->flags,
				 .off = owner->off,
				 .bytes = owner->bytes,
				 .iov = owner->iov,
				 .iov_count = owner->iov_count};
	disk_submit(disk, req);
}

/* log_half.c */
void log_half_reset(struct log_half *h, uint64_t begin);
/* The frame lies in the image, at or behind the blocks in use. */
void log_half_index(struct log_half *h, const struct log_frame *f);
bool log_half_overlaps(const struct log_half *h, const struct disk_req *req);
/* Copies its blocks over what the read has returned. */
void log_half_patch(const struct log_half *h, const struct disk_req *read);
void log_half_sort(struct log_half *h);
/* Expands adjacent blocks from entry *next on into `run`, and returns their bytes. */
uint32_t log_half_take_run(const struct log_half *h, uint32_t *next, uint8_t *run);

/* shared_log.c */
MUST_CHECK int log_allocate(struct shared_log *log);
bool log_would_replay(const struct shared_log *log, const struct disk_req *req);

/* log_append.c */
void log_offer(struct disk *disk, struct disk_req *req);
void log_append_step(struct shared_log *log);
uint64_t log_durable(const struct shared_log *log); /* every frame below this position is */

/* log_drain.c */
/* The durable tail in .epoch, and in .cfg the first checkpoint that knows of the last damage. */
struct store_floor log_tail(const struct shared_log *log);
void log_skip_earlier_frames(struct shared_log *log);
void log_seal(struct shared_log *log);
void log_drain_step(struct shared_log *log);

/* log_load.c */
void log_load_step(struct shared_log *log);

#endif
