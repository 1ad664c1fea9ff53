/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/group/group.h: one group at this site: its role, its records in flight, its volumes.
 * Only the modules that run inside a shard include it.
 */
#ifndef TS_VOLUME_GROUP_H
#define TS_VOLUME_GROUP_H

#include "engine/base/hist.h"
#include "engine/group/damage.h"
#include "engine/group/flow.h"
#include "engine/group/handover.h"
#include "engine/group/lag.h"
#include "engine/group/recovery_point.h"
#include "engine/group/ship.h"
#include "engine/group/snapshot_sync.h"
#include "engine/group/split_brain.h"
#include "engine/group/survey.h"
#include "engine/group/tenure.h"
#include "engine/ops/sweep.h"
#include "engine/policy/commit_delay.h"
#include "engine/port/clock.h"
#include "engine/quorum/authority.h"
#include "engine/quorum/rules.h"
#include "engine/repl/repl.h"
#include "engine/shard/shard.h"
#include "engine/volume/fence.h"
#include "engine/volume/gate.h"
#include "engine/volume/throttle.h"
#include "engine/volume/volume.h"

#define FLIGHTS_MAX 64u	      /* records of one group between append and commit */
#define SEAL_EAGER_BLOCKS 64u /* a batch this large goes out although others are in flight */
#define SEAL_EAGER_FLIGHTS 2u
/* Trims and zeroes of one record: its commit takes an entry of the index for each 2 MiB, in one step, at every site. */
#define SEAL_RANGE_BLOCKS_MAX (8u << 20)
#define SEAL_EAGER_FLIGHT_BLOCKS \
	2048u /* unless so much is in flight: whoever comes next waits for it */
#define VIEWS_MAX VG_COUNT_MAX

/* A record between append and commit, with the operations it answers. */
struct flight {
	struct record *record;
	struct list ios; /* struct volume_io.link */
	struct lsn end;
	struct mono_ns at; /* sealed, then: appended and offered to the peer */
	uint32_t blocks;   /* of payload */
	bool timed[IO_STAGE_COUNT];
	struct mono_ns durable_at; /* here; 0: not yet */
	bool orphan; /* its operations were given up when clients had waited too long */
	struct list_link link;
};

struct volume {
	struct group *g;
	struct list_link link; /* of group, slot order */
	struct list clients;   /* struct volume_client.link */
	struct gate gate;
	struct uuid uuid;
	char name[NAME_BYTES_MAX + 1];
	uint32_t slot;
	uint32_t block_bytes;
	uint64_t bytes;
	struct hist hist[IO_OP_COUNT][IO_STAGE_COUNT];
	struct volume_options options;
	struct throttle throttle;
	bool fencing;	       /* a change of its holder is not committed yet */
	uint64_t share;	       /* of the group that it has taken, in blocks (fair.c) */
	bool gone;	       /* deleted: freed when its last client has left */
	struct export *export; /* a volume of a snapshot; NULL: of the group, and in its list */
};

/* A site that this one, as primary, sends the group to. */
struct group_source {
	uint32_t site;		    /* 0: free */
	struct repl_source *source; /* never NULL while site is not 0 */
	bool at_commit;		    /* J11 */
};

/* What a site was last known to have, while this one is primary. */
struct group_mark {
	uint32_t site;
	struct lsn durable;
};

/* This site cannot follow: its store has no room (shortage.c). */
struct group_shortage {
	bool is;
	bool gave;     /* snapshots were deleted for it since it gave up */
	uint64_t retry_ms, free, needed, missing;
	bool measure;	      /* the next attempt only counts the blocks that differ */
	bool measured;	      /* differing_bytes is known */
	bool fits;	      /* the next attempt is a comparison, which should fit */
	bool in_place;	      /* an operator has allowed the replica to be discarded (in_place.c) */
	bool discard_snapshots;
	bool discarded;	      /* and it was: the copy has first claim on the freed space */
	struct lsn warned
		[SITES_MAX]; /* at a primary, by conductor.peers: its position at the last warning */
	uint64_t differing_bytes;
	struct mono_ns since, primary_heard;
	uint64_t free_last; /* at the last look */
	struct mono_ns tell_at, look_at;
	uint32_t snap_next;	  /* to be named to the primary */
	struct completion forgot; /* of a snapshot */
};

