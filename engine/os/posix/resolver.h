/* SPDX-License-Identifier: Apache-2.0 */
/* Host names, resolved in the background and remembered; see resolver.c.  Any thread may call. */
#ifndef TS_URING_RESOLVER_H
#define TS_URING_RESOLVER_H

#include "engine/base/list.h"
#include "engine/base/types.h"
#include "engine/os/posix/address.h"

#define RESOLVER_GRACE_NS (100 * MS_NS) /* a healthy name server answers within this time */
#define RESOLVER_FIRST_NS (30 * SEC_NS) /* for the first answer, with a silent server first */

struct resolver;

struct resolver_waiter {
	struct list_link link;
	void (*done)(struct resolver_waiter *waiter); /* in another thread; must not call back */
};

struct resolver_answer {
	int count;  /* of sockets, or -ERR_UNRESOLVED */
	bool stale; /* the last lookup has failed, so these are from an earlier one */
	struct address_socket sockets[ADDRESS_RESOLVED_MAX];
};

/* Keeps good answers beyond the life of a resolver, which calls these under its lock. */
struct resolver_store {
	void (*load)(const struct address *address,
		     struct resolver_answer *ret); /* if it has one */
	void (*save)(const struct address *address, const struct resolver_answer *answer);
};

MUST_CHECK int resolver_open(struct resolver **ret_resolver); /* -ERR_NOMEM */
/* The store is borrowed, and may be NULL.  It receives the answers that are known already. */
void resolver_set_store(struct resolver *r, const struct resolver_store *store);
/* Does not wait for lookups.  No waiter may be registered. */
void resolver_close(struct resolver **resolver);

/*
 * Start a lookup, unless one is running or has just ended.  Returns for how many nanoseconds it is
 * worth waiting for the result.  If that is not 0, `waiter`, which may be NULL, is registered.
 */
uint64_t resolver_refresh(struct resolver *r, const struct address *address,
			  struct resolver_waiter *waiter);
/* Returns false if the waiter's function has been called already. */
bool resolver_cancel(struct resolver *r, struct resolver_waiter *waiter);
/* What is known now.  Never blocks. */
void resolver_get(struct resolver *r, const struct address *address, struct resolver_answer *ret);
/* For threads that may block: refresh, wait for at most limit_ns, and get. */
void resolver_lookup(struct resolver *r, const struct address *address, uint64_t limit_ns,
		     struct resolver_answer *ret);

#endif
