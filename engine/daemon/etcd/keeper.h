/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/daemon/etcd/keeper.h: an etcd cluster in the place of this site's quorum member.
 *
 * It talks to the engine as a member does: the same two mailboxes and mails (quorum/authority/authority_mail.h), so authority_open
 * is what the engine sees.  Requests leave through a struct http_port; whoever runs it calls keeper_run when something may
 * be due, and gives back each call that ended.  All in one thread; nothing here blocks, or reads a clock.
 */
#ifndef TS_ETCD_KEEPER_H
#define TS_ETCD_KEEPER_H

#include "engine/base/attr.h"
#include "engine/base/types.h"
#include "engine/daemon/etcd/http.h"
#include "engine/daemon/etcd/value.h"

struct keeper;
struct mailbox;
struct log;
struct roster_seed;

struct keeper_opts {
	uint32_t self;			    /* our site id; 0: the roster will tell (authority_await_id) */
	struct value_site sites[CLUSTER_SITES_MAX]; /* every site that decides, this one too; commands: 0 */
	uint32_t site_count;
	const struct roster_seed *seed; /* copied; may be NULL */
	const char *prefix;			  /* of all keys; ends in '/' */
	const char *endpoint[HTTP_ENDPOINTS_MAX]; /* for people; all texts are copied */
	bool prefix_is_default; /* another cluster with the same site names would share it */
	uint32_t endpoint_count;
	const char *user, *password; /* "": none */
	uint32_t try_ms;	     /* how long one request may take */
	struct mailbox *inbox;	     /* proposals */
	struct mailbox *engine;	     /* views and status */
	struct http_port *http;
	struct log *log;
};

MUST_CHECK int keeper_open(const struct keeper_opts *opts, struct keeper **ret_k); /* -ERR_NOMEM */
/* Take mail, send what is due.  Returns when to come back, at the latest. */
struct mono_ns keeper_run(struct keeper *k, struct mono_ns now);
void keeper_answered(struct keeper *k, struct http_call *call, struct mono_ns now); /* takes it */
void keeper_close(struct keeper **k); /* every call is back */

#endif
