/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Retries for TCP listeners whose address is busy or does not resolve.
 *
 * Each retry runs in its own thread, because a name lookup can block for many seconds.  The
 * listener polls for the result.  Unix sockets are not retried: a busy one means that another
 * daemon is running, and the admin socket is needed to report anything at all.
 */
#include "engine/os/posix/rebind.h"

#include <semaphore.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "engine/base/err.h"
#include "engine/base/log.h"
#include "engine/os/posix/system_clock.h"

#define RETRY_S 1

struct rebind {
	struct list_link link;
	struct rebind_list *list;
	struct log *log;
	char address[ADDRESS_BYTES_MAX + 1];
	int rc; /* of the last attempt; guarded by the list's lock */
	struct bound_socket bound;
	pthread_t thread;
	sem_t stop;
};

void rebind_list_init(struct rebind_list *list)
{
	pthread_mutex_init(&list->lock, NULL);
	list_init(&list->entries);
}

bool rebind_list_describe(struct rebind_list *list, uint32_t index, char *text, size_t bytes)
{
	uint32_t count = 0;

	pthread_mutex_lock(&list->lock);
	LIST_FOR_EACH(n, &list->entries) {
		const struct rebind *r = container_of(n, struct rebind, link);

		if (r->rc < 0 && count++ == index)
			snprintf(text, bytes, "cannot listen on %s: %s; retrying", r->address,
				 err_text(r->rc));
	}
	pthread_mutex_unlock(&list->lock);
	return index < count;
}

static void *retry_main(void *arg)
{
	struct rebind *r = arg;
	int rc;

	do {
		struct timespec due = system_deadline(CLOCK_MONOTONIC, RETRY_S * SEC_NS);

		if (sem_clockwait(&r->stop, CLOCK_MONOTONIC, &due) == 0)
			return NULL;
		rc = bind_listen(r->address, 0, r->log, &r->bound);
		pthread_mutex_lock(&r->list->lock);
		r->rc = rc;
		pthread_mutex_unlock(&r->list->lock);
	} while (rc < 0);
	log_info(r->log, "net", "now listening on %s", r->address);
	return NULL;
}

static void rebind_free(struct rebind **rebind)
{
	struct rebind *r = *rebind;

	*rebind = NULL;
	pthread_mutex_lock(&r->list->lock);
	list_remove(&r->link);
	pthread_mutex_unlock(&r->list->lock);
	sem_destroy(&r->stop);
	free(r);
}

struct rebind *rebind_start(struct rebind_list *list, const char *address, int rc, struct log *log)
{
	struct address parsed;
	sigset_t all, before;
	struct rebind *r;

	if ((rc != -ERR_IN_USE && rc != -ERR_UNRESOLVED && rc != -ERR_UNREACHABLE) ||
	    bind_parse(address, &parsed) < 0 || parsed.is_unix)
		return NULL;
	r = malloc(sizeof(*r));
	if (r == NULL)
		return NULL;
	*r = (struct rebind){.list = list, .log = log, .rc = rc};
	snprintf(r->address, sizeof(r->address), "%s", address);
	sem_init(&r->stop, 0, 0);
	list_link_init(&r->link);
	pthread_mutex_lock(&list->lock);
	list_push_back(&list->entries, &r->link);
	pthread_mutex_unlock(&list->lock);
	sigfillset(&all);
	pthread_sigmask(SIG_SETMASK, &all, &before);
	if (pthread_create(&r->thread, NULL, retry_main, r) == 0)
		log_warn(log, "net", "cannot listen on %s: %s; retrying", address, err_text(rc));
	else
		rebind_free(&r);
	pthread_sigmask(SIG_SETMASK, &before, NULL);
	return r;
}

void rebind_collect(struct rebind **rebind, struct bound_socket *ret)
{
	if (pthread_tryjoin_np((*rebind)->thread, NULL) != 0)
		return;
	*ret = (*rebind)->bound;
	rebind_free(rebind);
}

void rebind_cancel(struct rebind **rebind)
{
	struct rebind *r = *rebind;

	if (r == NULL)
		return;
	sem_post(&r->stop);
	pthread_join(r->thread, NULL);
	if (r->rc == 0)
		close(r->bound.fd);
	rebind_free(rebind);
}
