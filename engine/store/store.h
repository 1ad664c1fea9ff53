/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/store/store.h: one store: one disk that holds replicas of groups.  Knows no peers.
 *
 * Life: store_format (offline) / store_open -> store; replicas live inside it (replica.h).  Every
 * asynchronous call takes a struct completion that the caller has armed; it fires once, later.
 */
#ifndef TS_STORE_STORE_H
#define TS_STORE_STORE_H

#include "engine/base/op.h"
#include "engine/base/types.h"
#include "engine/base/uuid.h"
#include "engine/port/disk.h"
#include "engine/port/env.h"

struct change_log;
struct store;

struct store_format_opts {
	uint64_t
		segment_bytes; /* 0: chosen (16 MiB, smaller for a small disk); power of two 2 MiB..256 MiB: a record never spans two */
	struct uuid uuid;      /* the store's identity, from random */
	uint32_t journal_percent; /* default share, 1..90; 25 */
};

/* Write an empty store over the whole disk (superblocks last).  Does not look at what was there:
 * the caller did (store_probe).  `done` fires 0, -ERR_INVALID (too small: under 64 MiB), -ERR_IO. */
void store_format(struct env *env, struct disk *disk, const struct store_format_opts *opts,
		  struct completion *done);

enum store_probe_result { STORE_PROBE_EMPTY, STORE_PROBE_STORE, STORE_PROBE_OTHER };
/* Look whether the disk is blank, a store (even damaged) or something else; done.rc is the enum. */
void store_probe(struct env *env, struct disk *disk, struct completion *done);

#define STORE_DISCARD_DELAY_MS 5000u

/* When the write cache is spilled to free space.  Tests use the others, which also force destage/pack.c. */
enum store_spill {
	STORE_SPILL_AUTO,      /* when it is full, on a disk that limits operations */
	STORE_SPILL_ALWAYS,    /* after a few blocks, on any disk */
	STORE_SPILL_COLLIDING, /* the same, into the segments that are allocated next */
};

struct store_opts {
	uint64_t memory_bytes;	  /* bound for index, leaf cache and tables together */
	uint64_t map_growth_bytes; /* by which the map cache may grow beyond that */
	uint32_t journal_percent; /* of the store; 0: as formatted */
	uint64_t journal_bytes_max; /* a cap on that; 0: none */
	uint64_t overcommit_bytes; /* a limit on the sizes of all volumes; both 0: none */
	uint32_t overcommit_percent;
	uint32_t fold_idle_ms; /* fold when this long idle even if there is room; 0: default 200 */
	uint32_t
		disk_stall_ms; /* a journal write or flush that takes longer fails the store; 0: never */
	bool sweep_always;     /* for tests: destage even the smallest volumes in slices */
	bool short_steps;      /* for tests: yield in passes over even the smallest tables */
	bool log_always;       /* for tests: even a lone write goes to the shared log */
	enum store_spill spill;
	uint32_t discard_delay_ms; /* discard what has been free this long, unless on a file; 0: never */
	bool previous_format; /* the previous release can open it after a crash, until store_upgrade */
	bool keep_staging; /* unfinished copies survive an opening for writing */
	bool unaudited;	   /* the counts are known to be wrong: begin with a first audit */
	bool read_only;	       /* inspect and check: writes nothing, recovers in memory */
	const struct leaks *leaks; /* references that nobody holds, to be dropped; NULL (leaks.h) */
	uint32_t mutant;	   /* seeded bug for tests (enum store_mutant), 0 in products */
};

