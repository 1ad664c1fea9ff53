/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/nbd/nbd_reply.c
 * Purpose.     Batch the replies of one loop turn into one send: heads and data bufs in place.
 * Invariants.  P1  At most one send is under way; bufs and heads it names are not given back
 *                  before it ends.
 *              P2  A streamed READ whose data is one run of bytes (simple reply, DF) is followed by nothing
 *                  but its data once its head is sent; chunks of others may come between chunks.
 *              P3  After its head such a READ either sends all its data or breaks the connection; one
 *                  that is sent in chunks tells its failure in the last.
 *              P4  Once the role is lost no error is sent, only successes.
 * Ownership.   Requests in `sending` and pieces SENT belong to the send.  Heads are put into `out`, which
 *              the handshake needs no more.
 * Failure.     A failed send breaks the connection; nothing is sent again.
 * Limits.      NBD_SEND_IOVS_MAX, NBD_SEND_BYTES_MAX, NBD_OUT_BYTES of heads per send.
 */
#include "engine/nbd/nbd_reply.h"

#include <string.h>

#include "engine/base/assert.h"
#include "engine/base/saturate.h"
#include "engine/nbd/nbd_chunk.h"

#define TEXT_BYTES_MAX BDEV_REFUSAL_BYTES
/* Of a reply without data. */
#define HEAD_BYTES_MAX (2 * NBD_EXT_CHUNK_BYTES + NBD_POSITION_BYTES + 16u + TEXT_BYTES_MAX)
#define PIECE_HEAD_BYTES_MAX (NBD_RUNS_MAX * (NBD_EXT_CHUNK_BYTES + 12u))
#define PIECE_IOVS_MAX (NBD_RUNS_MAX + (NBD_RUNS_MAX + 1) / 2)

_Static_assert(2 * VOLUME_CONTEXTS_MAX <= PIECE_IOVS_MAX, "a status has no more parts than data");
_Static_assert(NBD_READ_PIECES_MAX *PIECE_IOVS_MAX + 1 <= NBD_SEND_IOVS_MAX,
	       "the first reply of a send has room");
_Static_assert(NBD_READ_PIECES_MAX *PIECE_HEAD_BYTES_MAX + HEAD_BYTES_MAX <= NBD_OUT_BYTES,
	       "and so have its heads");

struct batch {
	uint32_t iovs;
	uint64_t bytes;
	struct cursor heads; /* in c->out */
};

static void batch_ready(struct nbd_conn *c, struct batch *b);
static void batch_reply(struct nbd_conn *c, struct batch *b, struct nbd_req *r);
static void batch_error(struct nbd_conn *c, struct batch *b, const struct nbd_req *r);
static void batch_stream(struct nbd_conn *c, struct batch *b);
static void batch_piece(struct nbd_conn *c, struct batch *b, const struct nbd_req *r,
			struct nbd_piece *p);
static void batch_status(struct nbd_conn *c, struct batch *b, const struct nbd_req *r,
			 struct nbd_piece *p);
static void stream_fail(struct nbd_conn *c);
static void batch_add(struct nbd_conn *c, struct batch *b, void *data, uint64_t bytes);
static bool batch_has_room(const struct batch *b, uint32_t pieces);
static void send_start(struct nbd_conn *c, uint32_t first, uint32_t iovs);
static void send_part(struct nbd_conn *c);
static void stream_reap(struct nbd_conn *c);

/* Is the answer to this READ one run of bytes behind one head? */
static bool reply_is_whole(const struct nbd_conn *c, const struct nbd_req *r)
{
	return !c->terms.structured || (r->request.flags & NBD_CMD_FLAG_DF) != 0;
}

void nbd_reply_reap(struct nbd_conn *c)
{
	if (!c->send_busy || (c->op.waits & NBD_CONN_WAIT_SEND) != 0)
		return;
	c->net_failed |= c->send.done.rc < 0;
	nbd_conn_note_failure(c, c->send.done.rc);
	if (!c->net_failed)
		nbd_conn_heard(c);
	if (c->unsent_bytes > 0 && !c->net_failed) {
		send_part(c);
		return;
	}
	c->send_busy = false;
	while (!list_empty(&c->sending))
		nbd_req_give(c, container_of(list_first(&c->sending), struct nbd_req, link));
	if (c->stream != NULL)
		stream_reap(c);
}

