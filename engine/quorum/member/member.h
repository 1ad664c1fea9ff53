/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/quorum/member/member.h: one quorum member: durable log, raft, links to the other members, state
 * machine.  It lives in its own environment (thread); the same object serves a data site and the
 * witness, which is easy: member_open with engine = NULL.
 */
#ifndef TS_QUORUM_MEMBER_H
#define TS_QUORUM_MEMBER_H

#include "engine/base/attr.h"
#include "engine/port/disk.h"
#include "engine/port/mailbox.h"
#include "engine/quorum/authority/authority.h"

struct env;
struct member;

#define MEMBER_FILE_BYTES \
	(8u << 20) /* of the disk given to member_open (and authority_alone_open) */

#define MEMBER_VOTES_STAY UINT32_MAX

struct member_peer {
	const char *name;
	const char *address; /* of engine/port/net.h */
};

/* Strings are copied. */
struct member_opts {
	const char *name; /* which of members[] we are */
	const struct member_peer
		*members;      /* configured order: raft ids 1..count, until they are changed */
	uint32_t member_count; /* 1..QUORUM_MEMBERS_MAX */
	const char *listen;
	const char *
		preferred; /* who should lead (the witness), NULL: nobody in particular; when it is no
				    * member any more: one that is not in members[] */
	uint32_t heartbeat_ms;	   /* 0: 100 */
	uint32_t election_ms;	   /* 0: 500 */
	uint32_t vote_timeout_ms;  /* until an absent voter is replaced; 0: 60 s; or MEMBER_VOTES_STAY */
	uint32_t probe_ms;	   /* between checks of the disk; 0: none */
	uint32_t snapshot_entries; /* a snapshot is taken after as many; 0: 512 */
	bool format; /* the file was just made: a wholly zero disk becomes an empty member */
	struct mailbox *inbox;	/* of env, or NULL: no engine here */
	struct mailbox *engine; /* the engine's mailbox (authority_open's inbox), or NULL */
	bool join;		/* it forms no quorum, and waits for the leader's invitation */
	bool distant;		/* the others may be unable to connect to it */
	const char *contacts[QUORUM_MEMBERS_MAX]; /* voters to call for that invitation; NULL: unused */
	/* Its site id.  0: its raft id, or with `join` the id in the invitation (authority_await_id). */
	uint32_t site;
	const struct roster_seed *seed; /* copied; NULL at a witness */
	uint32_t mutant;	/* a seeded bug, for simulators */
};

enum {
	MEMBER_MUTANT_NONE,
	MEMBER_MUTANT_KEEP_POSITION, /* W2: what an old disk told counts for the new one */
	MEMBER_MUTANT_LEAD_ALONE,    /* K11: a member on its way in may have the only vote */
	MEMBER_MUTANT_CHANGE_EARLY,  /* K12: members change before the term has a committed entry */
	MEMBER_MUTANT_CLAIM_KEEPS_PEER, /* R10: a CLAIM leaves the in-sync set as it is */
	MEMBER_MUTANT_REMOVAL_UNCHECKED, /* R16: only the proposer checks a removal */
	MEMBER_MUTANT_FOLLOWERS_COUNT,	 /* R17: sites without a vote count towards a session */
	MEMBER_MUTANT_REPEAT_IN_TRANSIT, /* member_traffic.c: retries flood a slow link */
	MEMBER_MUTANT_VOTES_STAY,	 /* member_votes.c: a lost site keeps its vote */
	MEMBER_MUTANT_RECOVER_TWICE,	 /* R19: a recovery ignores another one */
	MEMBER_MUTANT_STALE_ANSWER,	 /* member_reconcile.c: an old reply unseats a newer disk */
	MEMBER_MUTANT_DEMOTE_EARLY,	 /* member_reconcile.c: a vote goes before its successor's comes */
	MEMBER_MUTANT_NO_RELAY,		 /* R24: only a direct session carries messages */
	MEMBER_MUTANT_RELAY_STALE,	 /* R24: a rolled-back member is heard through a relay */
	MEMBER_MUTANT_GROWTH_STAYS,	 /* R25: automatic growth is not recorded */
	MEMBER_MUTANT_NO_PROBE,		 /* R23: an idle disk is not checked */
};

enum member_state {
	MEMBER_LOADING, /* reading its file */
	MEMBER_FORMING, /* empty: waits for every configured member, empty too */
	MEMBER_RUNNING,
	MEMBER_FAILED, /* status.rc; stays reachable for status, takes part in nothing */
	MEMBER_STOPPED,
};

struct member_status {
	enum member_state state;
	int rc;		  /* MEMBER_FAILED: why */
	char detail[160]; /* a sentence for people, or "" */
	char notice[200]; /* how the members differ from those of member_opts, or "" */
	struct {
		char name[SITE_NAME_BYTES_MAX + 1], address[128];
	} expected;	       /* who is being taken in; its name "": nobody */
	bool open_to_all;      /* it may be called by a leader whose name it has never heard */
	uint32_t self, leader; /* as in member[]; leader 0: none */
	uint64_t term, applied, committed, last_index, lsn, flushes;
	struct uuid cluster;
	uint32_t member_count;
	struct authority_member member[QUORUM_MEMBERS_MAX];
};

/*
 * Start a member: -ERR_INVALID (name not in members, counts), -ERR_NOMEM, errors of net_listen.
 * Loading goes on in the background; member_status tells.  env and disk are borrowed until close;
 * env->bufs is not used.
 */
MUST_CHECK int member_open(struct env *env, struct disk *disk, const struct member_opts *opts,
			   struct member **ret_m);

void member_status(const struct member *m, struct member_status *ret);

/* Those that may connect or be called: members, and present and removed sites.  Returns false at
 * the end; entries with an empty name are to be skipped. */
bool member_contact(const struct member *m, uint32_t index, struct member_peer *ret);

/* The site id member_open would give to `name`: 1..n, or 0. */
uint32_t member_id_of(const struct member_opts *opts, const char *name);

/* A witness tells the other members. */
void member_set_restart_fault(struct member *m, enum restart_fault fault);

/* Woken on every change of status (a witness's own status line); NULL to end. */
void member_watch(struct member *m, struct op *op);

/* Fires done (rc 0) when nothing is in flight any more. Then close. */
void member_stop(struct member *m, struct completion *done);
void member_close(struct member **m);

/* For simulators: the world is dead, nothing in flight will ever complete. */
void member_discard(struct member **m);

#endif
