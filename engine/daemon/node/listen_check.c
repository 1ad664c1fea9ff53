/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A listener whose address is busy keeps retrying, which suits a boot.  After a typing error in a reload,
 * it would replace a listener that works.  So we bind each new TCP address once beforehand.  That cannot
 * be done for a port that the daemon holds itself, or for a host name, whose lookup could block.
 */
#include "engine/daemon/node/listen_check.h"

#include <stdio.h>
#include <unistd.h>

#include "engine/base/err.h"
#include "engine/base/log.h"
#include "engine/os/posix/bind.h"

/* The addresses for clients, administrators and HTTP; NULL at the end. */
static const char *listener_at(const struct config *c, uint32_t index)
{
	if (index < 2)
		return index == 0 ? c->metrics_listen : c->admin_listen;
	return index - 2 < c->nbd_listen_count ? c->nbd_listen[index - 2] : NULL;
}

static bool holds_port(const struct config *c, uint16_t port)
{
	struct address a;

	for (uint32_t i = 0; listener_at(c, i) != NULL; i++)
		if (address_parse(listener_at(c, i), &a) == 0 && !a.is_unix && a.port == port)
			return true;
	return false;
}

int listen_check(struct reload_step *step)
{
	struct log silent = {.level = LOG_ERROR}; /* binding only warns */

	for (uint32_t i = 0; listener_at(step->next, i) != NULL; i++) {
		const char *text = listener_at(step->next, i);
		struct bound_socket bound;
		struct address a;
		int rc;

		if (address_parse(text, &a) < 0 || a.is_unix || !a.numeric ||
		    holds_port(step->running, a.port))
			continue;
		rc = bind_listen(text, 0, &silent, &bound);
		if (rc < 0) {
			snprintf(step->cause, sizeof(step->cause), "cannot listen on %s: %s", text,
				 err_text(rc));
			return -ERR_CONFIG;
		}
		close(bound.fd);
	}
	return 0;
}

const char *listen_warning(const struct config *c, char text[LISTEN_WARNING_BYTES])
{
	const char *const listeners[] = {c->replication_listen, c->quorum_listen};
	struct address a;

	for (uint32_t i = 0; i < ARRAY_COUNT(listeners); i++) {
		if (address_parse(listeners[i], &a) < 0 || !address_is_missing(&a))
			continue;
		snprintf(text, LISTEN_WARNING_BYTES, "no interface has the address %s of %s.listen",
			 a.host, i == 0 ? "replication" : "quorum");
		return text;
	}
	return NULL;
}
