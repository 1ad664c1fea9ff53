/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/quorum/rules/rules.h: the site rules R1 to R8 of one group at one site, as a pure function.
 *
 * The owner (volume) gathers facts, steps, and carries out the effects; nothing here does I/O,
 * reads a clock or allocates.  Level-triggered: a step with the same facts has the same effects, so
 * a lost wake-up costs time and never safety.  RULES.md restates the rules.
 */
#ifndef TS_QUORUM_RULES_H
#define TS_QUORUM_RULES_H

#include "engine/base/types.h"
#include "engine/quorum/fsm/view.h"

/* Seeded bugs, one per rule; tests only. */
enum rules_mutant {
	RULES_MUTANT_NONE,
	RULES_MUTANT_NO_LEASE,		 /* R2: reads are served without a lease */
	RULES_MUTANT_GRANT_DURING_CLAIM, /* R2: a lease is granted with a CLAIM outstanding */
	RULES_MUTANT_NO_GRACE,		 /* R3: CLAIM without waiting for the grace */
	RULES_MUTANT_UNCONFIRMED_DROP,	 /* R1: acknowledges alone once DROP is proposed */
	RULES_MUTANT_ADD_NOT_COUNTED,	 /* R1, J2: a proposed ADD is left out of the ack set */
	RULES_MUTANT_NO_GATE,	 /* R6: ADD without gating and without being durable at commit */
	RULES_MUTANT_NO_TAIL,	 /* J4: CLAIM without asking for the longer journal */
	RULES_MUTANT_NO_QUIESCE, /* R5: CLAIM and follow with local I/O in flight */
	RULES_MUTANT_OPEN_BEFORE_COMMIT, /* J5: serves when CLAIM is proposed, not committed */
	RULES_MUTANT_ANY_INCARNATION,	 /* 4.2: adopts an epoch granted to an earlier boot */
	RULES_MUTANT_COMMIT_ALONE,	 /* J2: commit LSN is the local durable LSN */
	RULES_MUTANT_NO_DRAIN,	      /* R7: SWITCH while writes are admitted and unacknowledged */
	RULES_MUTANT_KEEP_GENERATION, /* J14: what lacks acknowledged writes opens as if it had them */
	RULES_MUTANT_LOSS_GUESSED,    /* P6: the last head heard counts as the end of the history */
	RULES_MUTANT_TAKEN_LOW,	  /* 4.2: taken without the quorum, an epoch is only the next one */
	RULES_MUTANT_TAKEN_ALIKE, /* 4.2: two sites that are taken at once choose the same epoch */
	RULES_MUTANT_GIVE_EARLY, /* 4.2: the quorum is asked to have a group back before that is durable */
	RULES_MUTANT_MEMORY_ALONE,    /* J12: writes are acknowledged from one memory */
	RULES_MUTANT_DROP_EARLY,      /* J12: DROP while only memories have what was acknowledged */
	RULES_MUTANT_CLAIM_FORGETFUL, /* J12: a restarted member claims without the other's word */
	RULES_MUTANT_HOLD_SHIPPED,    /* volume/ship.c DS5: a secondary without room keeps them */
	RULES_MUTANT_FOLLOW_EARLY, /* J12: follows while a CLAIM of an earlier boot may be committed */
	RULES_MUTANT_VERIFY_SHORT, /* volume/verify.c: only the first row of a page or leaf is compared */
	RULES_MUTANT_STRICT_BY_LEASE, /* volume/ping.c PG2: a strict read is answered by the lease alone */
	RULES_MUTANT_TRUST_CLOCK, /* R2, volume/ping.c PG4: a lease outlives a doubt of the clock */
	RULES_MUTANT_UNLIMITED, /* volume/throttle.c: limits of a volume are kept and not applied */
	RULES_MUTANT_TWO_CLIENTS, /* nbd/nbd_slot.c SE4: an exclusive volume takes a second client */
	RULES_MUTANT_GIVE_UNASKED, /* volume/forgotten.c FG2: gives a group back without asking who was primary later */
	RULES_MUTANT_FORCE_EARLY, /* R11: who was forced does not wait for the old session's end */
	RULES_MUTANT_ACK_ALONE,	  /* R13: a primary that lost its required peer acknowledges */
	RULES_MUTANT_SERVE_DUPLICATE, /* R12: a process that its replicas refuse as a duplicate serves */
	RULES_MUTANT_CLAIM_UNANNOUNCED, /* R12: a new process claims without advancing cfg first */
	RULES_MUTANT_TRUST_NEW_PROCESS, /* R12: a new process of the peer counts before it is recorded */
	RULES_MUTANT_IGNORE_JOINED, /* R12: a process below `joined` is not stale */
	RULES_MUTANT_IGNORE_WATERMARK, /* J4: a journal that ends before its watermark claims */
	RULES_MUTANT_NO_PEER_WAIT, /* J4: a restarted site takes silence for an answer */
	RULES_MUTANT_PROMOTE_UNDRAINED, /* R14: a replica that may lack writes is promoted */
	RULES_MUTANT_PROMOTE_RIVAL, /* R14: ... while another one may have been promoted unseen */
	RULES_MUTANT_PROMOTE_UNCONFIRMED, /* R14: ... from a store that nobody has confirmed */
	RULES_MUTANT_TRUST_REPLACED, /* J15: a replaced disk claims */
	RULES_MUTANT_FORGET_PROPOSAL, /* R8: an unanswered proposal counts as lost */
	RULES_MUTANT_STALE_VIEW, /* J10: a view below the floor is acted on */
	RULES_MUTANT_ANSWER_EARLY, /* J9: a write is answered before it is committed */
	RULES_MUTANT_ERROR_WITH_LSN, /* J13: a write that has an LSN is answered with an error */
	RULES_MUTANT_ROUTE_STICKS, /* group/route.c: a route never moves to another shard */
	RULES_MUTANT_PROMOTE_UNRECALLED, /* R14: a drained replica keeps its right to be promoted */
	RULES_MUTANT_PROMOTE_TOGETHER, /* R14: a site ignores that its rival is being promoted */
	RULES_MUTANT_SERVE_DEMOTED, /* R14: a demoted primary accepts clients */
	RULES_MUTANT_READ_UNCHECKED, /* R9: a read is answered without a check of the lease */
	RULES_MUTANT_KEEP_REVOKED, /* volume/fence.c: one of several holders writes after its release */
	RULES_MUTANT_RENAME_IN_USE, /* ops/request_rename.c: an export with clients is renamed */
	RULES_MUTANT_UNSCHEDULED, /* volume/write_turn.c: no budgets, and the peer is blamed for the queue */
	RULES_MUTANT_SNAPSHOT_IN_SPLIT, /* volume/group_io.c: a snapshot has part of a write */
	RULES_MUTANT_KEEP_REPLACED, /* volume/writer.c: a replaced writer is admitted again */
	RULES_MUTANT_FORGET_FENCE, /* R27: any attachment resumes once its fence is lifted */
	RULES_MUTANT_START_UNASKED, /* J17: a cold start waits only for replicas that are connected */
	RULES_MUTANT_IGNORE_LATER_EPOCH, /* J17: only the length of a replica's journal counts */
	RULES_MUTANT_SWEEP_DELETED, /* ops/deleted.c: a deleted volume is swept as garbage */
	RULES_MUTANT_NO_GRANTS, /* sched/admission.c: a waiting request does not step aside */
	RULES_MUTANT_NO_RESERVATION, /* R26: a waiting client can overtake the recorded writer */
	RULES_MUTANT_PURGE_UNCHECKED, /* ops/reclaim.c: the primary trusts the site that asks */
	RULES_MUTANT_PURGE_UNMEASURED, /* ops/kept_table.c: an entry's shared blocks count as its own */
	RULES_MUTANT_RECORD_IN_SWITCH, /* R7: control records are appended after SWITCH is proposed */
	RULES_MUTANT_NOT_WOKEN, /* group/group.c: progress of the journals never wakes the rules */
	RULES_MUTANT_COUNT
};

