/* SPDX-License-Identifier: Apache-2.0 */
/*
 * tools/lib/cli/client.c
 * Purpose.     One connection to the daemon: every wait has the deadline of --timeout.
 * Failure.     Told on the spot; the exit code is returned.
 */
#include "tools/lib/cli/client.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "engine/base/err.h"
#include "tools/lib/common/error.h"
#include "tools/lib/cli/client_config.h"
#include "tools/lib/cli/cluster_mode.h"
#include "tools/lib/cli/confirm.h"
#include "tools/lib/cli/json.h"
#include "tools/lib/cli/show.h"

#define RESPONSES_BYTES_MAX (1u << 30)

static struct arena responses;

static struct arena *response_arena(void)
{
	if (responses.allocator.alloc == NULL)
		arena_init(&responses, RESPONSES_BYTES_MAX);
	return &responses;
}

/* {"error": ..., "loss": ..., "fence": [...]}, or a sentence and a table. */
static int client_loss(const struct client *c, const Adm__Error *e)
{
	int code = e->exit_code != 0 ? (int)e->exit_code : CTL_FAILED;
	struct json j;

	if (!c->ctl->json) {
		(void)!ctl_fail(c->ctl, code, e->code, e->hint, "%s", e->message);
		show_loss(stderr, e->loss);
		return code;
	}
	json_document(&j, stdout);
	json_error(&j, e->code, e->message, e->hint);
	loss_json(&j, e->loss);
	json_end(&j);
	return code;
}

/* Prints the error and returns its exit code. */
static int client_fail(const struct client *c, const struct ts_error *e)
{
	const char *hint = e->hint;
	struct ctl ctl = *c->ctl;

	ctl.error_remedies = e->detail != NULL ? e->detail->remedies : NULL;
	if (c->ctl->last_error != NULL)
		*c->ctl->last_error = *e;
	if (e->detail != NULL && e->detail->loss != NULL)
		return client_loss(c, e->detail);
	if (e->sys_errno == EACCES)
		hint = "Run this command as root or as a member of the socket's group.";
	else if (c->ctl->elsewhere_hint != NULL && e->detail != NULL && e->detail->primary[0] != '\0')
		hint = c->ctl->elsewhere_hint;
	else if (e->sys_errno != 0 && hint[0] == '\0' && ctl_on_witness())
		hint = "This machine is a witness, which has no admin socket. Run 'twinshore "
		       "doctor' here, or 'twinshore quorum status' on a site.";
	else if (e->sys_errno != 0 && hint[0] == '\0' && ctl_on_client() &&
		 strcmp(c->ctl->admin, ADMIN_DEFAULT) == 0)
		hint = "This machine is only a client, so run this on the workstation. Here, 'sudo "
		       "twinshore doctor' checks its attachments and services.";
	else if (e->sys_errno != 0 && hint[0] == '\0')
		hint = "Check that twinshored is running, or pass its socket with --admin. "
		       "On a witness, use 'twinshore doctor'.";
	return ctl_fail(&ctl, e->exit_code, e->code, hint, "%s%s", e->message,
			e->incomplete && e->detail != NULL ? " (not every site was reachable)" : "");
}

int client_report(const struct ctl *ctl, const struct ts_error *error)
{
	return client_fail(&(struct client){.ctl = ctl}, error);
}

int client_check_config(const struct ctl *ctl, struct ts_error *error)
{
	if (ctl->config == NULL || !ctl->config->invalid)
		return 0;
	*error = ctl->config->error;
	return -1;
}

static const char *first_of(const char *option, const char *variable, const char *configured)
{
	const char *value = option != NULL ? option : getenv(variable);

	return value != NULL && value[0] != '\0' ? value : configured;
}

struct ts_options client_options(const struct ctl *ctl)
{
	static const struct client_config none;
	const struct client_config *file = ctl->config != NULL ? ctl->config : &none;

	return (struct ts_options){
		.addresses = ctl->admin,
		.tls_ca = first_of(ctl->admin_ca, "TWINSHORE_ADMIN_CA", file->ca),
		.tls_cert = first_of(ctl->admin_cert, "TWINSHORE_ADMIN_CERT", file->cert),
		.tls_key = first_of(ctl->admin_key, "TWINSHORE_ADMIN_KEY", file->key),
		.tls_crl = first_of(ctl->admin_crl, "TWINSHORE_ADMIN_CRL", file->crl),
		.program = "twinshore " CTL_VERSION,
		.timeout_ms = ctl->timeout_ms};
}

