/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The resolver that all clients of a process share.
 *
 * Programs open and close handles all the time, but the last good addresses must last.  So there is
 * one resolver, which is created on first use and never closed.  A child process starts without it,
 * because it has none of its threads, and its lock may have been held at the fork.
 */
#include "tools/lib/client/host_names.h"

#include <pthread.h>
#include <stdatomic.h>

#include "engine/os/posix/address_input.h"

static _Atomic(struct resolver *) shared;
static _Atomic(struct resolver *) inherited; /* so that a leak checker still finds it */
static _Atomic(const struct resolver_store *) name_store;

static void forget(void)
{
	inherited = atomic_exchange(&shared, NULL);
}

static void register_fork_handler(void)
{
	pthread_atfork(NULL, NULL, forget);
}

struct resolver *tsi_resolver(void)
{
	static pthread_once_t once = PTHREAD_ONCE_INIT;
	struct resolver *none = NULL, *created;

	pthread_once(&once, register_fork_handler);
	if (shared != NULL || resolver_open(&created) < 0)
		return shared;
	resolver_set_store(created, name_store);
	if (!atomic_compare_exchange_strong(&shared, &none, created))
		resolver_close(&created);
	return shared;
}

void tsi_set_name_store(const struct resolver_store *store)
{
	name_store = store;
	if (shared != NULL)
		resolver_set_store(shared, store);
}

void tsi_prefetch(const char *text)
{
	struct resolver *resolver = tsi_resolver();
	char complete[ADDRESS_BYTES_MAX + 1];
	struct address address;

	if (resolver != NULL && address_complete(text, PORT_ADMIN, false, complete) == 0 &&
	    address_parse(complete, &address) == 0)
		(void)resolver_refresh(resolver, &address, NULL);
}
