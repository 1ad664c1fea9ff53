/* SPDX-License-Identifier: Apache-2.0 */
/* Sending the site's events to an HTTP endpoint; see webhook.c.  For the site's thread. */
#ifndef TS_NODE_WEBHOOK_H
#define TS_NODE_WEBHOOK_H

#include "engine/config/config.h"

#define WEBHOOK_FAULT "cannot send events" /* how its warnings begin */

struct admin_server;
struct uring_loop;
struct webhook;

/*
 * Starts, changes or suspends the delivery.  *hook is NULL at first.  A new webhook gets the events from
 * `since` on.  `admin` is borrowed.  -ERR_NOMEM.
 */
MUST_CHECK int webhook_configure(struct webhook **hook, struct uring_loop *loop,
				 const struct admin_server *admin,
				 const struct config_webhook *config, struct wall_ns since);
/* NULL, or why nothing could ever be sent with this URL and this content of a token file. */
const char *webhook_check(const char *url, const void *token, size_t token_bytes);
/* Why events are not arriving, or NULL.  `hook` may be NULL. */
const char *webhook_fault(const struct webhook *hook);
void webhook_close(struct webhook **hook);

#endif
