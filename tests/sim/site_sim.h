/* SPDX-License-Identifier: Apache-2.0 */
/*
 * tests/sim/site_sim.h: two sites, a witness and clients in one world.
 *
 * site_disk.c    a disk is replaced, by an empty one or by an earlier copy of itself
 * site_force.c   the last in-sync site is lost, the other is forced
 * site_third.c   a distant third site, async, in a third of the seeds
 * site_world.c   builds the nodes, boots and crashes them, makes group and volume
 * site_etcd.c    an etcd cluster in the place of the quorum's members, in sim_etcd
 * site_faults.c  chooses and ends faults
 * site_past.c    snapshots of the past, by an operator
 * site_members.c a member of the quorum loses its state, and is replaced
 * site_check.c   the invariants (QUORUM I1 to I10), after every event
 * site_sim.c     one seed from formation to the last check; the runner
 */
#ifndef TS_SIM_SITE_SIM_H
#define TS_SIM_SITE_SIM_H

#include "engine/quorum/authority/authority.h"
#include "engine/quorum/member/member.h"
#include "engine/daemon/site/shard_set.h"
#include "tests/lib/requests.h"
#include "tests/sim/client.h"
#include "tests/sim/runner.h"
#include "tests/sim/sim_disk.h"
#include "tests/sim/world.h"

#define SIM_SITES 2u
#define SIM_MEMBERS 3u
#define SIM_THIRD 3u /* index of the distant site, when there is one */
#define SIM_CLONE SIM_THIRD /* or of a clone of another site */
#define SIM_NODES 4u
#define SIM_CLIENTS_MAX 2u
#define SIM_EPOCHS_MAX 4096u
#define SIM_FAULTS_MAX 24u
#define SIM_TERMS_MAX 8192u

enum sim_kind {
	SIM_ACKED,
	SIM_READS,
	SIM_CONNECTS,
	SIM_CRASH_POWER,
	SIM_CRASH_MESSAGE,
	SIM_CRASH_KILL,
	SIM_CRASH_ALL,
	SIM_CRASH_WITNESS,
	SIM_TORN,
	SIM_LOST,
	SIM_PAUSE,
	SIM_PAUSE_FROZEN,
	SIM_CUT_AB,
	SIM_CUT_A,
	SIM_CUT_B,
	SIM_CUT_W,
	SIM_CUT_ALL,
	SIM_CUT_ONE_WAY,
	SIM_CUT_CLIENT,
	SIM_LOSS,
	SIM_DELAY,
	SIM_SLOW_DISK,
	SIM_SLOW_QUORUM_DISK,
	SIM_STUCK_DISK,
	SIM_IO_FAILED,
	SIM_BIT_FLIP,
	SIM_DRIFT,
	SIM_CLEAN_STOP,
	SIM_SWITCHOVER,
	SIM_TAKE_OVER,
	SIM_SWITCHED,
	SIM_EPOCHS,
	SIM_ISR_CHANGES,
	SIM_OPENS,
	SIM_FOLDS,
	SIM_WRAPS,
	SIM_FULL_COPIES,
	SIM_COMPARES,
	SIM_COMPARES_RESUMED,
	SIM_SUBTREES_SKIPPED,
	SIM_STORE_RESTARTS,
	SIM_OLDER,
	SIM_DIGESTS_EQUAL,
	SIM_VERIFIED,
	SIM_PASTS,
	SIM_PASTS_MADE,
	SIM_PASTS_MISSING,
	SIM_PASTS_EQUAL,
	SIM_REPAIRED,
	SIM_REPAIRED_SNAPS,
	SIM_REPAIRED_PAGES,
	SIM_REFUSED,
	SIM_DISK_EMPTY,
	SIM_DISK_OLDER,
	SIM_FORCED,
	SIM_TAKEN,
	SIM_LOSS_KNOWN,
	SIM_LOSS_LEAST,
	SIM_BRANCHES,
	SIM_THIRD_SEEDS,
	SIM_THIRD_FAULTS,
	SIM_THIRD_AUDITS,
	SIM_THIRD_CAUGHT_UP,
	SIM_SHIP_SEEDS,
	SIM_SHIPPED_EQUAL,
	SIM_MEMBER_LOST,
	SIM_MEMBER_BACK,
	SIM_KINDS
};

