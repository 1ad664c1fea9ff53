/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Quotas, and the space checks of commands that create volumes, grow them or take snapshots.
 *
 * A reservation must fit here and at every replica that reports its space.  It takes effect when
 * its record commits, so we let one such record commit before we check the next.
 */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "engine/base/err.h"
#include "engine/base/saturate.h"
#include "engine/base/size.h"
#include "engine/ops/request_label.h"
#include "engine/ops/request_object.h"
#include "engine/ops/request_volume.h"

#define SPACE_WAIT_NS (10 * SEC_NS)

#define HEADROOM_BYTES (4 * FULL_BYTES) /* that new groups leave for the existing ones */

static int refuse(struct conductor_request *r, const char *action, uint64_t need, const char *who,
		  uint64_t has, const char *what)
{
	if (r == NULL)
		return -ERR_FULL;
	return request_fail(r, -ERR_FULL,
			    "cannot %s: it needs %s, but %s has only %s %s; see 'twinshore df'",
			    action, SIZE_SHORT(need), who, SIZE_SHORT(has), what);
}

/* A busy store is always freeing something, so the wait is short, and ends in the refusal `rc`. */
static int wait_for_space(struct conductor_request *r, int rc)
{
	struct request_state *s;
	uint64_t now;

	if (r == NULL)
		return rc;
	s = request_state(r);
	now = clock_now(r->c->env->clock).v;
	if (s->space_until.v == 0)
		s->space_until.v =
			now + min_u64(SPACE_WAIT_NS, sub_or_zero(s->deadline.v, now) / 2);
	return now < s->space_until.v ? -ERR_AGAIN : rc;
}

static int check_reservation(struct conductor_request *r, const struct group *g, uint64_t bytes,
			     const char *action)
{
	struct conductor *c = g->c;
	uint64_t writable = store_writable_bytes(c->store),
		 admitted = store_admitted_bytes(c->store);

	if (add_or_max(bytes, admitted) > writable) {
		int rc = refuse(r, action, bytes, conductor_site_name(c, c->o.site),
				sub_or_zero(writable, admitted), "of writable space");

		return bytes <= writable || store_is_freeing(c->store) ? wait_for_space(r, rc) : rc;
	}
	for (uint32_t i = 0; i < c->peer_count; i++) {
		const struct peer_space *p = peer_space_of(g, c->peers[i].site, true);
		int rc;

		if (p == NULL || vg_site_index(&g->view, p->site) < 0 || bytes <= p->writable_bytes)
			continue;
		rc = refuse(r, action, bytes, conductor_site_name(c, p->site), p->writable_bytes,
			    "of writable space");
		return room_peers_may_be_freeing(c) ? wait_for_space(r, rc) : rc;
	}
	return 0;
}

static int check_overcommit(struct conductor_request *r, uint64_t bytes, const char *action)
{
	struct store_usage u;
	uint64_t left;

	store_usage(r->c->store, &u);
	left = sub_or_zero(u.provision_limit_bytes, u.provisioned_bytes);
	return bytes <= left ? 0
			     : refuse(r, action, bytes, conductor_site_name(r->c, r->c->o.site),
				      left, "left under its overcommit limit");
}

/* May the usage of the group rise by `more`? */
static int check_usage(struct conductor_request *r, const struct group *g,
		       const struct replica_usage *more, const char *action)
{
	const struct group *last = conductor_group(g->c, &g->c->last_claim);
	bool limited = more->provisioned_bytes > 0 && store_provision_limit(g->c->store) != 0;
	uint64_t quota = room_quota_bytes(group_replica(g));
	struct replica_usage now;
	int rc = 0;

	replica_usage(group_replica(g), &now);
	if (quota != 0 && more->quota_bytes > sub_or_zero(quota, now.quota_bytes))
		return refuse(r, action, more->quota_bytes, g->name,
			      sub_or_zero(quota, now.quota_bytes), "left under its quota");
	if (more->reserved_bytes == 0 && !limited)
		return 0;
	if (last != NULL && last->eff.admit && last->catalog.volumes_at.v != UINT64_MAX)
		return -ERR_AGAIN;
	if (limited)
		rc = check_overcommit(r, more->provisioned_bytes, action);
	if (rc == 0 && more->reserved_bytes > 0)
		rc = check_reservation(r, g, more->reserved_bytes, action);
	if (rc == 0 && r != NULL)
		r->text[0] = '\0';
	if (rc == 0)
		g->c->last_claim = g->uuid;
	return rc;
}

