/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Changing the configured peers without disturbing the sessions of those that stay.
 *
 * A peer's struct owns timers and operations, so it is never moved or freed.  A removed peer is
 * retired in place: it neither connects nor is accepted, and the next added peer takes its slot.
 */
#include <stdio.h>
#include <string.h>

#include "engine/repl/peer.h"

void peer_index(struct repl_peer *p)
{
	if (list_linked(&p->indexed))
		list_remove(&p->indexed);
	list_push_back(&p->repl->index[repl_link(p->opts.site, p->shard) % PEER_INDEX],
		       &p->indexed);
	p->repl->link_changes++;
}

struct repl_peer *repl_find_peer(const struct repl *r, uint32_t link)
{
	LIST_FOR_EACH(n, &r->index[link % PEER_INDEX]) {
		struct repl_peer *p = container_of(n, struct repl_peer, indexed);

		if (repl_link(p->opts.site, p->shard) == link)
			return p;
	}
	return NULL;
}

uint64_t repl_link_changes(const struct repl *r)
{
	return r->link_changes;
}

static bool is_listed(const struct repl_peer *p, const struct repl_peer_opts *peers, uint32_t count)
{
	for (uint32_t i = 0; i < count; i++)
		if (peers[i].site == p->opts.site)
			return true;
	return false;
}

/* The slot passes to another site, which must not inherit what was learned about the last one. */
static void forget_site(struct repl_peer *p)
{
	probe_end(p);
	p->store = (struct uuid){{0}};
	p->incarnation = p->lineage = p->closed_by = 0;
	p->level.v = 0;
	p->sharded = false;
	p->duplicates = (struct duplicate_guard){0};
	p->calls_us_duplicate = p->asked_to_call = p->call_failed = false;
	p->uplink = (struct uplink){0};
	p->contested_until.v = p->last_heard.v = p->full_at.v = 0;
	snprintf(p->error, sizeof(p->error), "not connected yet");
}

static void configure(struct repl_peer *p, const struct repl_peer_opts *opts)
{
	bool other = p->retired || strcmp(p->opts.name, opts->name) != 0;

	if (other || strcmp(p->opts.address, opts->address) != 0)
		peer_down(p, "its configuration changed");
	if (other)
		forget_site(p);
	p->opts = *opts;
	peer_index(p);
	p->retired = p->absent = false;
	peer_start(p);
}

struct repl_peer *peer_slot(struct repl *r, const struct repl_peer_opts *opts, uint32_t shard)
{
	struct repl_peer *p = repl_find_peer(r, repl_link(opts->site, shard));

	if (p != NULL && !p->retired)
		return p;
	for (uint32_t i = 0; i < r->peer_count && p == NULL; i++)
		if (r->peers[i].retired)
			p = &r->peers[i];
	if (p == NULL) {
		p = &r->peers[r->peer_count++];
		peer_init(p, r, opts);
	}
	p->shard = shard;
	configure(p, opts);
	return p;
}

void repl_set_peers(struct repl *r, const struct repl_peer_opts *peers, uint32_t count)
{
	assert(count <= REPL_PEERS_MAX);
	r->site_count = count + 1;
	for (uint32_t i = 0; i < r->peer_count; i++) {
		struct repl_peer *p = &r->peers[i];

		p->retired = !is_listed(p, peers, count);
		if (p->retired)
			peer_down(p, "it was removed from the configuration");
	}
	for (uint32_t i = 0; i < count; i++) {
		(void)peer_slot(r, &peers[i], 0);
		for (uint32_t k = 0; k < r->peer_count; k++)
			if (r->peers[k].opts.site == peers[i].site)
				configure(&r->peers[k], &peers[i]);
	}
}
