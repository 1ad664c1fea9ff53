/* SPDX-License-Identifier: Apache-2.0 */
/* The resolver that all clients of a process share; see host_names.c. */
#ifndef TS_CLIENT_HOST_NAMES_H
#define TS_CLIENT_HOST_NAMES_H

#include "engine/os/posix/resolver.h"

struct resolver *tsi_resolver(void); /* NULL without memory */
/* For the resolver of this process and those of its children.  The store must last for ever. */
void tsi_set_name_store(const struct resolver_store *store);
/* Resolve the name in "HOST:PORT" now, because it may first be needed during a failover. */
void tsi_prefetch(const char *text);

#endif
