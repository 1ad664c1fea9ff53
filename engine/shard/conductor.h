/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/shard/conductor.h: all groups of this site: life, roles, and what the desk (admin) asks.
 */
#ifndef TS_VOLUME_CONDUCTOR_H
#define TS_VOLUME_CONDUCTOR_H

#include "engine/base/allow.h"
#include "engine/base/op.h"
#include "engine/base/types.h"
#include "engine/base/uuid.h"
#include "engine/event/event.h"
#include "engine/ops/objects.h"
#include "engine/policy/hours.h"
#include "engine/port/env.h"
#include "engine/store/replica.h"
#include "engine/store/scrub.h"

struct authority;
struct repl;
struct conductor;

struct conductor_timers {
	uint64_t ping_ms, drop_ms, lease_ms, grace_ms; /* QUORUM C2 */
	uint64_t hold_down_ms;			       /* 1000 */
	uint64_t suspend_max_ms;		       /* 8000 */
	uint64_t slow_ms; /* p99 of a peer's acknowledgements that is too slow; 0: none is */
};

struct conductor_site {
	uint32_t
		id; /* raft id of its quorum member, or a number of its own (engine/node/config.h) */
	char name[SITE_NAME_BYTES_MAX + 1];
	bool is_distant; /* no member of the quorum: it only ever follows */
};

struct conductor_opts {
	uint32_t site;			    /* own id */
	const struct conductor_site *sites; /* every data site, own too */
	uint32_t site_count;
	struct conductor_timers timers;
	struct store *store;
	struct authority *authority;
	const struct shard_map *map; /* borrowed; NULL: this is the only store of the site */
	uint32_t shard;
	uint32_t groups_max;
	uint32_t owner_uid;	/* the user that runs the daemon */
	uint64_t scrub_bytes_s; /* a scrub reads at most so much per second; 0: 64 MiB */
	struct op *site_op;	/* woken when the store turns out to be an older one; may be NULL */
	uint32_t mutant;	/* enum rules_mutant; 0 in products */
};

/* The conductor owns the repl object of the site (opened by conductor_set_repl before start). */
MUST_CHECK int conductor_open(struct env *env, const struct conductor_opts *opts,
			      struct conductor **ret);
/* What groups and peers know this store by: its UUID, and another one after it was put back older. */
void conductor_store_identity(const struct store *s, struct uuid *ret);
/* The store is older than what the quorum knows of this site: it has another identity from the next
 * start on, which must come now. */
bool conductor_store_is_older(const struct conductor *c);
/* The op that repl and authority must wake. */
struct op *conductor_op(struct conductor *c);
void conductor_start(struct conductor *c, struct repl *repl); /* repl NULL: a site alone */
/* May the sites be replaced by these?  0, or -ERR_IN_USE with the cause in `text`. */
MUST_CHECK int conductor_check_sites(const struct conductor *c, const struct conductor_site *sites,
				     uint32_t count, char *text);
/* After that check, and after `repl` was given the same peers. */
void conductor_set_sites(struct conductor *c, struct repl *repl, const struct conductor_site *sites,
			 uint32_t count);
/* Stop serving: tell peers (they take over without waiting), revoke clients, wait for what is in
 * flight; done when nothing is. Then close frees. */
void conductor_stop(struct conductor *c, struct completion *done);
void conductor_close(struct conductor **c);
/* Somebody else holds snapshots of this site open: stop is not done before detach.  False: stopping. */
MUST_CHECK bool conductor_attach(struct conductor *c);
void conductor_detach(struct conductor *c);
void conductor_abandon(struct conductor **c); /* simulator crash */
/* Operations of clients are in flight: work in the background rests now and then. */
bool conductor_has_io(const struct conductor *c);
/*
 * An import of a group begins: until conductor_import_end this site does not follow that group, so that its staging
 * replica is the import's.  0; -ERR_IN_USE: this site serves or follows it, or is to; -ERR_BUSY: another import is
 * under way; -ERR_AGAIN: it is not known yet what the quorum says; -ERR_CLOSED.  `text` (REQUEST_TEXT_BYTES) says it.
 */
MUST_CHECK int conductor_import_begin(struct conductor *c, const struct uuid *group,
				      const char *name, char *text);
