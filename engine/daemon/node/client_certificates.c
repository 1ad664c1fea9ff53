/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The certificates of NBD and admin clients that expire soon.
 *
 * A client whose certificate has expired keeps its connection, and then fails at the next failover.  We
 * record each certificate at its handshake, and warn from 30 days before its end: while it is in use,
 * and for a week afterwards, unless a later one of the same name has appeared.  Connections move between
 * threads, so the list has a lock.
 */
#include "engine/daemon/node/client_certificates.h"

#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "engine/tls/names.h"

#define DAY_S INT64_C(86400)
#define SOON_S (30 * DAY_S)
#define IDLE_S (7 * DAY_S)
#define IDLE_MAX 64U
#define WARNINGS_MAX 4U

struct certificate {
	struct certificate *next; /* ordered by their ends */
	char name[NAMES_TEXT_BYTES];
	bool is_admin, renewed;
	int64_t end_s, used_s;
	uint32_t connections;
};

static bool is_reported(const struct certificate *c, int64_t now_s)
{
	return !c->renewed && c->end_s < now_s + SOON_S &&
	       (c->connections != 0 || now_s < c->used_s + IDLE_S);
}

static void prune(struct client_certificates *all)
{
	int64_t now_s = time(NULL);
	uint32_t idle = 0;

	for (struct certificate **link = &all->list, *c; (c = *link) != NULL;) {
		if (c->connections != 0 || (is_reported(c, now_s) && idle++ < IDLE_MAX)) {
			link = &c->next;
		} else {
			*link = c->next;
			free(c);
		}
	}
}

static void *opened(struct tls_observer *o, const char *name, bool is_admin, struct wall_ns end)
{
	struct client_certificates *all = container_of(o, struct client_certificates, observer);
	int64_t end_s = (int64_t)(end.v / SEC_NS);
	struct certificate **link, *found = NULL;

	pthread_mutex_lock(&all->lock);
	for (link = &all->list; *link != NULL && (*link)->end_s <= end_s; link = &(*link)->next) {
		if ((*link)->is_admin != is_admin || strcmp((*link)->name, name) != 0)
			continue;
		(*link)->renewed = (*link)->end_s < end_s;
		found = (*link)->renewed ? found : *link;
	}
	if (found == NULL && (found = malloc(sizeof(*found))) != NULL) {
		*found = (struct certificate){*link, .is_admin = is_admin, .end_s = end_s};
		snprintf(found->name, sizeof(found->name), "%s", name);
		*link = found;
	}
	if (found != NULL)
		found->connections++;
	pthread_mutex_unlock(&all->lock);
	return found;
}

static void closed(struct tls_observer *o, void *record)
{
	struct client_certificates *all = container_of(o, struct client_certificates, observer);
	struct certificate *c = record;

	pthread_mutex_lock(&all->lock);
	c->used_s = time(NULL);
	if (--c->connections == 0)
		prune(all);
	pthread_mutex_unlock(&all->lock);
}

void client_certificates_init(struct client_certificates *all)
{
	*all = (struct client_certificates){{opened, closed}};
	pthread_mutex_init(&all->lock, NULL);
}

void client_certificates_fini(struct client_certificates *all)
{
	for (struct certificate *c; (c = all->list) != NULL; free(c))
		all->list = c->next;
}

bool client_certificates_warning(struct client_certificates *all, uint32_t *index, char *text,
				 size_t bytes)
{
	int64_t now_s = time(NULL);
	const struct certificate *c;
	uint32_t count = 0;

	pthread_mutex_lock(&all->lock);
	for (c = all->list; c != NULL; c = c->next)
		if (is_reported(c, now_s) && count < WARNINGS_MAX && count++ == *index)
			break;
	if (c != NULL && c->end_s > now_s)
		snprintf(text, bytes, "the certificate of the %s '%s' expires in %lld days",
			 c->is_admin ? "administrator" : "NBD client", c->name,
			 (long long)((c->end_s - now_s) / DAY_S));
	else if (c != NULL)
		snprintf(text, bytes, "the certificate of the %s '%s' has expired",
			 c->is_admin ? "administrator" : "NBD client", c->name);
	else
		*index -= count;
	pthread_mutex_unlock(&all->lock);
	return c != NULL;
}
