/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What each site tells the web pages of the others.
 *
 * A site's bulletin is a document that is opaque here.  It is made and sent only while some page is
 * open: each poll of a page fetches the bulletins of all sites, a window at a time, and shows those
 * that the previous poll has fetched.  The next poll also repeats a transfer that has lost a message.
 * Bulletins travel as steps of SETTINGS (proto/repl.md), and no decision depends on them.  They
 * hold only what a page shows, so unlike settings they need no TLS.
 */
#include "engine/shard/core/bulletin.h"

#include <stdlib.h>
#include <string.h>

#include "engine/base/crc.h"
#include "engine/base/saturate.h"
#include "engine/shard/core/private.h"

#define PIECE_BYTES 480U
#define WINDOW_BYTES (16 * PIECE_BYTES)
#define WANTED_NS (30 * SEC_NS)
#define CURRENT_NS (20 * SEC_NS)
#define TRANSFER_NS SEC_NS /* after a step, a transfer counts as running for this long */

enum { BULLETIN_STEP_FETCH = 4, BULLETIN_STEP_DATA };

struct document {
	uint8_t *data;
	uint32_t bytes;
	uint64_t digest;
	struct mono_ns time; /* when it was last made, confirmed or extended */
};

struct bulletins {
	struct document own;
	struct mono_ns wanted, sending;
	struct bulletin_source {
		uint32_t site, received;
		struct document complete, partial;
	} peers[CLUSTER_SITES_MAX]; /* by index into conductor.peers */
};

struct header {
	uint32_t step, total;
	uint64_t digest;
	uint32_t offset;
};

static bool is_within(const struct conductor *c, struct mono_ns time, uint64_t age_ns)
{
	return time.v != 0 && clock_now(c->env->clock).v - time.v < age_ns;
}

static struct bulletins *state_of(struct conductor *c)
{
	struct bulletins **b = settings_exchange_bulletins(c);

	if (b != NULL && *b == NULL)
		*b = calloc(1, sizeof(**b));
	return b != NULL ? *b : NULL;
}

static void discard(struct document *d)
{
	free(d->data);
	*d = (struct document){0};
}

static struct bulletin_source *source_of(struct conductor *c, struct bulletins *b,
					 const struct peer_site *peer)
{
	struct bulletin_source *s = &b->peers[peer - c->peers];

	if (s->site != peer->site) {
		discard(&s->complete);
		discard(&s->partial);
		s->site = peer->site;
	}
	return s;
}

void bulletins_free(struct bulletins *b)
{
	if (b == NULL)
		return;
	discard(&b->own);
	for (uint32_t i = 0; i < CLUSTER_SITES_MAX; i++) {
		discard(&b->peers[i].complete);
		discard(&b->peers[i].partial);
	}
	free(b);
}

static void send_step(struct conductor *c, uint32_t link, struct header h, const uint8_t *data)
{
	struct link_msg *m = &c->msg;
	struct cursor out;

	*m = (struct link_msg){.kind = LINK_SETTINGS};
	cursor_init(&out, m->view, sizeof(m->view));
	put_u32(&out, h.step);
	put_u32(&out, h.total);
	put_u64(&out, h.digest);
	put_u32(&out, h.offset);
	if (data != NULL)
		put_bytes(&out, data + h.offset, min_u64(PIECE_BYTES, h.total - h.offset));
	m->view_bytes = (uint32_t)(sizeof(m->view) - cursor_left(&out));
	(void)repl_link_send(c->repl, link, m);
}

/* A new bulletin restarts the transfers of the old one, so it waits for them while it can. */
bool bulletin_is_wanted(struct conductor *c)
{
	struct bulletins **b = settings_exchange_bulletins(c);

	return b != NULL && *b != NULL && is_within(c, (*b)->wanted, WANTED_NS) &&
	       !(is_within(c, (*b)->sending, TRANSFER_NS) &&
		 is_within(c, (*b)->own.time, CURRENT_NS / 2));
}

void bulletin_publish(struct conductor *c, const void *data, uint32_t bytes)
{
	struct bulletins *b = bytes != 0 && bytes <= BULLETIN_BYTES_MAX ? state_of(c) : NULL;
	uint8_t *copy = b != NULL ? realloc(b->own.data, bytes) : NULL;

	if (copy != NULL)
		b->own = (struct document){memcpy(copy, data, bytes), bytes, crc64(0, data, bytes),
					   clock_now(c->env->clock)};
}