bool conductor_group_is_unregistered(struct conductor *c, const char *name); /* but in the store */
void conductor_import_end(struct conductor *c);

/* --- for a site with several stores --- */

void conductor_map_changed(struct conductor *c);
bool conductor_has_group(struct conductor *c, const struct uuid *group);
const struct uuid *conductor_import_group(const struct conductor *c); /* NULL: no import runs */
uint32_t conductor_volume_count(const struct conductor *c);
bool conductor_has_name(struct conductor *c, const char *group);
/* A peer runs a version that replicates with the first store only. */
bool conductor_has_older_peer(const struct conductor *c);
/* Like conductor_attach, but also after the store has failed. */
MUST_CHECK bool conductor_retain(struct conductor *c);

/* --- what the desk asks; every request has a deadline of its own (deadline_ms) --- */

#define REQUEST_TEXT_BYTES 512u

struct group_create_spec {
	char name[NAME_BYTES_MAX + 1];
	char sync_site[SITE_NAME_BYTES_MAX + 1];    /* "": none */
	char async_site[SITE_NAME_BYTES_MAX + 1];   /* "": none; it gets the stream */
	char primary_site[SITE_NAME_BYTES_MAX + 1]; /* "": this site */
	char near[NAME_BYTES_MAX + 1];		    /* share the stores of this group; "": none */
	bool ack_received;			    /* --ack received */
	bool on_peer_loss_stop;			    /* --on-peer-loss stop */
	uint32_t min_isr;			    /* 1 or 2 */
	bool on_full_stop;			    /* --on-full stop */
	bool strict_reads;			    /* --strict-reads on */
	bool solo_lease;			    /* --solo lease */
	uint32_t history_s;			    /* --history, a time */
	uint64_t history_bytes;			    /* or a size; both 0: none */
	uint16_t branch_keep_h;			    /* --keep-branches; view.h */
	char allow[ALLOW_BYTES_MAX + 1];	    /* --allow; base/allow.h */
	struct hours bandwidth;			    /* --bandwidth */
	bool mode_snapshot;			    /* --mode snapshot: how async_site follows */
	uint32_t every_s;			    /* --every; 0: 15 min */
	uint32_t rpo_s;				    /* --rpo; 0: none */
	uint16_t ship_keep;			    /* --keep-shipped; 0: VG_SHIP_KEEP_DEFAULT */
};

struct volume_create_spec {
	char group[NAME_BYTES_MAX + 1];
	char name[NAME_BYTES_MAX + 1];
	uint64_t bytes;
	uint32_t block_bytes; /* 512 or 4096 */
};

/* volume set; what is not set stays. */
struct volume_set_spec {
	struct volume_options options;
	bool set_iops, set_bandwidth, set_exclusive, set_reserve;
};

enum request_kind {
	REQUEST_GROUP_CREATE,
	REQUEST_GROUP_DELETE, /* group; force; refused with -ERR_IN_USE while volumes exist without force */
	REQUEST_GROUP_SET, /* group: what set_ says; sync_site, async_site: added, or changed to that */
	REQUEST_VOLUME_CREATE,
	REQUEST_VOLUME_RESIZE,	 /* group/volume, bytes: grow only */
	REQUEST_VOLUME_SET,	 /* group/volume, volume_set: what its clients are allowed */
	REQUEST_VOLUME_DELETE,	 /* -ERR_IN_USE while clients are attached */
	REQUEST_SNAPSHOT_CREATE, /* snapshot.group, .name ("": one is made and told), .flags */
	REQUEST_SNAPSHOT_DELETE, /* snapshot; -ERR_IN_USE while it has clones or readers here */
	REQUEST_ROLLBACK,   /* snapshot; -ERR_IN_USE while clients are attached, unless force */
	REQUEST_CLONE,	    /* snapshot; group.name: the new group */
	REQUEST_STORE_GROW, /* bytes; of this site alone, needs no group and no quorum */
	REQUEST_SWITCHOVER, /* group or all; site: nothing is lost; -ERR_BUSY: not now, it stays */
	REQUEST_FAILOVER,   /* group; site, which is this one; failover; -ERR_REFUSED: see loss */
	REQUEST_PAUSE,	    /* group; site, an async one: nothing is sent to it until RESUME */
	REQUEST_RESUME,
	REQUEST_RESYNC,	 /* group; site: from whom, "": the primary.  This site is rebuilt */
	REQUEST_SCRUB,	 /* group or all; at any site; joins one that is under way */
	REQUEST_VERIFY,	 /* group: do its sites hold the same?  joins one that is under way */
	REQUEST_DEMOTE,	 /* group: stop its clients and drain it to the replicas */
	REQUEST_PROMOTE, /* group, a demoted one; failover.fenced */
	REQUEST_ADOPT,	 /* group; force: serve the copy in this store */
	REQUEST_LABEL,	 /* object; -ERR_STALE if a test fails */
	REQUEST_HOLDER,	 /* object; force */
	REQUEST_HOLD,	 /* object */
	REQUEST_QUOTA,	 /* object; bytes, 0: none */
	REQUEST_RESYNC_IN_PLACE, /* as RESYNC; force: its snapshots may go, too */
};

