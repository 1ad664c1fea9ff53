/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The health of groups and sites in a reply about the cluster.
 *
 * The quorum's record of a group does not change while its sites are down or it has no quorum.  We therefore
 * add which of its stores are connected and what its primary says, and let engine/shard/diagnosis judge that.
 */
#include "engine/shard/ops/cluster_health.h"

#include <stdlib.h>

#include "engine/shard/controller/cluster_summary.h"
#include "engine/shard/ops/lost_group.h"
#include "engine/shard/ops/private.h"

static bool keep_worst(struct diagnosis *d, bool explain, Adm__Problem **ret)
{
	struct {
		Adm__Problem message;
		struct finding finding;
	} * copy;

	if (d->count == 0)
		return true;
	copy = malloc(sizeof(*copy));
	if (copy == NULL)
		return false;
	if (explain)
		diagnosis_drop_references(d);
	copy->finding = *diagnosis_worst(d);
	copy->message = finding_message(&copy->finding);
	if (explain)
		copy->message.last_resort = copy->finding.last_resort;
	*ret = &copy->message;
	return true;
}

bool cluster_health_of_site(Adm__ClusterSite *m)
{
	struct diagnosis d;

	diagnose_remote_site(m, &d);
	return keep_worst(&d, false, &m->problem);
}

static void add_recovery_point(const struct conductor *c, const struct vg_view *v,
			       const struct group_health *reported, Adm__ClusterGroup *m)
{
	struct oldest_replica oldest = {.age_ms = UINT64_MAX};

	if (reported != NULL && reported->oldest.site != 0)
		oldest = reported->oldest;
	for (uint32_t i = 0; i < v->site_count && oldest.site == 0; i++)
		if (v->site[i].mode != VG_SITE_SYNC)
			oldest.site = v->site[i].id;
	if (oldest.site == 0)
		return;
	m->recovery_site = (char *)(uintptr_t)conductor_site_name(c, oldest.site);
	m->recovery_age_seconds = oldest.age_ms != UINT64_MAX ? (double)oldest.age_ms / 1e3 : -1;
}

bool cluster_health_of_group(struct conductor *c, const struct vg_view *v, const char *zone,
			     bool asked, bool explain, Adm__ClusterGroup *m)
{
	struct site_set available = cluster_available_sites(c, v), in_sync = vg_sites(v, v->isr);
	struct remote_group_facts facts = {v->name,
					   m->primary,
					   m->peer,
					   &v->config,
					   .self = conductor_site_name(c, c->o.site),
					   .primary_down = !site_set_has(&available, v->primary),
					   .demoted = vg_is_demoted(v),
					   .lacks_copy = m->in_sync < vg_sync_count(v) ||
							 m->in_sync < m->copies,
					   .same_zone = m->same_zone ? zone : NULL,
					   .blocked_move = m->blocks ? m->note : NULL};
	struct group *g = conductor_group(c, &v->vg);
	struct group_health own;
	struct loss_facts loss;
	struct diagnosis d;

	for (uint32_t i = 0; i < in_sync.count; i++) {
		if (site_set_has(&available, in_sync.ids[i])) {
			if (facts.primary_down)
				facts.peer = conductor_site_name(c, in_sync.ids[i]);
			continue;
		}
		m->in_sync -= m->in_sync > 0;
		if (in_sync.ids[i] != v->primary && !facts.primary_down) {
			facts.peer_down = true;
			facts.peer = conductor_site_name(c, in_sync.ids[i]);
		}
	}
	facts.available = m->in_sync;
	facts.primary_down &= !(asked && summary_is_served_elsewhere(c, v));
	if ((facts.primary_down || m->awaits_recovery) && lost_group_facts(c, v, &loss))
		facts.loss = &loss;
	if (asked && v->primary == c->o.site && g != NULL && shard_may_act(c, &v->vg)) {
		group_health(g, &own);
		facts.reported = &own;
	} else if (asked) {
		facts.reported = summary_health(c, v);
	}
	add_recovery_point(c, v, facts.reported, m);
	if (facts.reported != &own && m->recovery_age_seconds > 0)
		m->recovery_age_seconds += (double)summary_age_ns(c, v) / 1e9;
	m->bytes = asked ? summary_bytes(c, v) : 0;
	m->unavailable = !diagnose_remote_group(&facts, &d);
	m->blocks |= m->unavailable;
	return keep_worst(&d, explain, &m->problem);
}