int room_check_volume(struct conductor_request *r, struct group *g)
{
	const struct volume *v = volume_named(g, r->name, (uint32_t)strlen(r->name));
	bool resize = r->kind == REQUEST_VOLUME_RESIZE && v != NULL;
	uint64_t bytes = resize || v == NULL ? volume_args(r)->bytes : v->bytes;
	bool thick = resize ? v->options.reserve : volume_args(r)->options.reserve;
	struct replica_usage before = {0}, after;

	if (v != NULL)
		replica_volume_usage(group_replica(g), v->slot, v->bytes, v->options.reserve,
				     &before);
	replica_volume_usage(group_replica(g), v != NULL ? v->slot : VOLUMES_MAX, bytes, thick,
			     &after);
	after.reserved_bytes = sub_or_zero(after.reserved_bytes, before.reserved_bytes);
	after.provisioned_bytes = sub_or_zero(after.provisioned_bytes, before.provisioned_bytes);
	after.quota_bytes = max_u64(sub_or_zero(after.quota_bytes, before.quota_bytes),
				    request_state(r)->origin_used_bytes);
	return check_usage(r, g, &after,
			   v == NULL ? "create the volume"
			   : resize  ? "grow the volume"
				     : "reserve the volume");
}

int room_check_snapshot(struct conductor_request *r, const struct group *g, uint64_t bytes)
{
	return check_usage(r, g, &(struct replica_usage){.reserved_bytes = bytes},
			   "take a snapshot of thick volumes");
}

int room_check_clone(struct conductor_request *r)
{
	const struct group *source = request_group(r);
	struct replica_usage u;
	int rc = room_check_new_group(r);

	if (rc < 0 || source == NULL || group_replica(source) == NULL)
		return rc;
	replica_usage(group_replica(source), &u);
	return check_usage(r, source,
			   &(struct replica_usage){.provisioned_bytes = u.provisioned_bytes},
			   "create the clone");
}

int room_set_quota(struct conductor_request *r, struct group *g)
{
	char text[SIZE_TEXT_BYTES];
	struct record_draft d;

	if (label_args(r)->quota_bytes == room_quota_bytes(group_replica(g)))
		return 0;
	snprintf(text, sizeof(text), "%" PRIu64, label_args(r)->quota_bytes);
	draft_begin(&d, RECORD_LABEL, OBJECT_GROUP, NULL);
	draft_label(&d, LABEL_QUOTA, label_args(r)->quota_bytes != 0 ? text : NULL);
	return draft_finish(r, g, &d, REQ_WRITTEN);
}

int room_check_new_group(struct conductor_request *r)
{
	struct conductor *c = r->c;
	struct store_status st;

	if (c->group_count >= conductor_group_limit(c))
		return request_fail(r, -ERR_FULL,
				    "cannot create the group: the store has reached the "
				    "limit of %u groups",
				    c->group_count);
	store_status_brief(c->store, &st);
	if (st.has_chunks_for_replica &&
	    store_writable_bytes(c->store) >= HEADROOM_BYTES + st.replica_cost_bytes)
		return 0;
	return request_fail(r, -ERR_FULL,
			    "cannot create the group: the store has no space for another "
			    "journal (%llu KiB); see 'twinshore df'",
			    (unsigned long long)(st.replica_cost_bytes >> 10));
}