static const uint8_t *current_data(const struct conductor *c, const struct document *d)
{
	return is_within(c, d->time, CURRENT_NS) ? d->data : NULL;
}

bool bulletin_read_all(struct conductor *c, bulletin_visitor *visit, void *arg)
{
	struct bulletins *b = state_of(c);

	if (b == NULL)
		return false;
	b->wanted = clock_now(c->env->clock);
	visit(arg, conductor_site_name(c, c->o.site), true, current_data(c, &b->own), b->own.bytes);
	for (const struct peer_site *p = c->peers; p < c->peers + c->peer_count; p++) {
		const struct bulletin_source *s = source_of(c, b, p);
		const struct header ask = {BULLETIN_STEP_FETCH, 0, s->complete.digest,
					   s->complete.bytes};
		uint32_t shard = 0;

		if (!peer_is_connected(p)) {
			visit(arg, conductor_site_name(c, p->site), false, s->complete.data,
			      s->complete.bytes);
			continue;
		}
		while (shard + 1 < p->link_count && (!p->links[shard].up || p->links[shard].gone))
			shard++;
		if (!is_within(c, s->partial.time, TRANSFER_NS))
			send_step(c, p->links[shard].link, ask, NULL);
		visit(arg, conductor_site_name(c, p->site), true, current_data(c, &s->complete),
		      s->complete.bytes);
	}
	return true;
}

/* A site that has all of it gets one step without data. */
static void send_window(struct conductor *c, struct bulletins *b, uint32_t link, struct header ask)
{
	const struct document *own = &b->own;
	struct header h = {BULLETIN_STEP_DATA, own->bytes, own->digest,
			   ask.digest == own->digest && ask.offset <= own->bytes ? ask.offset : 0};
	uint32_t end = h.offset + WINDOW_BYTES;

	b->wanted = clock_now(c->env->clock);
	if (current_data(c, own) == NULL)
		return;
	if (end < h.total)
		b->sending = b->wanted;
	do {
		send_step(c, link, h, own->data);
		h.offset += PIECE_BYTES;
	} while (h.offset < h.total && h.offset < end);
}

static void take_data(struct conductor *c, struct bulletin_source *s, uint32_t link,
		      struct header h, struct cursor *in)
{
	uint32_t bytes = (uint32_t)cursor_left(in);
	struct document *d = &s->partial;

	if (s->complete.data != NULL && h.digest == s->complete.digest) {
		s->complete.time = clock_now(c->env->clock);
		return;
	}
	if (h.offset == 0 && h.total != 0 && h.total <= BULLETIN_BYTES_MAX) {
		discard(d);
		*d = (struct document){malloc(h.total), h.total, h.digest};
		s->received = 0;
	}
	if (d->data == NULL || h.digest != d->digest || h.offset != s->received || bytes == 0 ||
	    bytes > d->bytes - s->received)
		return;
	get_bytes(in, d->data + s->received, bytes);
	s->received += bytes;
	d->time = clock_now(c->env->clock);
	if (s->received == d->bytes) {
		discard(&s->complete);
		s->complete = *d;
		*d = (struct document){0};
	} else if (s->received % WINDOW_BYTES == 0) {
		send_step(c, link, (struct header){BULLETIN_STEP_FETCH, 0, h.digest, s->received},
			  NULL);
	}
}

bool bulletin_receive(struct conductor *c, const struct link_msg *m)
{
	const struct peer_site *peer = conductor_peer(c, m->site);
	struct bulletins *b;
	struct header h;
	struct cursor in;

	cursor_init_read(&in, m->view, m->view_bytes);
	h.step = get_u32(&in);
	h.total = get_u32(&in);
	h.digest = get_u64(&in);
	h.offset = get_u32(&in);
	if (h.step != BULLETIN_STEP_FETCH && h.step != BULLETIN_STEP_DATA)
		return false;
	b = state_of(c);
	if (b == NULL || peer == NULL || !cursor_ok(&in))
		return true;
	if (h.step == BULLETIN_STEP_FETCH)
		send_window(c, b, repl_link(m->site, m->shard), h);
	else
		take_data(c, source_of(c, b, peer), repl_link(m->site, m->shard), h, &in);
	return true;
}
