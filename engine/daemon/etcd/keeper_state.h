/* SPDX-License-Identifier: Apache-2.0 */
/* engine/daemon/etcd/keeper_state.h: the inside of struct keeper, shared by keeper*.c only. */
#ifndef TS_ETCD_KEEPER_STATE_H
#define TS_ETCD_KEEPER_STATE_H

#include "engine/base/loss.h"
#include "engine/daemon/etcd/keeper.h"
#include "engine/daemon/etcd/wire.h"
#include "engine/quorum/authority/authority_mail.h"
#include "engine/quorum/fsm/roster_change.h"

#define KEEPER_CALLS_MAX 16u /* transactions on their way */
#define KEEPER_BUCKETS 256u
#define KEEPER_PREFIX_BYTES 164u
#define KEEPER_KEY_BYTES 256u /* and a kind, and a name */

enum keeper_call_kind {
	CALL_LOOK,     /* what has changed */
	CALL_GROUP,    /* a command, as a transaction on its group's key */
	CALL_ANNOUNCE, /* the same on this site's key */
	CALL_TIDY,     /* the document of a group that was deleted long ago goes */
	CALL_HEALTH,   /* how one endpoint is */
	CALL_PROBE,    /* would a write be accepted? */
	CALL_ROSTER,   /* a new roster */
	CALL_LOGIN,
	CALL_WATCH,
};

struct keeper_call {
	struct http_call http;
	enum keeper_call_kind kind;
	struct mono_ns began;
	uint64_t revision; /* LOOK: the newest that was known then; GROUP: of its key */
	uint64_t mark;	   /* LOOK: of the session that was asked for before */
	bool whole;	   /* LOOK: at everything, not only at what has changed */
	bool hinted;	   /* LOOK: the watch has reported a change since the last one */
	bool indexed;	   /* LOOK: at the markers and at `buckets` only */
	bool buckets[KEEPER_BUCKETS];
	struct uuid vg;	   /* GROUP */
	char *value;	   /* GROUP, ANNOUNCE: what is written */
};

/* What the fsm does not know of a group. */
struct entry {
	struct uuid vg;
	uint64_t
		mod; /* revision of its key's last change; 0: there is no key yet; 1: older than any */
	char *value; /* what the key holds then */
	size_t value_bytes;
	uint32_t look; /* the last one that was under way when its key was read */
	struct {       /* R2: what the key holds in truth, when that is not believed */
		bool differs;
		char *value; /* NULL: there is no such key */
		size_t bytes;
		uint64_t mod, cfg, epoch;
	} there;
	bool name_remains;   /* the next attempt assumes that its name's key has survived the loss */
	bool asking;	     /* a transaction is on its way */
	struct vg_cmd *next; /* the command after it; NULL: none */
};

/* A group that was deleted. */
struct ended {
	struct uuid vg;
	uint64_t mod;
	char *value;
};

struct keeper {
	struct keeper_opts o;
	char prefix[KEEPER_PREFIX_BYTES];
	char *user, *password, *token; /* token: NULL or "" until logged in */
	struct mono_ns now;
	struct loss_meter loss;	   /* on the paths to all endpoints */
	uint64_t usual_answer_ns; /* follows the fastest answers */

	struct fsm *fsm; /* as last read */
	struct entry **entry;
	uint32_t entry_count;
	struct {
		uint64_t mod;
		char *value;
		size_t value_bytes;
	} own;		     /* this site's key */
	struct ended *ended; /* the oldest first */
	uint32_t ended_count;
	struct vg_view *news; /* for the engine, after the answer at hand */
	uint32_t news_count, news_room;

	struct {
		struct roster_seed seed;
		struct roster_request request;
		struct roster stored; /* what the key holds; version 0: an invalid value */
		uint64_t mod;	      /* of the key; 0: there is none */
		struct mono_ns retry_at;
		bool busy, settled;
	} roster;

	struct {
		bool expected[KEEPER_BUCKETS]; /* to have changed */
		uint32_t attempts;	       /* incomplete looks in a row */
	} index;

