/* SPDX-License-Identifier: Apache-2.0 */
/* engine/daemon/admin/session.h: one client of the admin protocol. */
#ifndef TS_ADMIN_SESSION_H
#define TS_ADMIN_SESSION_H

#include "engine/daemon/admin/access.h"
#include "proto/admin/arena.h"
#include "engine/daemon/admin/audit.h"
#include "engine/daemon/admin/channel.h"
#include "engine/daemon/admin/forward.h"
#include "engine/daemon/admin/server_state.h"
#include "engine/shard/ops/handler.h"
#include "engine/quorum/authority/authority.h"
#include "proto/admin.pb-c.h"

#define SESSION_WAIT_REQUEST CHANNEL_WAIT_OWNER
#define SESSION_IDLE_NS (300 * SEC_NS)

enum session_state {
	SESSION_HELLO,	   /* waits for the client's Hello */
	SESSION_IDLE,	   /* waits for a Request, or for its answer to be taken */
	SESSION_CHANGE,	   /* the conductor has `change` */
	SESSION_STATUS,	   /* answers status part by part */
	SESSION_EVENTS,	   /* answers events, perhaps for ever */
	SESSION_SNAPSHOTS, /* answers snapshots, or what differs between two: `look` */
	SESSION_MEMBERS,   /* the quorum changes its members */
	SESSION_ARCHIVE,   /* sends a part of an archive, or takes one: `carry` */
	SESSION_CLOSE,
};

struct session {
	struct channel channel;
	struct admin_server *server;
	struct list_link link;
	enum session_state state;
	bool closing; /* after what is being sent */
	uint32_t id;  /* of the request being answered */
	struct mono_ns held_since; /* of the next request (startup.c); 0: it is not held */
	struct admin_access access;
	struct admin_audit audit;
	struct conductor_request change;
	struct reply reply;
	bool unchanged; /* for the next response */
	struct forward forward;
	/* streams */
	bool repeat;		       /* --watch, --follow */
	bool between;		       /* STATUS: a snapshot is complete, wait for the next */
	uint64_t since;		       /* number of the last event told */
	char only[NAME_BYTES_MAX + 1]; /* STATUS: this group; "" all */
	char last[NAME_BYTES_MAX + 1]; /* STATUS: groups up to here were told; "" none */
	struct snapshot_walk *look;    /* SNAPSHOTS, else NULL (look.c) */
	struct authority_watch watch;  /* MEMBERS; op NULL: not attached */
	uint64_t ticket;	       /* MEMBERS: of the change */
	bool changes_sites; /* the same: the request concerns the roster */
	struct carry *carry;	       /* an archive on its way, else NULL (carry.c) */
};

/* Takes net, which is closed after -ERR_NOMEM. */
int session_new(struct admin_server *server, struct net_conn *net, uint32_t door);
void session_free(struct session *s);  /* closed */
void session_abandon(struct session *s);

/* --- command.c: what a request does --- */

/* Answers, or moves to another state. */
void command_run(struct session *s, const Adm__Request *request);
/* The same for a request that has been admitted and has reached its shard. */
void command_dispatch(struct session *s, const Adm__Request *request);
/* The conductor has answered s->change. */
void command_changed(struct session *s);
/* The next part of a stream; false: nothing to tell now. */
bool command_status_next(struct session *s);
bool command_events_next(struct session *s);

/* `body` is a message of that case, or NULL if it could not be built. */
void answer_body(struct session *s, Adm__Response__BodyCase which, void *body, bool more);
void command_done(struct session *s); /* answers that it is done */

/* For handlers.  name_ok refuses the request when it returns false. */
bool name_ok(struct session *s, const char *what, const char *name);
bool command_find_group(struct session *s, const char *group,
			struct group_status *ret); /* likewise */
bool command_refuse(struct session *s); /* with the refusal in s->change; returns false */

#define DECLARE_CHANGE(name, type)
#define DECLARE_SESSION(name, type) \
	void name(struct session *s, const type *m, uint32_t timeout_ms);
#define ADMIN_COMMAND(CASE, field, type, kind, name, ...) DECLARE_##kind(name, type)
#include "proto/admin_commands.h"
#undef ADMIN_COMMAND

void object_answer(struct session *s); /* object_list.c: s->change has succeeded */

/* --- members.c: the members of the quorum --- */

bool members_next(struct session *s); /* false: wait */
void members_end(struct session *s);  /* nothing is waited for any more */

/* --- look.c: snapshots --- */

/* The next part; false: wait. */
bool look_next(struct session *s);
void look_cancel(struct session *s); /* what it waits for ends soon */
void look_free(struct session *s);    /* nothing of it is in flight */
void look_abandon(struct session *s); /* the world is dead: memory only */

/* --- carry.c: archives of snapshots --- */

void carry_export(struct session *s, const Adm__SnapshotExport *m);
void carry_import(struct session *s, const Adm__SnapshotImport *m);
void carry_lend(struct session *s, struct arena *arena); /* before a request is decoded */
bool carry_next(struct session *s);  /* the next answer; false: wait */
bool carry_close(struct session *s); /* nothing of it is in flight.  False: wait, then again */
void carry_cancel(struct session *s);
void carry_abandon(struct session *s);

/* Encode and send; the session closes when it cannot. */
void session_answer(struct session *s, const Adm__Response *response);
PRINTF_LIKE(4, 5)
void session_refuse(struct session *s, int rc, const char *hint, const char *fmt, ...);
/* The same, with a statement of loss beside it; both borrowed until return. */
void session_refuse_loss(struct session *s, int rc, const char *hint, char *text, Adm__Loss *loss);

#endif
