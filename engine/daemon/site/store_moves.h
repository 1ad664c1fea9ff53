/* SPDX-License-Identifier: Apache-2.0 */
/* Commands that move groups between the stores of a site.  All calls are for the site's thread. */
#ifndef TS_SITE_STORE_MOVES_H
#define TS_SITE_STORE_MOVES_H

#include "engine/base/types.h"

#define STORE_MOVE_NOTE_BYTES 600u

struct shard_directory;

enum store_move_state {
	STORE_MOVE_PLANNED,
	STORE_MOVE_RECORDING,
	STORE_MOVE_QUEUED,
	STORE_MOVE_COPYING,
	STORE_MOVE_SWITCHING,
	STORE_MOVE_FINISHING,
	STORE_MOVE_CANCELLING,
	STORE_MOVE_DONE,
};

static inline const char *store_move_state_word(enum store_move_state state)
{
	static const char *const words[] = {"planned",	 "recording", "queued",	    "copying",
					    "switching", "finishing", "cancelling", "done"};

	return words[state];
}

/* A move, or what a drain would do with a group. */
struct store_move_status {
	char group[NAME_BYTES_MAX + 1];
	const char *from, *to; /* paths; "": not known, or not chosen */
	enum store_move_state state;
	bool blocked;
	char note[STORE_MOVE_NOTE_BYTES]; /* why it is blocked, or what it does */
	uint64_t bytes;			  /* an estimate of what the new store needs */
	uint64_t left_bytes;
	uint64_t shared_bytes; /* at most so much is then stored twice, because of clones */
};

typedef void store_move_visitor(void *arg, const struct store_move_status *status);

/* A change is durable once its state is no longer "recording" or "cancelling".  Errors are in `note`. */
struct store_move_ops {
	int (*start)(struct shard_directory *d, const char *group, uint32_t to, bool dry_run,
		     struct store_move_status *ret);
	/* -ERR_NOT_FOUND: the group is not being moved. */
	int (*cancel)(struct shard_directory *d, const char *group, bool dry_run,
		      struct store_move_status *ret);
	/* 0 once it is durable, -ERR_AGAIN until then.  `note` has STORE_MOVE_NOTE_BYTES. */
	int (*set_draining)(struct shard_directory *d, uint32_t shard, bool draining, char *note);
	void (*list)(struct shard_directory *d, store_move_visitor *visit, void *arg);
	/* Every group that the store still has. */
	void (*list_drain)(struct shard_directory *d, uint32_t shard, store_move_visitor *visit,
			   void *arg);
};

#endif