/* Seeded bugs: only tests set one; each must be found by the simulator (tests/sim/README.md). */
enum store_mutant {
	STORE_MUTANT_NONE,
	STORE_MUTANT_ACK_BEFORE_DURABLE, /* journal completion fires when the write is submitted */
	STORE_MUTANT_FOLD_BEYOND_COMMIT, /* index takes records before they are committed */
	STORE_MUTANT_SKIP_CHAIN_CHECK,	 /* recovery accepts a record whose chain does not fit */
	STORE_MUTANT_TRIM_EARLY,	 /* trim before the checkpoint is durable */
	STORE_MUTANT_NO_FLOOR,		 /* floors are not made durable */
	STORE_MUTANT_BASE_OVERWRITES,	 /* J8: a base block replaces a streamed one */
	STORE_MUTANT_NO_HOME_FLUSH,	 /* checkpoint without the flush after home writes */
	STORE_MUTANT_REPAIR_UNCHECKED,	 /* what was fetched is not checked */
	STORE_MUTANT_HEADER_BEFORE_DATA, /* a record is written before the chunks it names */
	STORE_MUTANT_FORGET_NAMES,	 /* recovery does not name the chunks of records again */
	STORE_MUTANT_NAMED_IN_PLACE,	 /* fold overwrites a chunk that a record names */
	STORE_MUTANT_SHARED_IN_PLACE,	 /* fold overwrites chunks that a snapshot has, too */
	STORE_MUTANT_NO_FOLD_CAP, /* fold does not wait for imports: what they bring replaces what is newer */
	STORE_MUTANT_GHOST_AT_ONCE, /* a tree is given back before it is durable that nobody uses it */
	STORE_MUTANT_PAST_SHORT,    /* a snapshot of the past lacks its last record */
	STORE_MUTANT_PAST_VOLUMES, /* changes of volumes are not replayed for one */
	STORE_MUTANT_ANCHOR_DIRTY, /* fold may skip what an anchor needs: no barrier in the index */
	STORE_MUTANT_NOT_BESIDE, /* the store's own writes are not held back beside the journal's */
	STORE_MUTANT_RUNS_HOME, /* where data is, and what has changed, is told from the map alone */
	STORE_MUTANT_FOLD_AT_COMMIT, /* J12: what one memory has counts as committed */
	STORE_MUTANT_SHELVE_DELETED, /* a snapshot that comes late is listed though it was deleted meanwhile */
	STORE_MUTANT_NO_TWINS,	     /* pages are written once */
	STORE_MUTANT_REPAIR_LIVE,    /* a snapshot's block is asked for in the live volume */
	STORE_MUTANT_READS_FOR_EVER, /* stall.c SW3: reads that never end fail no store */
	STORE_MUTANT_REPAIR_ANY_VERSION, /* a matching CRC32C is enough for a repair */
	STORE_MUTANT_DIFF_TRUSTS_CRC,	 /* a diff takes equal CRC32Cs for equal data */
	STORE_MUTANT_CRC_ONLY,		 /* no group starts to use XXH3 */
	STORE_MUTANT_SHARE_UNREAD,   /* an import shares a block because its checksum matches */
	STORE_MUTANT_SHARE_UNCOUNTED, /* an import shares a block without taking a reference */
	STORE_MUTANT_PARENT_UNCOUNTED, /* the same with an inner page */
	STORE_MUTANT_SWEEP_NEWEST,   /* one destaged slice counts for all of them */
	STORE_MUTANT_CACHE_STALE,    /* destaging trusts an outdated copy in the write cache */
	STORE_MUTANT_BLOCK_UNCOUNTED, /* a copied leaf takes no references to its single blocks */
	STORE_MUTANT_DISCARD_EARLY,    /* space is discarded while a checkpoint or record refers to it */
	STORE_MUTANT_DISCARD_UNFENCED, /* space is written while its discard is in flight */
	STORE_MUTANT_SPILL_UNPINNED,   /* scratch space is allocated while it is being written */
	STORE_MUTANT_SPILL_TRUSTED,    /* a spilled block is destaged without any check */
	STORE_MUTANT_SPILL_LOAN_ENDED, /* a checksum is enough, although its segment was allocated */
	STORE_MUTANT_LOG_UNFENCED,     /* a block is overwritten while the shared log would replay it */
	STORE_MUTANT_LOG_UNFLUSHED,    /* frames are retired before their blocks are durable in place */
	STORE_MUTANT_LOG_DAMAGE_TORN,  /* damage in the shared log is taken for a torn write */
	STORE_MUTANT_LIMIT_UNWRITTEN,  /* destaging passes the checkpoint without a durable limit */
	STORE_MUTANT_LIMIT_NOT_KNOWN,  /* damage below the limit is taken for a torn tail */
	STORE_MUTANT_REPAIR_FREED,     /* a page is repaired from the cached image of a freed one */
	STORE_MUTANT_NO_STAMP_FLOOR,   /* the stamps that a resync leaves are trusted */
	STORE_MUTANT_UNREADABLE_ZEROES, /* a copy gets zeroes for an unreadable block */
	STORE_MUTANT_PLACEHOLDER_WINS, /* a placeholder replaces a good copy of its block */
	STORE_MUTANT_AHEAD_SHARED,     /* a deletion reads ahead into pages that other maps share */
	STORE_MUTANT_STEAL_UNGATED,    /* inner pages are written out while imports change their leaves */
	STORE_MUTANT_GROWTH_UNGATED,   /* an import adds a level to a map that is being captured */
	STORE_MUTANT_TRIM_UNCHARGED,   /* a trim is admitted without the pages that it copies */
	STORE_MUTANT_TRIM_MARKED,      /* a trim during a copy leaves a map page for each 2 MiB */
	STORE_MUTANT_AUDIT_UNGATED,    /* imports change maps during a round of the audit */
	STORE_MUTANT_AUDIT_UNVERIFIED, /* the audit does not read what was counted too low */
	STORE_MUTANT_AUDIT_ONE_OFFSET, /* it misses a block that two volume offsets claim */
	STORE_MUTANT_AUDIT_FEW_OWNERS, /* it reports damage only for the first 64 trees */
	STORE_MUTANT_AUDIT_FREES,      /* deleted trees are freed during the first audit */
	STORE_MUTANT_REPLACE_STAMPS,   /* the stamps of a replaced volume are trusted */
};

