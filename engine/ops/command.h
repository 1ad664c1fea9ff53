/* SPDX-License-Identifier: Apache-2.0 */
/* Commands and queries for one shard.  Every request has a deadline of its own (deadline_ms). */
#ifndef TS_OPS_COMMAND_H
#define TS_OPS_COMMAND_H

#include "engine/event/event.h"
#include "engine/ops/objects.h"
#include "engine/policy/hours.h"
#include "engine/shard/conductor.h"

const struct ops_upcalls *ops_upcalls(void); /* for conductor_opts */

/* What a scrub found, in blocks except for `bytes`. */
struct scrub_totals {
	uint64_t bytes, bad, repaired, unrepairable;
};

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
	struct scrub_totals scrub;     /* SCRUB: out */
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
const char *group_state_word(enum group_state s);
const char *group_role_word(enum group_role r);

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
/* Times of the operations of one volume in ns since it was opened here, for /metrics. */
struct hist;
struct volume_times {
	const char *group, *volume; /* valid like hist until the next step of the conductor */
	const struct hist *hist[IO_OP_COUNT][IO_STAGE_COUNT];
};
/* group: as conductor_group_status; index 0.. of its volumes; false at their end. */
bool conductor_volume_times(struct conductor *c, uint32_t group, uint32_t index,
			    struct volume_times *ret);

bool conductor_group_is_unregistered(struct conductor *c, const char *name); /* but in the store */

#endif
