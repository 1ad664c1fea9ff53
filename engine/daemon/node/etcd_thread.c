/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/daemon/node/etcd_thread.c
 * Purpose.     Run the keeper of engine/daemon/etcd and its requests in a thread: an answer that takes long delays no volume.
 * Invariants.  T1  Only the thread touches keeper and requests; the mailbox, `stop` and http_wake are the ways in.
 *              T2  The mailbox outlives the engine's authority.
 * States.      running -> stopped [etcd_thread_stop] -> ended.
 * Locks.       The mutex guards the mailbox's list, and is held over nothing else.
 */
#include "engine/daemon/node/etcd_thread.h"

#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "engine/base/assert.h"
#include "engine/base/err.h"
#include "engine/base/log.h"
#include "engine/daemon/etcd/http.h"
#include "engine/daemon/etcd/keeper.h"
#include "engine/config/site_roster.h"
#include "engine/os/posix/file.h"
#include "engine/os/posix/system_clock.h"

#define TRY_MS_MIN 500u /* etcd pauses for as long when it compacts */
#define PASSWORD_BYTES_MAX 1024u

struct etcd_thread {
	struct mailbox inbox;
	pthread_mutex_t lock;
	struct list mails; /* under lock */
	struct http *http;
	struct keeper *keeper;
	pthread_t thread;
	atomic_bool stop;
};

static void inbox_post(struct mailbox *m, struct mail *mail)
{
	struct etcd_thread *t = container_of(m, struct etcd_thread, inbox);

	pthread_mutex_lock(&t->lock);
	list_push_back(&t->mails, &mail->link);
	pthread_mutex_unlock(&t->lock);
	if (t->http != NULL)
		http_wake(t->http);
}

static struct mail *inbox_take(struct mailbox *m)
{
	struct etcd_thread *t = container_of(m, struct etcd_thread, inbox);
	struct list_link *n;

	pthread_mutex_lock(&t->lock);
	n = list_pop_front(&t->mails);
	pthread_mutex_unlock(&t->lock);
	return n == NULL ? NULL : container_of(n, struct mail, link);
}

static struct mono_ns thread_now(void)
{
	return (struct mono_ns){system_clock_ns(CLOCK_BOOTTIME)};
}

static void take_answers(struct etcd_thread *t)
{
	struct http_call *call;

	while ((call = http_take(t->http)) != NULL)
		keeper_answered(t->keeper, call, thread_now());
}

static void *etcd_run(void *arg)
{
	struct etcd_thread *t = arg;

	while (!atomic_load(&t->stop)) {
		struct mono_ns now = thread_now(), next = keeper_run(t->keeper, now);

		http_run(t->http, next.v > now.v ? (uint32_t)((next.v - now.v) / MS_NS) + 1 : 0);
		take_answers(t);
	}
	http_cancel(t->http);
	take_answers(t);
	return NULL;
}

/* The first line of the file. */
static int read_password(const struct config *c, struct log *log, char ret[PASSWORD_BYTES_MAX])
{
	int rc = 0;

	memset(ret, 0, PASSWORD_BYTES_MAX);
	if (c->etcd_password_file[0] != '\0')
		rc = file_read(c->etcd_password_file, ret, PASSWORD_BYTES_MAX - 1);
	if (rc < 0)
		log_error(log, "node", "cannot read the etcd password from %s: %s",
			  c->etcd_password_file, err_text(rc));
	ret[strcspn(ret, "\r\n")] = '\0';
	return rc < 0 ? rc : 0;
}

static int open_parts(struct etcd_thread *t, const struct config *c,
		      const struct site_roster *roster, struct log *log, struct mailbox *engine)
{
	struct http_opts h = {.endpoint_count = c->etcd_endpoint_count,
			      .ca = c->etcd_ca,
			      .cert = c->etcd_cert,
			      .key = c->etcd_key};
	struct keeper_opts k = {.self = roster->self,
				.seed = &roster->seed,
				.endpoint_count = c->etcd_endpoint_count,
				.user = c->etcd_user,
				.inbox = &t->inbox,
				.engine = engine,
				.log = log};
	char password[PASSWORD_BYTES_MAX], prefix[CONFIG_PREFIX_BYTES + 2];
	size_t bytes = strlen(c->etcd_prefix);
	int rc = read_password(c, log, password);

	if (rc < 0)
		return rc;
	snprintf(prefix, sizeof(prefix), "%s%s", c->etcd_prefix,
		 bytes > 0 && c->etcd_prefix[bytes - 1] == '/' ? "" : "/");
	k.prefix = prefix;
	k.prefix_is_default = c->etcd_prefix_is_default;
	k.password = password;
	k.try_ms = c->timers.election_ms > TRY_MS_MIN ? c->timers.election_ms : TRY_MS_MIN;
	h.connect_ms = k.try_ms;
	for (uint32_t i = 0; i < c->etcd_endpoint_count; i++)
		h.endpoint[i] = k.endpoint[i] = c->etcd_endpoints[i];
	for (uint32_t i = 0; i < c->site_count && roster->self != 0; i++) {
		struct value_site *s = &k.sites[k.site_count];

		if (config_site_is_distant(c, i))
			continue;
		s->id = config_site_id(c, i);
		snprintf(s->name, sizeof(s->name), "%s", c->sites[i].name);
		for (uint32_t j = 0, n = 0; j < c->site_count && n < SMALL_CLUSTER_SITES; j++)
			if (!config_site_is_distant(c, j))
				snprintf(s->addresses[n++], sizeof(s->addresses[0]), "%s",
					 c->sites[j].address);
		k.site_count++;
	}
	rc = http_open(&h, &t->http);
	if (rc < 0)
		return rc;
	k.http = http_port(t->http);
	rc = keeper_open(&k, &t->keeper);
	explicit_bzero(password, sizeof(password));
	return rc;
}

int etcd_thread_start(const struct config *config, const struct site_roster *roster,
		      struct log *log, struct mailbox *engine_inbox,
		      struct etcd_thread **ret_thread, struct mailbox **ret_inbox)
{
	struct etcd_thread *t = calloc(1, sizeof(*t));
	sigset_t all, before;
	int rc;

	if (t == NULL)
		return -ERR_NOMEM;
	pthread_mutex_init(&t->lock, NULL);
	list_init(&t->mails);
	t->inbox.post = inbox_post;
	t->inbox.take = inbox_take;
	rc = open_parts(t, config, roster, log, engine_inbox);
	if (rc < 0)
		goto err_after_alloc;
	sigfillset(&all);
	pthread_sigmask(SIG_SETMASK, &all, &before);
	rc = pthread_create(&t->thread, NULL, etcd_run, t) == 0 ? 0 : -ERR_NOMEM;
	pthread_sigmask(SIG_SETMASK, &before, NULL);
	if (rc < 0)
		goto err_after_alloc;
	pthread_setname_np(t->thread, "etcd");
	*ret_thread = t;
	*ret_inbox = &t->inbox;
	return 0;

err_after_alloc:
	assert(rc < 0);
	etcd_thread_end(&t);
	return rc;
}

void etcd_thread_stop(struct etcd_thread *t)
{
	atomic_store(&t->stop, true);
	http_wake(t->http);
	pthread_join(t->thread, NULL);
}

void etcd_thread_end(struct etcd_thread **tp)
{
	struct etcd_thread *t = *tp;

	*tp = NULL;
	assert(list_empty(&t->mails)); /* T2 */
	keeper_close(&t->keeper);
	http_close(&t->http);
	pthread_mutex_destroy(&t->lock);
	free(t);
}
