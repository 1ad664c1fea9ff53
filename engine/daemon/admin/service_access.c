/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Which clients may send the requests of a service.
 *
 * An application server has only the certificate of an NBD client, because the role `operator` would let it delete
 * every group.  It may act on the services of the groups whose volumes it could overwrite anyway.  A runner needs
 * that access whatever its role, so that `service add` finds out now that it could not attach.
 */
#include "engine/daemon/admin/service_access.h"

#include <stdio.h>

#include "engine/daemon/admin/session.h"
#include "engine/daemon/admin/settings.h"
#include "engine/daemon/admin/status.h"
#include "engine/nbd/nbd_access.h"
#include "engine/port/bdev.h"

/* The session as the NBD server would see it, which also accepts a certificate's common name. */
struct nbd_view {
	struct net_conn conn;
	const struct session *session;
};

static void view_peer_name(struct net_conn *conn, char *text, uint32_t bytes)
{
	snprintf(text, bytes, "%s",
		 container_of(conn, struct nbd_view, conn)->session->access.peer);
}

static enum net_named view_peer_named(struct net_conn *conn, const char *name)
{
	const struct session *s = container_of(conn, struct nbd_view, conn)->session;

	return strcmp(s->access.principal.name, name) == 0 ? NET_NAMED_SO
							   : net_peer_named(s->channel.net, name);
}

bool service_access_excludes(struct session *s, const Adm__Request *request)
{
	static const struct net_ops ops = {.peer_name = view_peer_name,
					   .peer_named = view_peer_named};
	const struct settings_port *settings = s->server->o.settings;
	enum admin_role role = s->access.principal.role;
	struct nbd_view view = {{.ops = &ops}, s};
	struct volume_info info = {0};
	struct group_status g;

	if (s->access.door != REMOTE_DOOR ||
	    admin_command_arguments(request)->descriptor != &adm__service_request__descriptor)
		return false;
	if (request->service_report->instance[0] == '\0' &&
	    (role >= ADMIN_ROLE_OPERATOR ||
	     (role == ADMIN_ROLE_VIEWER &&
	      request->service_report->action == ADM__SERVICE_REQUEST__ACTION__QUERY)))
		return false;
	if (role == ADMIN_ROLE_VIEWER || !status_find(s->server, s->access.group, &g))
		return true;
	snprintf(info.allow, sizeof(info.allow), "%s", g.config.allow);
	return nbd_access_of(&view.conn, &info, settings != NULL ? settings->allow : NULL) !=
	       NBD_ACCESS_WRITE;
}
