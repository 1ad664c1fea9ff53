/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The requests of the agent and of drills.
 *
 * They repeat often and are not audited, so they are accepted only on the site's own socket.
 */
#include "engine/base/err.h"
#include "engine/daemon/admin/protect.h"
#include "engine/daemon/admin/session.h"
#include "engine/shard/ops/relay.h"

static bool require_local(struct session *s)
{
	if (s->access.door != ADMIN_DOOR)
		session_refuse(s, -ERR_UNSUPPORTED, "Run the command on the site's machine.",
			       "this request is available only on the Unix socket");
	return s->access.door == ADMIN_DOOR;
}

void serve_protect_report(struct session *s, const Adm__ProtectReport *m, uint32_t timeout_ms)
{
	int rc;

	if (!require_local(s))
		return;
	rc = protect_store(s->server, m);
	if (rc < 0)
		session_refuse(s, rc, "", "cannot accept the report: %s", err_text(rc));
	else
		command_done(s);
}

void serve_protect_event(struct session *s, const Adm__ProtectEvent *m, uint32_t timeout_ms)
{
	if (!require_local(s) || !name_ok(s, "group", m->group))
		return;
	conductor_agent_event(s->server->o.conductor, m->group, m->subject, m->failed, m->text);
	command_done(s);
}

void serve_protect_relay(struct session *s, const Adm__ProtectRelay *m, uint32_t timeout_ms)
{
	const struct relay_request request = {(enum relay_action)m->action, m->name, m->value};
	int rc;

	if (!require_local(s) || !name_ok(s, "group", m->group))
		return;
	rc = conductor_relay(s->server->o.conductor, m->group, &request);
	if (rc < 0)
		session_refuse(s, rc, "", "cannot send a request to the primary of group %s: %s",
			       m->group, err_text(rc));
	else
		command_done(s);
}
