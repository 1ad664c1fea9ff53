/* SPDX-License-Identifier: Apache-2.0 */
/* The parameters of the scheduler, with their reasons.  README.md explains how they work together. */
#ifndef TS_SCHED_CONSTANTS_H
#define TS_SCHED_CONSTANTS_H

#include "engine/base/types.h"

/* --- sizes of requests --- */

/* A database's log, or a filesystem's, keeps less than this outstanding. */
#define SCHED_SPARSE_BYTES (64u << 10)
/* Small random I/O at the usual depths stays below this; a copier does not. */
#define SCHED_MEDIUM_BYTES (512u << 10)
/* A database page.  It is the smallest piece, the size of a probe, and what stays sparse in a crowd. */
#define SCHED_PIECE_BYTES_MIN (16u << 10)
/* The smallest piece that the journal does not write twice. */
#define SCHED_PIECE_BYTES_SHARED (256u << 10)
/* With no more than this in flight, a request's latency is the path's own. */
#define SCHED_UNLOADED_BYTES (96u << 10)
/* A disk that limits operations charges about one more for this many further blocks. */
#define SCHED_BLOCKS_PER_OPERATION 8u

/* --- the window --- */

/* The queue when nobody minds it: it covers a late wake-up of either end. */
#define SCHED_SLACK_NS (30 * MS_NS)
/* The least that remains of it beside a slower store: the path must stay busy. */
#define SCHED_YIELDING_SLACK_NS (6 * MS_NS)
/* A store yields only if its volumes are this much faster, or two would yield by turns. */
#define SCHED_RATE_TOLERANCE 1.125
/* Beyond this round trip, the queue grows by only half of the base latency. */
#define SCHED_LONG_PATH_NS (20 * MS_NS)
/* On a lossy path, all data waits while TCP repeats a packet, which takes up to this many round trips. */
#define SCHED_REPAIR_ROUND_TRIPS 2u
/* Added to each window, so that those on one link converge to equal shares. */
#define SCHED_EXTRA_BYTES (32ull << 10)
/* Two writes of 64 KiB are not split, and keep a slow link busy... */
#define SCHED_PIPELINE_BYTES (128ull << 10)
/* ...unless they take this long, which is the longest queue that a site builds. */
#define SCHED_QUEUE_NS_MAX (100 * MS_NS)
/* Enough for 10 Gbit/s over 100 ms, twice. */
#define SCHED_WINDOW_BYTES_MAX (256ull << 20)
/* A copy may always have this much outstanding.  Flows that share less take shorter turns. */
#define SCHED_COPY_BYTES_MIN (8u << 20)
/* Probes are this far apart, and at least so many round trips, so they cost about 3 %. */
#define SCHED_PROBE_PERIOD_NS (1ull << 30)
#define SCHED_PROBE_PERIOD_ROUND_TRIPS 128u
/* The first sample of a probe may still meet the queue, and one more a hiccup. */
#define SCHED_PROBE_SAMPLES 3u
/* The two clocks of a link drift apart by less than one part in this many. */
#define SCHED_DRIFT_PART 4000u

enum sched_path { SCHED_PEER, SCHED_DISK_WRITE, SCHED_DISK_READ, SCHED_DISK_BACKGROUND };

/*
 * Under contention a request waits for the slack and some base latencies.  Commits are batched and vary
 * more than reads.  A disk needs a few large requests to be efficient, and a link only two small ones.
 */
static const struct sched_path_parameters {
	uint64_t slack_ns, base_times, min_bytes, initial_bytes;
} sched_paths[] = {
	[SCHED_PEER] = {2 * MS_NS, 3, SCHED_EXTRA_BYTES, 1u << 20},
	[SCHED_DISK_WRITE] = {MS_NS, 3, 512u << 10, 8u << 20},
	[SCHED_DISK_READ] = {MS_NS * 3 / 10, 1, 512u << 10, 8u << 20},
	[SCHED_DISK_BACKGROUND] = {MS_NS * 3 / 10, 2, 64u << 10, 256u << 10},
};

/* --- memory --- */

/* A deep queue is empty for less than this between batches.  Rates are measured over it. */
#define SCHED_INTERVAL_NS (50 * MS_NS)
/* A class, or a client, counts as active for this long after its last request. */
#define SCHED_ACTIVE_NS (4 * SCHED_INTERVAL_NS)
/* Longer than two reports of another store or site. */
#define SCHED_REPORT_NS (600 * MS_NS)
/* Longer than the commit interval of ext4. */
#define SCHED_NEIGHBOR_NS (6 * SEC_NS)
/* A class without a completion for this long has hung, even if others make progress. */
#define SCHED_STALL_NS SEC_NS