/* How long records take here and at the pair's other site (slow_peer.c). */
struct group_slow {
	struct hist acks[2]; /* of this window: here, there */
	uint64_t begin, since;
	uint64_t local_p99_ns, remote_p99_ns; /* of the last one */
	bool told;
};

/* A peer said so. */
struct group_peer_room {
	uint32_t site; /* 0: free */
	uint64_t missing;
	struct mono_ns heard;
};

#define GROUP_DELETED_KEPT 64u

enum group_open_phase { OPEN_NOT, OPEN_REPLICA, OPEN_COMMIT, OPEN_RECORD, OPEN_DONE };

/* What the step of a group waits for (group.c). */
struct group_waits {
	struct store_floor floor_asked;
	struct completion floor_done, replica_done, close_done, space_done;
	struct mono_ns retry_at; /* after a refusal of the store */
	struct timer timer, pace;
	bool floor_busy, replica_busy, close_busy, space_busy;
};

/* How the group is known to the quorum. */
struct group_registration {
	bool view_seen; /* the authority knew it in this boot */
	bool dropped;	/* the authority has deleted it: replica goes, then this struct */
	struct mono_ns born;
	bool currency_member; /* a confirmed view named this site in this boot */
	struct {
		uint64_t cfg, epoch, boots;
		bool own;
	} woken; /* of the view for which it was last woken */
};

/* The time during which a primary cannot serve (group.c). */
struct group_suspension {
	struct mono_ns suspended_since; /* 0: not */
	bool suspension_counted;	/* somebody waits */
	bool told_shut;			/* that suspend_max is over */
};

/* Replication from this site (group_repl.c). */
struct group_sending {
	struct group_source sources[REPL_PEERS_MAX]; /* as primary */
	struct group_mark marks[SITES_MAX];
	struct lag lag;
	bool away_kept, away_lost;	  /* away.c */
	uint32_t paused;		  /* bits (1 << site id), by an operator */
	struct repl_source *fetch_source; /* J4: somebody fetches our tail */
	struct group_slow slow;
	struct flow flow;
};

/* Replication to this site (group_repl.c). */
struct group_following {
	struct repl_follower *follower;
	bool follower_fetches;
	struct mono_ns base_missing; /* since when the follower has no use for a CLONE; 0: it has */
	uint64_t follower_epoch;
	enum repl_state follower_state;
	struct mono_ns follow_next; /* back-off after a refusal */
	bool forked;		    /* J7: stopped */
	bool rebuild;		    /* by an operator, or map_lost: until it streams again */
	bool rebuild_asked;	    /* ... by an operator */
	bool map_lost;		    /* repair.c RP4: to be rebuilt when it may be */
	bool branch_told;	    /* what this follower kept as a branch */
	int branch_rc;		    /* why no branch can be made; 0: it can */
	struct mono_ns
		refused; /* when the log was told that the primary refuses this follower; 0: it does not */
};

/* Snapshot mode (ship.c). */
struct group_shipping {
	struct group_ship ships[REPL_PEERS_MAX]; /* ship.c */
	struct mono_ns ship_prune;
	struct mono_ns ship_since; /* this site has served since then; 0: not yet told */
};

/* Replicas that lack free space (shortage.c). */
struct group_space {
	struct group_shortage shortage;
	struct group_peer_room rooms[SITES_MAX];
	struct uuid deleted[GROUP_DELETED_KEPT]; /* snapshots, by this primary: the newest */
	uint32_t deleted_next;
};

/* What an operator has requested.  Each request expires. */
struct group_wishes {
	uint64_t solo_asked; /* session.c: cfg at which --solo lease was proposed; 0: never */
	uint32_t let_go; /* the site that shall leave the in-sync set, request_site.c; 0: none */
	struct mono_ns let_go_until;
	uint32_t switch_to; /* R7: the site that shall be primary; 0: none */
	struct mono_ns switch_until, take_over_until;
	struct mono_ns
		loss_accepted_until; /* J12: what only the other member may have is given up */
	struct mono_ns
		journaled_until; /* an operator waits for the end of acknowledgements from memory */
};

