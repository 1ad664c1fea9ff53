/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Computing the next roster.
 *
 * Every function here works from state, so a request can be repeated at any site after a timeout
 * or a restart.  A request that finds nothing to do still records a new version of the roster,
 * because this site's copy may be stale.
 */
#include "engine/quorum/fsm/roster_change.h"

#include <stdio.h>
#include <string.h>

#include "engine/base/err.h"
#include "engine/base/vformat.h"

struct roster_site *roster_edit(struct roster *r, const char *name)
{
	const struct roster_site *s = roster_named(r, name);

	return s != NULL ? &r->sites[s - r->sites] : NULL;
}

/* A group that has a replica at the site, or is moving one there. */
static const struct vg_view *group_at(const struct fsm *groups, uint32_t site)
{
	const struct vg_view *v;

	for (uint32_t i = 0; groups != NULL && (v = fsm_at(groups, i)) != NULL; i++)
		if (vg_site_index(v, site) >= 0 ||
		    (v->config.relocation.kind != VG_RELOCATION_NONE &&
		     v->config.relocation.to == site))
			return v;
	return NULL;
}

int roster_check(const struct roster *now, const struct roster *next, const struct fsm *groups)
{
	if (next->version <= roster_version(now) ||
	    (now != NULL &&
	     (next->next_id < now->next_id || (now->used_ids & ~next->used_ids) != 0)))
		return -ERR_REFUSED;
	for (const struct roster_site *s = next->sites; s < next->sites + next->count; s++) {
		const struct roster_site *was = roster_find(now, s->id);

		if (was != NULL ? strcmp(was->name, s->name) != 0 : roster_has_used(now, s->id))
			return -ERR_REFUSED;
	}
	/* A first or restored roster can list old removals, which no longer need a check. */
	if (next->removed_count != 0) {
		uint32_t id = next->removed[next->removed_count - 1].id;

		if (!roster_was_removed(now, id) && group_at(groups, id) != NULL)
			return -ERR_IN_USE;
	}
	return 0;
}

static bool set_text(char *to, const char *from, size_t capacity)
{
	if (from[0] == '\0' || strcmp(to, from) == 0)
		return false;
	memset(to, 0, capacity);
	snprintf(to, capacity, "%s", from);
	return true;
}

static bool set_details(struct roster_site *s, const struct roster_site *from)
{
	bool changed = set_text(s->zone, from->zone, sizeof(s->zone));

	changed |= set_text(s->address, from->address, sizeof(s->address));
	changed |= set_text(s->quorum_address, from->quorum_address, sizeof(s->quorum_address));
	return changed;
}

bool roster_merge(const struct roster *now, const struct roster_seed *seed, uint32_t self,
		  struct roster *ret)
{
	bool restore = seed != NULL && roster_check(now, &seed->saved, NULL) == 0;
	const struct roster *base = restore ? &seed->saved : now;
	struct roster_site *own;
	bool changed = restore;

	*ret = base != NULL ? *base : seed != NULL ? seed->file : (struct roster){0};
	ret->version = roster_version(base) + 1;
	if (seed == NULL)
		return false;
	for (uint32_t i = 0; base != NULL && i < seed->file.count; i++) {
		struct roster_site added = seed->file.sites[i];

		added.voter = false; /* `quorum add` gives it a vote */
		if (roster_removed_named(ret, added.name) == NULL && roster_add(ret, &added) == 0)
			changed = true;
	}
	own = roster_edit(ret, seed->self.name);
	if (own != NULL && own->id == self) {
		changed |= set_details(own, &seed->self);
		if (seed->self.address[0] != '\0' && seed->file.count != 0 &&
		    own->async != seed->self.async) {
			own->async = seed->self.async;
			changed = true;
		}
	}
	return base != NULL ? changed : seed->required;
}

void roster_request_start(struct roster_request *q, const struct members_ask *ask, uint32_t self,
			  uint64_t now_ms)
{
	memset(q, 0, sizeof(*q));
	q->ask = *ask;
	q->answer.ticket = ask->ticket;
	q->until_ms = now_ms + ask->timeout_ms;
	q->tag = ((uint64_t)self << 48 ^ now_ms << 8 ^ ask->ticket) & ~ROSTER_GROWN_BIT;
}

bool roster_request_confirm(struct roster_request *q, const struct roster *now, struct roster *next)
{
	next->request = q->tag;
	q->confirmed |= now != NULL && now->request == q->tag;
	return q->confirmed;
}

void roster_request_end(struct roster_request *q, int rc, const char *fmt, ...)
{
	VFORMAT(q->answer.text, sizeof(q->answer.text), fmt);
	q->answer.rc = rc;
	q->answer.done = true;
	q->answer.unchanged = rc == 0 && !q->changed;
	q->ask.ticket = 0;
}

void roster_request_fail(struct roster_request *q, int rc, const char *fmt, ...)
{
	static const char *const verbs[] = {[MEMBERS_ADD] = "give a vote to",
					    [MEMBERS_REMOVE] = "take the vote from",
					    [MEMBERS_REPLACE] = "replace",
					    [MEMBERS_SITE_ADD] = "add",
					    [MEMBERS_SITE_REMOVE] = "remove"};
	char cause[sizeof(q->answer.text)];

	VFORMAT(cause, sizeof(cause), fmt);
	if (q->ask.kind == MEMBERS_RECOVER)
		roster_request_end(q, rc, "cannot recover the quorum: %s", cause);
	else if (q->ask.kind == MEMBERS_RESIZE)
		roster_request_end(q, rc, "cannot change to %u voters: %s", q->ask.voters, cause);
	else
		roster_request_end(q, rc, "cannot %s site %s: %s", verbs[q->ask.kind], q->ask.name,
				   cause);
}

