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

static bool describe_missing(const char *key, const char *listener, char text[LISTEN_WARNING_BYTES])
{
	struct address a;

	if (address_parse(listener, &a) < 0 || !address_is_missing(&a))
		return false;
	snprintf(text, LISTEN_WARNING_BYTES, "no interface has the address %s of %s", a.host, key);
	return true;
}

const char *listen_warning(const struct config *c, char text[LISTEN_WARNING_BYTES])
{
	bool missing = describe_missing("replication.listen", c->replication_listen, text) ||
		       describe_missing("quorum.listen", c->quorum_listen, text) ||
		       describe_missing("admin_listen", c->admin_listen, text);

	for (uint32_t i = 0; !missing && i < c->nbd_listen_count; i++)
		missing = describe_missing("nbd.listen", c->nbd_listen[i], text);
	return missing ? text : NULL;
}
