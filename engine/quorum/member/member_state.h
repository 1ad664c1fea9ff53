/* SPDX-License-Identifier: Apache-2.0 */
/* engine/quorum/member/member_state.h: the inside of struct member, shared by member*.c only. */
#ifndef TS_QUORUM_MEMBER_STATE_H
#define TS_QUORUM_MEMBER_STATE_H

#include "engine/base/list.h"
#include "engine/port/clock.h"
#include "engine/port/env.h"
#include "engine/quorum/raft/consensus.h"
#include "engine/quorum/fsm/fsm.h"
#include "engine/quorum/fsm/heads.h"
#include "engine/quorum/member/member.h"
#include "engine/quorum/member/member_traffic.h"
#include "engine/quorum/member/qlink.h"
#include "engine/quorum/raft/qlog.h"
#include "engine/quorum/fsm/roster_change.h"
#include "engine/quorum/fsm/voters.h"

enum { MEMBER_BIT_LOAD = 1, MEMBER_BIT_TIMER = 2, MEMBER_BIT_TICK = 4 };
enum disk_job_kind { JOB_META, JOB_APPEND, JOB_INSTALL, JOB_SNAPSHOT, JOB_FORM, JOB_NOTES, JOB_PROBE };

/* One request to the log; its own op, so that any number can be in flight. */
struct disk_job {
	struct op op;
	struct list_link link; /* in done_jobs */
	struct list_link all;  /* in all_jobs */
	struct member *member;
	enum disk_job_kind kind;
	struct qlog_req req;
};

/* A message that waits for the metadata write of its step. */
struct held_message {
	struct list_link link;
	uint32_t to, bytes;
	uint64_t path; /* member_path */
	uint8_t *payload;
};

/* An operator's change of the members (member_change.c). */
struct member_change {
	struct members_ask ask; /* ticket 0: none under way */
	struct members_answer answer;
	uint64_t until_ms; /* it ends then */
	uint64_t lead_ms, call_ms, call_until_ms;
	uint64_t barrier; /* an entry of the leader that works on it (G7); 0: none yet */
	bool calling;  /* qlinks_answer will be for us */
	bool answered; /* hello is who is there */
	bool removed;
	struct quorum_hello hello;
};

/* The engine's session with the quorum (member_session.c). */
struct member_session {
	uint64_t mark, renewed; /* asked last; granted last; 0: none */
	uint64_t index;		/* what must be applied before it counts */
	bool answered[QUORUM_PEERS_MAX + 1]; /* by raft id */
};

/* member_roster.c and member_reconcile.c */
struct member_roster {
	struct roster_seed *seed; /* NULL at a witness */
	struct roster_request request;
	bool settled; /* the seed has nothing to add */
	uint64_t propose_ms, reconcile_ms, call_ms;
	uint32_t calling, urgent, refused; /* site ids: being called, to call next, last refused */
	uint64_t calling_index;		   /* of the Raft configuration when that call began */
	uint32_t calls, next_call[2];
	uint32_t handed_to; /* raft id */
	bool resigning;
};

/* member_votes.c */
struct member_votes {
	struct seat_health {
		uint64_t absent_ms, present_ms, yields_until_ms;
	} seats[QUORUM_PEERS_MAX + 1];
	uint64_t unseated_ms; /* for which some voter of the roster has had no seat */
	uint32_t configured_ms;
	uint64_t timeout_ms, applied; /* the effective timeout, as of that log index */
	uint64_t commit, next_commit; /* the commit index at the last two ticks */
	bool due;
};

/* member_relay.c */
struct member_relay {
	struct quorum_report own;
	uint64_t version; /* of `own` */
	struct relay_peer {
		struct quorum_report report;
		uint64_t report_session, sent_version;
		/* From the frames that it has sent through a relay. */
		struct uuid disk;
		struct quorum_position latest, earlier;
		uint32_t heard_ticks;
	} peers[QUORUM_PEERS_MAX + 1];
};

/* member_probe.c */
struct member_probe {
	uint32_t interval_ms, idle_ms, waited_ticks;
	bool busy;
	enum disk_fault fault;
	enum restart_fault restart_fault;
};

struct member {
	struct env *env;
	struct op op;
	enum member_state state;
	int rc;
	char detail[160];
	bool stopping;
	struct completion *stop_done;
	struct op *watcher;