static const struct roster_site *address_user(const struct roster *r, const struct roster_site *of)
{
	for (const struct roster_site *s = r->sites; s < r->sites + r->count; s++)
		if (strcmp(s->name, of->name) != 0 &&
		    (strcmp(s->address, of->address) == 0 ||
		     (of->quorum_address[0] != '\0' &&
		      strcmp(s->quorum_address, of->quorum_address) == 0)))
			return s;
	return NULL;
}

/* Returns whether `r` has changed. */
static bool add_site(struct roster_request *q, struct roster *r)
{
	struct roster_site *known = roster_edit(r, q->ask.name);
	struct roster_site s = {.id = (uint16_t)r->next_id, .async = q->ask.async};
	const struct roster_site *other;

	if (s.id >= ROSTER_ENDPOINT_ID && s.id < ROSTER_ENDPOINT_ID + ROSTER_ENDPOINT_IDS)
		s.id = ROSTER_ENDPOINT_ID + ROSTER_ENDPOINT_IDS;
	(void)set_text(s.name, q->ask.name, sizeof(s.name));
	(void)set_text(s.address, q->ask.address, sizeof(s.address));
	if (known == NULL || !known->distant)
		(void)set_text(s.quorum_address, q->ask.quorum_address, sizeof(s.quorum_address));
	if (known == NULL || known->zone[0] == '\0')
		(void)set_text(s.zone, q->ask.zone, sizeof(s.zone));
	other = address_user(r, &s);
	q->answer.site = known != NULL ? known->id : s.id;
	if (other != NULL) {
		roster_request_fail(q, -ERR_EXISTS, "site %s has the same address", other->name);
	} else if (known == NULL) {
		if (r->next_id <= ROSTER_LAST_ID && roster_add(r, &s) == 0)
			return true;
		roster_request_fail(q, -ERR_FULL, "the cluster has reached its limit of %u %s",
				    r->count == CLUSTER_SITES_MAX ? r->count : ROSTER_LAST_ID,
				    r->count == CLUSTER_SITES_MAX ? "sites" : "site ids");
	} else if (known->async != s.async) {
		roster_request_fail(q, -ERR_EXISTS, "it already exists as %s site",
				    known->async ? "an asynchronous" : "a synchronous");
	} else if (!q->ask.update && strcmp(known->address, s.address) != 0) {
		roster_request_fail(q, -ERR_EXISTS,
				    "it already exists, at %s; use --update to change that",
				    known->address);
	} else if (!q->ask.update && s.quorum_address[0] != '\0' &&
		   strcmp(known->quorum_address, s.quorum_address) != 0) {
		roster_request_fail(
			q, -ERR_EXISTS,
			"it already exists, with the quorum address %s; use --update to "
			"change that",
			known->quorum_address);
	} else if (!q->ask.update && q->ask.zone[0] != '\0' && known->zone[0] != '\0' &&
		   strcmp(known->zone, q->ask.zone) != 0) {
		roster_request_fail(q, -ERR_EXISTS,
				    "it already exists, in zone %s; to change that, set 'zone' in "
				    "its configuration and reload",
				    known->zone);
	} else {
		bool was_leaving = known->leaving;

		known->leaving = false;
		return set_details(known, &s) || was_leaving;
	}
	return false;
}

static bool remove_site(struct roster_request *q, struct roster *r, const struct fsm *groups,
			uint32_t self)
{
	const struct roster_removed *removed = roster_removed_named(r, q->ask.name);
	struct roster_site *s = roster_edit(r, q->ask.name);
	const struct vg_view *v = s != NULL ? group_at(groups, s->id) : NULL;

	q->answer.site = s != NULL ? s->id : removed != NULL ? removed->id : 0;
	if (q->answer.site == 0)
		roster_request_fail(q, -ERR_NOT_FOUND, "there is no such site");
	else if (q->answer.site == self)
		roster_request_fail(
			q, -ERR_INVALID,
			"a site cannot remove itself; run this command at another site");
	else if (v != NULL && v->config.copies != 0)
		roster_request_fail(
			q, -ERR_IN_USE,
			"it has a replica of group %s; first run 'twinshore group move --all --from %s'",
			v->name, s->name);
	else if (v != NULL)
		roster_request_fail(
			q, -ERR_IN_USE,
			"it has a replica of group %s; first move it with 'twinshore group "
			"move', or drop it with 'twinshore group set --remove'",
			v->name);
	if (s == NULL || q->answer.done)
		return false;
	if (!s->voter) {
		roster_remove(r, s->id, s->name);
		return true;
	}
	/* It must stay until it has lost its vote, because the majority for that may need it. */
	s->voter = false;
	s->leaving = r->vacant = true;
	memcpy(r->vacant_zone, s->zone, sizeof(r->vacant_zone));
	return true;
}

bool roster_request_apply(struct roster_request *q, const struct roster *now, struct roster *next,
			  const struct fsm *groups, uint32_t self)
{
	const struct roster_site *s = roster_named(next, q->ask.name);
	bool changed;

	/* A drain may just have ended at another site, so a refusal needs current state too. */
	if (q->ask.kind == MEMBERS_SITE_REMOVE && now != NULL && s != NULL && s->id != self &&
	    group_at(groups, s->id) != NULL && !roster_request_confirm(q, now, next))
		return true;
	changed = q->ask.kind == MEMBERS_SITE_ADD ? add_site(q, next)
						  : remove_site(q, next, groups, self);
	if (q->answer.done)
		return false;
	q->changed |= changed;
	if ((!roster_request_confirm(q, now, next) && now != NULL) || changed)
		return true;
	roster_request_end(q, 0, "%s", "");
	return false;
}