/* The comparison of journals before a claim, rule J4 (group_repl.c). */
struct group_claim {
	enum rules_tail tail;
	uint64_t tail_question;
	struct mono_ns tail_asked, tail_again;
	bool tail_trimmed; /* what the other has more begins before its journal */
	bool tail_unfit;   /* and this: it refers to a snapshot that is not here */
	uint64_t boot_cfg; /* floor as it was found at boot */
	bool whole; /* J12: this boot has had all that was acknowledged, once: and so has it ever since */
	bool other_whole; /* the other member's answer */
};

/* Answers to the pings of a primary (ping.c). */
struct group_lease {
	uint64_t peer_floor_cfg; /* of the pair's other site, in its newest grant */
	uint64_t confirmed; /* ping.c PG2: mark of the newest ping that was granted in this epoch */
	uint64_t confirm_asked; /* the same, of the newest that was sent for reads */
	uint64_t round_trip_ns; /* of the last ping to the synchronous peer; 0: none */
};

/* Client operations and the records that carry them (engine/volume). */
struct group_io {
	struct group_fence fence;
	struct list queued; /* operations ready for the next record, struct volume_io.link */
	struct list held;   /* writes that wait for room in a full store (--on-full stop) */
	uint32_t queued_blocks;
	uint64_t share;	     /* of the newest change in a record (fair.c) */
	uint32_t ios;	     /* operations of clients in flight, any phase */
	struct list flights; /* in LSN order */
	uint32_t flight_count;
	uint64_t flight_blocks; /* payload of the records in flight */
	uint32_t orphans;	/* flights that nobody waits for any more */
	struct flight flight_pool[FLIGHTS_MAX];
	struct list flights_free;
	struct record *stuck; /* sealed, refused by a full journal; its flight is flights' last */
	struct list unstable; /* J12: flushes and FUA writes, in order of io_state.stable */
	struct mono_ns unstable_since; /* the peer has it in memory, without progress */
	struct lsn unstable_at;
	struct list
		parked; /* reads that wait for a lease or its confirmation, struct volume_io.link */
	struct mono_ns pace_until;
	struct commit_delay commit_delay;
	struct lsn told_commit;
};

/* Volumes and snapshots. */
struct group_content {
	struct group_earlier earlier;
	struct snapshot_sync snapshot_sync;
	struct group_sweep sweep;
	struct lsn volumes_at;	 /* refresh volumes when commit passes it; UINT64_MAX: no need */
	struct lsn volumes_last; /* end of the newest VOLUME, SNAP, RESTORE or CLONE record */
	struct list volumes;
	uint32_t volume_count;
	struct list exports;		    /* struct export.link */
	uint32_t export_ios;		    /* of clients of snapshots; no role waits for them */
	struct conductor_request *rollback; /* nobody is let in meanwhile */
	struct lsn restore_end;		    /* of a RESTORE record that is not committed; 0: none */
	bool restoring; /* RESTORE committed, not folded: volumes change when it is */
};

/* Results of `verify` (engine/shard/verify.c). */
struct group_verification {
	struct mono_ns verify_begun; /* 0: not yet */
	struct {
		uint32_t site;
		struct wall_ns time;
	} verified[SITES_MAX]; /* by index of view.site */
};

/* Views exchanged outside the quorum (engine/shard). */
struct group_gossip {
	struct split_brain split;
	struct {
		uint64_t session, cfg;
	} view_told[SITES_MAX],
		taken_told[SITES_MAX]; /* views.c, taken.c: by index of conductor.peers */
	struct {
		uint64_t session, cfg, epoch, opened;
		struct lsn durable;
	} remembered[SITES_MAX]; /* forgotten.c: the same index */
	struct mono_ns taken_next;
	bool taken_back;  /* told that the quorum decides again */
	bool taken_older; /* told that a member must be updated first */
};

