/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Admission of admin requests.
 *
 * Whoever can open the Unix socket is an admin.  A remote client has the role in its certificate and
 * is subject to limits on sessions, frame size and request rate.  Excess requests are delayed, not
 * refused.  Remote clients never take the place of local ones.
 *
 * Daemons do not forward requests.  A site that cannot answer for a group names its primary, and
 * the client resends the request there.
 */
#include "engine/daemon/admin/access.h"

#include <stdio.h>
#include <string.h>

#include "engine/base/err.h"
#include "engine/base/log.h"
#include "engine/base/size.h"
#include "engine/daemon/admin/session.h"
#include "engine/daemon/admin/shards.h"
#include "engine/daemon/admin/status.h"
#include "engine/quorum/authority/authority.h"
#include "proto/admin/frame.h"

#define HELLO_BYTES_MAX 4096u
#define VIEWER_BYTES_MAX 65536u
#define DENIAL_COST \
	(ADMIN_REQUESTS_PER_S / 10) /* bounds the audit events that a viewer can cause */
#define CLIENT_SESSIONS_MAX (ADMIN_REMOTE_SESSIONS_MAX / 2) /* of certificates without a role */
#define RECHECK_NS (60 * SEC_NS)

static struct mono_ns now_of(const struct session *s)
{
	return clock_now(s->server->env->clock);
}

/* Connections that never authenticate must not fill the port, but a burst of commands may use all of it. */
static void limit_handshakes(struct admin_server *server)
{
	struct session *oldest = NULL;
	uint32_t count = 0;

	if (server->doors[REMOTE_DOOR].session_count < ADMIN_REMOTE_SESSIONS_MAX)
		return;
	LIST_FOR_EACH(n, &server->sessions) {
		struct session *s = container_of(n, struct session, link);

		if (s->access.door == REMOTE_DOOR && s->state == SESSION_HELLO && count++ == 0)
			oldest = s;
	}
	if (count > ADMIN_HANDSHAKES_MAX) {
		oldest->state = SESSION_CLOSE;
		op_wake(&oldest->channel.op);
	}
}

void access_open(struct session *s, uint32_t door)
{
	s->access.door = door;
	s->server->doors[door].session_count++;
	net_peer_name(s->channel.net, s->access.peer, sizeof(s->access.peer));
	if (door == REMOTE_DOOR) {
		s->channel.in_max = HELLO_BYTES_MAX;
		limit_handshakes(s->server);
	} else {
		s->access.principal = (struct admin_principal){"local", ADMIN_ROLE_ADMIN};
	}
}

void access_close(struct session *s)
{
	s->server->doors[s->access.door].session_count--;
	if (s->access.quota != NULL)
		s->access.quota->session_count--;
}

static struct admin_quota *quota_find(const struct session *s)
{
	struct admin_quota *spare = NULL;

	for (uint32_t i = 0; i < ADMIN_REMOTE_SESSIONS_MAX; i++) {
		struct admin_quota *q = &s->server->quotas[i];

		if (strcmp(q->name, s->access.principal.name) == 0)
			return q;
		if (q->session_count == 0 && (spare == NULL || q->name[0] == '\0'))
			spare = q;
	}
	assert(spare != NULL); /* there are as many quotas as sessions */
	memset(spare, 0, sizeof(*spare));
	memcpy(spare->name, s->access.principal.name, sizeof(spare->name));
	bucket_credit(&spare->requests, SEC_NS);
	bucket_limit(&spare->requests, now_of(s), ADMIN_REQUESTS_PER_S);
	return spare;
}

/* The runners of services keep their connections, and must leave room for administrators. */
static bool has_room(const struct session *s, const struct admin_quota *quota)
{
	uint32_t clients = 0;

	LIST_FOR_EACH(n, &s->server->sessions) {
		const struct admin_access *a = &container_of(n, struct session, link)->access;

		clients += a->quota != NULL && a->principal.role == ADMIN_ROLE_NONE;
	}
	return quota->session_count < ADMIN_SESSIONS_MAX &&
	       (s->access.principal.role != ADMIN_ROLE_NONE || clients < CLIENT_SESSIONS_MAX);
}

bool access_identify(struct session *s, Adm__Error *refusal, char *text, size_t bytes)
{
	struct admin_access *a = &s->access;
	struct admin_quota *quota;
	const char *why;

	if (a->door != REMOTE_DOOR)
		return true;
	why = s->server->o.identify(s->channel.net, &a->principal);
	quota = why == NULL ? quota_find(s) : NULL;
	if (quota != NULL && has_room(s, quota)) {
		a->quota = quota;
		quota->session_count++;
		a->recheck_at.v = now_of(s).v + RECHECK_NS;
		s->channel.in_max = FRAME_HEAD_BYTES + (a->principal.role <= ADMIN_ROLE_VIEWER
								? VIEWER_BYTES_MAX
								: FRAME_BYTES_MAX);
		return true;
	}
	a->principal.role = ADMIN_ROLE_NONE;
	snprintf(text, bytes, "cannot admit '%s' from %s: %s", a->principal.name, a->peer,
		 why != NULL ? why : "it has too many connections");
	log_warn(s->server->env->log, "admin", "%s", text);
	refusal->code = (char *)err_admin_code(why != NULL ? -ERR_PERMISSION : -ERR_BUSY);
	refusal->message = text;
	refusal->hint =
		(char *)(why != NULL ? "Issue a certificate with 'twinshore pki admin'." : "");
	refusal->exit_code = 1;
	return false;
}