struct sim;

struct sim_site {
	struct sim *sim;
	uint32_t id;				/* raft id; 3 is the witness; sim_third_id() */
	char name[8], replication[40], nbd[40], seat[40]; /* where it listens */
	struct world_node *node;
	struct world_env *engine, *quorum;
	struct sim_disk *disk, *qdisk;
	struct sim_disk *odisk; /* groups taken without the quorum; NULL: not in this run */
	struct member *member;
	struct mailbox *inbox, *outbox; /* of the engine; to the member */
	struct site *site;
	struct shard_set *shards; /* of a site with one store */
	struct shard_host host;
	struct op op; /* site's wake */
	bool owned;
	bool rotten; /* its journal was damaged: it may hold less than was acknowledged until it has fetched */
	bool put_back;	     /* an earlier copy of its disk was put back */
	bool flipped;	     /* a bit of a redundant copy was flipped, and no more in this life */
	uint64_t down_until; /* crashed: boot then; 0: not planned */
	uint64_t sick_since;
	uint64_t stop_down_ns; /* for how long, when its power fails at an I/O */
	struct op stop_op;
	struct completion stop_done;
	bool stopping;
	struct conductor_request *role; /* of an operator, or NULL */
	struct op role_op;
	bool asked; /* by site_force.c */
	/* what the checkers saw in this life */
	uint64_t seen_cfg, seen_epoch, seen_applied;
	struct store_floor floor;
	bool ran; /* its engine, since the last check */
	uint64_t checked_steps, leader_steps;
	uint32_t checked_lives, leader_lives;
	/* when it last ran */
	bool serving, has_view, has_replica, serves;
	int isr_index;
	struct group_probe probe; /* all zero: its group is not there */
	struct lsn durable, tail; /* of its replica */
	struct lsn acknowledged;  /* by it, as last checked */
	uint64_t journal_bytes;	  /* written in all lives */
};

/* What is known of an epoch: it belongs to one boot of one site (I3). */
struct sim_epoch {
	uint64_t number, incarnation;
	uint32_t site;
	uint32_t opened;
};

struct sim_cfg {
	uint64_t cfg, epoch, incarnation;
	uint32_t primary, isr;
	uint8_t min_isr, sync_sites;
	bool stops; /* --on-peer-loss stop */
	bool taken; /* without the quorum: whoever has it counts on its own until the quorum's word is known there */
};

struct sim_fault {
	enum sim_kind kind;
	uint64_t until;
	uint32_t subject;
	bool active;
};