/* The last known position of the primary (engine/shard/heard.c). */
struct group_primary {
	struct mono_ns heard; /* secondary: last ping of the primary */
	struct lsn heard_head, heard_commit;
	uint64_t heard_cfg;
	uint64_t heard_epoch; /* in which it said so */
	struct wall_ns heard_wall;
	bool heard_final; /* it has stopped serving since, and head is the end of what it wrote */
	struct head head_told; /* heard.c */
	struct mono_ns head_told_at;
	struct wall_ns synced; /* as primary: when the pair last was in sync; heard.c */
};

/* The state that events last reported (engine/ops/status.c). */
struct group_report {
	enum group_state state_was;
	enum group_role role_was;
	bool primary_was_elsewhere; /* becoming the primary then counts as a failover */
	uint64_t failover_ns;	    /* from the last ping of the old primary until then */
	uint32_t isr_was;
	uint64_t epoch_was;
};

struct group {
	struct op op;
	struct conductor *c;
	struct list_link link;	 /* of conductor, name order */
	struct list_link bucket; /* of conductor.buckets */
	struct uuid uuid;
	char name[NAME_BYTES_MAX + 1];
	struct rules rules;
	struct rules_effects eff;
	struct vg_view view; /* copy of what was stepped last; cfg 0: none */
	enum group_open_phase open_phase;
	uint64_t open_epoch;	  /* the epoch we serve; 0: none */
	struct store_floor floor; /* durable */
	struct group_damage damage;
	struct handover handover;
	struct survey survey;
	struct tenure tenure;
	struct route routes[SITES_MAX]; /* by index of conductor.peers */
	struct recovery_point recovery;
	struct group_waits wait;
	struct group_registration known;
	struct group_suspension suspension;
	struct group_sending send;
	struct group_following follow;
	struct group_shipping shipping;
	struct group_space space;
	struct group_wishes wish;
	struct group_claim claim;
	struct group_lease lease;
	struct group_io io;
	struct group_content catalog;
	struct group_verification verify;
	struct group_gossip gossip;
	struct group_primary primary;
	struct group_report report;
};

/* group.c */
struct group *group_open(struct conductor *c, const struct uuid *uuid, const char *name);
void group_free(struct group *g); /* nothing of it in flight (or the world is dead) */
void group_delete_replica(struct group *g); /* the group is idle */
bool group_is_idle(const struct group *g);
void group_facts(struct group *g, struct rules_facts *f);
bool group_streams(const struct group *g); /* it follows, and has caught up */
struct group *conductor_group(struct conductor *c, const struct uuid *uuid);
struct group *conductor_group_named(struct conductor *c, const char *name, uint32_t bytes);
struct peer_site *conductor_peer(struct conductor *c, uint32_t site);
bool conductor_site_is_distant(const struct conductor *c, uint32_t site); /* no quorum member */
uint32_t group_pair_peer(const struct group *g); /* vg_pair_peer: site id, 0: none */

/* ping.c */
void pings_send(struct conductor *c); /* when it is time */
void ping_asked(struct conductor *c, const struct link_msg *m);
void ping_answered(struct conductor *c, const struct link_msg *m);
bool ping_confirms(const struct group *g,
		   struct volume_io *io);   /* a read that has a lease may be answered */
bool ping_asks_anew(const struct group *g); /* a doubt of the clock: no suspension yet */
void ping_reads(struct group *g);	    /* lets parked ones go on, or asks for what they need */

/* session.c: R11 */
void session_progress(struct conductor *c);
void session_doubt(struct conductor *c);
bool session_is_asked(const struct group *g);	     /* --solo lease is on its way to the quorum */
struct mono_ns session_until(const struct group *g); /* UINT64_MAX: this site decides alone */

/* group_repl.c: sources, followers, tails */
void group_close_repl(struct group *g);
void group_close_fetches(struct group *g); /* J4's, either way: this site claims nothing any more */
void group_follow(struct group *g);
bool group_may_rebuild(const struct group *g); /* request_resync.c RS1, RS2 */
/* Follow anew, and begin with a comparison of everything; asked: by an operator. */
void group_rebuild(struct group *g, bool asked);
void group_ask_tail(struct group *g);
void group_tail_told(struct group *g, const struct link_tail *t, bool whole);
void group_tail_ask(struct group *g, uint32_t site, uint64_t question);
void group_attach(struct group *g, const struct repl_attach *a);
struct repl_source *group_source(const struct group *g, uint32_t site); /* NULL: none */
void group_source_end(struct group *g, uint32_t site);			/* if there is one */
/* Answer an attach with snapshots, which are the source's then; -ERR_CLOSED: its session is gone. */
MUST_CHECK int group_source_ship(struct group *g, const struct repl_attach *a,
				 const struct repl_ship *ship);
