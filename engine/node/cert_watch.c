/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Picking up renewed certificate files.
 *
 * A thread compares the identity, size and times of the files of the tls section every two seconds.  Polling
 * also sees a symbolic link that was switched, as in a Kubernetes Secret.  The files are loaded once they have
 * been the same for two looks, so that a certificate and its key can be replaced one after the other.  Files that
 * are rejected are tried again every minute, because a certificate may not be valid yet.
 */
#include "engine/node/cert_watch.h"

#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "engine/base/log.h"
#include "engine/node/ticker.h"

#define FILES 4u
#define LOOK_S 2u
#define RETRY_LOOKS 30u
#define CALL_TIMEOUT_S 5u

struct file_versions {
	uint64_t of[FILES][4];
};

struct cert_watch {
	struct ticker ticker;
	struct reload *reload;
	/* The main thread uses the rest only at the start and during calls. */
	char paths[FILES][CONFIG_PATH_BYTES];
	struct file_versions seen, loaded;
	uint32_t retry_in; /* looks; 0: the last load succeeded */
};

static void copy_paths(void *arg)
{
	struct cert_watch *w = arg;
	const struct config *c = &w->reload->running;
	const char *const paths[FILES] = {c->tls_ca, c->tls_cert, c->tls_key, c->tls_crl};

	for (uint32_t i = 0; i < FILES; i++)
		memcpy(w->paths[i], paths[i], CONFIG_PATH_BYTES);
}

static void look(struct cert_watch *w)
{
	for (uint32_t i = 0; i < FILES; i++) {
		struct stat st = {0};

		(void)stat(w->paths[i], &st);
		w->seen.of[i][0] = st.st_dev;
		w->seen.of[i][1] = st.st_ino;
		w->seen.of[i][2] = (uint64_t)st.st_size;
		w->seen.of[i][3] =
			(uint64_t)st.st_ctim.tv_sec * SEC_NS + (uint64_t)st.st_ctim.tv_nsec;
	}
}

static void load(void *arg)
{
	struct cert_watch *w = arg;

	w->loaded = w->seen;
	w->retry_in = reload_certificates(w->reload) ? 0 : RETRY_LOOKS;
}

static uint32_t tick(struct ticker *t)
{
	struct cert_watch *w = container_of(t, struct cert_watch, ticker);
	struct file_versions before = w->seen;

	if (call_queue_run(t->loop, copy_paths, w, CALL_TIMEOUT_S) < 0)
		return LOOK_S;
	look(w);
	if (memcmp(&w->seen, &before, sizeof(before)) == 0 &&
	    (memcmp(&w->seen, &w->loaded, sizeof(before)) != 0 ||
	     (w->retry_in != 0 && --w->retry_in == 0)))
		(void)!call_queue_run(t->loop, load, w, CALL_TIMEOUT_S);
	return LOOK_S;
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
		look(w);
		w->loaded = w->seen;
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
