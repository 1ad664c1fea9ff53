/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Telling the other sites of a group that this replica has lost data.
 *
 * The notice is repeated while the loss lasts, and expires at the receiver, so a repair, a restart
 * or a lost message needs no other one.  Earlier releases ignore it.  Each repetition also wakes
 * the group, whose repair (group/lost_data.c) has no timer of its own.
 */
#include "engine/shard/controller/cluster.h"
#include "engine/shard/group/lost_data.h"
#include "engine/store/audit.h"

static void notices_send(struct group *g, uint64_t digest)
{
	struct cursor out;

	cluster_message_begin(g->c, CLUSTER_LOSS, &out);
	put_bytes(&out, g->uuid.b, sizeof(g->uuid.b));
	put_u64(&out, digest);
	for (const struct vg_site *s = g->view.site; s < g->view.site + g->view.site_count; s++)
		if (s->id != g->c->o.site)
			cluster_message_send(g->c, &out, group_link(g, s->id));
}

void loss_notices_progress(struct conductor *c)
{
	uint64_t now = clock_now(c->env->clock).v;

	if (!store_has_lost_data(c->store) || now < c->cluster->loss_notice_at.v)
		return;
	c->cluster->loss_notice_at.v = now + LOSS_NOTICE_NS;
	LIST_FOR_EACH(link, &c->groups) {
		struct group *g = container_of(link, struct group, link);

		if (!group_has_lost_data(g))
			continue;
		notices_send(g, loss_digest(g, c->o.site));
		op_wake(&g->op);
	}
}

void loss_notice_received(struct conductor *c, const struct link_msg *m, struct cursor *in)
{
	struct uuid group;
	struct group *g;
	uint64_t digest;

	get_bytes(in, group.b, sizeof(group.b));
	digest = get_u64(in);
	g = cursor_ok(in) ? conductor_group(c, &group) : NULL;
	if (g != NULL)
		loss_note_peer(g, m->site, digest);
}
