/* SPDX-License-Identifier: Apache-2.0 */
/* The state and the actions of store_model; see store_model.c. */
#ifndef TS_BENCH_MODEL_H
#define TS_BENCH_MODEL_H

#include "bench/store/model_disk.h"
#include "engine/store/replica.h"

#define MIB_BLOCKS 256u

/* Name, member of struct model, default, help. */
#define MODEL_SETTINGS(X)                                                                        \
	X(volume_mib, volume_mib, 1024, "size of the volume")                                    \
	X(store_mib, store_mib, 0, "size of the store; 0: 1.5 volumes and 128 GiB")              \
	X(memory_mib, memory_mib, 512, "the daemon's memory setting")                            \
	X(growth_mib, growth_mib, 0, "by which the map cache may grow, as without that setting") \
	X(groups, groups, 1, "groups, of which only the last has a volume")                      \
	X(latency_us, disk.latency_us, 1000, "latency of the disk")                              \
	X(iops, disk.iops, 0, "operations a second of the disk; 0: unlimited")                   \
	X(read_iops, disk.read_iops, 0, "a separate limit for reads; 0: they count in iops")     \
	X(mibps, disk.mibps, 3000, "MiB a second of the disk")                                   \
	X(depth, depth, 32, "client requests in flight")                                         \
	X(blocks, blocks, 1, "4 KiB blocks in a request")                                        \
	X(rate, rate, 0, "writes a second; 0: unlimited")                                        \
	X(log, log, 0, "1: a database writes its log at depth 1 beside `run`")                   \
	X(seed, seed, 1, "of the random offsets")

/* Name, help.  Each is a function model_NAME, which gets the number after the colon, or 0. */
#define MODEL_ACTIONS(X)                                                           \
	X(make, "format the store, and create the groups and the volume")          \
	X(fill, "give the volume the map of a full one")                           \
	X(write, "N random writes")                                                \
	X(run, "random writes for N seconds")                                      \
	X(read, "N random reads")                                                  \
	X(trim, "discard the first N MiB")                                         \
	X(idle, "wait N seconds")                                                  \
	X(drain, "destage everything, and free what was deleted")                  \
	X(snap, "take a snapshot")                                                 \
	X(unsnap, "delete the oldest snapshot")                                    \
	X(rollback, "roll back to the newest snapshot")                            \
	X(clone, "clone the newest snapshot into a new group")                     \
	X(delete, "delete the group")                                              \
	X(grow, "add N MiB to the store")                                          \
	X(reopen, "close the store, reset the counts and open it")                 \
	X(scrub, "scrub the group, for at most N seconds if given")                \
	X(audit, "recount the references, at the pace of an automatic scrub")      \
	X(delta, "walk the changes between the last two snapshots, like a backup") \
	X(compare, "read the checksums of the first N MiB, like a comparison")     \
	X(usage, "compute status, df and the space of the oldest snapshot")        \
	X(zero, "reset the counts")

struct model {
	struct model_disk disk;
	uint64_t volume_mib, store_mib, memory_mib, growth_mib, groups, depth, blocks, rate, log,
		seed;

	struct store *store;
	struct replica *replica;
	struct uuid group;
	uint64_t snapshots_taken, snapshots_deleted;
	struct op op; /* the program waits through it */
	struct completion done;
	struct buf *payload;
	uint32_t crcs[MIB_BLOCKS];

	/* Since the counts were reset: */
	uint64_t requests, log_writes, slowest_write_ns, began_ns, began_cpu_ns;
};

#define X(name, help) void model_##name(struct model *m, uint64_t n);
MODEL_ACTIONS(X)
#undef X

/* Fill the only volume of a stopped store with zeroes that take no space in its sparse file. */
void model_fill_file(struct model *m, const char *path);
/* Commit what is durable, and return the commit LSN. */
struct lsn model_commit(struct model *m);
/* Complete the specification and append the record.  Returns its end. */
struct lsn model_append(struct model *m, struct record_spec spec);

#endif