/* Seeded bugs of the rules for three copies.  They share a selector with enum rules_mutant. */
enum copies_mutant {
	COPIES_MUTANT_FIRST = 4000,
	COPIES_MUTANT_ACK_ANY = COPIES_MUTANT_FIRST, /* T1: one peer's acknowledgement is enough */
	COPIES_MUTANT_LEASE_ANY,		     /* T1: so is one peer's lease */
	COPIES_MUTANT_KEEP_SHORTER,		     /* T2 */
	COPIES_MUTANT_KEEP_NOBODY,		     /* T2, T3 */
	COPIES_MUTANT_NO_YIELD,			     /* T4 */
	COPIES_MUTANT_RECEIVED_TWO,		     /* T5: one restarted member's answer is enough */
	COPIES_MUTANT_ADD_BLOCKED,		     /* T6: nobody joins while a member is silent */
	COPIES_MUTANT_DROP_BELOW_MINIMUM,	     /* T7 */
	COPIES_MUTANT_CLAIM_ISOLATED,		     /* T7 */
	COPIES_MUTANT_SERVE_PROPOSED, /* R7: the pause ends with the proposal of a new view */
};

struct rules_opts {
	uint32_t self;
	uint64_t incarnation;
	struct uuid disk;	 /* of the store; nil: not compared with what the group counts on */
	struct mono_ns boot;	 /* when this boot began */
	uint64_t old_promise_ms; /* grace promised before this boot (floor) */
	uint64_t drop_ms, lease_ms, grace_ms, hold_down_ms;
	uint32_t mutant;
};

