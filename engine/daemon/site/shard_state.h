/* SPDX-License-Identifier: Apache-2.0 */
/* The state of a shard set.  Private to engine/daemon/site. */
#ifndef TS_SITE_SHARD_STATE_H
#define TS_SITE_SHARD_STATE_H

#include "engine/daemon/site/directory.h"
#include "engine/daemon/site/move_state.h"
#include "engine/daemon/site/shard_set.h"
#include "engine/port/clock.h"
#include "engine/port/mailbox.h"
#include "engine/quorum/authority/authority_mirror.h"
#include "engine/sched/policy/uplink.h"
#include "engine/sched/share.h"
#include "engine/shard/state/shard_map.h"

#define SHADOWED_NAMES_MAX 4u
#define SITE_ALLOW_BYTES (64u * ALLOW_ENTRY_BYTES)

enum shard_phase {
	SHARD_UNUSED,
	SHARD_NEW,
	SHARD_OPENING,
	SHARD_READY,
	SHARD_RUNNING,
	SHARD_STOPPING,
	SHARD_CLOSED
};

enum shard_stage {
	STAGE_IDLE,
	STAGE_OPEN_DISK,
	STAGE_OPEN_STORE,
	STAGE_OPEN, /* or failed, if rc < 0 */
	STAGE_STOP_GROUPS,
	STAGE_STOP_NBD,
	STAGE_STOP_REPL,
	STAGE_STOP_AUTHORITY,
	STAGE_STOP_PROBE,
	STAGE_STOP_STORE,
	STAGE_STOP_DISK,
	STAGE_STOPPED
};

/* What belongs to the shard's thread. */
struct shard_local {
	struct op op;
	struct shard_view view; /* its conductor is set only while the shard is running */
	struct site_opts opts;
	enum shard_stage stage;
	struct completion done;
	int rc;
	const char *failed_step; /* NULL: opening the disk */
	struct disk *disk;
	struct disk_probe *probe;
	struct conductor *conductor;
	struct repl *repl, *repl_closing;
	struct env link_env; /* with TLS, if that is used */
	bool rung;	     /* the bell is on its way */
	struct list notices;
	char nbd_allow[SITE_ALLOW_BYTES];
	struct shard_map map;
};

/* Other fields belong to the site's thread.  During a call that thread waits, so the shard may use them. */
struct shard {
	struct shard_set *set;
	struct shard_host *host;
	uint32_t number;
	char path[STORE_PATH_BYTES];
	enum shard_phase phase;
	char problem[STORE_PROBLEM_BYTES];
	struct mail bell;
	bool bell_taken, due, stalled;
	bool must_close, must_reopen, must_remove;
	bool surveyed;	  /* the map has its groups */
	bool must_rescan; /* for second copies */
	bool failed, draining;
	struct mono_ns lost_at; /* since when it is out of service; 0: it is not */
	uint64_t writable_bytes, replicas_seen, event_seen, sites_seen;
	struct mono_ns release_at; /* of the next placement_release */
	uint32_t shadowed;
	char shadowed_names[(SHADOWED_NAMES_MAX + 1) * (NAME_BYTES_MAX + 2)];
	struct store_reopen {
		struct mono_ns due, last;
		uint64_t delay_ns;
	} reopen;
	struct authority_mirror mirror;
	struct shard_local local;
};

struct nbd_front {
	struct nbd_router router;
	struct volume_info found; /* by the last lookup */
	struct shard *found_at;
};

struct shard_set {
	struct op op, poll; /* the second makes every shard due */
	struct env *env;
	struct mailbox *inbox;
	struct timer timer;
	struct site *site;
	const struct site_opts *opts;
	uint64_t sites_version;
	struct authority *authority; /* NULL until the site starts */
	struct authority_watch watch;
	struct completion *opened, *stopped;
	struct mono_ns open_deadline;
	bool stopping;
	uint64_t placed_views, placed_map, shared_map; /* versions that have been acted on */
	struct authority_cursor view_cursor;
	uint64_t map_cursor;
	bool has_started;  /* the shards have learned their groups once */
	bool has_unplaced; /* a group of this site is waiting for a store */
	struct shard_directory directory;
	struct nbd_front nbd;
	struct moves moves;
	struct sched_reports reports;
	struct uplink_ledgers uplinks;
	struct shard_map map;
	struct shard shards[SHARDS_MAX];
	struct event_log events;
};

static inline bool shard_answers(const struct shard *s)
{
	return s->phase == SHARD_RUNNING && !s->stalled;
}

/* shard_set.c, for site.c.  `opened` fires when the stores have been tried; rc < 0 if none is usable. */
void shard_set_begin(struct shard_set *set, struct completion *opened);
void shard_set_start(struct shard_set *set, struct authority *authority);
void shard_set_stop(struct shard_set *set, struct completion *done);
void shard_set_reconfigure(struct shard_set *set); /* set->opts have changed */
MUST_CHECK int shard_set_check_sites(struct shard_set *set, const struct site_opts *opts,
				     char *text);
struct shard *shard_set_first(struct shard_set *set); /* that answers; NULL: none does */
void shard_report(struct shard *s, const char *from, const char *to);

/* exchange.c.  Synchronizes site and shard, then runs `f` (may be NULL).  -ERR_TIMEOUT. */
void shard_init(struct shard *s);
int shard_call(struct shard *s, shard_function *f, void *arg);

/* shard.c, in the shard's thread.  A failure to start is left in local.rc. */
void shard_step(struct op *op);
void shard_start(struct shard *s);
MUST_CHECK int shard_configure(struct shard *s); /* applies local.opts */
void shard_free(struct shard_local *l);		 /* after a stop or a simulated crash */
void site_nbd_opts(const struct site_opts *o, struct nbd_server_opts *ret);

/* store_reopen.c, during a call */
void store_reopen_progress(struct shard *s);

/* site.c */
void site_fail(struct site *s, int rc, const char *what);

/* placement.c.  The first three run during a call. */
void placement_admit(struct shard *s, struct store *store);
void placement_claim(struct shard *s, struct store *store);
void placement_release(struct shard *s);
void placement_forget(struct shard *s);
void placement_update(struct shard_set *set);
struct shard *placement_choose(struct shard_set *set,
			       const uint32_t *creating); /* NULL: no store is usable */
uint32_t placement_count(const struct shard *s);

/* directory.c, nbd_front.c */
void directory_init(struct shard_set *set);
struct bdev nbd_front_bdev(struct shard_set *set);

/* acceptor.c: the replication listener. */
struct acceptor;
MUST_CHECK int acceptor_open(struct shard_set *set, struct net *net, const char *address,
			     struct acceptor **ret);
void acceptor_stop(struct acceptor *a, struct completion *done);
void acceptor_free(struct acceptor *a);

#endif
