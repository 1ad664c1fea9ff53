/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Resolution of host names that does not depend on the name servers during a failover.
 *
 * getaddrinfo waits 5 s for each silent server and cannot be interrupted.  It therefore runs in a
 * detached thread, one for each name, and its result is kept even if nobody waits for it any more.
 * Each use of a name starts a new lookup, but waits only briefly before it takes the last good
 * addresses.  So a changed address counts at once while the name service is healthy.
 *
 * No failure discards the addresses, because some NSS setups report an unreachable server as an unknown name.
 */
#include "engine/os/posix/resolver.h"

#include <pthread.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>

#include "engine/base/err.h"
#include "engine/base/saturate.h"
#include "engine/os/posix/system_clock.h"

#define NAMES_MAX 256u
#define FRESH_NS SEC_NS

struct name {
	struct list_link link;
	struct resolver *resolver;
	struct address address;
	struct resolver_answer answer;
	struct list waiters;
	uint64_t began_ns, ended_ns; /* of the last lookup; ended_ns is 0 until one has ended */
	bool running;
	bool slow; /* the last lookup that ended took longer than RESOLVER_GRACE_NS */
};

struct resolver {
	pthread_mutex_t lock; /* protects everything here and in the names */
	pthread_cond_t ended;
	struct list names; /* the least recently used first */
	uint32_t name_count;
	const struct resolver_store *store; /* or NULL */
	uint32_t references;		    /* the owner and each thread */
};

static uint64_t now_ns(void)
{
	return system_clock_ns(CLOCK_MONOTONIC);
}

int resolver_open(struct resolver **ret_resolver)
{
	struct resolver *r = calloc(1, sizeof(*r));
	pthread_condattr_t monotonic;

	if (r == NULL)
		return -ERR_NOMEM;
	pthread_mutex_init(&r->lock, NULL);
	pthread_condattr_init(&monotonic);
	pthread_condattr_setclock(&monotonic, CLOCK_MONOTONIC);
	pthread_cond_init(&r->ended, &monotonic);
	pthread_condattr_destroy(&monotonic);
	list_init(&r->names);
	r->references = 1;
	*ret_resolver = r;
	return 0;
}

void resolver_set_store(struct resolver *r, const struct resolver_store *store)
{
	pthread_mutex_lock(&r->lock);
	r->store = store;
	LIST_FOR_EACH(link, &r->names) {
		const struct name *n = container_of(link, struct name, link);

		if (store != NULL && n->answer.count > 0)
			store->save(&n->address, &n->answer);
	}
	pthread_mutex_unlock(&r->lock);
}

static void unlock_and_release(struct resolver *r)
{
	bool last = --r->references == 0;

	pthread_mutex_unlock(&r->lock);
	if (!last)
		return;
	LIST_FOR_EACH_SAFE(link, &r->names)
		free(container_of(link, struct name, link));
	pthread_cond_destroy(&r->ended);
	pthread_mutex_destroy(&r->lock);
	free(r);
}

void resolver_close(struct resolver **resolver)
{
	if (*resolver == NULL)
		return;
	pthread_mutex_lock(&(*resolver)->lock);
	unlock_and_release(*resolver);
	*resolver = NULL;
}

static struct name *name_find(struct resolver *r, const struct address *address)
{
	LIST_FOR_EACH(link, &r->names) {
		struct name *n = container_of(link, struct name, link);

		if (n->address.port == address->port && strcmp(n->address.host, address->host) == 0)
			return n;
	}
	return NULL;
}

/* A new entry, or the least recently used idle one.  NULL if there is neither. */
static struct name *name_take(struct resolver *r)
{
	struct name *n = r->name_count < NAMES_MAX ? malloc(sizeof(*n)) : NULL;

	if (n != NULL) {
		r->name_count++;
		return n;
	}
	LIST_FOR_EACH(link, &r->names) {
		n = container_of(link, struct name, link);
		if (!n->running) {
			list_remove(link);
			return n;
		}
	}
	return NULL;
}

static struct name *name_use(struct resolver *r, const struct address *address)
{
	struct name *n = name_find(r, address);

	if (n != NULL) {
		list_remove(&n->link);
	} else {
		n = name_take(r);
		if (n == NULL)
			return NULL;
		*n = (struct name){
			.resolver = r, .address = *address, .answer.count = -ERR_UNRESOLVED};
		list_link_init(&n->link);
		list_init(&n->waiters);
		if (r->store != NULL)
			r->store->load(address, &n->answer);
	}
	list_push_back(&r->names, &n->link);
	return n;
}