/* --- sparse clients --- */

/* A smaller delay is within the noise of a wake-up. */
#define SCHED_NOTICEABLE_NS (MS_NS / 5)
/* Large reads pause for at most this long, which is enough for a write of a database. */
#define SCHED_READ_PAUSE_NS_MAX (2 * MS_NS)
/* Beside one, destaging rests once in this many intervals, which costs it 3 %. */
#define SCHED_DESTAGE_CYCLE 10u

/* --- a journal that is filling --- */

/* Destaging stops yielding here.  Just below, writers already have the longest delay... */
#define SCHED_URGENT_JOURNAL_PERCENT 72u
/* ...and the rest of an index must last until a whole window has been destaged. */
#define SCHED_URGENT_INDEX_PERCENT 93u
/* While the delay stays above this, half of its maximum... */
#define SCHED_OVERLOAD_DELAY_NS (25 * MS_NS)
/* ...each extent adds this part of the time for which it has: 500 writes a second after a second. */
#define SCHED_OVERLOAD_PART 512u
/* A record of this many blocks pauses for the whole delay that the journal asks for. */
#define SCHED_FULL_PAUSE_BLOCKS 64u
/* Groups pause side by side, so each of this many busy journals adds one delay... */
#define SCHED_JOURNALS_PER_PAUSE 4u
/* ...up to about a second. */
#define SCHED_CROWD_PAUSES_MAX 20u

/* --- a peer that is rejoining --- */

/* Clients write this share of what the peer is sent, so its backlog shrinks at any speed. */
#define SCHED_REJOIN_CLIENT_PERCENT 40u

/* --- background jobs --- */

/* Long enough for a 99th percentile of the clients' latency. */
#define SCHED_JOB_INTERVAL_NS (500 * MS_NS)
/* Jobs rest for two of this many intervals, to measure that latency without them. */
#define SCHED_JOB_CYCLE 40u
/* Where jobs start.  It is also the floor of those that hold a snapshot: 0.66 TiB a day. */
#define SCHED_JOB_BYTES_S (8ull << 20)
/* A client's time in a socket's queue is invisible, so a job leaves the thread mostly free. */
#define SCHED_JOB_THREAD_PART 4u
/* The cap of automatic checks without scrub.bandwidth: a terabyte in under five hours. */
#define SCHED_SCRUB_BYTES_S (64ull << 20)
/* A site counts as busy for this long after a request, which covers several ticks. */
#define SCHED_SITE_BUSY_NS (750 * MS_NS)

enum sched_job_class { SCHED_SCRUB, SCHED_COMPARISON, SCHED_BACKUP };

/* A backup protects data that has no other protection.  A scrub has two weeks, and holds nothing. */
static const struct sched_job_parameters {
	uint64_t weight, floor_bytes_s;
} sched_job_classes[] = {
	[SCHED_SCRUB] = {1, 1u << 20},
	[SCHED_COMPARISON] = {1, SCHED_JOB_BYTES_S},
	[SCHED_BACKUP] = {2, SCHED_JOB_BYTES_S},
};

static_assert(SCHED_PIECE_BYTES_MIN < SCHED_SPARSE_BYTES &&
		      SCHED_SPARSE_BYTES < SCHED_UNLOADED_BYTES &&
		      SCHED_UNLOADED_BYTES < SCHED_PIPELINE_BYTES,
	      "one sparse volume does not load a path, and two of its requests fit any window");
static_assert(SCHED_EXTRA_BYTES >= 2ull * SCHED_PIECE_BYTES_MIN, "a window holds two pieces");
static_assert(SCHED_PIECE_BYTES_SHARED <= SCHED_MEDIUM_BYTES && SCHED_MEDIUM_BYTES < IO_BYTES_MAX,
	      "a single request of the largest size makes a volume a copier");
static_assert(SCHED_YIELDING_SLACK_NS < SCHED_SLACK_NS && SCHED_SLACK_NS < SCHED_INTERVAL_NS,
	      "a full queue completes something in each interval");
static_assert(SCHED_QUEUE_NS_MAX < SCHED_ACTIVE_NS && SCHED_ACTIVE_NS < SCHED_STALL_NS,
	      "a class that only waits is neither idle nor hung");
static_assert(SCHED_REJOIN_CLIENT_PERCENT < 100, "a peer gains on the clients");
static_assert(SCHED_COPY_BYTES_MIN <= SCHED_WINDOW_BYTES_MAX, "a copy fits the largest window");

#endif