	uint32_t at;	   /* the endpoint that is asked */
	uint32_t asks;	   /* transactions on their way */
	uint64_t revision; /* everything up to it was seen */
	uint64_t newest;   /* the greatest that any answer named */
	uint64_t cluster;  /* its id; 0: not heard yet */
	uint64_t mark;	   /* of the session that is asked for (R11); 0: none */
	uint32_t looks;	   /* begun */
	bool went_back;	   /* etcd knew more once: no session is renewed on its word */
	bool unreadable;   /* the key of a known group has had an invalid value */
	bool whole;	   /* the next look is at everything */
	bool loaded, looking, look_again, logging_in, lost_logged, tidying;
	bool hinted, unexplained; /* the watch reported a change; no look has shown it */
	struct mono_ns recount_at;
	struct keeper_call *watch;
	struct mono_ns look_at, health_at, tell_at, watch_at, login_at, announce_at, tidy_at;
	uint32_t login_timeouts; /* since the last successful login */
	uint32_t failures;	 /* looks in a row */
	struct mono_ns heard;	 /* when the last look began that was answered */

	struct authority_status status, told;
	uint64_t member_id[HTTP_ENDPOINTS_MAX]; /* by endpoint; 0: not known */
	uint64_t leader_id;
	bool no_space[HTTP_ENDPOINTS_MAX];
	struct {
		struct mono_ns at;
		bool busy;
		char refusal[200]; /* why etcd rejects writes; "": it accepts them */
	} probe;
	char fault[200];   /* why the last request came to nothing; "" */
	char warning[200]; /* what etcd holds and should not; stays */
};

/* keeper.c */
void keeper_key(const struct keeper *k, const char *kind, const char *name,
		char ret[KEEPER_KEY_BYTES]);
struct keeper_call *keeper_call(struct keeper *k, enum keeper_call_kind kind, const char *path,
				char *body); /* takes body; NULL: no memory, or no body */
void keeper_send(struct keeper *k, struct keeper_call *call);
void keeper_fail(struct keeper *k, int rc, const char *why); /* for good */
PRINTF_LIKE(2, 3) void keeper_warn(struct keeper *k, const char *fmt, ...);
void keeper_look_soon(struct keeper *k);

/* keeper_read.c: what etcd says becomes what is known.  revision: of the answer that kv is from. */
void keeper_read(struct keeper *k, const struct wire_kv *kv, uint64_t revision);
void keeper_read_group(struct keeper *k, const struct uuid *vg, const struct wire_kv *kv,
		       uint64_t revision);
void keeper_gone(struct keeper *k, struct entry *e);	     /* there is no such key any more */
void keeper_read_whole(struct keeper *k, uint64_t revision); /* that was everything */
void keeper_list_lost(const struct keeper *k, struct authority_status *s);
struct entry *keeper_entry(struct keeper *k, const struct uuid *vg);
struct entry *keeper_entry_add(struct keeper *k, const struct uuid *vg); /* NULL: no memory */
void keeper_entry_drop(struct keeper *k, struct entry *e);

/* keeper_ended.c: documents of deleted groups */
bool keeper_ended(struct keeper *k, const struct uuid *vg,
		  const struct wire_kv *kv); /* note it; false: no memory */
uint64_t keeper_ended_at(const struct keeper *k,
			 const struct uuid *vg); /* revision; 0: it did not end */
void keeper_ended_tidy(struct keeper *k);
void keeper_tidied(struct keeper *k, const struct keeper_call *call, const struct wire_answer *a);
void keeper_ended_close(struct keeper *k);

/* keeper_index.c */
void keeper_index_marker(struct keeper *k, const struct uuid *vg, char ret[KEEPER_KEY_BYTES]);
char *keeper_index_request(struct keeper *k, struct keeper_call *call); /* NULL: use a plain read */
bool keeper_index_is_complete(struct keeper *k, const struct keeper_call *call,
			      const struct wire_answer *a);

/* keeper_roster.c */
void keeper_roster_key(const struct keeper *k, char ret[KEEPER_KEY_BYTES]);
void keeper_roster_read(struct keeper *k, const struct wire_answer *a, bool whole);
struct wire_if keeper_roster_unchanged(const struct keeper *k, const char *key);
void keeper_roster_ask(struct keeper *k, const struct members_ask *ask);
void keeper_roster_run(struct keeper *k);

/* keeper_probe.c: does etcd accept writes? */
void keeper_probe(struct keeper *k);
void keeper_probe_note(struct keeper *k, const struct keeper_call *call, bool accepted);
/* The endpoint is up, but did not let this user do that. */
bool keeper_was_denied(const struct http_call *http);

/* keeper_ask.c: commands become transactions. */
void keeper_ask(struct keeper *k, const struct vg_cmd *cmd);
void keeper_ask_next(struct keeper *k);
void keeper_asked(struct keeper *k, struct keeper_call *call, const struct wire_answer *a);
void keeper_announce(struct keeper *k);

#endif
