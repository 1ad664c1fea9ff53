/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The HTTP server for monitoring.
 *
 * Monitoring must not hold up storage, so a supervisor thread resolves and binds the address, and
 * retries every second if that fails.  It then hands the socket to libmicrohttpd, which runs one
 * thread per connection: an idle or slow client delays nobody else.
 */
#include "engine/daemon/web/http_server.h"

#include <pthread.h>
#include <semaphore.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "engine/base/err.h"
#include "engine/base/log.h"
#include "engine/daemon/web/dashboard_history.h"
#include "engine/daemon/web/http_routes.h"
#include "engine/os/posix/bind.h"
#include "engine/os/posix/system_clock.h"
#include "engine/os/uring/call.h"
#include "engine/os/uring/loop.h"
#include "engine/port/env.h"

#define CONNECTIONS_MAX 512u
#define STACK_BYTES ((size_t)256 << 10)
#define UNIX_MODE 0660

struct http_server {
	struct http_routes routes;
	char address[ADDRESS_BYTES_MAX + 1], fault[ADDRESS_BYTES_MAX + 128];
	atomic_int bind_rc;
	struct log *log;
	struct bound_socket bound;
	bool is_bound;
	pthread_t supervisor;
	sem_t stop;
};

/* Returns false if the server was stopped before the address became available. */
static bool bind_with_retries(struct http_server *s)
{
	int rc, logged = 0;

	while ((rc = bind_listen(s->address, UNIX_MODE, s->log, &s->bound)) < 0) {
		struct timespec retry;

		if (rc != logged)
			log_warn(s->log, "node", "cannot listen on %s for metrics: %s; retrying",
				 s->address, err_text(rc));
		s->bind_rc = logged = rc;
		retry = system_deadline(CLOCK_MONOTONIC, SEC_NS);
		if (sem_clockwait(&s->stop, CLOCK_MONOTONIC, &retry) == 0)
			return false;
	}
	s->bind_rc = 0;
	if (logged != 0)
		log_info(s->log, "node", "serving metrics on %s", s->address);
	return true;
}

static void *supervisor_main(void *arg)
{
	struct http_server *s = arg;
	struct MHD_Daemon *mhd;

	if (!s->is_bound && !bind_with_retries(s))
		return NULL;
	mhd = MHD_start_daemon(
		MHD_USE_POLL_INTERNAL_THREAD | MHD_USE_THREAD_PER_CONNECTION | MHD_USE_ITC, 0, NULL,
		NULL, http_routes_answer, &s->routes, MHD_OPTION_LISTEN_SOCKET, s->bound.fd,
		MHD_OPTION_CONNECTION_LIMIT, CONNECTIONS_MAX, MHD_OPTION_CONNECTION_TIMEOUT,
		HTTP_IDLE_TIMEOUT_S, MHD_OPTION_THREAD_STACK_SIZE, STACK_BYTES, MHD_OPTION_END);
	if (mhd == NULL) {
		log_error(s->log, "node",
			  "cannot start the HTTP server on %s; continuing without metrics",
			  s->address);
	} else {
		while (sem_wait(&s->stop) != 0)
			continue;
		MHD_stop_daemon(mhd); /* closes the socket */
	}
	bind_unlink(&s->bound);
	return NULL;
}

static int server_open(struct http_server *s, struct uring_loop *loop)
{
	int rc = call_queue_open(loop, &s->routes.engine);
	struct address address;
	sigset_t all, before;

	if (rc < 0)
		return rc;
	/* Without a name lookup nothing blocks, and the port is open when the daemon reports ready. */
	s->is_bound = address_parse(s->address, &address) == 0 && address.numeric &&
		      bind_listen(s->address, UNIX_MODE, s->log, &s->bound) == 0;
	sem_init(&s->stop, 0, 0);
	sigfillset(&all);
	pthread_sigmask(SIG_SETMASK, &all, &before);
	rc = pthread_create(&s->supervisor, NULL, supervisor_main, s);
	pthread_sigmask(SIG_SETMASK, &before, NULL);
	if (rc == 0)
		return 0;
	if (s->is_bound)
		close(s->bound.fd);
	sem_destroy(&s->stop);
	call_queue_close(&s->routes.engine);
	return -ERR_NOMEM;
}

/* This is no key of the file, because the chart's pods of the previous version may still have to read that. */
static bool hides_page(void)
{
	const char *value = getenv("TWINSHORE_WEB_PAGE");

	return value != NULL && strcmp(value, "off") == 0;
}

bool http_server_configure(struct http_server **server, struct uring_loop *loop,
			   const struct config *config, const struct admin_server *admin)
{
	struct log *log = uring_loop_env(loop)->log;
	struct http_server *s = *server;

	if (s != NULL && strcmp(s->address, config->metrics_listen) == 0) {
		page_links_find(config, &s->routes.links);
		return true;
	}
	http_server_close(server);
	if (config->metrics_listen[0] == '\0')
		return true;
	s = calloc(1, sizeof(*s));
	if (s != NULL) {
		s->routes.admin = admin;
		s->routes.hides_page = hides_page();
		page_links_find(config, &s->routes.links);
		if (config->kind == CONFIG_SITE)
			s->routes.history = dashboard_history_start(loop, admin);
		snprintf(s->address, sizeof(s->address), "%s", config->metrics_listen);
		s->log = log;
		if (server_open(s, loop) == 0) {
			*server = s;
			return true;
		}
		dashboard_history_close(&s->routes.history);
	}
	log_error(log, "node",
		  "cannot start the HTTP server: out of resources; continuing without metrics");
	free(s);
	return false;
}

const char *http_server_fault(struct http_server *s)
{
	int rc = s != NULL ? s->bind_rc : 0;

	if (rc == 0)
		return NULL;
	snprintf(s->fault, sizeof(s->fault), "cannot listen on %s for metrics: %s; retrying",
		 s->address, err_text(rc));
	return s->fault;
}

void http_server_stop(struct http_server *s)
{
	if (s == NULL)
		return;
	call_queue_stop(s->routes.engine);
	dashboard_history_stop(s->routes.history);
	sem_post(&s->stop);
}

void http_server_close(struct http_server **server)
{
	struct http_server *s = *server;

	*server = NULL;
	if (s == NULL)
		return;
	http_server_stop(s);
	pthread_join(s->supervisor, NULL);
	dashboard_history_close(&s->routes.history);
	sem_destroy(&s->stop);
	call_queue_close(&s->routes.engine);
	free(s);
}