void group_mark_set(struct group *g, uint32_t site, struct lsn durable);
bool group_has_source(const struct group *g);
void group_close_sources(struct group *g);
void group_sources_record(struct group *g, struct record *rec); /* appended here just now */
void group_sources_commit(struct group *g, struct lsn commit);
void group_sources_mark(struct group *g, struct lsn commit); /* for lag, once per step */
bool group_mark(const struct group *g, uint32_t site,
		struct lsn *ret_durable); /* false: not known */
void group_repl_progress(struct group *g);

/* group_io.c: records */
void group_io_progress(struct group *g); /* commit, answer, seal */
/* J12.  False: all that was answered is durable everywhere. */
bool group_flush_waits(struct group *g, struct volume_io *io);
void group_io_abort(struct group *g); /* the epoch is over: everything in flight ends -ERR_CLOSED */
void group_io_give_up(
	struct group *g); /* clients waited for suspend_max: their operations end so, too */
MUST_CHECK int group_append_control(struct group *g, enum record_type type, const void *body,
				    uint32_t body_bytes, struct lsn *ret_end);
void group_refresh_volumes(struct group *g);
void group_reap_volumes(struct group *g);

/* export.c: volumes of snapshots, for readers at any site */
int export_find(struct group *g, const char *name, uint32_t bytes, struct volume **ret_volume,
		char *message, uint32_t message_bytes);
bool export_list(struct conductor *c, uint32_t index, struct volume_info *ret);
bool export_read(struct volume_io *io); /* false: wait */
void export_reap(struct group *g);
void export_free_all(struct group *g); /* the world is dead */

/* branch.c */
void branch_follower(struct group *g, const struct repl_follower_status *fs);
uint64_t branch_retry_ms(const struct group *g,
			 uint64_t otherwise_ms); /* until it is followed again */
bool branch_name_is_reserved(const char *name);
void branches_progress(struct conductor *c); /* those whose time is over */

/* taken.c: groups taken without the quorum */
void taken_progress(struct conductor *c);
void taken_told(struct conductor *c, const struct link_msg *m);
/* Raise the epoch and cfg of v above anything that the group's other sites may still decide. */
void taken_outrank(const struct group *g, struct vg_view *v);
void taken_view(struct group *g, struct vg_view *ret); /* what it is when this site takes it now */

/* forgotten.c: groups that a quorum which was formed anew does not know */
bool group_is_forgotten(const struct group *g);
bool group_is_unknown(const struct group *g); /* to the quorum, as far as this site knows */
void forgotten_progress(struct group *g);     /* of one that is */
void forgotten_told(struct conductor *c, const struct link_msg *m, const struct vg_view *v);
void forgotten_ended(struct conductor *c, uint32_t site, const struct uuid *vg); /* it says so */
bool forgotten_is_said(const struct group *g, uint32_t site); /* by that site, in this session */
void forgotten_say(const struct group *g, char *text, size_t bytes);

/* heard.c */
void heard_ping(struct group *g, const struct link_group *lg, bool final);
void heard_tell(struct conductor *c);
void heard_last_words(struct conductor *c);
bool heard_newest(struct group *g, struct head *ret); /* by anybody; false: nobody heard anything */

/* orphan.c: groups that are here and that nobody serves */
bool group_is_imported(const struct group *g);
bool group_is_orphan(const struct group *g);

/* older.c */
void older_look(struct group *g);
void older_progress(struct conductor *c);

/* views.c: the quorum's word for a site that is no member */
void views_ask(struct conductor *c);
void views_asked(struct conductor *c, const struct link_msg *m);
void views_told(struct conductor *c, const struct link_msg *m);
void views_tell(struct conductor *c);

