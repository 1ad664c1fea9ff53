/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Admission of admin requests.
 *
 * Daemons do not forward requests.  A site that cannot answer for a group names its primary, and
 * the client resends the request there.
 */
#include "engine/admin/access.h"

#include <stdio.h>

#include "engine/admin/session.h"
#include "engine/admin/status.h"
#include "engine/base/err.h"
#include "engine/base/size.h"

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

bool access_admit(struct session *s, const Adm__Request *request)
{
	const struct admin_command *command = admin_command_find(request);
	const char *group = command != NULL ? admin_command_group(command, request) : "";

	snprintf(s->access.group, sizeof(s->access.group), "%s", name_is_valid(group) ? group : "");
	if (command == NULL) {
		session_refuse(
			s, -ERR_UNSUPPORTED,
			"The daemon is older than the twinshore command. Upgrade and restart it.",
			"this command is not available in this version");
		return false;
	}
	return !request->primary_only || admit_primary(s);
}

void access_redirect(const struct session *s, int rc, Adm__Error *error)
{
	struct group_status g;

	if (s->access.group[0] == '\0' || (rc != -ERR_NOT_PRIMARY && rc != -ERR_NOT_FOUND))
		return;
	if (!status_find(s->server, s->access.group, &g))
		error->no_group = rc == -ERR_NOT_FOUND;
	else if (rc == -ERR_NOT_PRIMARY && g.primary != 0)
		error->primary = (char *)conductor_site_name(s->server->o.conductor, g.primary);
}
