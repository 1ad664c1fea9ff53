/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The verify command.
 *
 * A request starts a comparison (verify.c), or joins a running one of the same group, snapshot and depth.
 * The comparison continues if the request times out.
 */
#include <stdio.h>

#include "engine/base/err.h"
#include "engine/shard/ops/handler.h"
#include "engine/shard/ops/request.h"
#include "engine/shard/ops/verify_state.h"

static int request_verify(struct conductor_request *r)
{
	struct request_state *s = request_state(r);
	struct verifies *x = &r->c->verifies[verify_result(r)->deep];
	bool current = r->name[0] == '\0';
	struct snapshot_info named;
	struct group *g;
	int rc;

	if (s->phase == REQ_ASKED && x->ended.pass >= s->pass) {
		*verify_result(r) = x->ended.result;
		return x->ended.rc < 0 ? request_fail(r, x->ended.rc, "%s", x->ended.text) : 0;
	}
	if (s->phase == REQ_ASKED) {
		snprintf(r->text, sizeof(r->text),
			 "the comparison is still running; repeat the command to get its result");
		return -ERR_AGAIN;
	}
	g = request_group(r);
	rc = request_group_refusal(r, g, r->group);
	if (rc < 0)
		return rc;
	if (g->view.site_count < 2)
		return request_fail(r, -ERR_INVALID,
				    "cannot verify group %s: it has no other replica", g->name);
	if (!current &&
	    replica_snapshot_by_name(replica_find(r->c->store, &g->uuid), r->name, &named) < 0)
		return request_fail(r, -ERR_NOT_FOUND, "group %s has no snapshot %s", g->name,
				    r->name);
	if (x->phase != VERIFY_IDLE &&
	    (x->canceled || !uuid_equal(&x->group, &g->uuid) ||
	     strcmp(x->result.current ? "" : x->result.snapshot, r->name) != 0)) {
		if (x->automatic) { /* it yields, and starts again later */
			x->canceled = true;
			x->look_at.v = clock_now(r->c->env->clock).v + 10 * SEC_NS;
		}
		snprintf(r->text, sizeof(r->text), "another comparison is in progress");
		return -ERR_AGAIN; /* wait: VF1 */
	}
	if (x->phase == VERIFY_IDLE)
		verify_begin(x, g, current ? NULL : &named);
	x->automatic = false;
	s->pass = x->pass;
	s->phase = REQ_ASKED;
	return -ERR_AGAIN;
}

static void answer_verified(struct conductor_request *r, struct reply *to)
{
	struct verify_result *v = verify_result(r);
	Adm__VerifyReply reply = ADM__VERIFY_REPLY__INIT;
	Adm__VerifySite sites[SITES_MAX], *site_list[SITES_MAX];
	Adm__VerifyRange ranges[VERIFY_RANGES_MAX], *range_list[VERIFY_RANGES_MAX];
	char digests[SITES_MAX][24];

	for (uint32_t i = 0; i < v->site_count; i++) {
		adm__verify_site__init(&sites[i]);
		digests[i][0] = '\0';
		if (v->sites[i].known)
			snprintf(digests[i], sizeof(digests[i]), "%016llx",
				 (unsigned long long)v->sites[i].digest);
		sites[i].name = v->sites[i].name;
		sites[i].state = v->sites[i].state;
		sites[i].digest = digests[i];
		sites[i].snapshot = v->sites[i].snapshot;
		sites[i].lsn = v->sites[i].lsn.v;
		site_list[i] = &sites[i];
	}
	for (uint32_t i = 0; i < v->range_count; i++) {
		adm__verify_range__init(&ranges[i]);
		ranges[i].site = v->sites[v->ranges[i].site].name;
		ranges[i].volume = v->ranges[i].volume;
		ranges[i].offset = v->ranges[i].offset;
		ranges[i].bytes = v->ranges[i].bytes;
		range_list[i] = &ranges[i];
	}
	reply.group = r->group;
	reply.snapshot = v->snapshot;
	reply.lsn = v->lsn.v;
	reply.n_sites = v->site_count;
	reply.sites = site_list;
	reply.n_ranges = v->range_count;
	reply.ranges = range_list;
	reply.more = v->more;
	reply.current = v->current;
	reply.deep = v->deep;
	if (v->kept)
		reply.kept_snapshot = (char *)DIFFERENCE_SNAPSHOT;
	to->send(to, ADM__RESPONSE__BODY_VERIFY, &reply.base);
}

REQUEST_KIND(REQUEST_VERIFY, "verify_result", request_verify, .reply = answer_verified);

bool command_verify(struct conductor_request *r, const Adm__Verify *m)
{
	r->kind = REQUEST_VERIFY;
	verify_result(r)->deep = m->deep;
	return m->snapshot[0] == '\0' || request_take_name(r, "snapshot", m->snapshot, r->name);
}