enum snapshot_at { SNAPSHOT_AT_NOW, SNAPSHOT_AT_LSN, SNAPSHOT_AT_TIME, SNAPSHOT_AT_AGE };

struct snapshot_spec {
	char group[NAME_BYTES_MAX + 1];
	char name[NAME_BYTES_MAX + 1]; /* CREATE: out, too; ROLLBACK: out, of what it replaced */
	uint32_t flags;		       /* CREATE: enum record_snap_flag */
	struct uuid uuid;	       /* out: of the snapshot that was made */
	struct lsn lsn;		       /* CREATE, out */
	enum snapshot_at at;	       /* CREATE: of which moment; the field of it counts: */
	struct lsn at_lsn;	       /* the newest record boundary that is not above */
	struct wall_ns at_time;	       /* everything acknowledged by then is in it */
	uint64_t at_age_ns;	       /* the same, so long before now */
};

struct failover_spec {
	bool without_quorum; /* the quorum is lost: this site decides of the group alone from now on */
	bool accept_unknown; /* --accept-loss unknown */
	bool accept;	     /* --accept-loss BYTES */
	uint64_t accept_bytes;
	uint32_t fenced_count; /* sites that the operator says can write no more */
	char fenced[SITES_MAX][SITE_NAME_BYTES_MAX + 1];
	char who[64], reason[OPERATOR_REASON_BYTES]; /* for the event; "": not told */
};

#define LOSS_ASKED_MAX 7u

/* What a failover by hand would lose, as far as this site knows (QUORUM P6). */
struct failover_loss {
	bool stated;
	bool bytes_known, seconds_known;
	uint64_t bytes;		    /* of the group's history, in LSN */
	double seconds;		    /* of writes */
	struct lsn newest;	    /* end of what is here */
	struct wall_ns newest_time; /* of its newest write; 0: not known */
	uint64_t least;		    /* bytes that are surely missing */
	struct lsn
		heard; /* the primary's head when it was heard last, in its present epoch; 0: never */
	struct wall_ns heard_time;
	bool heard_final;     /* it served nothing after that */
	uint32_t asked_count; /* members of the quorum that could be asked */
	char asked[LOSS_ASKED_MAX][SITE_NAME_BYTES_MAX + 1];
	char newer_at[SITE_NAME_BYTES_MAX + 1]; /* who may have more; "": nobody */
	uint32_t fence_count;			/* sites that must be fenced */
	char fence[SITES_MAX][SITE_NAME_BYTES_MAX + 1];
};

/* What a comparison of all sites of a group found. */
#define VERIFY_RANGES_MAX 16u
struct verify_site {
	char name[SITE_NAME_BYTES_MAX + 1];
	char state
		[16]; /* same | differs | damaged | lags | away | no answer | older version | failed */
	bool known;
	uint64_t digest;		   /* of the whole content */
	char snapshot[NAME_BYTES_MAX + 1]; /* the point at which this site was compared */
	struct lsn lsn;
};
struct verify_range {  /* not the same as here */
	uint32_t site; /* index of sites */
	char volume[NAME_BYTES_MAX + 1];
	uint64_t offset, bytes;
};
struct verify_result {
	char snapshot[NAME_BYTES_MAX + 1]; /* that was compared */
	bool current;			   /* it was taken for this comparison */
	struct lsn lsn;
	uint32_t site_count; /* the first is this one */
	struct verify_site sites[SITES_MAX];
	uint32_t range_count;
	bool more; /* than are told */
	struct verify_range ranges[VERIFY_RANGES_MAX];
};

