/* SPDX-License-Identifier: Apache-2.0 */
/*
 * tests/sim/auth_sim.h: the authority alone: the real members, raft, state machine and rules of two sites and a witness
 * (perhaps two more members), and in the place of a store one register per group.
 *
 * auth_site.c    what engine/shard/volume does with the rules, on registers instead of volumes
 * auth_link.c    what the two sites tell each other, by messages that may be lost, late, twice or in another order
 * auth_faults.c  crashes, pauses, cuts, loss, slow disks, operators
 * auth_members.c members of the quorum lose their disks, are removed and come back
 * auth_check.c   the invariants of RULES.md, after every event
 * auth_scripts.c what chance finds too seldom: two changes of members that cross
 * sim_authority.c one seed; the runner
 * The quorum itself and I8 are tests/unit/quorum/cluster.c.
 */
#ifndef TS_SIM_AUTH_SIM_H
#define TS_SIM_AUTH_SIM_H

#include "engine/quorum/rules/rules.h"
#include "tests/unit/quorum/cluster.h"

#define AUTH_SITES 2u
#define AUTH_GROUPS 2u
#define AUTH_CFGS_MAX 4096u
#define AUTH_WRITES_MAX 32768u
#define AUTH_FAULTS_MAX 12u
#define AUTH_TICK_NS (20 * MS_NS)

enum auth_kind {
	AUTH_ACKED,
	AUTH_OPENS,
	AUTH_EPOCHS,
	AUTH_ISR_CHANGES,
	AUTH_ELECTIONS,
	AUTH_INSTALLS,
	AUTH_CRASH_POWER,
	AUTH_CRASH_KILL,
	AUTH_CRASH_ALL,
	AUTH_CRASH_WITNESS,
	AUTH_PAUSE,
	AUTH_CUT_AB,
	AUTH_CUT_ONE,
	AUTH_CUT_ALL,
	AUTH_CUT_HALVES,
	AUTH_CUT_ONE_WAY,
	AUTH_LOSS,
	AUTH_DELAY,
	AUTH_SLOW_DISK,
	AUTH_SLOW_QUORUM_DISK,
	AUTH_DRIFT,
	AUTH_CLEAN_STOP,
	AUTH_SWITCHOVER,
	AUTH_TAKE_OVER,
	AUTH_FORCED,
	AUTH_LOST_DISK,
	AUTH_REMOVED,
	AUTH_CHANGED, /* of both: brought to their end */
	AUTH_KINDS
};

struct auth_sim;

/* A value of a group's register, and the one it replaced: a history is a chain of them.  Number 0: none. */
struct auth_write {
	uint64_t epoch, lsn;
	uint64_t at; /* on the clock of its site */
	uint32_t parent, site;
};

struct auth_floor {
	uint64_t epoch, cfg, promise_ms;
};

/* What a site's disk holds; written whole. */
struct auth_image {
	struct auth_floor floor[AUTH_GROUPS];
	uint32_t head[AUTH_GROUPS]; /* a write */
};

enum auth_mail_kind {
	AUTH_PING,
	AUTH_PONG,
	AUTH_GONE, /* the sender has stopped serving */
	AUTH_ATTACH,
	AUTH_DATA,
	AUTH_DURABLE,
	AUTH_TAIL_ASK,
	AUTH_TAIL_TOLD,
};

struct auth_mail {
	struct list_link link;
	struct wevent event;
	struct auth_sim *sim;
	enum auth_mail_kind kind;
	uint32_t from, to; /* indexes of sites */
	uint64_t incarnation;
	uint64_t sent; /* PING, PONG: on the clock of who pinged */
	uint32_t group;
	uint64_t session, epoch; /* of a group's stream; TAIL: session is the question */
	uint32_t write, commit;
	bool busy, known; /* TAIL_TOLD */
	struct {
		uint64_t epoch, session;
		bool granted;
	} g[AUTH_GROUPS]; /* PING, PONG; epoch 0: not this one */
};

enum auth_phase { AUTH_SHUT, AUTH_RECORD, AUTH_OPEN };

/* A group at a site, in one life. */
struct auth_group {
	struct rules rules;
	struct rules_effects eff;
	struct vg_view view;
	enum auth_phase phase;
	uint64_t open_epoch, boot_cfg;
	uint32_t commit; /* a write */
	uint64_t write_next;
	/* as source: the stream that the other site has attached */
	uint64_t source, source_last; /* its session, 0: none; the newest ever */
	bool source_ready;	      /* it has told what it has of this history */
	uint32_t source_has, source_told;
	uint64_t send_next;
	/* as follower */
	uint64_t follower, follower_epoch; /* session, 0: none */
	bool attached;
	uint64_t attach_next, got_lsn;
	uint32_t before; /* durable when it attached: says nothing of the primary's history */
	uint32_t told;
	bool asked; /* the primary has said it again */
	/* J4 */
	enum rules_tail tail;
	uint64_t tail_asked, tail_next, question;
	bool fetching;
	/* operators */
	uint64_t switch_until, take_over_until;
	/* auth_check.c: what the rules must not forget */
	uint64_t claimed_cfg, granted_at, seen_cfg, seen_epoch;
	bool released;
};

