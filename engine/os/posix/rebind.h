/* SPDX-License-Identifier: Apache-2.0 */
/* Retries for TCP listeners whose address is busy or does not resolve. */
#ifndef TS_URING_REBIND_H
#define TS_URING_REBIND_H

#include <pthread.h>

#include "engine/base/list.h"
#include "engine/os/posix/bind.h"

struct rebind;

/* The listeners of a process that are being retried.  Shared by its threads. */
struct rebind_list {
	pthread_mutex_t lock;
	struct list entries;
};

void rebind_list_init(struct rebind_list *list);
/* Describes the listener at `index` among those that are still down.  False at the end. */
bool rebind_list_describe(struct rebind_list *list, uint32_t index, char *text, size_t bytes);

/* Starts retrying after bind_listen failed with `rc`.  NULL if a retry cannot help. */
struct rebind *rebind_start(struct rebind_list *list, const char *address, int rc, struct log *log);
/* If the address has been bound, hands over the socket, frees *rebind and sets it to NULL. */
void rebind_collect(struct rebind **rebind, struct bound_socket *ret);
/* Waits for a name lookup that is in progress.  *rebind may be NULL. */
void rebind_cancel(struct rebind **rebind);

#endif