enum rules_tail {
	RULES_TAIL_NONE,    /* nothing asked yet */
	RULES_TAIL_WAITING, /* asked, or fetching, or the other is recovering */
	RULES_TAIL_DONE,    /* this journal is the longer one now, or equal */
	RULES_TAIL_SILENT,  /* asked and not answered within T_drop */
	RULES_TAIL_OTHER,   /* the other must claim: this journal has a hole */
	RULES_TAIL_FORGOT,  /* DONE, and the other has restarted, too: J12 */
};

/* What is true now about one site of vg_peers.  It keeps its index while it is a peer. */
struct rules_peer_facts {
	uint32_t site; /* 0: none */
	bool up;
	bool gone;	      /* it said that it stops or that its store failed, in its last session */
	struct mono_ns heard; /* its last frame, or when it was lost */
	uint64_t incarnation;
	struct uuid store;
	uint64_t floor_cfg;   /* durable there, as its newest grant said; 0: none yet */
	uint64_t patience_ms; /* added to T_drop, because this site's own network is at fault */
	/* As claimant.  The flags are set only with three members, from an answer under this cfg. */
	enum rules_tail tail;
	bool eligible;	     /* it could claim */
	bool running;	     /* it has served or followed since its start */
	bool contains_ours;  /* its durable journal contains this site's whole journal */
	bool has_precedence; /* T3 */
	/* As primary. */
	bool source_ready;  /* it streams in the current session and is near the head */
	bool source_short;  /* J3: it came back with less than commit */
	bool source_asked;  /* ... because an operator has it rebuilt */
	bool slow;	    /* it answers, and too slowly for too long (engine/sched/policy/slow.h) */
	bool sick;	    /* it does not join, because it would only be dropped again */
	bool preferred;	    /* this site is the sick one, so the hold-down does not grow */
	bool moves_store;   /* SM4: neither its silence nor its new disk counts against it */
	uint64_t behind_ns; /* age of the oldest committed write that it lacks; 0: none */
	struct lsn source_durable;
	struct mono_ns unacked_since; /* oldest record that it has not acknowledged; 0: none */
};