	uint32_t self, count, preferred;		    /* raft ids; count is the greatest */
	char name[QUORUM_PEERS_MAX + 1][QUORUM_NAME_BYTES]; /* "": no such member */
	char address[QUORUM_PEERS_MAX + 1][QLINK_ADDRESS_BYTES];
	bool voteless[QUORUM_PEERS_MAX + 1]; /* it is catching up, or is a follower */
	bool follower[QUORUM_PEERS_MAX + 1]; /* it is not meant to get a vote */
	uint32_t seat_site[QUORUM_PEERS_MAX + 1]; /* the site id, if the log states one */
	uint32_t site;				  /* our own; 0: a witness, or not known yet */
	bool join;
	bool muted; /* the engine hears nothing until the roster has our site */
	uint64_t leader_heard_ms;
	uint32_t leaderless_ticks;
	struct member_roster roster;
	struct member_votes votes;
	struct member_relay relay;
	struct member_probe probe;
	struct member_survey *survey;	  /* member_recover.c; NULL: none is under way */
	struct member_founding *founding; /* member_generation.c; the same */
	struct quorum_standing standing;
	struct {
		char name[QUORUM_NAME_BYTES], address[QLINK_ADDRESS_BYTES];
	} file[QUORUM_PEERS_MAX]; /* as configured */
	uint32_t file_count, file_self;
	char prefer[QUORUM_NAME_BYTES], notice[200];
	uint64_t seats_hash;	/* of the newest members in the log; 0: none yet */
	uint64_t invited_index; /* those in use are of at least this entry (W4) */
	bool seats_used;	/* those in use are no longer those of the file */
	uint64_t seats_seen;	/* at the last tick */
	bool joining; /* invited, but our log does not yet name us: we neither vote nor ask for votes */
	uint32_t mutant;
	bool forget; /* positions of members that are gone have to leave the metadata */
	struct member_change change;
	struct member_session session;
	uint64_t invite_ms;
	uint32_t invited; /* the last one: the next has its turn */
	uint32_t heartbeat_ms, election_ms, snapshot_entries;
	struct mailbox *inbox, *engine;

	struct qlog *qlog;
	struct qlinks *links;
	struct consensus *consensus; /* NULL until begun */
	struct fsm *fsm;
	struct quorum_meta meta; /* as last written or being written */
	struct qlinks_identity identity;

	struct completion load_done;
	bool loading;
	uint32_t forming_jobs; /* writes of the formation in flight */
	struct timer timer, tick;
	bool timer_used, tick_used;
	bool timed_out; /* the raft timer fired */

	bool meta_busy;	       /* nothing may be stepped */
	struct list held;      /* held_message */
	struct list done_jobs; /* disk_job, in order */
	struct list all_jobs;  /* in flight or in done_jobs */
	bool snapshot_busy;
	struct list proposals; /* authority_proposal, ours or from peers */
	uint32_t proposal_count;
	struct member_traffic traffic;
	uint64_t preferred_generation; /* its session at the last tick */
	uint32_t ticks;
	struct quorum_position saved[QUORUM_PEERS_MAX];

	struct heads *heads;
	bool notes_busy;
	uint64_t heads_saved,
		heads_engine; /* version of heads that is in the file, that the engine knows */
	struct heads_sent {
		uint64_t generation, version;
		uint64_t pass_version, paid_ms; /* of a pass in several frames (E4) */
		uint32_t pass_index;
		uint32_t tick;
	} heads_sent[QUORUM_PEERS_MAX + 1]; /* in which session, up to which version */

	struct authority_status told; /* last status mail */
	bool told_any;
};

/* member.c */
void member_fail(struct member *m, int rc, const char *detail);
void member_fill_status(const struct member *m, struct authority_status *ret);
void member_tell(struct member *m, uint32_t kind, const struct vg_view *views, uint32_t count);
uint64_t member_now_ms(const struct member *m);
struct disk_job *member_job(struct member *m, enum disk_job_kind kind);
void member_job_end(struct member *m, struct disk_job *job);
void member_identify(struct member *m);
uint32_t member_leader(const struct member *m); /* raft id; 0: none that is heard */
void member_propose(struct member *m, const void *data, uint32_t bytes);
void member_drop_proposal(struct member *m); /* the oldest */

/* member_dependence.c */
void member_find_dependence(const struct member *m, struct quorum_dependence *ret);

/* member_form.c */
struct uuid member_cluster_uuid(const void *conf, uint32_t bytes, uint64_t generation);
void member_loaded(struct member *m);
void member_form(struct member *m);
void member_form_job(struct member *m, struct disk_job *job);
MUST_CHECK int member_begin(struct member *m, const struct qlog_found *f);

/* member_seats.c */
void member_seats_configured(struct member *m, const struct member_opts *opts);
MUST_CHECK int member_seats_take(struct member *m, const void *conf, uint32_t bytes,
				 uint64_t index);
void member_seats_tick(struct member *m);
void member_seats_prefer(struct member *m);
bool member_seats_are_applied(const struct member *m);
uint32_t member_seat_named(const struct member *m, const char *name); /* 0: none */
uint32_t member_free_seat(const struct member *m, uint32_t first);    /* 0: none */
uint32_t member_voter_count(const struct member *m);
/* `site` is 0 for a witness.  An address that starts with '?' yields to that of the reader's file. */
void member_seat_format(struct consensus_server *s, const char *name, const struct uuid *disk,
			const char *address, uint32_t site);
