/* SPDX-License-Identifier: Apache-2.0 */
/* How the `service` commands reach the primary; see service_session.c. */
#ifndef TS_CTL_SERVICE_SESSION_H
#define TS_CTL_SERVICE_SESSION_H

#include "tools/lib/cli/client.h"
#include "tools/lib/service/primary.h"

#define SERVICE_ACTION(name) ADM__SERVICE_REQUEST__ACTION__##name

struct service_session {
	const struct ctl *ctl;
	struct service_definition definition; /* without a watch, only its names */
	struct primary_watch *watch;	      /* NULL: as any other command */
	Adm__Response *response;
	const Adm__Service *service; /* as in the last answer; NULL: it does not exist */
	struct ts_error error;
	uint64_t extra_ms; /* that service_session_await waits beyond the timeout */
};

/* Splits GROUP/VOLUME into an otherwise empty definition.  0 or an exit code. */
int service_parse_name(const struct ctl *ctl, const char *text, struct service_definition *ret);
/* Whether the command line says which sites to ask, or with which certificate. */
bool service_has_admin_options(const struct ctl *ctl);

/* These return 0, or -1 and set `error`.  The first uses the sites and certificate of `definition`. */
MUST_CHECK int service_session_open_local(struct service_session *s,
					  const struct site_cache *known);
/* This one does so only if this machine has the service. */
MUST_CHECK int service_session_open(struct service_session *s);
MUST_CHECK int service_session_call(struct service_session *s, Adm__ServiceRequest *m,
				    uint32_t timeout_ms);
MUST_CHECK int service_session_act(struct service_session *s, Adm__ServiceRequest__Action action,
				   const char *machine);
void service_session_close(struct service_session *s);

/*
 * Repeats `action` until `judge` returns 0, or -1 with an error; 1 means not yet.  A failover of the storage is no
 * error here, but the deadline is a "timeout".
 */
MUST_CHECK int service_session_await(struct service_session *s, Adm__ServiceRequest__Action action,
				     int (*judge)(struct service_session *s, void *arg), void *arg);
/* Prints the service, or with a negative `rc` the error, and closes the session.  Returns the exit code. */
int service_session_finish(struct service_session *s, int rc);

#endif
