/* SPDX-License-Identifier: Apache-2.0 */
/* Admission of admin requests. */
#ifndef TS_ADMIN_ACCESS_H
#define TS_ADMIN_ACCESS_H

#include "engine/base/types.h"
#include "engine/base/uuid.h"
#include "engine/sched/policy/bucket.h"
#include "proto/admin/command_table.h"

#define ADMIN_REQUESTS_PER_S 5000u /* for each certificate name */

struct session;

/* What the sessions of one certificate name share.  It outlives them, so reconnecting gains nothing. */
struct admin_quota {
	char name[sizeof(((struct admin_principal *)0)->name)];
	uint32_t session_count;
	struct bucket requests;
};

struct admin_access {
	uint32_t door;
	char peer[64];
	struct admin_principal principal;
	struct admin_quota *quota; /* of an identified remote client, otherwise NULL */
	struct mono_ns recheck_at;
	bool delayed; /* the channel's deadline is the end of a rate-limit delay */
	char group[NAME_BYTES_MAX + 1]; /* that the current request names, or "" */
	bool primary_only;		/* of the current request */
	bool excluded;			/* likewise; see service_access.c */
};

void access_open(struct session *s, uint32_t door);
void access_close(struct session *s);

/* At Hello.  If the client has no access, fills in `refusal`, using `text`, and returns false. */
bool access_identify(struct session *s, Adm__Error *refusal, char *text, size_t bytes);

/* Marks the session for closing if its certificate has expired or been revoked. */
void access_recheck(struct session *s);

/* True if the next request must wait for the rate limit.  The session is woken when it may go on. */
bool access_delay(struct session *s);

/* True if the request may run.  Otherwise it has been refused. */
bool access_admit(struct session *s, const Adm__Request *request);

/* Adds to an error what a client needs to find the right site. */
void access_redirect(const struct session *s, int rc, Adm__Error *error,
		     char uuid[UUID_TEXT_BYTES]);

#endif
