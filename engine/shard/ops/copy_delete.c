/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Deleting a leftover copy.
 *
 * `group delete` erases one copy or all of them, depending on the site that receives it.  This request
 * proposes nothing to the quorum and refuses a replica, so it is harmless at the wrong site or after the
 * site has rejoined.  It is a command of its own because an older daemon would ignore a new flag.
 */
#include "engine/shard/ops/copy_delete.h"

#include "engine/base/err.h"
#include "engine/shard/ops/former_copy.h"
#include "engine/shard/ops/handler.h"
#include "engine/shard/ops/lost_group.h"
#include "engine/shard/ops/request_object.h"
#include "engine/shard/ops/unregistered.h"

#define CANNOT "cannot delete the copy of %s at %s: "

/* Other groups that the quorum has forgotten are about to be registered again. */
static bool may_have_been_deleted(struct group *g)
{
	struct group_status status = {.state = GROUP_SUSPENDED};

	unregistered_status(g, &status);
	return status.outlook.unregistered == UNREGISTERED_MAYBE_DELETED;
}

static int delete_leftover(struct conductor_request *r, struct group *g, const char *site)
{
	char unique[FORMER_COPY_TEXT_BYTES] = "it may be the only copy";
	bool superseded = namesake_is_superseded(g) && lost_group_is_local(g);

	if (g->open_epoch != 0 || !(superseded || group_is_orphan(g) || may_have_been_deleted(g)))
		return request_fail(r, -ERR_IN_USE, CANNOT "it is a current replica of the group",
				    g->name, site);
	if (request_check_holds(r, g, NULL) < 0)
		return -ERR_IN_USE;
	if (!r->force &&
	    (former_copy_describe_unique(g, unique) || superseded || !g->known.view_seen))
		return request_fail(r, -ERR_REFUSED, CANNOT "%s; add --force to give that up",
				    g->name, site, unique);
	if (!superseded)
		return request_orphan_drop(r, g);
	request_state(r)->uuid = g->uuid;
	if (lost_group_forget(g) == 0)
		request_state(r)->phase = REQ_ASKED;
	return -ERR_AGAIN;
}

static int request_copy_delete(struct conductor_request *r)
{
	const char *site = conductor_site_name(r->c, r->c->o.site);
	const struct request_state *s = request_state(r);
	struct group *g =
		s->phase == REQ_ASKED ? conductor_group(r->c, &s->uuid) : request_group(r);

	if (g != NULL && g->known.dropped)
		return -ERR_AGAIN; /* wait: its replica is gone */
	if (s->phase == REQ_ASKED)
		return 0;
	if (g == NULL) /* an error that names the group would send the caller to its primary */
		return request_fail(r, -ERR_NOT_FOUND, "%s has no such copy", site);
	return delete_leftover(r, g, site);
}

REQUEST_KIND(REQUEST_COPY_DELETE, "", request_copy_delete, .always_changes = true);

bool command_copy_delete(struct conductor_request *r, const Adm__CopyDelete *m)
{
	r->kind = REQUEST_COPY_DELETE;
	r->force = m->force;
	return true;
}