/* One request of the desk; borrowed until done.  done.rc: 0 (also when it exists already with the
 * same parameters), -ERR_EXISTS, -ERR_NOT_FOUND, -ERR_NOT_PRIMARY (text names the primary),
 * -ERR_IN_USE, -ERR_INVALID, -ERR_UNSUPPORTED, -ERR_NO_QUORUM, -ERR_TIMEOUT (may still happen),
 * -ERR_FULL, -ERR_TRIMMED (a moment that is not kept).  text: one sentence for a person: what, where, what to do; "" when rc is 0. */
struct conductor_request {
	struct completion done;
	enum request_kind kind;
	struct group_create_spec group;
	struct volume_create_spec volume;
	struct volume_set_spec volume_set; /* VOLUME_SET */
	uint64_t bytes;			   /* STORE_GROW: 0: what the disk has */
	struct snapshot_spec snapshot;
	struct object_spec object;
	struct uuid only_group;	       /* GROUP_DELETE: nil for any group of that name */
	struct failover_spec failover; /* FAILOVER */
	struct failover_loss loss;     /* FAILOVER: out, with -ERR_REFUSED */
	struct scrub_result scrub;     /* SCRUB: out */
	struct verify_result verify;   /* VERIFY: out */
	char site[SITE_NAME_BYTES_MAX +
		  1]; /* SWITCHOVER, FAILOVER: which shall be primary; PAUSE */
	char remove_site[SITE_NAME_BYTES_MAX + 1]; /* GROUP_SET: it leaves the group; "": none */
	bool all; /* SWITCHOVER: every group that is primary here; SCRUB: every group */
	bool force;
	bool local; /* CLONE: at this site alone, which may be any replica */
	bool set_on_peer_loss, set_min_isr; /* GROUP_SET: which fields of `group` count */
	bool set_on_full, set_history, set_branch_keep, set_allow, set_ack, set_bandwidth;
	bool set_every, set_rpo, set_ship_keep, set_strict_reads, set_solo;
	uint64_t deadline_ms;
	char text[REQUEST_TEXT_BYTES];
	/* fields below are private */
	struct op op;
	struct list_link link;
	struct conductor *c;
	uint64_t private[80];
};
void conductor_submit(struct conductor *c, struct conductor_request *req);

enum group_role { GROUP_ROLE_NONE, GROUP_ROLE_PRIMARY, GROUP_ROLE_SECONDARY };
enum group_state { /* words of the command line: group_state_word */
		   GROUP_STARTING,
		   GROUP_SINGLE,
		   GROUP_IN_SYNC,
		   GROUP_DEGRADED,
		   GROUP_RESYNCING,
		   GROUP_SUSPENDED,
		   GROUP_FAILED,
		   GROUP_BLOCKED,
		   GROUP_ASYNC,
};
const char *group_state_word(enum group_state s);
const char *group_role_word(enum group_role r);

struct group_peer_status {
	uint32_t site;
	bool is_async;
	const char *
		state; /* streaming | catching-up | resyncing | joining | connecting | down | paused */
	bool durable_known;
	bool connected;
	bool lag_unknown; /* lag_bytes is only a lower bound */
	uint32_t
		recovery_site; /* the asynchronous end of this link; 0: no recovery point is reported */
	struct wall_ns recovery_time; /* it has every write acknowledged until then; 0: unknown */
	double recovery_age_seconds;
	struct lsn durable;
	uint64_t lag_bytes;    /* as last known, also while it is away */
	double lag_seconds;    /* age of the oldest write that it lacks */
	struct wall_ns newest; /* the newest write that it has; 0: not known */
	uint64_t resync_bytes_left;
	double resync_eta_seconds;
	const char *resync_rung; /* journal | compare | full | delta; "" when none is under way */
	uint64_t hold_down_ms;	 /* until it may be added again */
	uint64_t
		missing_bytes; /* of room in its store, without which it cannot follow; 0: none is */
	char reason[REQUEST_TEXT_BYTES]; /* why it is not in sync, when it is known; "" */
	uint64_t ack_p99_ns; /* of its acknowledgements, in the last seconds; 0: not known */
	uint64_t
		limit; /* bytes per second that may go there, 0: as many as can; at these minutes of the day */
	uint16_t limit_from_min, limit_to_min; /* equal: always */
	bool limit_holds;		       /* now */
	bool ships;			       /* it gets snapshots; said by the primary: */
	char shipped[NAME_BYTES_MAX +
		     1];	     /* the newest that is complete there; "": not known, or none */
	struct wall_ns shipped_time; /* when it was taken */
	double shipped_age_seconds;
	struct wall_ns ship_next;     /* when the next will be; 0: as soon as it is there */
	const char *rpo_word;	      /* ok | late | missed; "" when nothing is promised */
	struct wall_ns last_verified; /* to hold the same, by this boot; 0: not yet */
};