struct auth_site {
	struct auth_sim *sim;
	uint32_t index, id;
	struct cluster_node *n;
	bool open, stopping, stopped;
	struct op op;
	struct authority_watch watch;
	struct timer timer;
	uint64_t incarnation;
	struct uuid disk;
	struct auth_image durable, memory, writing;
	struct auth_floor floor[AUTH_GROUPS]; /* as last seen by the checker */
	struct wevent disk_event;	      /* planned: a write is in flight */
	uint32_t slow;
	struct list inbox;
	uint64_t boot, ping_next, sessions;
	struct {
		uint64_t incarnation, heard, lost_at;
		bool up, gone;
	} peer;
	struct auth_group g[AUTH_GROUPS];
};

struct auth_cfg {
	uint64_t epoch, incarnation;
	uint32_t primary, isr;
};

/* What is true of a group, whoever knows it. */
struct auth_truth {
	struct uuid vg;
	struct auth_cfg *cfgs; /* by cfg; epoch 0: not seen */
	uint64_t newest_cfg, forced_epoch, opened_epoch;
	uint32_t opened; /* the write it was opened with */
	uint32_t acked;
	uint64_t acks, acks_before;
	struct auth_write *writes;
	uint32_t write_count;
};

struct auth_fault {
	enum auth_kind kind;
	uint32_t subject, other;
	uint64_t until; /* 0: not active */
};

enum auth_change { AUTH_NO_CHANGE, AUTH_REPLACE, AUTH_REMOVE, AUTH_AWAY, AUTH_ADD, AUTH_SETTLE };

struct auth_sim {
	struct cluster c;
	void (*check_raft)(struct world *w, void *ctx);
	void (*crash_member)(struct world_node *n);
	struct auth_site sites[AUTH_SITES];
	struct auth_truth truth[AUTH_GROUPS];
	struct prng prng;
	struct list mails; /* on their way */
	struct wevent tick;
	uint64_t *kinds;
	uint32_t rules_mutant;
	struct {
		uint64_t ping_ms, drop_ms, lease_ms, grace_ms, hold_down_ms, write_ms;
	} t;
	uint32_t loss_ppm, twice_ppm;
	uint64_t down_until[CLUSTER_MAX]; /* UINT64_MAX: until somebody says so */
	/* auth_faults.c */
	bool faults_on;
	uint64_t fault_next, fault_every;
	uint32_t faults_begun;
	struct auth_fault faults[AUTH_FAULTS_MAX];
	uint32_t force_group, force_site; /* site: index plus 1, 0: nobody is forced */
	uint64_t force_next;
	/* auth_members.c */
	bool changes_on;
	enum auth_change change;
	uint32_t change_who, change_at;
	uint64_t change_next, change_ticket, change_lives;
	uint64_t work_every, work_next;
	bool site_ran; /* since the last check */
	bool failed;
	char what[1000];
};

void auth_fail(struct auth_sim *s, const char *fmt, ...) PRINTF_LIKE(2, 3);
void auth_say(struct auth_sim *s, const char *fmt, ...) PRINTF_LIKE(2, 3); /* with TS_TEST_LOG */

/* auth_site.c */
void auth_site_boot(struct auth_site *x);
void auth_site_crashed(struct auth_site *x,
		       bool power); /* its memory is gone, a write in flight perhaps */
void auth_site_facts(struct auth_site *x, uint32_t group, struct rules_facts *f);
void auth_site_unfollow(struct auth_group *g);
bool auth_site_serves(const struct auth_site *x, uint32_t group);
uint64_t auth_site_now(const struct auth_site *x);

/* auth_link.c */
void auth_link_look(struct auth_site *x); /* take what came; is the other one still heard? */
void auth_link_pings(struct auth_site *x);
void auth_link_send(struct auth_site *x, const struct auth_mail *m);
void auth_link_drop(struct auth_sim *s, struct list *mails);

/* auth_check.c */
void auth_check(struct world *w, void *ctx);
bool auth_includes(const struct auth_truth *t, uint32_t history, uint32_t write);
void auth_check_ack(struct auth_site *x, uint32_t group, uint32_t write);
void auth_check_open(struct auth_site *x, uint32_t group);
void auth_check_grant(struct auth_site *x, uint32_t group);
void auth_check_frame(struct auth_site *x, uint32_t group);
void auth_check_proposal(struct auth_site *x, uint32_t group, const struct vg_cmd *cmd);
bool auth_in_sync(struct auth_sim *s);

/* auth_faults.c */
void auth_node_crash(struct auth_sim *s, uint32_t node, enum world_crash_how how, uint64_t down_ns);
void auth_node_boot(struct auth_sim *s, uint32_t node);
void auth_faults_tick(struct auth_sim *s);
void auth_faults_heal(struct auth_sim *s);

/* auth_members.c */
void auth_members_tick(struct auth_sim *s);
bool auth_members_settled(struct auth_sim *s); /* all are there, with a vote */
void auth_members_describe(struct auth_sim *s, char *text, size_t bytes);

/* auth_scripts.c: every script once; "": nothing was violated */
void auth_scripts(uint64_t seed, uint32_t member_mutant, char *ret_what, uint32_t bytes);

#endif