/* The entry keeps its address while it is running. */
static void *lookup_main(void *arg)
{
	struct name *n = arg;
	struct resolver *r = n->resolver;
	struct resolver_answer found = {0};
	struct list_link *link;

	found.count = address_resolve(&n->address, false, found.sockets);
	pthread_mutex_lock(&r->lock);
	if (found.count > 0)
		n->answer = found;
	else
		n->answer.stale = true;
	if (found.count > 0 && r->store != NULL)
		r->store->save(&n->address, &found);
	n->ended_ns = now_ns();
	n->slow = n->ended_ns - n->began_ns > RESOLVER_GRACE_NS;
	n->running = false;
	while ((link = list_pop_front(&n->waiters)) != NULL) {
		struct resolver_waiter *waiter = container_of(link, struct resolver_waiter, link);

		waiter->done(waiter);
	}
	pthread_cond_broadcast(&r->ended);
	unlock_and_release(r);
	return NULL;
}

static void lookup_start(struct name *n)
{
	sigset_t all, before;
	pthread_t thread;

	sigfillset(&all);
	pthread_sigmask(SIG_SETMASK, &all, &before);
	n->began_ns = now_ns();
	n->running = pthread_create(&thread, NULL, lookup_main, n) == 0;
	pthread_sigmask(SIG_SETMASK, &before, NULL);
	if (!n->running)
		return;
	pthread_detach(thread);
	n->resolver->references++;
}

/* A name that has only failed slowly gets no long wait again: its servers are all silent. */
static uint64_t refresh(struct name *n)
{
	bool patient = n->answer.count < 0 && !n->slow;

	if (!n->running && (n->ended_ns == 0 || now_ns() - n->ended_ns >= FRESH_NS))
		lookup_start(n);
	if (!n->running)
		return 0;
	return sub_or_zero(n->began_ns + (patient ? RESOLVER_FIRST_NS : RESOLVER_GRACE_NS),
			   now_ns());
}

static bool is_literal(const struct address *address)
{
	return address->is_unix || address->numeric;
}

uint64_t resolver_refresh(struct resolver *r, const struct address *address,
			  struct resolver_waiter *waiter)
{
	uint64_t wait_ns = 0;
	struct name *n;

	if (is_literal(address))
		return 0;
	pthread_mutex_lock(&r->lock);
	n = name_use(r, address);
	if (n != NULL)
		wait_ns = refresh(n);
	if (wait_ns > 0 && waiter != NULL) {
		list_link_init(&waiter->link);
		list_push_back(&n->waiters, &waiter->link);
	}
	pthread_mutex_unlock(&r->lock);
	return wait_ns;
}

bool resolver_cancel(struct resolver *r, struct resolver_waiter *waiter)
{
	bool registered;

	pthread_mutex_lock(&r->lock);
	registered = list_linked(&waiter->link);
	if (registered)
		list_remove(&waiter->link);
	pthread_mutex_unlock(&r->lock);
	return registered;
}

static void await_answer(struct resolver *r, const struct address *address, uint64_t wait_ns,
			 struct resolver_answer *ret)
{
	uint64_t until_ns = now_ns() + wait_ns;
	const struct timespec until = {(time_t)(until_ns / SEC_NS), (long)(until_ns % SEC_NS)};
	const struct name *n;

	*ret = (struct resolver_answer){.count = -ERR_UNRESOLVED};
	if (is_literal(address)) {
		ret->count = address_resolve(address, false, ret->sockets);
		return;
	}
	pthread_mutex_lock(&r->lock);
	while ((n = name_find(r, address)) != NULL && n->running && now_ns() < until_ns)
		pthread_cond_timedwait(&r->ended, &r->lock, &until);
	if (n != NULL)
		*ret = n->answer;
	pthread_mutex_unlock(&r->lock);
}

void resolver_get(struct resolver *r, const struct address *address, struct resolver_answer *ret)
{
	await_answer(r, address, 0, ret);
}

void resolver_lookup(struct resolver *r, const struct address *address, uint64_t limit_ns,
		     struct resolver_answer *ret)
{
	await_answer(r, address, min_u64(resolver_refresh(r, address, NULL), limit_ns), ret);
}
