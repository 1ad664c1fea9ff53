/* SPDX-License-Identifier: Apache-2.0 */
/* How the admin server reaches the shards of a site.  All callbacks are for the site's thread. */
#ifndef TS_SITE_DIRECTORY_H
#define TS_SITE_DIRECTORY_H

#include "engine/daemon/site/store_moves.h"
#include "engine/shard/event/event_log.h"
#include "engine/shard/ops/command.h"
#include "proto/endpoints.h"

/* A shard sends this to wake an operation of the site's thread. */
struct shard_notice {
	struct list_link link;
	struct op *op;
	bool arrived;
};

/* A shard as seen from its own thread.  The address stays valid as long as the site. */
struct shard_view {
	struct env *env;
	struct conductor
		*conductor; /* NULL: the store is not open, and the next three are not valid */
	struct store *store;
	struct authority *authority;
	struct nbd_server *nbd;
	void (*notify)(struct shard_view *v, struct shard_notice *notice);
};

struct shard_summary {
	const char *path;
	const char *state;   /* ok, failed, opening or unavailable */
	const char *problem; /* "" if the state is ok */
	bool answers;	     /* it is open, and its thread responds */
	bool draining;
	uint32_t group_count;
	uint32_t shadowed; /* replicas that are ignored because another store has their group */
	const char *shadowed_names; /* the first few, separated by commas */
};

typedef void shard_function(struct shard_view *v, void *arg);

struct shard_directory {
	struct event_log *events;
	const struct store_move_ops *moves;
	const bool *sharded;		 /* site_opts */
	struct nbd_server *const *front; /* the server that negotiates; a reload replaces it */
	const char *(*site_name)(struct shard_directory *d, uint32_t site);
	/* False if there is no shard of that number, which is below SHARDS_MAX. */
	bool (*describe)(struct shard_directory *d, uint32_t shard, struct shard_summary *ret);
	/* Runs the function in the shard's thread and waits.  After -ERR_TIMEOUT it has not run. */
	int (*call)(struct shard_directory *d, uint32_t shard, shard_function *f, void *arg);
	/*
 * The shard of a group, by UUID (may be NULL) or else by name.  -ERR_NOT_FOUND, or -ERR_SUSPENDED if
 * its store is unavailable.
 */
	int (*find)(struct shard_directory *d, const struct uuid *group, const char *name);
	/* The registered group of this site that a name means, or the nil UUID. */
	struct uuid (*resolve)(struct shard_directory *d, const char *name);
	bool (*is_starting)(struct shard_directory *d); /* it does not know its groups yet */
	bool (*is_registered)(struct shard_directory *d, const char *group); /* it has a view */
	/* The shard for a new group, or -ERR_SUSPENDED.  `creating` (may be NULL): groups under way, by shard. */
	int (*choose)(struct shard_directory *d, const uint32_t *creating);
	/* As conductor_endpoints; 0 if no shard answers. */
	uint32_t (*endpoints)(struct shard_directory *d, const char *group,
			      struct site_endpoints *ret, uint32_t capacity);
	/* The groups whose store is unavailable, from *cursor = 0; false at the end. */
	bool (*stranded)(struct shard_directory *d, uint32_t *cursor, struct group_status *ret);
};

#endif