/* What the rules will do next, as far as it is known; for people.  Times: from now. */
struct group_outlook {
	uint64_t suspended_ms; /* this primary serves nobody for so long; 0: it serves */
	uint64_t close_ms;     /* until its clients are disconnected; 0: they are */
	uint64_t drop_ms;      /* until it may go on without the silent peer; 0: it may */
	uint64_t claim_ms;     /* until this secondary may take over; 0: it may */
	uint64_t grace_ms;     /* from the loss of a primary to a takeover, at least */
	uint32_t site_ahead;   /* a replica that has writes which this primary lacks; 0: none */
	bool primary_idle;     /* it is connected, but does not serve */
	bool undrained;	       /* demoted, and this replica may lack writes */
	bool no_quorum_role;   /* the primary decides without a quorum */
	bool primary_silent;   /* this secondary has no connection to it */
	bool never_heard;      /* ... and had none since it started */
	bool waits_memory;     /* J12: for the other member's answer, however long */
	bool held;	       /* writes wait for room in the store */
	bool forked;	       /* J7 */
	bool journal_corrupt;  /* damage.c */
	bool outsider;	       /* the group has no copy at this site any more */
	bool forgotten;	       /* by a quorum that was formed anew (forgotten.c) */
	bool store_stale;      /* it lacks writes that the quorum knows were committed */
	bool duplicate;	       /* two processes run with one identity */
	bool store_replaced;   /* the group counts on another store at this site */
	bool store_short;      /* this site lacks the space to write or to follow */
	bool no_takeover;      /* in sync, and no quorum would be left without the primary */
};

struct group_usage {
	uint64_t live_bytes, journal_bytes, reserved_bytes, provisioned_bytes, writable_bytes;
	uint64_t quota_bytes; /* 0: none */
	bool quota_reached, store_full, peer_full;
};

struct group_status {
	char name[NAME_BYTES_MAX + 1];
	struct uuid uuid;
	enum group_role role;
	enum group_state state;
	char reason[REQUEST_TEXT_BYTES];    /* why not healthy; "" when healthy */
	char guarantee[REQUEST_TEXT_BYTES]; /* what is acknowledged survives, in a sentence */
	uint32_t primary;		    /* site id; 0 unknown */
	uint64_t epoch, cfg;
	uint32_t isr_mask, ack_mask;	       /* bit (1 << site id) */
	struct lsn head, commit, stable, fold; /* stable: durable wherever it has to be */
	bool ack_received;
	uint64_t content_generation;
	struct group_peer_status peers[SITES_MAX];
	uint32_t peer_count;
	uint32_t volume_count, snapshot_count;
	struct group_usage usage;
	uint64_t resync_done_bytes, resync_total_bytes; /* at a secondary */
	uint16_t branch_keep_h;
	uint64_t failover_ns;  /* duration of the last takeover by this site; 0: unknown or none */
	uint64_t state_age_ms; /* secondary: how old what it knows of the primary is */
	bool on_peer_loss_stop;
	bool on_full_stop;
	bool strict_reads, solo_lease;
	uint32_t ship_every_s, rpo_s, ship_keep;
	uint32_t min_isr;
	char allow[ALLOW_BYTES_MAX + 1];
	uint32_t history_s;	/* wanted */
	uint64_t history_bytes; /* the same */
	uint64_t history_kept;	/* bytes of journal kept to go back in; 0: none is wanted */
	bool history_short;	/* there is no room for all that is wanted */
	bool history_reachable; /* a snapshot can be made of a moment from these on: */
	struct lsn history_lsn;
	struct wall_ns history_time;
	bool taken; /* without the quorum: its primary decides alone until it is given back */
	bool demoted, split_brain;
	bool orphan;		    /* in the store, unknown to the authority: never served */
	struct wall_ns newest_time; /* newest record here */
	struct group_outlook outlook;
	const char *mode; /* of this site: sync, async or snapshot; NULL: not a site of the group */
};