/* What is true now.  view is NULL while the authority has not told, or does not know the group. */
struct rules_facts {
	struct mono_ns now;
	const struct vg_view *view;
	uint64_t floor_epoch, floor_cfg; /* durable here */
	uint64_t boot_cfg;		 /* floor_cfg as this boot found it */
	bool has_replica;		 /* a visible replica of the group is in the store */
	uint64_t opened_epoch; /* newest epoch of its history, if this site opened it; else 0 */
	uint64_t newest_epoch; /* the same, whoever opened it */
	bool store_failed;
	bool claim_held;      /* R12: this process is not yet told apart from copies of its store */
	bool duplicate;	      /* R12: a replica follows another process of this site, and no quorum decides */
	bool damaged;	      /* acknowledged writes are unreadable here: no CLAIM ... */
	bool damage_accepted; /* ... unless an operator gives them up */
	bool local_io;	      /* appends, cuts, imports or reads of a past role are in flight */
	struct rules_peer_facts peers[VG_PEERS_MAX];
	/* as primary */
	bool opened;	 /* EPOCH record of view->epoch is durable, floors too */
	uint32_t let_go; /* an operator takes this site out of the in-sync set; 0: none */
	struct lsn commit;
	struct lsn join_lsn; /* T6: the end of the EPOCH record and of all that was acknowledged */
	bool drained;	     /* nothing that has an LSN is unacknowledged */
	bool hold_writes;    /* a member is about to reattach, and their wait would count against it */
	/* R7: a transition. */
	uint32_t switch_to;	    /* this member shall be primary; 0: nobody */
	bool pause;		    /* the replica shall stop changing */
	const struct vg_view *next; /* with pause: propose this once it has; NULL: not yet */
	/* R11 */
	struct mono_ns
		session_until; /* renewed by the quorum; UINT64_MAX: this site decides alone */
	bool solo_asked;       /* --solo lease is proposed: it counts from then on */
	/* J12 */
	bool only_in_memory;   /* something acknowledged is not durable here */
	bool journaled_wanted; /* an operator asks for acknowledgements from journals only */
	bool restarted;	       /* this boot has neither served nor followed the group */
	bool forgetful;	       /* this boot may lack what was acknowledged from memory */
	bool awaits_peer;      /* J4: after a restart, silence is not yet an answer */
	bool loss_accepted;    /* an operator gives up what only the other member may have */
	/* as secondary */
	bool stop_following;
	uint64_t doubtful_cfg; /* SM3: an earlier process may have proposed a transition under it */
	uint64_t promised_cfg; /* T4: this process has answered a claimant under it */
	bool take_over; /* an operator wants this site to be primary: R3 without "not seen" */
	bool elsewhere; /* the group was taken without the quorum and its primary decides alone: no CLAIM */
};

enum rules_role {
	RULES_IDLE, /* no view, stale view, or not a member */
	RULES_SECONDARY,
	RULES_CLAIMANT, /* preparing or proposing a CLAIM */
	RULES_OPENING,	/* epoch is ours: floors, EPOCH record */
	RULES_PRIMARY,
	RULES_FAILED, /* the store failed */
};

struct rules_effects {
	enum rules_role role;
	bool quiesce;	  /* revoke clients, close follower and source of any other role */
	bool follow;	  /* a follower of view->primary in view->epoch should exist */
	bool source;	  /* attaches of the peer may be answered by a source */
	bool ask_tail;	  /* J4: ask (or go on asking) the other isr member */
	bool set_floor;	  /* make {view->epoch, view->cfg} durable */
	bool admit;	  /* client I/O of view->epoch may be taken */
	bool demoted;	  /* R14: clients are disconnected and refused; what they have sent drains */
	bool may_read;	  /* a lease is held or not needed: until lease_until */
	bool ping;	  /* ask the peer for leases, tell every site the head */
	bool sealed;	  /* R7: the journal must not grow, not even by control records */
	bool switch_proposed; /* R7: the same, because the target would commit what we may not have */
	bool isolated;	  /* T7: it would claim, but reaches no synchronous site */
	bool blocked;	  /* not in isr and the primary is away */
	bool session;	  /* R11: ... and on the quorum: nothing is acknowledged after it, either */
	bool held;	  /* R11: it was forced, and does not open yet */
	bool lacks_copies; /* R13: the policy needs a second copy, so nothing is acknowledged */
	bool exempt;	   /* R13: it serves alone under `stop`, until its peer has first joined */
	bool from_memory;  /* J12: what all of ack_sites have received may be acknowledged */
	bool waits_memory; /* J4, J12: no CLAIM before the other member answers */
	struct site_set ack_sites;  /* whose durability an acknowledgement needs */
	struct site_set lease_sites; /* whose grants lease_until depends on */
	struct mono_ns lease_until; /* UINT64_MAX when none is needed */
	uint64_t hold_down_ms;	    /* until every peer may be added, 0: now */
	bool propose;
	struct vg_cmd cmd;
	struct mono_ns next; /* step again then at the latest */
};