void client_revocations_path(const struct ctl *ctl, const char *certs, char ret[PATH_MAX])
{
	const char *ca = client_options(ctl).tls_ca;
	char path[PATH_MAX] = "";

	if (ca != NULL)
		FORMAT(path, "%s" TS_REVOCATIONS_SUFFIX, ca);
	else if (certs != NULL)
		FORMAT(path, "%s/ca-cert.pem" TS_REVOCATIONS_SUFFIX, certs);
	path_make_absolute(path, ret);
}

/* Points the handle at the site of --on, or else at the one that must run the request. */
static int client_route(struct client *c, const Adm__Request *request, struct ts_error *error)
{
	struct ts_cluster *cluster = cluster_handle(c->ctl, error);
	const struct ts_site *site;

	if (cluster == NULL)
		return -1;
	site = c->ctl->on != NULL ? ts_cluster_select(cluster, c->ctl->on, error)
				  : ts_cluster_route(cluster, request, error);
	if (site == NULL)
		return -1;
	if (cluster_failed_site(0) != NULL)
		cluster_report_failures(c->ctl);
	if (c->handle != NULL && strcmp(ts_site_address(c->handle), site->admin) == 0) {
		ts_cluster_rebind(cluster, c->handle);
		return 0;
	}
	client_close(c);
	if (ts_cluster_connect(cluster, site, &c->handle, error) < 0)
		return -1;
	ts_select_site(c->handle, c->ctl->on);
	return 0;
}

int client_open(struct client *c, const struct ctl *ctl)
{
	const struct ts_options options = client_options(ctl);
	struct ts_error error;
	int rc;

	*c = (struct client){.ctl = ctl};
	if (ctl->cluster || ctl->on != NULL)
		return client_route(c, REQUEST_OF(PING, ping), &error) < 0 ? client_fail(c, &error) : 0;
	if (client_check_config(ctl, &error) == 0 && ts_open(&options, &c->handle, &error) == 0) {
		if (!ctl->no_follow)
			ts_follow(c->handle);
		cluster_recall_sites(ctl, c->handle);
		if (ts_connect(c->handle, &error) == 0) {
			cluster_remember_sites(ctl, c->handle);
			return 0;
		}
	}
	rc = client_fail(c, &error);
	client_close(c);
	return rc;
}

void client_close(struct client *c)
{
	ts_close(c->handle);
	c->handle = NULL;
}

int client_send(struct client *c, Adm__Request *request)
{
	struct ts_error error;

	request->timeout_ms = c->ctl->timeout_ms;
	if (c->ctl->cluster && client_route(c, request, &error) < 0)
		return client_fail(c, &error);
	return ts_send(c->handle, request, 0, &error) < 0 ? client_fail(c, &error) : 0;
}

void client_forget(void)
{
	cluster_forget();
	arena_fini(&responses);
	arena_init(&responses, RESPONSES_BYTES_MAX);
}

int client_gather(const struct ctl *ctl, void *list_address, size_t *length, const void *items,
		  size_t count)
{
	char *list;

	memcpy(&list, list_address, sizeof(list));
	for (size_t i = 0; i < count; i++, ++*length) {
		if ((*length & (*length - 1)) == 0) { /* 0 or a power of two: it is full */
			char *longer = arena_take(response_arena(), (2 * *length + 1) * sizeof(void *));

			if (longer == NULL)
				return ctl_fail(ctl, CTL_FAILED, "no_memory", "",
						"the daemon's response is too large");
			list = list != NULL ? memcpy(longer, list, *length * sizeof(void *))
					    : longer;
			memcpy(list_address, &list, sizeof(list));
		}
		memcpy(list + *length * sizeof(void *), (const char *)items + i * sizeof(void *),
		       sizeof(void *));
	}
	return 0;
}

int client_take(struct client *c, Adm__Response **ret_response)
{
	struct arena *arena = c->arena != NULL ? c->arena : response_arena();
	struct ts_error error;

	if (c->patient)
		ts_disable_timeout(c->handle);
	if (ts_receive(c->handle, &arena->allocator, ret_response, &error) < 0)
		return client_fail(c, &error);
	return 0;
}