/* shortage.c: a follower without room */
void shortage_begin(struct group *g, const struct repl_follower_status *fs);
void shortage_end(struct group *g);
bool in_place_takes_precedence(const struct group *g); /* of another group, over this one */
void shortage_gave(struct group *g); /* a snapshot is being deleted here: that gives room */
void shortage_progress(struct group *g);
void shortage_told(struct conductor *c, const struct link_msg *m);
uint64_t shortage_missing(const struct group *g,
			  uint32_t site); /* 0: it has room, as far as is known */
void shortage_snapshot_record(struct group *g, const void *body,
			      uint32_t bytes); /* a RECORD_SNAP was appended */
void shortage_say(const struct group *g, uint32_t site, char *text, uint32_t bytes);

/* slow_peer.c */
void slow_peer_note(struct group *g, enum io_stage stage, uint64_t ns);
bool slow_peer_look(struct group *g,
		    uint64_t now); /* true: it is to be dropped, as the policy allows */
bool slow_peer_say(const struct group *g, char *text, uint32_t bytes); /* false: it is not slow */

/* repair.c */
MUST_CHECK int repairs_open(struct conductor *c);
void repairs_close(struct conductor *c); /* conductor_close: what is asked ends; memory stays */
void repairs_tell(struct conductor *c);
void repairs_rebuild(struct group *g); /* in each step */

/* away.c: the journal for a sync site that is away */
void away_keep(struct group *g);

/* limit.c: --bandwidth */
void limit_sources(struct group *g);
void limit_status(const struct group *g, struct group_peer_status *p);

/* bulk.c */
MUST_CHECK int bulk_open(struct conductor *c);
void bulk_progress(struct conductor *c);

/* scrub.c */
void times_of_clients(struct conductor *c,
		      struct hist *ret); /* all reads and writes answered here */
/* now -= before; false: a volume went meanwhile. */
bool times_since(struct hist *now, const struct hist *before);
MUST_CHECK int scrubs_open(struct conductor *c);
void scrubs_progress(struct conductor *c);
void scrubs_suggest(struct group *g); /* scrub the group now, unless a pass is running */
bool scrubs_are_idle(const struct conductor *c);

/* verify.c */
MUST_CHECK int verifies_open(struct conductor *c);
void verifies_free(struct conductor *c); /* memory only */
void verifies_progress(struct conductor *c);
bool verifies_are_idle(const struct conductor *c);
void verifies_asked(struct conductor *c, const struct link_msg *m);
void verifies_told(struct conductor *c, const struct link_msg *m);

/* volume.c */
struct volume *volume_named(struct group *g, const char *name, uint32_t bytes); /* NULL: none */
void volume_revoke(struct volume *v);
void volume_revoke_all(struct group *g);
void volume_io_time(struct volume_io *io, enum io_stage stage);
void volume_io_ended(struct volume_io *io, int rc); /* by group_io.c: answered or aborted */
bool volume_io_is_open(const struct volume_io *io);

/* request_snap.c */
bool request_makes_clone(const struct group *g); /* its CLONE record is not written yet */
bool group_is_rolling_back(const struct group *g);
void group_restore_progress(struct group *g); /* is a RESTORE folded by now? */
uint64_t group_content_generation(const struct group *g, const struct replica *r);

/* request.c */
void conductor_wake_requests(struct conductor *c);

/* conductor.c: propose in the entry of this turn; a command that finds no room is proposed again (R8). */
void conductor_propose(struct conductor *c, const struct vg_cmd *cmd);

/* outlook.c: s is filled but for its outlook; may add a reason */
void outlook_fill(struct group *g, struct group_status *s);

/* status.c */
void group_note_changes(struct group *g);
bool group_why(struct group *g,
	       char ret[REQUEST_TEXT_BYTES]); /* false: nothing is known to be wrong */
PRINTF_LIKE(8, 9)
void conductor_event(struct conductor *c, enum event_kind kind, const struct group *g,
		     const char *from, const char *to, uint64_t bytes, double seconds,
		     const char *fmt, ...);

#endif
