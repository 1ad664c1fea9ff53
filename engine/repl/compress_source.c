/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Which sources compress, and what they are charged for it.
 *
 * Only data that no write waits for is compressed.  A frame counts against the bandwidth limits with its
 * full size when it is queued, so that nothing overshoots while the compressor works, and the difference
 * is returned afterwards.  Windows and receipts keep counting plain bytes, which is what the peer stores.
 */
#include "engine/base/counters.h"
#include "engine/repl/source.h"

bool source_compresses(const struct repl_source *s)
{
	const struct repl_peer *p = s->member.peer;

	return ((s->at_commit && !s->joins_pair) || s->to != NULL) && !p->opts.uncompressed;
}

static void account(void *peer, const struct frame_header *h, uint32_t link_bytes)
{
	struct repl_peer *p = peer;
	struct repl_member *m = member_find(p->source_buckets, h);

	if (h->kind == FRAME_PACK)
		counter_add(p->env->counters, CTR_REPL_SHIP_BYTES, link_bytes);
	else
		counter_add(p->env->counters, CTR_REPL_SAVED_BYTES, h->payload_bytes - link_bytes);
	if (m != NULL)
		source_shrunk(container_of(m, struct repl_source, member), h->payload_bytes,
			      link_bytes);
}

void source_compress_last(struct repl_source *s, enum frame_conn conn, uint32_t payload_bytes)
{
	if (!source_compresses(s))
		return;
	s->sent_bytes -= payload_bytes; /* until its size on the link is known */
	conn_compress_last(s->member.peer->conns[conn], account, s->member.peer);
}