void access_recheck(struct session *s)
{
	struct admin_access *a = &s->access;
	const char *why;

	if (a->quota == NULL || s->closing || s->state == SESSION_CLOSE ||
	    now_of(s).v < a->recheck_at.v)
		return;
	a->recheck_at.v = now_of(s).v + RECHECK_NS;
	why = s->server->o.identify(s->channel.net, &a->principal);
	if (why == NULL)
		return;
	log_warn(s->server->env->log, "admin", "disconnecting '%s' at %s: %s", a->principal.name,
		 a->peer, why);
	s->closing = true;
}

bool access_delay(struct session *s)
{
	struct admin_access *a = &s->access;
	uint64_t wait_ns = 0;

	if (a->quota != NULL && channel_bytes(&s->channel) != 0)
		wait_ns = bucket_wait_ns(&a->quota->requests, now_of(s));
	if (wait_ns != 0 || a->delayed)
		channel_deadline(&s->channel, wait_ns != 0 ? wait_ns : SESSION_IDLE_NS);
	a->delayed = wait_ns != 0;
	return a->delayed;
}

static bool admit_primary(struct session *s)
{
	struct group_status g;

	if (!status_find(s->server, s->access.group, &g) ||
	    (g.role == GROUP_ROLE_PRIMARY && g.state != GROUP_STARTING))
		return true;
	session_refuse(s, -ERR_NOT_PRIMARY, "Send the request to the primary.",
		       "cannot answer for group %s: %s is not serving it", g.name,
		       s->server->o.site);
	return false;
}

/* A change that is open to the certificates of NBD clients is not open to viewers. */
static enum admin_role role_needed(const struct admin_command *command, const Adm__Request *request,
				   enum admin_role role)
{
	if (command == NULL || request->require_admin)
		return ADMIN_ROLE_ADMIN;
	if (command->role == ADMIN_ROLE_NONE && command->audited && role == ADMIN_ROLE_VIEWER)
		return ADMIN_ROLE_OPERATOR;
	return command->role;
}

bool access_admit(struct session *s, const Adm__Request *request)
{
	const struct admin_command *command = admin_command_find(request);
	const char *group = command != NULL ? admin_command_group(command, request) : "";
	const struct admin_principal *who = &s->access.principal;
	enum admin_role needed = role_needed(command, request, who->role);
	bool denied = command != NULL && who->role < needed;

	if (s->access.quota != NULL)
		bucket_take(&s->access.quota->requests, now_of(s), denied ? DENIAL_COST : 1);
	snprintf(s->access.group, sizeof(s->access.group), "%s", name_is_valid(group) ? group : "");
	s->access.primary_only = request->primary_only;
	if (command == NULL) {
		session_refuse(
			s, -ERR_UNSUPPORTED,
			"The daemon is older than the twinshore command. Upgrade and restart it.",
			"this command is not available in this version");
		return false;
	}
	if (command->audited || denied)
		audit_begin(s, command, request);
	if (denied && who->role == ADMIN_ROLE_NONE) {
		session_refuse(s, -ERR_PERMISSION,
			       "Issue a certificate with 'twinshore pki admin'.",
			       "cannot admit '%s' from %s: the certificate has no admin role",
			       who->name, s->access.peer);
		return false;
	}
	if (denied) {
		session_refuse(
			s, -ERR_PERMISSION, "Use another certificate, or the site's Unix socket.",
			"cannot run %s%s: it requires the role %s, but '%s' has the role %s",
			command->name,
			request->require_admin && needed != command->role ? " with these options"
									  : "",
			admin_role_name(needed), who->name, admin_role_name(who->role));
		return false;
	}
	return !request->primary_only || admit_primary(s);
}

void access_redirect(const struct session *s, int rc, Adm__Error *error, char uuid[UUID_TEXT_BYTES])
{
	struct group_status g;

	if (s->access.group[0] == '\0' || (rc != -ERR_NOT_PRIMARY && rc != -ERR_NOT_FOUND))
		return;
	if (!status_find(s->server, s->access.group, &g)) {
		const struct authority *a = s->server->o.authority;
		const struct vg_view *v =
			a != NULL ? authority_resolve_name(a, s->access.group) : NULL;

		error->no_group = rc == -ERR_NOT_FOUND;
		if (v != NULL &&
		    strcmp(admin_site_name(s->server, v->primary), s->server->o.site) != 0) {
			error->primary = (char *)admin_site_name(s->server, v->primary);
			error->epoch = v->epoch;
			error->group_uuid = (char *)uuid_format(&v->vg, uuid);
		}
	} else if (rc == -ERR_NOT_FOUND) { /* it may have arrived since the request was admitted */
		error->no_group = s->access.primary_only && g.role != GROUP_ROLE_PRIMARY;
	} else if (g.primary != 0) {
		error->primary = (char *)admin_site_name(s->server, g.primary);
	}
}