bool member_seat_refresh(const struct member *m, struct consensus_server *s); /* true: changed */
/* The address that `moved_sites` gives to a member, or else `recorded`.  `seed` may be NULL. */
const char *member_moved_address(const struct roster_seed *seed, const char *name,
				 const char *recorded);
void member_seats_move(struct member *m);	/* after a new seed */
MUST_CHECK int member_follow(struct member *m); /* the log may name others now */
void member_join(struct member *m, const struct qlink_frame *invite);
const char *member_file_address(const struct member *m,
				const char *name); /* as configured, or "" */

/* member_change.c */
void member_change_ask(struct member *m, const struct members_ask *ask);
void member_change_run(struct member *m);
bool member_change_busy(const struct member *m);
uint32_t member_servers(const struct member *m, struct consensus_server *ret);
void member_submit(struct member *m, struct consensus_server *servers, uint32_t count);
bool member_has_majority(const struct member *m, uint32_t out, uint32_t in);

/* member_roster.c.  A seat is a raft id. */
uint32_t member_site_at(const struct member *m, uint32_t seat); /* 0: not known to be a site */
uint32_t member_seat_of(const struct member *m, uint32_t site); /* 0: none */
uint32_t member_public_id(const struct member *m, uint32_t seat); /* authority_member.id */
void member_roster_classify(struct member *m);
void member_roster_tell(struct member *m);
MUST_CHECK int member_roster_changed(struct member *m);
bool member_roster_ask(struct member *m, const struct members_ask *ask); /* false: not its kind */
void member_roster_propose(struct member *m, const struct roster *next);
void member_roster_run(struct member *m);

/* member_reconcile.c */
void member_reconcile(struct member *m);
void member_hand_over(struct member *m); /* the lead, to the next voter that can take it */

/* member_relay.c */
/* Identifies the session, or the two, that a message would take now; 0: there is no way. */
uint64_t member_path(const struct member *m, uint32_t to);
void member_transmit(struct member *m, uint32_t to, uint16_t type, const void *payload, uint32_t bytes);
/* It has a session with us, or has just been heard through a relay. */
bool member_is_connected(const struct member *m, uint32_t seat);
/* Returns true if `f` has become the frame that it carried for us. */
bool member_relay_take(struct member *m, struct qlink_frame *f);
void member_relay_tick(struct member *m);
const struct quorum_report *member_report_of(const struct member *m, uint32_t seat); /* or zeroes */
void member_report_take(struct member *m, const struct qlink_frame *f);
void member_report_run(struct member *m);

/* member_probe.c */
void member_probe_tick(struct member *m);
void member_probe_job_ended(struct member *m, const struct disk_job *job);

/* member_recover.c */
void member_recover_run(struct member *m);
bool member_recover_finish(struct member *m, struct roster *next); /* true: propose `next` */
void member_note_standing(struct member *m);
void member_survey_end(struct member *m);

/* member_generation.c */
/* Start the generation of that roster from `state`, which is changed.  No disk job may be in flight. */
MUST_CHECK int member_found(struct member *m, struct fsm *state, const struct roster *roster,
			    const struct consensus_server *servers, uint32_t count);
void member_found_run(struct member *m);
/* Forget the present quorum, and wait for the log of a later generation.  The same holds. */
void member_leave_generation(struct member *m, uint64_t generation);
/* Returns false if the file has no log of the member's generation. */
bool member_load_generation(struct member *m, const struct qlog_found *f);
/* The member at the other end has no state, or would give it up for ours. */
bool member_can_invite(const struct member *m, const struct quorum_hello *h);

/* member_votes.c */
void member_votes_tick(struct member *m);
void member_votes_yield(struct member *m, uint32_t seat);
bool member_votes_repair(struct member *m); /* at the leader; true: a change has begun */
bool member_is_lost(const struct member *m, uint32_t seat);
void member_voter_facts(const struct member *m, const struct roster *r, struct voter_facts *ret);

/* member_run.c */
void member_run(struct member *m);
void member_run_tick(struct member *m);
void member_drop_held(struct member *m);
void member_carry_out(struct member *m, int rc); /* the adapter's effects, after each call of it */
int member_tell_all(struct member *m);

/* member_session.c */
void member_session_ask(struct member *m, uint64_t mark);
void member_session_take(struct member *m, const struct qlink_frame *f);
void member_session_run(struct member *m);

/* member_heads.c */
void member_heads_load(struct member *m, const struct qlog_found *f);
void member_heads_take(struct member *m, const void *data, uint32_t bytes);
void member_heads_run(struct member *m);  /* tell who does not know them yet */
void member_heads_tick(struct member *m); /* once a second: write them down */

#endif