static void stream_reap(struct nbd_conn *c)
{
	struct nbd_req *r = c->stream;

	while (!list_empty(&r->pieces)) {
		struct nbd_piece *p = container_of(list_first(&r->pieces), struct nbd_piece, link);

		if (p->state != NBD_PIECE_SENT)
			return;
		nbd_piece_give(c, p);
	}
	if (r->parsed && r->rc == 0) {
		assert(r->cut_bytes == r->request.length && r->header_sent); /* P3 */
		c->stream = NULL;
		nbd_req_give(c, r);
	}
}

void nbd_reply_run(struct nbd_conn *c)
{
	struct batch b = {0, 0, {NULL, NULL, false}};

	if (c->send_busy || c->net_failed)
		return;
	cursor_init(&b.heads, c->out, sizeof(c->out));
	if (c->stream != NULL && c->stream->rc < 0)
		stream_fail(c);
	if (c->state == NBD_CONN_CLOSE)
		return;
	if (c->stream == NULL || !c->stream->header_sent || !reply_is_whole(c, c->stream))
		batch_ready(c, &b); /* P2 */
	if (c->stream != NULL)
		batch_stream(c, &b);
	if (b.iovs == 0)
		return;
	c->send_busy = true;
	c->send_tick = c->world->ticks;
	c->send_iovs = b.iovs;
	c->unsent_bytes = b.bytes;
	c->unsent = c->send_iov[0];
	c->unsent_at = 0;
	send_part(c);
}

static void batch_ready(struct nbd_conn *c, struct batch *b)
{
	while (!list_empty(&c->ready)) {
		struct nbd_req *r = container_of(list_first(&c->ready), struct nbd_req, link);

		assert(r->state == NBD_REQ_READY);
		if (r->error != 0 && c->revoked) {
			nbd_req_give(c, r); /* P4 */
			continue;
		}
		if (!batch_has_room(b, r->piece_count))
			return;
		list_remove(&r->link);
		r->state = NBD_REQ_SENT;
		list_push_back(&c->sending, &r->link);
		batch_reply(c, b, r);
	}
}

/* What was put into the heads since `from` is sent next. */
static void batch_head(struct nbd_conn *c, struct batch *b, uint8_t *from)
{
	assert(cursor_ok(&b->heads));
	batch_add(c, b, from, (uint64_t)(b->heads.at - from));
}

static void put_simple(struct batch *b, uint32_t error, uint64_t cookie)
{
	uint8_t *at = cursor_skip(&b->heads, NBD_SIMPLE_REPLY_BYTES);

	assert(at != NULL);
	nbd_put_simple_reply(at, error, cookie);
}

/* The head of a READ that is answered whole, or of an answer without data. */
static void batch_success(struct nbd_conn *c, struct batch *b, const struct nbd_req *r)
{
	const struct nbd_request *q = &r->request;
	uint8_t *from = b->heads.at;

	if (c->terms.structured && q->type == NBD_CMD_READ && q->length > 0) {
		nbd_put_chunk(&b->heads, c->terms.extended, q, NBD_CHUNK_FLAG_DONE,
			      NBD_CHUNK_OFFSET_DATA, (uint32_t)q->length + 8);
		put_u64_be(&b->heads, q->offset);
	} else if (c->terms.structured && (q->type == NBD_CMD_READ || c->terms.extended)) {
		nbd_put_chunk(&b->heads, c->terms.extended, q, NBD_CHUNK_FLAG_DONE, NBD_CHUNK_NONE,
			      0);
	} else {
		put_simple(b, 0, q->cookie);
	}
	batch_head(c, b, from);
}

static void batch_reply(struct nbd_conn *c, struct batch *b, struct nbd_req *r)
{
	if (r->error != 0) {
		batch_error(c, b, r);
		return;
	}
	if (r->piece_count == 0 || reply_is_whole(c, r))
		batch_success(c, b, r);
	LIST_FOR_EACH(n, &r->pieces) {
		struct nbd_piece *p = container_of(n, struct nbd_piece, link);

		if (r->request.type == NBD_CMD_BLOCK_STATUS)
			batch_status(c, b, r, p);
		else
			batch_piece(c, b, r, p);
	}
}

