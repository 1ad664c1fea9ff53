/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Between the admin server and engine/diagnosis.
 *
 * The server collects the facts that belong to the whole site, and copies the findings into its replies.
 */
#include "engine/admin/problems.h"

#include "engine/admin/server_state.h"
#include "engine/admin/shards.h"

static const char *site_name(const void *server, uint32_t id)
{
	return admin_site_name(server, id);
}

struct group_facts admin_group_facts(const struct admin_server *s, const struct group_status *g)
{
	return (struct group_facts){g,
				    authority_status(s->o.authority),
				    authority_has_quorum(s->o.authority),
				    s->o.site,
				    site_name,
				    s};
}
