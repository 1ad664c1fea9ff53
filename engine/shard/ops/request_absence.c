/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Proof that a group does not exist, although some sites cannot be asked.
 *
 * Every group that is created at a site is registered with that site's authority.  A view of the quorum
 * can be arbitrarily old, so the request first has the quorum renew this site's session.  Once that is
 * confirmed, the view contains everything that was committed before the request arrived.  A standalone
 * site is its own authority, and a distant site only hears of decisions and can prove nothing.
 *
 * The proof covers only sites that share our authority.  A distant site can also hold a group that an
 * administrator has adopted or imported there, so the caller must vouch that this one is not of that kind.
 */
#include <stdio.h>

#include "engine/base/err.h"
#include "engine/shard/ops/handler.h"
#include "engine/shard/ops/request.h"

#define ASK_AGAIN_NS (500 * MS_NS)

struct absence_args {
	uint64_t mark; /* of our first renewal; 0: not asked yet */
};
REQUEST_ARGUMENTS(absence_args);

static int refuse(struct conductor_request *r, int rc, const char *cause)
{
	return request_fail(r, rc, "cannot confirm that group %s does not exist: %s", r->group,
			    cause);
}

static bool view_is_current(struct conductor_request *r)
{
	const struct authority_status *status = authority_status(r->c->site.authority);
	struct absence_args *a = absence_args(r);
	uint64_t now = clock_now(r->c->env->clock).v;

	if (status->alone)
		return authority_is_loaded(r->c->site.authority);
	if (a->mark != 0 && status->session >= a->mark)
		return true;
	if (now >= request_state(r)->again.v) {
		uint64_t mark = session_renew(r->c);

		a->mark = a->mark != 0 ? a->mark : mark;
		request_state(r)->again.v = now + ASK_AGAIN_NS;
	}
	return false;
}

static int request_absence(struct conductor_request *r)
{
	const struct authority *authority = r->c->site.authority;
	const struct authority_status *status = authority_status(authority);
	const struct group *g = request_group(r);

	if (status->told)
		return refuse(r, -ERR_UNSUPPORTED, "this site is not a member of the quorum");
	if (status->rc < 0 || status->forgot)
		return refuse(r, -ERR_NO_QUORUM, "the quorum's state is not available");
	if (!view_is_current(r))
		return refuse(r, -ERR_AGAIN, "the quorum does not answer");
	if (authority_view_by_name(authority, r->group) != NULL || (g != NULL && !g->known.dropped))
		return request_fail(r, -ERR_EXISTS, "group %s exists", r->group);
	return 0;
}

static REQUEST_KIND(REQUEST_ABSENCE, "absence_args", request_absence);

bool command_group_absent(struct conductor_request *r, const Adm__GroupAbsent *m)
{
	bool alone = authority_status(r->c->site.authority)->alone;

	r->kind = REQUEST_ABSENCE;
	for (size_t i = 0; i < m->n_sites; i++) {
		uint32_t site = request_site_named(r->c, m->sites[i]);
		bool distant = conductor_site_is_distant(r->c, site);

		if (site == 0 || (distant ? !m->registered : alone && site != r->c->o.site))
			return request_refuse(
				r, -ERR_UNSUPPORTED, "Ask that site.",
				"cannot confirm that group %.64s does not exist: site %.64s may have "
				"groups that are not registered here",
				m->group, m->sites[i]);
	}
	return true;
}