struct sim {
	struct world *w;
	bool has_etcd; /* it decides; before sim_open */
	struct sim_etcd *etcd;
	struct sim_site sites[SIM_NODES]; /* a, b, w, and c if there is a third */
	struct client *clients[SIM_CLIENTS_MAX];
	uint32_t client_count;
	struct prng prng;
	uint32_t rules_mutant, repl_mutant, store_mutant, member_mutant;
	struct repl_test_switches repl_test[SIM_NODES]; /* at that site, from its next boot on */
	struct store_opts store_opts;
	bool keep_crc32c; /* at each site that boots from now on */
	uint64_t peer_wait_ms; /* timers.peer_wait of each site that boots from now on */
	uint64_t peer_wait_reboot_ms;
	uint64_t *kinds;
	/* faults */
	bool faults_on;
	uint64_t next_fault, fault_every;
	uint32_t faults_begun;
	struct sim_fault faults[SIM_FAULTS_MAX];
	struct wevent tick;
	/* the distant site */
	bool received; /* the group acknowledges from memory */
	bool strict;   /* the group has --strict-reads */
	bool solo;     /* the group has --solo lease: who is forced away need not be fenced */
	bool waits;    /* ... and gives no peer up (--on-peer-loss stop) */
	/* For sites with several stores: completes the options, and frees what it made at a crash. */
	void (*before_boot)(struct sim_site *x, struct site_opts *opts);
	void (*after_crash)(struct sim_site *x);
	bool no_quorum; /* b is a distant site, and there is no witness; before sim_open */
	bool has_third;
	bool third_ships; /* it gets snapshots, no stream */
	bool has_silent; /* a fourth site, d, is in the configurations and never starts; before sim_open */
	bool tight; /* stores with little more room than two copies of the volume; before sim_open */
	struct prng third_prng;
	uint64_t third_ms, third_next;
	uint32_t third_loss;
	struct sim_fault third_fault;
	/* an operator forces a site (site_force.c) */
	bool force_on, force_accept;
	uint64_t force_bytes; /* of loss that is accepted; 0: unknown */
	uint32_t asked_site;  /* by a scenario */
	bool force_taking;    /* the next FAILOVER says --without-quorum */
	uint32_t async_timeout_ms; /* of the links to the third site; 0: as for the pair */
	bool has_own;	      /* sites have a file for that; before sim_open */
	bool force_late;      /* the lost site returns with a clock that is weeks behind */
	bool force_ended;     /* no room at the lost site for branch and copy: it stays behind */
	bool force_alive;     /* the lost one still serves: fenced in words only */
	bool rivals; /* both sites are taken, each by an operator of its own: views differ */
	/* of a scenario: called before `taker` takes the group over, and when `lost` returns; it may arm a disk */
	void (*force_step)(struct sim *s, struct sim_site *taker, struct sim_site *lost);
	bool is_child; /* this process goes through one step of many (tests/scenario/steps.c) */
	/* checkers */
	struct uuid group;
	bool group_known;
	struct sim_epoch epochs[SIM_EPOCHS_MAX];
	uint32_t epoch_count;
	uint8_t leader_of[SIM_TERMS_MAX];
	struct sim_cfg *cfgs;
	uint32_t cfg_count, cfg_room;
	struct sim_cfg newest; /* highest cfg applied anywhere: it is committed */
	uint64_t opened_epoch, forced_epoch;
	struct lsn acked; /* highest commit LSN of an open primary in the newest epoch */
	uint64_t checked_stamp;
	uint64_t acked_before;
	const char *expected; /* by a scenario: words of an event */
	/* site_disk.c */
	struct prng disk_prng;
	struct sim_site *disk_site; /* whose disk was copied */
	uint8_t **disk_copy;
	/* site_past.c */
	bool pasts; /* this seed's group keeps a history */
	struct prng past_prng;
	uint64_t past_next, past_names;
	struct conductor_request *past; /* the last one, or NULL */
	struct op past_op;
	struct sim_site *past_site; /* who was asked */
	/* site_members.c */
	struct {
		bool on;
		struct prng prng;
		uint64_t next, ticket;
		struct sim_site *lost,
			*at; /* whose state is gone; who was asked to have it replaced */
		uint32_t lives;
	} seats;
	struct shapes *shapes; /* site_audit.c */
	bool frozen_clocks; /* this seed stops clocks: reads may be stale */
	bool failed;
	char what[1024];
};

void sim_fail(struct sim *s, const char *fmt, ...) PRINTF_LIKE(2, 3);
void sim_say(struct sim *s, const char *fmt, ...) PRINTF_LIKE(2, 3); /* with TS_TEST_LOG */

/* site_mutants.c: names of seeded bugs, NULL at the end; [0] is "none". */
extern const char *const sim_mutant_names[];
void sim_set_mutant(struct sim *s, uint32_t mutant);

/* site_rot.c: in sync, nothing written: blocks of a volume of so many rot; P4 is checked. */
void sim_rot(struct sim *s, uint64_t blocks);

/* site_disk.c: a copy of a disk is taken; later, in sync, a disk is replaced.  Whoever lost it is filled again. */
void sim_disk_choose(struct sim *s);
void sim_disk_replace(struct sim *s);

