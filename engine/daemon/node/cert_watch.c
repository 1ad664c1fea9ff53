/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Picking up renewed certificate files.
 *
 * A thread polls the files of the tls section (cert_poll.c), and the main thread loads them.
 */
#include "engine/daemon/node/cert_watch.h"

#include <stdlib.h>
#include <string.h>

#include "engine/base/log.h"
#include "engine/config/cert_poll.h"
#include "engine/os/uring/ticker.h"

#define CALL_TIMEOUT_S 5u

struct cert_watch {
	struct ticker ticker;
	struct reload *reload;
	/* The main thread uses the rest only at the start and during calls. */
	char paths[CERT_POLL_FILES][CONFIG_PATH_BYTES];
	struct cert_poll poll;
};

static void copy_paths(void *arg)
{
	struct cert_watch *w = arg;
	const struct config *c = &w->reload->running;
	const char *const paths[] = {c->tls_ca, c->tls_cert, c->tls_key, c->tls_crl};

	for (uint32_t i = 0; i < CERT_POLL_FILES; i++) {
		memcpy(w->paths[i], paths[i], CONFIG_PATH_BYTES);
		w->poll.paths[i] = w->paths[i];
	}
}

static void load(void *arg)
{
	struct cert_watch *w = arg;

	cert_poll_loaded(&w->poll, reload_certificates(w->reload));
}

static uint32_t tick(struct ticker *t)
{
	struct cert_watch *w = container_of(t, struct cert_watch, ticker);

	if (call_queue_run(t->loop, copy_paths, w, CALL_TIMEOUT_S) >= 0 &&
	    cert_poll_is_due(&w->poll))
		(void)!call_queue_run(t->loop, load, w, CALL_TIMEOUT_S);
	return CERT_POLL_INTERVAL_S;
}

void cert_watch_update(struct cert_watch **watch, struct uring_loop *loop, struct reload *reload)
{
	struct cert_watch *w;

	if (*watch != NULL || reload->running.tls_ca[0] == '\0')
		return;
	w = calloc(1, sizeof(*w));
	if (w != NULL) {
		w->reload = reload;
		copy_paths(w);
		cert_poll_start(&w->poll);
	}
	if (w != NULL && ticker_start(&w->ticker, loop, tick) == 0) {
		*watch = w;
		return;
	}
	log_error(
		reload->log, "node",
		"cannot watch the certificate files: out of resources; reload after renewing them");
	free(w);
}

void cert_watch_close(struct cert_watch **watch)
{
	if (*watch != NULL && ticker_stop(&(*watch)->ticker))
		free(*watch);
	*watch = NULL;
}