/* A helper reads past the end of its volume every few seconds, and learns the position from the refusal. */
static void put_position(struct nbd_conn *c, struct batch *b, const struct nbd_req *r)
{
	struct volume_info info;

	if (!c->handshake.has_known || c->handshake.session.slot != 0 ||
	    r->request.type != NBD_CMD_READ || r->request.offset < c->terms.bytes)
		return;
	c->world->bdev.ops->info(c->client.volume, &info);
	nbd_put_chunk(&b->heads, c->terms.extended, &r->request, 0, NBD_CHUNK_TWINSHORE_POSITION,
		      NBD_POSITION_BYTES);
	nbd_put_position(&b->heads, &info);
}

static void batch_error(struct nbd_conn *c, struct batch *b, const struct nbd_req *r)
{
	uint32_t text = (uint32_t)strnlen(r->text, TEXT_BYTES_MAX);
	bool at = r->rc < 0 && r->request.type != NBD_CMD_FLUSH;
	uint8_t *from = b->heads.at;

	if (!c->terms.structured) {
		put_simple(b, r->error, r->request.cookie);
	} else {
		put_position(c, b, r);
		nbd_put_chunk(&b->heads, c->terms.extended, &r->request, NBD_CHUNK_FLAG_DONE,
			      at ? NBD_CHUNK_ERROR_OFFSET : NBD_CHUNK_ERROR,
			      6 + text + (at ? 8 : 0));
		put_u32_be(&b->heads, r->error);
		put_u16_be(&b->heads, (uint16_t)text);
		put_bytes(&b->heads, r->text, text);
		if (at)
			put_u64_be(&b->heads, r->rc_off);
	}
	batch_head(c, b, from);
}

/* Data of a READ: all of it behind the head of the reply, or in chunks of its own. */
static void batch_piece(struct nbd_conn *c, struct batch *b, const struct nbd_req *r,
			struct nbd_piece *p)
{
	uint64_t off = p->io.off, end = r->request.offset + r->request.length;
	struct nbd_run runs[NBD_RUNS_MAX];
	uint32_t count;

	assert(p->state == NBD_PIECE_DONE);
	p->state = NBD_PIECE_SENT;
	if (reply_is_whole(c, r)) {
		batch_add(c, b, nbd_piece_data(p), p->io.bytes);
		return;
	}
	count = nbd_runs(p->io.holes, off, (uint32_t)p->io.bytes, runs);
	for (uint32_t i = 0; i < count; i++) {
		uint32_t n = runs[i].bytes;
		uint8_t *from = b->heads.at;

		nbd_put_chunk(&b->heads, c->terms.extended, &r->request,
			      off + n == end ? NBD_CHUNK_FLAG_DONE : 0,
			      runs[i].hole ? NBD_CHUNK_OFFSET_HOLE : NBD_CHUNK_OFFSET_DATA,
			      8 + (runs[i].hole ? 4 : n));
		put_u64_be(&b->heads, off);
		if (runs[i].hole)
			put_u32_be(&b->heads, n);
		batch_head(c, b, from);
		if (!runs[i].hole)
			batch_add(c, b, nbd_piece_data(p) + (off - p->io.off), n);
		off += n;
	}
}

/* One chunk per context. */
static void batch_status(struct nbd_conn *c, struct batch *b, const struct nbd_req *r,
			 struct nbd_piece *p)
{
	struct volume_look *q = volume_look(p->io.buf);
	bool extended = c->terms.extended;

	assert(p->state == NBD_PIECE_DONE && q->count == c->terms.contexts);
	p->state = NBD_PIECE_SENT;
	for (uint32_t i = 0; i < q->count; i++) {
		struct volume_extent *extents = volume_look_extents(q, i);
		uint32_t count = q->contexts[i].extent_count;
		uint32_t bytes = nbd_put_extents(extents, count, extended);
		uint8_t *from = b->heads.at;

		nbd_put_chunk(&b->heads, extended, &r->request,
			      i + 1 == q->count ? NBD_CHUNK_FLAG_DONE : 0,
			      extended ? NBD_CHUNK_BLOCK_STATUS_EXT : NBD_CHUNK_BLOCK_STATUS,
			      bytes + (extended ? 8 : 4));
		put_u32_be(&b->heads, c->contexts[i].id);
		if (extended)
			put_u32_be(&b->heads, count);
		batch_head(c, b, from);
		batch_add(c, b, extents, bytes);
	}
}