/* site_past.c: setup after sim_setup, tick while the storm is on, check when it is over */
void sim_past_choose(struct sim *s, uint64_t seed); /* before sim_open */
void sim_past_setup(struct sim *s, uint64_t seed);
void sim_past_crashed(struct sim *s, const struct sim_site *x);
void sim_past_tick(struct sim *s);
void sim_past_check(struct sim *s);
/* By the command of an operator, at that site: its answer. */
int sim_snapshot_try(struct sim *s, struct sim_site *x, bool create, const char *name);
void sim_snapshot_ask(struct sim *s, struct sim_site *x, bool create,
		      const char *name); /* it must succeed */
/* The group becomes what it was at that snapshot; its clients are disconnected. */
int sim_rollback_try(struct sim *s, struct sim_site *x, const char *name);
/* Of a snapshot at that site; fails the sim when it cannot be opened there. */
uint64_t sim_snapshot_digest(struct sim *s, struct sim_site *x, const struct uuid *uuid);
void sim_verify(struct sim *s); /* site_verify.c */
/* a and b differ, nothing is being written: the command names where, exactly. */
void sim_verify_differs(struct sim *s, uint64_t volume_bytes);

/* site_force.c: in sync: the primary is lost alone, the other is forced, the lost one returns.  alive: it is cut off only. */
void sim_force(struct sim *s, uint64_t volume_bytes, bool alive);
/* The same with the witness lost, too: the other site is taken without the quorum, and gives the group back (has_own). */
void sim_force_taken(struct sim *s, uint64_t volume_bytes);

/* site_world.c */
void sim_open(struct sim *s, uint64_t seed);
void sim_close(struct sim *s);
/* A machine that is down, with a copy of the disks that x has now.  It must be down at the end. */
struct sim_site *sim_site_clone(struct sim_site *x);
void sim_site_boot(struct sim_site *x);
/* An empty store on that disk; the node is up. */
bool sim_site_format(struct sim_site *x, struct sim_disk *disk);
void sim_site_crash(struct sim_site *x, enum world_crash_how how, uint64_t down_ns);
/* Asks the site to stop cleanly; it is booted again by the tick. */
void sim_site_stop(struct sim_site *x, uint64_t down_ns);
/* An operator asks site x, which may refuse: kind SWITCHOVER (to the other site) or FAILOVER (to x). */
void sim_ask_role(struct sim_site *x, const struct request_kind *kind);
bool sim_role_answered(const struct sim_site *x, int *ret_rc); /* the last one asked */
bool sim_site_serving(const struct sim_site *x);
struct replica *sim_site_replica(const struct sim_site *x);
/* Ask the desk of site a until it agrees. */
bool sim_request(struct sim *s, struct conductor_request *q, const char *what);
/* Make group and volume; runs the world. */
bool sim_setup(struct sim *s, uint64_t volume_bytes);
void sim_tick_site(struct sim_site *x); /* boots what is due, restarts what has failed */
/* Run until pred or ns passed; stops early when the sim failed. */
bool sim_run(struct sim *s, uint64_t ns, bool (*pred)(struct sim *s));

/* site_members.c: choose after sim_setup */
void sim_members_choose(struct sim *s, uint64_t seed);
void sim_members_tick(struct sim *s);
bool sim_members_are_whole(struct sim *s);

/* site_third.c: without a third site they do nothing */
void sim_third_choose(struct sim *s, uint64_t seed);
uint32_t sim_third_id(void);
void sim_third_tick(struct sim *s);
void sim_third_heal(struct sim *s);
void sim_third_check(struct sim *s);
void sim_third_audit(struct sim *s, uint64_t volume_bytes);
void sim_third_expect_caught_up(struct sim *s, const char *when);

/* site_audit.c */
void sim_check_stores(struct sim_site *x, bool reads_data);
struct shapes *sim_shapes(struct sim *s); /* made at the first call */
void sim_audit(struct sim *s, bool with_shapes); /* at the end of a run */

/* site_faults.c */
void sim_faults_tick(struct sim *s);
void sim_faults_heal(struct sim *s);

/* site_check.c */
void sim_check(struct world *w, void *ctx);
void sim_check_leader(struct sim_site *x);
bool sim_is_in_sync(struct sim *s); /* isr is full, a primary is open, both serve */

#endif