int client_invalid_response(const struct ctl *ctl)
{
	return ctl_fail(ctl, CTL_FAILED, "protocol", "", "invalid response from the daemon at %s",
			ctl->admin);
}

static int check_body(const struct ctl *ctl, const Adm__Response *r, Adm__Response__BodyCase body)
{
	if (r->body_case == body ||
	    (body == ADM__RESPONSE__BODY_DONE && r->body_case == ADM__RESPONSE__BODY_OBJECTS))
		return 0;
	return client_invalid_response(ctl);
}

int client_expect(struct client *c, Adm__Response__BodyCase body, Adm__Response **ret_response)
{
	int rc = client_take(c, ret_response);

	return rc != 0 ? rc : check_body(c->ctl, *ret_response, body);
}

/* With --cluster, a query goes on to another site if its own is stopping or has just died. */
static int client_exchange(struct client *c, Adm__Request *request, Adm__Response **ret_response,
			   struct ts_error *error)
{
	request->timeout_ms = c->ctl->timeout_ms;
	do {
		if (c->ctl->cluster && client_route(c, request, error) < 0)
			return -1;
		if (ts_send(c->handle, request, 0, error) == 0 &&
		    ts_receive(c->handle, &response_arena()->allocator, ret_response, error) == 0)
			return 0;
	} while (c->ctl->cluster && ts_cluster_reroute(cluster_handle(c->ctl, error),
						       ts_site_address(c->handle), request, error));
	return -1;
}

bool client_is_waiting(const struct client *c, int wait_ms)
{
	return !ts_poll(c->handle, (uint32_t)wait_ms);
}

const Adm__Response *client_try(struct client *c, Adm__Request *request,
				Adm__Response__BodyCase body)
{
	Adm__Response *response;
	struct ts_error error;

	if (client_exchange(c, request, &response, &error) < 0)
		return NULL;
	return response->body_case == body ? response : NULL;
}

int client_ask(const struct ctl *ctl, Adm__Request *request, Adm__Response__BodyCase body,
	       Adm__Response **ret_response)
{
	struct ts_error error;
	struct client c;
	int rc = client_open(&c, ctl);

	if (rc == 0)
		rc = client_exchange(&c, request, ret_response, &error) < 0
			     ? client_fail(&c, &error)
			     : check_body(ctl, *ret_response, body);
	client_close(&c);
	return rc;
}

int client_stream(const struct ctl *ctl, Adm__Request *request, Adm__Response__BodyCase body,
		  int (*each)(const struct ctl *ctl, const Adm__Response *r, void *arg), void *arg)
{
	struct client c;
	Adm__Response *r;
	int rc = client_open(&c, ctl);

	if (rc == 0)
		rc = client_send(&c, request);
	for (bool more = true; rc == 0 && more && (rc = client_expect(&c, body, &r)) == 0;
	     c.patient = true) {
		more = r->more;
		rc = each(ctl, r, arg);
	}
	client_close(&c);
	return rc;
}

int client_call(const struct ctl *ctl, Adm__Request *request)
{
	Adm__Response *response;

	return client_ask(ctl, request, ADM__RESPONSE__BODY_DONE, &response);
}

int client_reserve(struct ctl *ctl, Adm__Request *request, bool yes, const char *volume)
{
	Adm__Response *response;
	struct ts_error error;
	struct client c;
	int rc = client_open(&c, ctl);

	request->spare_recent = !yes;
	while (rc == 0 && client_exchange(&c, request, &response, &error) < 0) {
		if (!request->spare_recent || !ts_error_is(&error, "refused"))
			rc = client_fail(&c, &error);
		else
			rc = ctl_confirm(ctl, false, "%s", error.message);
		request->spare_recent = false;
	}
	if (rc == 0)
		rc = check_body(ctl, response, ADM__RESPONSE__BODY_DONE);
	client_close(&c);
	return rc == 0 ? ctl_done(ctl, "volume", volume) : rc;
}

int client_change(struct ctl *ctl, Adm__Request *request, const char *key, const char *value)
{
	int rc = client_call(ctl, request);

	return rc == 0 ? ctl_done(ctl, key, value) : rc;
}