enum rules_drop {
	RULES_DROP_NONE,
	RULES_DROP_INCOMPLETE,
	RULES_DROP_REPLACED,
	RULES_DROP_REQUESTED,
	RULES_DROP_SLOW,
	RULES_DROP_STOPPED,
	RULES_DROP_UNREACHABLE,
	RULES_DROP_TIMEOUT,
};

/* What a primary remembers of the peer with the same index in the facts. */
struct rules_peer {
	uint32_t site;
	struct mono_ns lease_until;
	bool gated; /* its acknowledgements are counted before ADD */
	struct mono_ns gated_since;
	/* hold-down */
	struct mono_ns added_at, hold_until;
	uint64_t hold_ms;
	uint64_t hold_incarnation;
	bool asked; /* what it is dropped for is an operator's word */
	bool in_isr;
	enum rules_drop drop_cause; /* why it is being dropped, or was dropped last */
};

struct rules {
	/* fields are private; read only by asserts and status */
	struct rules_opts o;
	enum rules_role role;
	struct mono_ns last_grant;   /* 0: none in this boot */
	struct mono_ns primary_seen; /* last valid ping of the view's primary */
	struct mono_ns doubted;	     /* grants of pings sent until then count no more */
	struct mono_ns claim_since;
	bool proposed; /* `proposal` is unresolved */
	struct vg_cmd proposal;
	uint64_t
		raised_epoch; /* opened by a CLAIM without all that was acknowledged: J12, J14; 0: none */
	struct mono_ns proposed_since, propose_next;
	bool released; /* the primary gave its lease up by a message */
	uint64_t seen_epoch, granted_epoch;
	struct mono_ns epoch_at; /* since when it is known here */
	uint32_t epoch_members;	 /* R13: the most that the in-sync set has had in this epoch */
	struct rules_peer peers[VG_PEERS_MAX];
};

static inline bool rules_is_proposed(const struct rules *r, const struct vg_view *v,
				     enum vg_cmd_kind kind)
{
	return r->proposed && r->proposal.kind == kind && r->proposal.cfg == v->cfg;
}

void rules_init(struct rules *r, const struct rules_opts *opts);
void rules_step(struct rules *r, const struct rules_facts *f, struct rules_effects *e);

/* A ping of `site`, which says it serves `epoch`: true: grant a lease of lease_ms (R2).  promise_durable: the store's
 * floor holds a promise >= grace_ms. */
bool rules_ping(struct rules *r, const struct rules_facts *f, uint32_t site, uint64_t epoch,
		uint64_t lease_ms, bool promise_durable);
/* A grant came back for our ping sent at `sent` (our clock) for `epoch`. */
void rules_granted(struct rules *r, const struct vg_view *view, uint32_t site, uint64_t epoch,
		   struct mono_ns sent, uint64_t lease_ms);
/* The clock may have stood still: a lease counts only if it is granted to a ping sent after `sent` (C1). */
void rules_doubt(struct rules *r, struct mono_ns sent);
/* The primary stopped serving and said so (LINK_FAILED, LINK_GOODBYE): its lease is void. */
void rules_released(struct rules *r);
/* The session with a peer ended. */
void rules_session_lost(struct rules *r, uint32_t site, bool clean);

#endif