struct volume_status {
	char name[NAME_BYTES_MAX + 1];
	struct uuid uuid;
	uint64_t bytes, used_bytes;
	uint32_t block_bytes;
	uint32_t clients;
	struct volume_options options;
};

/* index 0.. in name order; false, or NULL, at the end.  One after the other they cost no search. */
const char *conductor_group_name(struct conductor *c, uint32_t index);
bool conductor_group_status(struct conductor *c, uint32_t index, struct group_status *ret);
bool conductor_volume_status(struct conductor *c, const char *group, uint32_t index,
			     struct volume_status *ret);
/* The replica of a group here, whatever its role; NULL: none.  Valid in this step only. */
struct replica *conductor_replica(struct conductor *c, const char *group);
struct snapshot_info;
/* Sites that have that snapshot of the group, as far as this one knows (the primary knows of all): how many. */
uint32_t conductor_snapshot_sites(struct conductor *c, const char *group,
				  const struct snapshot_info *i, uint32_t ret[SITES_MAX]);
const char *conductor_site_name(const struct conductor *c, uint32_t site); /* "?" if unknown */

/* The store has no room for new data: writes are answered -ERR_FULL, or wait (--on-full stop). */
bool conductor_store_is_full(const struct conductor *c);
const char *conductor_room_word(const struct conductor *c); /* ok, low, little, full */

struct scrub_status {
	bool running;
	uint64_t done_bytes, total_bytes; /* while running; the total excludes snapshots */
	uint64_t
		last_success_s; /* wall clock, of the last pass over all groups; 0: none since the start */
};
void conductor_scrub_status(const struct conductor *c, struct scrub_status *ret);

/* --- events: numbered, the last EVENTS_KEPT of each class are kept (event_history.h) --- */
struct event_history *conductor_events(struct conductor *c);
/* The oldest kept event with seq > since; false: none yet. */
bool conductor_event_after(const struct conductor *c, uint64_t since, struct event *ret);
/* Records who sent an admin request and how it ended.  The group need not exist. */
void conductor_audit(struct conductor *c, const char *group, const char *who, const char *result,
		     const char *request);
/* op_wake(op) at each new event; one watcher. */
void conductor_watch_events(struct conductor *c, struct op *op);

/* For the simulator's checkers: what this site believes and may do now. */
struct group_probe {
	bool is_open;	/* serves under `epoch`: admits and answers */
	bool has_lease; /* or needs none; never while it is demoted */
	bool demoted;
	uint64_t epoch, incarnation;
	uint32_t ack_mask;
	struct lsn commit, durable, tail;
};
bool conductor_group_probe(struct conductor *c, const struct uuid *group, struct group_probe *ret);
/* Times of the operations of one volume in ns since it was opened here, for /metrics. */
struct hist;
enum io_op {
	IO_OP_READ,
	IO_OP_WRITE,
	IO_OP_FLUSH,
	IO_OP_TRIM,
	IO_OP_COUNT
}; /* TRIM: zeroes, too */
enum io_stage {
	IO_STAGE_TOTAL,	  /* submission to answer */
	IO_STAGE_JOURNAL, /* submission to durable here; writes and trims */
	IO_STAGE_REMOTE,  /* submission to the peer's acknowledgement */
	IO_STAGE_NETWORK, /* the part of that which is the round trip of the link */
	IO_STAGE_COUNT,
};
struct volume_times {
	const char *group, *volume; /* valid like hist until the next step of the conductor */
	const struct hist *hist[IO_OP_COUNT][IO_STAGE_COUNT];
};
/* group: as conductor_group_status; index 0.. of its volumes; false at their end. */
bool conductor_volume_times(struct conductor *c, uint32_t group, uint32_t index,
			    struct volume_times *ret);

#endif