/* Not streamed after all: its answer is the error. */
static void stream_fail(struct nbd_conn *c)
{
	struct nbd_req *r = c->stream;

	if (r->header_sent && reply_is_whole(c, r)) {
		nbd_conn_break(c); /* P3 */
		return;
	}
	c->stream = NULL;
	nbd_req_settle(c, r);
}

static void batch_stream(struct nbd_conn *c, struct batch *b)
{
	struct nbd_req *r = c->stream;

	LIST_FOR_EACH(n, &r->pieces) {
		struct nbd_piece *p = container_of(n, struct nbd_piece, link);

		if (p->state != NBD_PIECE_DONE || !batch_has_room(b, 1))
			return;
		if (!r->header_sent && reply_is_whole(c, r))
			batch_success(c, b, r);
		r->header_sent = true;
		batch_piece(c, b, r, p);
	}
}

/* For a reply of so many pieces; the first always has room. */
static bool batch_has_room(const struct batch *b, uint32_t pieces)
{
	return b->iovs == 0 ||
	       (b->iovs + 1 + pieces * PIECE_IOVS_MAX <= NBD_SEND_IOVS_MAX &&
		cursor_left(&b->heads) >= HEAD_BYTES_MAX + pieces * PIECE_HEAD_BYTES_MAX &&
		b->bytes < NBD_SEND_BYTES_MAX);
}

static void batch_add(struct nbd_conn *c, struct batch *b, void *data, uint64_t bytes)
{
	assert(b->iovs < NBD_SEND_IOVS_MAX);
	c->send_iov[b->iovs].iov_base = data;
	c->send_iov[b->iovs++].iov_len = bytes;
	b->bytes += bytes;
}

void nbd_reply_send_out(struct nbd_conn *c)
{
	assert(!c->send_busy && c->out_bytes > 0); /* P1 */
	c->send_iov[0].iov_base = c->out;
	c->send_iov[0].iov_len = c->out_bytes;
	c->out_bytes = 0;
	c->send_busy = true;
	c->send_tick = c->world->ticks;
	send_start(c, 0, 1);
}

static void note_delay(struct nbd_conn *c)
{
	const struct bdev_ops *ops = c->world->bdev.ops;
	uint64_t at = max_u64(c->egress.delayed_at.v, c->egress.backlogged_at.v);

	if (at == c->client.replies_delayed_at.v)
		return;
	/* Waiting for a turn is not the client's fault. */
	if (c->state == NBD_CONN_TRANSMIT && at == c->egress.delayed_at.v)
		c->send_tick = c->world->ticks;
	c->client.replies_delayed_at.v = at;
	if (c->attached && ops->replies_delayed != NULL)
		ops->replies_delayed(&c->client);
}

/* Send as much of the batch as the queue of the network card has room for. */
static void send_part(struct nbd_conn *c)
{
	uint64_t bytes = nbd_egress_take(c->world->egress, &c->egress, c->net, c->unsent_bytes);
	uint32_t first = c->unsent_at, last = first;

	if (bytes == 0)
		return;
	note_delay(c);
	c->unsent_bytes -= bytes;
	c->send_iov[first] = c->unsent;
	while (bytes > c->send_iov[last].iov_len)
		bytes -= c->send_iov[last++].iov_len;
	assert(last < c->send_iovs);
	c->unsent_at = last;
	c->unsent = (struct iovec){(uint8_t *)c->send_iov[last].iov_base + bytes,
				   c->send_iov[last].iov_len - bytes};
	if (c->unsent.iov_len == 0 && c->unsent_bytes > 0)
		c->unsent = c->send_iov[++c->unsent_at];
	c->send_iov[last].iov_len = bytes;
	send_start(c, first, last - first + 1);
}

static void send_start(struct nbd_conn *c, uint32_t first, uint32_t iovs)
{
	c->send.iov = &c->send_iov[first];
	c->send.iov_count = iovs;
	completion_arm(&c->send.done, &c->op, NBD_CONN_WAIT_SEND);
	net_send(c->net, &c->send);
}