/*
 * Open: superblock quorum, tables, journals; nothing is served before it is done.  *ret_store is set
 * at once, only for store_abandon, and NULL again after a failure.
 * The incarnation (boot number) is raised and made durable unless read_only.
 * done.rc: 0; -ERR_NOT_STORE, -ERR_VERSION (format or feature bits unknown),
 * -ERR_CORRUPT (says what in the log), -ERR_IO.
 */
void store_open(struct env *env, struct disk *disk, const struct store_opts *opts,
		struct store **ret_store, struct completion *done);

/* Stop background work, checkpoint if healthy, release everything.  Nothing of it may be in use. */
void store_close(struct store **store, struct completion *done);

/* A crash in the simulator: free all memory at once; every disk request is already gone. */
void store_abandon(struct store **store);

/* True after any failed write or flush: nothing more is promised (STYLE 16). */
bool store_is_failed(const struct store *s);

/* Writable space: below an eighth and below a sixteenth of the store people are warned, and trims are
 * destaged early.  Who refuses writes decides with admission.h. */
enum store_room { STORE_ROOM_OK, STORE_ROOM_LOW, STORE_ROOM_LITTLE };
enum store_room store_room(const struct store *s);
/* All sites are upgraded: see store_opts.previous_format. */
void store_upgrade(struct store *s);
/* Destaging, a checkpoint or an import has completed a disk request within the last `ns`. */
bool store_is_working(const struct store *s, uint64_t ns);
/* While this is set, the store slows its own I/O if that delays the journals. */
void store_set_contended(struct store *s, bool contended);
/* For metrics.  The rate is the limit that this has set, or 0. */
const struct sched_budget *store_destage_budget(const struct store *s, uint64_t *ret_bytes_s);
/* Writes find no room: what is kept to go back in goes first.  True: something of it is on its way out, since this call or
 * an earlier one: ask for a fold and look again. */
bool store_history_give(struct store *s);

/* Fires (-ERR_FAILED) when the store fails; one watcher; NULL ends it without firing. */
void store_watch_failure(struct store *s, struct completion *c);

struct store_status {
	struct uuid uuid;
	uint64_t incarnation; /* of this opening: grows by at least 1 at each */
	uint64_t bytes, used_bytes, journal_bytes, journal_used_bytes;
	uint64_t free_bytes; /* what home may still take: beyond it fold stops with -ERR_FULL */
	uint64_t segment_bytes;
	uint64_t replica_cost_bytes; /* by how much one more replica would lower free_bytes */
	uint64_t index_entries, index_entries_max;
	uint64_t recovery_read_bytes;
	uint64_t checkpoint_seq;
	uint32_t stalled_replicas; /* destage_stall.h */
	uint32_t map_miss_percent; /* of recent reads, with a full map cache */
	uint64_t duplicate_bytes;  /* that merging has added to snapshots, at most */
	bool has_chunks_for_replica;
	bool shares; /* snapshots, clones or trees being given back: overwriting may take room */
	bool failed;
};
void store_status(const struct store *s, struct store_status *ret);
/* The same without `index_entries`, `index_entries_max` and `shares`, which visit every replica. */
void store_status_brief(const struct store *s, struct store_status *ret);
/* The groups whose replica was added, removed or replaced (engine/base/change_log.h). */
const struct change_log *store_replica_changes(const struct store *s);

/*
 * Make the store larger, online, in the background: to `bytes` (a multiple of 4096; a file is enlarged and
 * written once, slowly; a device must have them), or, 0, to what its file or device has now.  0: under way,
 * or done already; look at store_growth.  -ERR_INVALID (smaller than it is: a store never shrinks),
 * -ERR_BUSY (another growth is under way), -ERR_READONLY, -ERR_NOMEM, -ERR_FAILED, -ERR_CLOSED.
 */
MUST_CHECK int store_grow(struct store *s, uint64_t bytes);
struct store_growth {
	bool busy;
	int rc; /* of the last one: 0; -ERR_RANGE (no whole segment more), -ERR_FULL (the file system),
		 * -ERR_UNSUPPORTED (the device is smaller), -ERR_IO, -ERR_FAILED, -ERR_CLOSED */
	uint64_t asked, from,
		to;	  /* to: 0 until it is known; all 0: none since the store was opened */
	uint64_t written; /* of a file: how much of the new part */
	uint32_t ended;	  /* growths that came to an end since the store was opened */
};
void store_growth(const struct store *s, struct store_growth *ret);

/* Floors (QUORUM J10): {epoch, cfg, promise} per group, durable before `done`; never go down
 * (lower values are raised to what is there).  Many sets in flight share one write. */
struct store_floor {
	uint64_t epoch;
	uint64_t cfg;
	uint64_t promise_ms; /* the longest grace promised to a peer's lease (QUORUM C1) */
};
void store_floor_get(const struct store *s, const struct uuid *group,
		     struct store_floor *ret); /* as durable; zeroes if none */
void store_floor_set(struct store *s, const struct uuid *group, const struct store_floor *floor,
		     struct completion *done);
/* The group is gone from this store, and no set is under way.  There are FLOORS_MAX places (proto/store.h). */
void store_floor_forget(struct store *s, const struct uuid *group);

#endif
