/* SPDX-License-Identifier: Apache-2.0 */
/*
 * How the `service` commands reach the primary.
 *
 * A machine of the service may have no admin certificate, and its own site may be a secondary or down.  So there
 * the commands use the runner's sites and certificate.  Anywhere else they work like all other commands.
 */
#include "tools/cmd/ctl/service_session.h"

#include "engine/base/saturate.h"
#include "tools/lib/cli/service_show.h"
#include "tools/lib/common/util.h"

#define AWAIT_MS_DEFAULT 300000U
#define AWAIT_POLL_NS (200 * MS_NS)
#define AWAIT_CALL_MS 3000U
#define REPEAT_MS 500U

int service_parse_name(const struct ctl *ctl, const char *text, struct service_definition *ret)
{
	memset(ret, 0, sizeof(*ret));
	ret->volumes.count = ret->mounts.count = 1;
	return ctl_split(ctl, text, ret->group, ret->volumes.items[0]);
}

bool service_has_admin_options(const struct ctl *ctl)
{
	int at = 0;

	return ctl_next(ctl, "--admin", &at) != NULL || ctl->admin_cert != NULL ||
	       ctl->on != NULL || ctl->cluster_given;
}

int service_session_open_local(struct service_session *s, const struct site_cache *known)
{
	char instance[SERVICE_INSTANCE_BYTES + 1];

	if (service_instance(instance, &s->error) < 0)
		return -1;
	s->watch = primary_watch_open(&s->definition, instance, false, known, &s->error);
	return s->watch != NULL ? 0 : -1;
}

int service_session_open(struct service_session *s)
{
	struct service_definition local;
	struct site_cache known;

	if (service_has_admin_options(s->ctl) ||
	    service_definition_load(s->definition.group, s->definition.volumes.items[0], &local,
				    &s->error) < 0)
		return 0;
	s->definition = local;
	service_sites_load(&local, &known);
	return service_session_open_local(s, &known);
}

static int call_as_admin(struct service_session *s, Adm__ServiceRequest *m, uint32_t timeout_ms,
			 Adm__Response **ret)
{
	struct ctl quiet = *s->ctl;

	quiet.quiet = true;
	quiet.last_error = &s->error;
	quiet.timeout_ms = timeout_ms;
	m->group = s->definition.group;
	m->volume = s->definition.volumes.items[0];
	error_set(&s->error, "protocol", "", "invalid response from the daemon");
	if (client_ask(&quiet,
		       m->action == SERVICE_ACTION(QUERY)
			       ? REQUEST(SERVICE_REPORT, service_report, m)
			       : REQUEST(SERVICE_CHANGE, service_change, m),
		       ADM__RESPONSE__BODY_SERVICE, ret) == 0)
		return 0;
	s->error.detail = NULL;
	return -1;
}

/* A request with an unknown outcome can be repeated, except that a second removal would fail. */
static bool may_repeat(const Adm__ServiceRequest *m, const struct ts_error *error)
{
	if (ts_error_is(error, "not_primary") || ts_error_is(error, "unreachable") ||
	    ts_error_is(error, "busy"))
		return true;
	return m->action != SERVICE_ACTION(REMOVE) &&
	       (ts_error_is(error, "closed") || ts_error_is(error, "canceled") ||
		ts_error_is(error, "timeout"));
}

/* The site that has just answered as the primary may have lost that role when the request arrives. */
static int call_as_runner(struct service_session *s, Adm__ServiceRequest *m, uint32_t timeout_ms,
			  Adm__Response **ret)
{
	uint64_t deadline_ms = ctl_now_ms() + timeout_ms;

	while (primary_watch_await(s->watch, timeout_ms, &s->error) == 0) {
		if (primary_watch_call(s->watch, m, timeout_ms, ret, &s->error) == 0)
			return 0;
		timeout_ms = (uint32_t)sub_or_zero(deadline_ms, ctl_now_ms() + REPEAT_MS);
		if (timeout_ms == 0 || !may_repeat(m, &s->error))
			break;
		sleep_ns(REPEAT_MS * MS_NS);
	}
	return -1;
}

int service_session_call(struct service_session *s, Adm__ServiceRequest *m, uint32_t timeout_ms)
{
	Adm__Response *response;

	if ((s->watch == NULL ? call_as_admin : call_as_runner)(s, m, timeout_ms, &response) < 0)
		return -1;
	ts_response_free(s->response);
	s->response = s->watch != NULL ? response : NULL; /* client_ask keeps its own */
	s->service = response->service->service;
	return 0;
}

int service_session_act(struct service_session *s, Adm__ServiceRequest__Action action,
			const char *machine)
{
	Adm__ServiceRequest m = ADM__SERVICE_REQUEST__INIT;

	m.action = action;
	m.machine = (char *)machine;
	return service_session_call(s, &m, s->ctl->timeout_ms);
}

void service_session_close(struct service_session *s)
{
	primary_watch_close(s->watch);
	ts_response_free(s->response);
	s->watch = NULL;
	s->response = NULL;
	s->service = NULL;
}

int service_session_await(struct service_session *s, Adm__ServiceRequest__Action action,
			  int (*judge)(struct service_session *s, void *arg), void *arg)
{
	uint64_t deadline_ms = ctl_now_ms() + s->extra_ms +
			       (s->ctl->timeout_given ? s->ctl->timeout_ms : AWAIT_MS_DEFAULT);
	const char *name = SERVICE_NAME(&s->definition);
	bool answered = true;

	for (;;) {
		Adm__ServiceRequest m = ADM__SERVICE_REQUEST__INIT;
		int rc;

		if (s->service == NULL)
			return FAIL(&s->error, "not_found", "service %s has been removed", name);
		rc = judge(s, arg);
		if (rc <= 0)
			return rc;
		if (ctl_now_ms() >= deadline_ms)
			break;
		sleep_ns(AWAIT_POLL_NS);
		/* A repeated change is needed only for a silent machine, and each is audited. */
		m.action =
			strcmp(s->service->state, "silent") == 0 ? action : SERVICE_ACTION(QUERY);
		if (m.action != SERVICE_ACTION(QUERY))
			sleep_ns(4 * AWAIT_POLL_NS);
		answered = service_session_call(s, &m, AWAIT_CALL_MS) == 0;
	}
	error_set(&s->error, "timeout", "The change stays in effect. See 'twinshore service list'.",
		  "timed out waiting for service %s: %s%s%s%s%s%s", name, answered ? "it is " : "",
		  answered ? s->service->state : s->error.message,
		  answered && s->service->machine[0] != '\0' ? " on " : "",
		  answered ? s->service->machine : "",
		  answered && s->service->reason[0] != '\0' ? ": " : "",
		  answered ? s->service->reason : "");
	s->error.exit_code = CTL_TIMEOUT;
	return -1;
}

int service_session_finish(struct service_session *s, int rc)
{
	if (rc < 0)
		rc = client_report(s->ctl, &s->error);
	else
		service_print_result(s->ctl->json, s->definition.group,
				     s->definition.volumes.items[0], s->service);
	fflush(stdout);
	service_session_close(s);
	return rc;
}
