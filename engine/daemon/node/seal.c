/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/daemon/node/seal.c
 * Purpose.     Who may be at the other end of a link comes from the configuration; what TLS refused,
 *              and that certificates end soon, goes to the log.
 * Limits.      The end is told once a day from SOON_NS on.
 */
#include "engine/daemon/node/seal.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "engine/base/err.h"
#include "engine/base/log.h"
#include "engine/port/clock.h"

#define DAY_NS (86400 * SEC_NS)
#define SOON_NS (30 * DAY_NS)

enum { WAIT_DAY = 1 };

_Static_assert(sizeof(((struct tls_peer *)0)->name) == CONFIG_NAME_BYTES &&
		       sizeof(((struct tls_peer *)0)->address) == CONFIG_ADDRESS_BYTES,
	       "a configured place is copied");

struct seal {
	struct op op;
	struct env *env;
	struct tls *tls;
	const char *what;
	struct wall_ns end;
	bool tells_end; /* one of those that have the same files */
	struct timer day;
	bool stopping;
	bool told; /* this day */
};

static void seal_step(struct op *op);
static void seal_tell_end(struct seal *s);

enum identity_use seal_identity_use(enum seal_use use)
{
	return use == SEAL_NBD ? IDENTITY_NBD : use == SEAL_ADMIN ? IDENTITY_ADMIN : IDENTITY_LINK;
}

static void peers_set(struct tls_opts *o, const struct config *c, enum seal_use use)
{
	const struct config_place *places = use == SEAL_QUORUM ? c->members : c->sites;
	uint32_t count = use == SEAL_QUORUM ? c->member_count : c->site_count;

	if (seal_identity_use(use) != IDENTITY_LINK)
		return;
	for (uint32_t i = 0; i < count; i++) {
		struct tls_peer *p = &o->peers[o->peer_count];

		if (strcmp(places[i].name, c->name) == 0)
			continue;
		memcpy(p->name, places[i].name, sizeof(p->name));
		if (!places[i].retired)
			memcpy(p->address, places[i].address, sizeof(p->address));
		o->peer_count++;
	}
}

int seal_open(struct env *env, const struct config *config, enum seal_use use,
	      struct identity **identity, struct seal **ret_seal)
{
	static const char *const whats[] = {"replication", "quorum", "nbd", "admin"};
	struct seal *s = calloc(1, sizeof(*s));
	struct tls_opts o = {.peer_count = 0};
	int rc;

	if (s == NULL)
		return -ERR_NOMEM;
	peers_set(&o, config, use);
	o.owner = &s->op;
	o.client_cert_required = config->nbd_client_certs == CONFIG_CLIENT_CERTS_REQUIRED;
	o.clear_allowed = config->insecure && seal_identity_use(use) == IDENTITY_LINK;
	s->env = env;
	s->what = whats[use];
	s->tells_end = use == SEAL_REPLICATION || config->site_count == 0;
	op_init(&s->op, env->ready, seal_step);
	rc = tls_open(env, &o, identity, &s->tls);
	if (rc < 0) {
		free(s);
		return rc;
	}
	s->end = tls_expires(s->tls);
	op_wake(&s->op);
	*ret_seal = s;
	return 0;
}

void seal_set_sites(struct seal *s, const struct config *config)
{
	struct tls_opts o = {.peer_count = 0};

	peers_set(&o, config, SEAL_REPLICATION);
	tls_peers_set(s->tls, o.peers, o.peer_count);
}

struct tls *seal_tls(struct seal *s)
{
	return s->tls;
}

const struct wall_ns *seal_end(const struct seal *s)
{
	return &s->end;
}

void seal_renew(struct seal *s, struct identity **identity)
{
	tls_renew(s->tls, identity);
	s->end = tls_expires(s->tls);
	s->told = false;
	op_wake(&s->op);
}

static void seal_step(struct op *op)
{
	struct seal *s = container_of(op, struct seal, op);
	char text[TLS_FAULT_BYTES];

	while (tls_take_fault(s->tls, text))
		log_warn(s->env->log, "tls", "%s: %s", s->what, text);
	if (s->stopping)
		return;
	if ((op->waits & WAIT_DAY) == 0) {
		s->told = false;
		s->day.deadline.v = clock_now(s->env->clock).v + DAY_NS;
		completion_arm(&s->day.done, op, WAIT_DAY);
		clock_timer_arm(s->env->clock, &s->day);
	}
	if (!s->told)
		seal_tell_end(s);
	/* wait: a refusal, the next day */
}

static void seal_tell_end(struct seal *s)
{
	uint64_t end = s->end.v, now = clock_wall(s->env->clock).v;

	s->told = true;
	if (!s->tells_end || end > now + SOON_NS)
		return;
	if (end <= now)
		log_error(s->env->log, "tls",
			  "certificate %s has expired and new connections will fail; renew it with "
			  "'twinshore pki renew'",
			  s->what);
	else
		log_warn(s->env->log, "tls",
			 "certificate %s expires in %u days; renew it with 'twinshore pki renew'",
			 s->what, (unsigned)((end - now) / DAY_NS));
}

void seal_stop(struct seal *s, struct completion *done)
{
	s->stopping = true;
	if (timer_armed(&s->day))
		clock_timer_disarm(s->env->clock, &s->day);
	tls_stop(s->tls, done);
}

void seal_close(struct seal **seal)
{
	struct seal *s = *seal;

	*seal = NULL;
	if (s == NULL)
		return;
	op_unqueue(&s->op);
	tls_close(&s->tls);
	free(s);
}
