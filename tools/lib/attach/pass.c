/* SPDX-License-Identifier: Apache-2.0 */
/*
 * tools/lib/attach/pass.c
 * Purpose.     The certificates of an attachment, for as long as that lasts: longer than they do.
 * Failure.     What TLS refuses, and that the certificate ends soon, goes to the log: an attachment whose certificate has
 *              expired goes on until its site is lost, and then finds no other.
 * Limits.      The end is told once a day from SOON_NS on.
 */
#include "tools/lib/attach/pass.h"

#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "engine/base/err.h"
#include "engine/base/log.h"
#include "engine/config/cert_poll.h"
#include "engine/config/certs.h"
#include "engine/port/clock.h"
#include "engine/port/env.h"
#include "engine/tls/tls.h"

#define DAY_NS (86400 * SEC_NS)
#define SOON_NS (30 * DAY_NS)

enum { WAIT_POLL = 1 };

struct pass {
	struct op op;
	struct env *env;
	struct tls *tls;
	char paths[IDENTITY_PARTS][PATH_MAX];
	char crl_path[PATH_MAX]; /* optional, as for qemu and libnbd */
	char learned_path[PATH_MAX];
	struct cert_poll poll, learned_poll;
	struct timer timer;
	struct mono_ns warn_at; /* of the expiry */
	bool stopping;
};

static void pass_step(struct op *op);

static int load(const struct pass *p, struct identity **ret_identity, struct identity_fault *f)
{
	const char *const paths[IDENTITY_PARTS] = {p->paths[IDENTITY_CA], p->paths[IDENTITY_CERT],
						   p->paths[IDENTITY_KEY]};
	const char *const lists[IDENTITY_CRLS] = {
		[IDENTITY_CRL_OWN] = access(p->crl_path, F_OK) == 0 ? p->crl_path : NULL,
		[IDENTITY_CRL_CLUSTER] = access(p->learned_path, R_OK) == 0 ? p->learned_path : NULL};

	return certs_read_lists(paths, lists, IDENTITY_USER, NULL, ret_identity, f);
}

int pass_open(struct env *env, const char *folder, const char *learned_crl, struct pass **ret_pass,
	      struct identity_fault *ret_fault)
{
	static const char *const names[IDENTITY_PARTS] = {[IDENTITY_CA] = "ca-cert.pem",
							  [IDENTITY_CERT] = "client-cert.pem",
							  [IDENTITY_KEY] = "client-key.pem"};
	struct pass *p = calloc(1, sizeof(*p));
	struct identity *identity = NULL;
	struct tls_opts opts = {.owner = p == NULL ? NULL : &p->op};
	int rc;

	snprintf(ret_fault->text, sizeof(ret_fault->text), "out of memory");
	if (p == NULL)
		return -ERR_NOMEM;
	for (uint32_t i = 0; i < IDENTITY_PARTS; i++)
		snprintf(p->paths[i], sizeof(p->paths[i]), "%s/%s", folder, names[i]);
	snprintf(p->crl_path, sizeof(p->crl_path), "%s/ca-crl.pem", folder);
	p->poll = (struct cert_poll){.paths = {p->paths[IDENTITY_CA], p->paths[IDENTITY_CERT],
					       p->paths[IDENTITY_KEY], p->crl_path}};
	cert_poll_start(&p->poll);
	snprintf(p->learned_path, sizeof(p->learned_path), "%s", learned_crl);
	p->learned_poll = (struct cert_poll){.paths = {p->learned_path, "", "", ""}};
	cert_poll_start(&p->learned_poll);
	p->env = env;
	op_init(&p->op, env->ready, pass_step);
	rc = load(p, &identity, ret_fault);
	if (rc == 0)
		rc = tls_open(env, &opts, &identity, &p->tls);
	if (rc < 0) {
		identity_close(&identity);
		free(p);
		return rc;
	}
	op_wake(&p->op);
	*ret_pass = p;
	return 0;
}

struct tls *pass_tls(struct pass *p)
{
	return p->tls;
}

void pass_renew(struct pass *p)
{
	struct identity *identity = NULL;
	struct identity_fault fault;
	int rc = load(p, &identity, &fault);

	cert_poll_loaded(&p->poll, rc == 0);
	cert_poll_loaded(&p->learned_poll, true); /* the other poll retries */
	if (rc < 0) {
		log_error(p->env->log, "attach", "%s; keeping the old certificate", fault.text);
		return;
	}
	tls_renew(p->tls, &identity);
	log_info(p->env->log, "attach", "reloaded the certificates for new connections");
	p->warn_at.v = 0;
}

static void tell_end(const struct pass *p)
{
	uint64_t end = tls_expires(p->tls).v, now = clock_wall(p->env->clock).v;

	if (end <= now)
		log_error(p->env->log, "attach",
			  "%s or its CA has expired, so failover will not work; renew it with "
			  "'twinshore pki client --force'",
			  p->paths[IDENTITY_CERT]);
	else if (end <= now + SOON_NS)
		log_warn(p->env->log, "attach",
			 "%s or its CA expires in %u days; renew it with 'twinshore pki client "
			 "--force'",
			 p->paths[IDENTITY_CERT], (unsigned)((end - now) / DAY_NS));
}

static void pass_step(struct op *op)
{
	struct pass *p = container_of(op, struct pass, op);
	uint64_t now = clock_now(p->env->clock).v;
	char text[TLS_FAULT_BYTES];

	while (tls_take_fault(p->tls, text))
		log_warn(p->env->log, "attach", "%s", text);
	if (p->stopping || (op->waits & WAIT_POLL) != 0)
		return; /* wait: a refusal, the next poll */
	if (cert_poll_is_due(&p->poll) || cert_poll_is_due(&p->learned_poll))
		pass_renew(p);
	if (now >= p->warn_at.v) {
		tell_end(p);
		p->warn_at.v = now + DAY_NS;
	}
	p->timer.deadline.v = now + CERT_POLL_INTERVAL_S * SEC_NS;
	completion_arm(&p->timer.done, op, WAIT_POLL);
	clock_timer_arm(p->env->clock, &p->timer);
}

void pass_stop(struct pass *p, struct completion *done)
{
	p->stopping = true;
	if (timer_armed(&p->timer))
		clock_timer_disarm(p->env->clock, &p->timer);
	tls_stop(p->tls, done);
}

void pass_close(struct pass **pass)
{
	struct pass *p = *pass;

	*pass = NULL;
	if (p == NULL)
		return;
	op_unqueue(&p->op);
	tls_close(&p->tls);
	free(p);
}
