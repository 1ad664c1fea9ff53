/* SPDX-License-Identifier: Apache-2.0 */
/* `attach --direct --socket`: the connections of clients are handed to a local primary; see handoff.c. */
#ifndef TS_ATTACH_HANDOFF_H
#define TS_ATTACH_HANDOFF_H

#include "engine/nbd/nbd_server.h"
#include "tools/lib/attach/remote.h"

#define HANDOFFS_MAX 16U

struct handoffs;

struct handoffs_opts {
	const char *volume; /* GROUP/VOLUME[+TOKEN] */
	struct uuid session;
	uint64_t gen; /* greater than all that this session has used */
	uint64_t silent_ns;
};

/* Everything is borrowed until it is closed.  `owner` is woken when a handoff fails.  -ERR_NOMEM. */
MUST_CHECK int handoffs_open(const struct env *env, const struct handoffs_opts *opts,
			     const struct remote *remote, struct op *owner, struct handoffs **ret);
/* Ends the connections that were handed off.  Ask the server to close first. */
void handoffs_close(struct handoffs **handoffs, struct completion *done);

struct nbd_taker *handoffs_taker(struct handoffs *set); /* for the helper's server */

/* Call when the remote's view has changed.  It may close the clients that `server` forwards. */
void handoffs_look(struct handoffs *set, struct nbd_server *server);
/* Whether a client that connects now is handed off. */
bool handoffs_are_possible(const struct handoffs *set);

/* Its clients, apart from those of the process `other_than`. */
uint32_t handoffs_count(const struct handoffs *set, bool only_writers, int other_than);
int handoffs_cut_pid(const struct handoffs *set); /* the last client that lost its site, or 0 */

#endif
