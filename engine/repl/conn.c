/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/repl/conn.c
 * Purpose.     Frames over a byte stream, with at most one copy of a payload on the way in and none
 *              on the way out.
 * Invariants.  C1  At most one receive and one send are in flight.
 *              C2  Bytes are received into the stage; while a payload is awaited, first into its
 *                  buf.  Payload bytes that came with the head are copied: the only copy.
 *              C3  A frame is shown whole or not at all, after header and head checksums.
 *              C4  While a whole frame waits for its owner nothing is received.
 *              C5  out_count and out_bytes bound what is queued; a queued frame holds references
 *                  to its record or buf until its send has completed.
 * States.      CONNECTING -> OPEN [conn_connected]    CONNECTING | OPEN -> BROKEN [conn_break]
 *              BROKEN -> CLOSED [conn_finish, nothing in flight]
 * Ownership.   The owner frees the connection in CLOSED.  A send copies small heads.
 * Failure.     Whatever fails, also a frame that cannot be decoded, ends in BROKEN.
 *              C6  What has no payload finds room beyond CONN_OUT_MAX: a thousand groups that attach, or end, in one
 *                  turn say so with a frame each, and an end that cannot be told breaks the connection of all.
 *              C7  Frames leave in order, except that ACKs and the records of synchronous groups pass
 *                  frames that wait for the compressor.  The owner never sees a compressed payload.
 * Limits.      CONN_OUT_MAX frames, CONN_HEADS_MAX with those that have no payload, CONN_OUT_BYTES_MAX of payload, one
 *              frame of a stage.
 */
#include "engine/repl/conn.h"

#include <stdio.h>
#include <stdlib.h>

#include "engine/base/counters.h"
#include "engine/base/err.h"
#include "engine/port/clock.h"
#include "engine/repl/compress.h"

#define STAGE_BYTES 131072u
#define OUT_INLINE_BYTES 1280u
#define SEND_IOV_MAX 1024u
#define SEND_BYTES_MAX (4u << 20)

_Static_assert(FRAME_HEADER_BYTES + FRAME_HEAD_BYTES_MAX <= STAGE_BYTES / 2, "a head fits");
_Static_assert(FRAME_HEADER_BYTES + FRAME_BASE_BYTES_MAX <= OUT_INLINE_BYTES, "BASE is inline");

enum { BIT_RX = 1, BIT_TX = 2, BIT_CONNECT = 4, BIT_BUF = 8, BIT_COMPRESS = 16 /* and up */ };

struct conn_out {
	struct list_link link;
	uint8_t *bytes; /* header and head: `inside`, or allocated when larger */
	uint32_t byte_count;
	uint32_t payload_bytes;
	struct record *rec;
	struct buf *buf;
	struct iovec buf_iov;
	struct frame_header header;
	bool may_compress, compressing;
	struct compress_job job; /* bytes 0: none */
	uint8_t inside[OUT_INLINE_BYTES];
};

struct conn {
	struct env *env;
	struct op op;
	struct op *owner;
	enum conn_state state;
	int rc;
	char text[128];
	bool has_kind;
	enum frame_conn kind;
	struct conn_node node;

	struct net_conn *net;
	struct net_connect_req connect;
	bool connecting;

	uint8_t *stage;
	uint32_t stage_begin, stage_end;
	struct net_io_req rx;
	struct iovec rx_iov[2];
	uint32_t rx_payload; /* bytes of rx_iov[0] that belong to the payload */
	bool rx_flying;
	bool frame_begun; /* header and head are checked, payload buf is there */
	uint32_t payload_have;
	struct conn_frame frame;
	struct buf_waiter buf_waiter;
	bool buf_waiting;
	struct mono_ns last_heard;
	struct mono_ns rx_since; /* of the newest receive */
	uint64_t heard_frames;

	struct conn_out *outs; /* initialized on first use, so that an idle connection stays small */
	uint32_t outs_used;
	struct list out_free, out_queue, out_flying;
	uint32_t out_count;
	uint64_t out_bytes;
	bool out_wanted; /* somebody was told that there is no room */
	struct net_io_req tx;
	struct iovec *tx_iov; /* SEND_IOV_MAX, behind `outs` in one allocation */
	bool tx_flying;
	struct mono_ns last_sent;

	struct compressor *compressor; /* both are opened on first use */
	struct expander *expander;
	conn_size_report *report;
	void *report_arg;
};

static struct conn *conn_new(struct env *env, struct op *owner);
static void conn_step(struct op *op);
static void conn_connected(struct conn *c);
static void conn_received(struct conn *c);
static void conn_sent(struct conn *c);
static void conn_flush(struct conn *c);
static uint32_t conn_gather(struct conn *c, struct conn_out *o, uint32_t at);
static void conn_receive(struct conn *c);
static bool conn_begin_frame(struct conn *c);
static bool conn_payload_buf(struct conn *c);
static bool conn_expand(struct conn *c);
static uint8_t *conn_payload_target(struct conn *c);
static void conn_take_compressed(struct conn *c);
static void conn_drop_frame(struct conn *c);
static void conn_finish(struct conn *c);
static void conn_release(struct conn *c);
static int conn_out_take(struct conn *c, struct frame_header *h, const void *head,
			 uint32_t head_bytes, struct conn_out **ret_out);
static struct conn_out *conn_out_new(struct conn *c, const struct frame_header *h);
static bool conn_out_is_more(const struct conn *c, const struct conn_out *o);
static void conn_out_give(struct conn *c, struct conn_out *o);

struct conn *conn_connect(struct env *env, struct op *owner, const char *address)
{
	struct conn *c = conn_new(env, owner);

	if (c == NULL)
		return NULL;
	c->state = CONN_CONNECTING;
	c->connecting = true;
	snprintf(c->connect.address, sizeof(c->connect.address), "%s", address);
	completion_arm(&c->connect.done, &c->op, BIT_CONNECT);
	net_connect(env->net, &c->connect);
	return c;
}

struct conn *conn_accepted(struct env *env, struct op *owner, struct net_conn **net)
{
	struct conn *c = conn_new(env, owner);

	if (c == NULL)
		return NULL;
	c->net = *net;
	*net = NULL;
	c->state = CONN_OPEN;
	return c;
}

static struct conn *conn_new(struct env *env, struct op *owner)
{
	struct conn *c = calloc(1, sizeof(*c));

	if (c == NULL)
		return NULL;
	c->stage = malloc(STAGE_BYTES);
	if (c->stage == NULL)
		goto err_after_conn;
	c->outs = malloc(CONN_OUT_MAX * sizeof(*c->outs) + SEND_IOV_MAX * sizeof(*c->tx_iov));
	if (c->outs == NULL)
		goto err_after_stage;
	list_init(&c->out_free);
	list_init(&c->out_queue);
	list_init(&c->out_flying);
	c->tx_iov = (struct iovec *)(c->outs + CONN_OUT_MAX);
	c->env = env;
	c->owner = owner;
	op_init(&c->op, env->ready, conn_step);
	list_link_init(&c->node.link);
	list_link_init(&c->buf_waiter.link);
	c->last_heard = c->last_sent = clock_now(env->clock);
	return c;

err_after_stage:
	free(c->stage);
err_after_conn:
	free(c);
	return NULL;
}

enum conn_state conn_state(const struct conn *c)
{
	return c->state;
}

int conn_rc(const struct conn *c)
{
	return c->rc;
}

const char *conn_text(const struct conn *c)
{
	return c->text;
}

void conn_peer_address(const struct conn *c, char *ret, uint32_t bytes)
{
	ret[0] = '\0';
	if (c->net != NULL)
		net_peer_name(c->net, ret, bytes);
}

bool conn_count_packets(const struct conn *c, struct packet_counts *ret)
{
	return c->net != NULL && net_count_packets(c->net, ret);
}

bool conn_tolerate_loss(struct conn *c)
{
	return c->net == NULL || net_tolerate_loss(c->net);
}

bool conn_is_anothers(const struct conn *c, const char *name)
{
	return c->net != NULL && net_peer_named(c->net, name) == NET_NAMED_OTHER;
}

void conn_set_owner(struct conn *c, struct op *owner)
{
	c->owner = owner;
	op_wake(owner);
}

void conn_set_kind(struct conn *c, enum frame_conn kind)
{
	c->has_kind = true;
	c->kind = kind;
}

struct mono_ns conn_last_heard(const struct conn *c)
{
	return c->last_heard;
}

uint64_t conn_silent_ns(const struct conn *c)
{
	return completion_armed(&c->rx.done) ? clock_now(c->env->clock).v - c->rx_since.v : 0;
}

struct mono_ns conn_last_sent(const struct conn *c)
{
	return c->last_sent;
}

uint64_t conn_heard_frames(const struct conn *c)
{
	return c->heard_frames;
}

uint32_t conn_partial_payload_bytes(const struct conn *c, uint32_t min_bytes)
{
	return c->frame_begun && c->frame.h.payload_bytes > min_bytes && !conn_is_deferred(c)
		       ? c->payload_have
		       : 0;
}

bool conn_is_deferred(const struct conn *c)
{
	return c->buf_waiting || (c->frame_begun && c->payload_have == c->frame.h.payload_bytes);
}

struct conn_node *conn_node(struct conn *c)
{
	return &c->node;
}

struct conn *conn_of_node(struct list_link *link)
{
	struct conn_node *n = container_of(link, struct conn_node, link);

	return container_of(n, struct conn, node);
}

static void conn_step(struct op *op)
{
	struct conn *c = container_of(op, struct conn, op);

	if (c->connecting && (op->waits & BIT_CONNECT) == 0)
		conn_connected(c);
	if (c->rx_flying && (op->waits & BIT_RX) == 0)
		conn_received(c);
	if (c->tx_flying && (op->waits & BIT_TX) == 0)
		conn_sent(c);
	if (c->buf_waiting && (op->waits & BIT_BUF) == 0) {
		c->buf_waiting = false;
		op_wake(c->owner);
	}
	if (c->state == CONN_OPEN && c->compressor != NULL)
		conn_take_compressed(c);
	if (c->state == CONN_OPEN)
		conn_flush(c);
	if (c->state == CONN_BROKEN && op->waits == 0)
		conn_finish(c);
	/* wait: receive, send, connect, a buf, or the owner */
}

static void conn_connected(struct conn *c)
{
	c->connecting = false;
	if (c->connect.done.rc < 0) {
		conn_break(c, c->connect.done.rc, "cannot connect");
		return;
	}
	c->net = c->connect.conn;
	c->connect.conn = NULL;
	c->last_heard = clock_now(c->env->clock);
	if (c->state == CONN_CONNECTING) {
		c->state = CONN_OPEN;
		op_wake(c->owner);
	} else {
		net_shutdown(c->net); /* broken while it connected */
	}
}

/* --- receiving --- */

struct conn_frame *conn_frame(struct conn *c)
{
	if (c->state != CONN_OPEN || c->rx_flying)
		return NULL; /* C1: bytes in flight may belong to this frame */
	if (!c->frame_begun && !conn_begin_frame(c))
		return NULL;
	if (c->payload_have == c->frame.h.payload_bytes)
		return conn_expand(c) ? &c->frame : NULL; /* C3, C4 */
	conn_receive(c);
	return NULL;
}

static bool conn_expand(struct conn *c)
{
	int rc;

	if (c->frame.h.flags == 0)
		return true;
	rc = expander_run(c->expander, &c->frame.h, c->frame.payload->data);
	c->payload_have = c->frame.h.payload_bytes;
	if (rc < 0) {
		counter_add(c->env->counters, CTR_CHECKSUM_WIRE, rc == -ERR_CORRUPT);
		conn_break(c, rc, "cannot expand a compressed frame");
	}
	return rc == 0;
}

static uint8_t *conn_payload_target(struct conn *c)
{
	return c->frame.h.flags != 0 ? expander_input(c->expander) : c->frame.payload->data;
}

void conn_consume(struct conn *c)
{
	uint32_t bytes;

	if (c->state != CONN_OPEN) {
		return; /* the owner broke it: conn_finish drops the frame */
	}
	assert(c->frame_begun);
	assert(c->payload_have == c->frame.h.payload_bytes); /* C3 */
	bytes = FRAME_HEADER_BYTES + c->frame.h.head_bytes;
	c->stage_begin += bytes;
	assert(c->stage_begin <= c->stage_end);
	if (c->stage_begin == c->stage_end)
		c->stage_begin = c->stage_end = 0;
	conn_drop_frame(c);
}

/* True when header and head are there and checked and the payload has a buf; else waits. */
static bool conn_begin_frame(struct conn *c)
{
	uint8_t *at = c->stage + c->stage_begin;
	uint32_t staged = c->stage_end - c->stage_begin;
	struct frame_header *h = &c->frame.h;
	int rc;

	if (c->buf_waiting)
		return false;
	if (staged < FRAME_HEADER_BYTES) {
		conn_receive(c);
		return false;
	}
	rc = frame_header_decode(at, h);
	if (rc == 0 && c->has_kind && !frame_kind_allowed(h->kind, c->kind))
		rc = -ERR_PROTOCOL;
	if (rc < 0) {
		counter_add(c->env->counters, CTR_CHECKSUM_WIRE, rc == -ERR_CORRUPT);
		conn_break(c, rc, "received data that is not a replication frame");
		return false;
	}
	if (staged < FRAME_HEADER_BYTES + h->head_bytes) {
		conn_receive(c);
		return false;
	}
	rc = frame_head_check(h, at + FRAME_HEADER_BYTES);
	if (rc < 0) {
		counter_add(c->env->counters, CTR_CHECKSUM_WIRE, 1);
		conn_break(c, rc, "received a frame with a checksum mismatch");
		return false;
	}
	if (h->payload_bytes > 0 && !conn_payload_buf(c))
		return false;
	c->frame.head = c->stage + c->stage_begin + FRAME_HEADER_BYTES;
	c->frame_begun = true;
	c->heard_frames++;
	return true;
}

/* Take a buf for the payload and move what is staged of it there (C2); false: none is free. */
static bool conn_payload_buf(struct conn *c)
{
	uint32_t head_end = c->stage_begin + FRAME_HEADER_BYTES + c->frame.h.head_bytes;
	uint32_t have = c->stage_end - head_end;

	if (c->frame.h.flags != 0 && c->expander == NULL) {
		c->expander = expander_open();
		if (c->expander == NULL) {
			conn_break(c, -ERR_NOMEM, "cannot expand a compressed frame");
			return false;
		}
	}
	c->frame.payload = buf_take(c->env->bufs, frame_data_bytes(&c->frame.h));
	if (c->frame.payload == NULL) {
		counter_add(c->env->counters, CTR_QUEUE_FULL_BUF, 1);
		completion_arm(&c->buf_waiter.done, &c->op, BIT_BUF);
		c->buf_waiting = true;
		buf_wait(c->env->bufs, &c->buf_waiter);
		return false;
	}
	if (have > c->frame.h.payload_bytes)
		have = c->frame.h.payload_bytes;
	memcpy(conn_payload_target(c), c->stage + head_end, have);
	c->payload_have = have;
	if (head_end + have == c->stage_end) {
		c->stage_end = head_end;
		return true;
	}
	/* Close the gap with the small head, not with the batch of frames behind it. */
	memmove(c->stage + c->stage_begin + have, c->stage + c->stage_begin,
		head_end - c->stage_begin);
	c->stage_begin += have;
	return true;
}

static void conn_receive(struct conn *c)
{
	uint32_t n = 0;

	if (c->rx_flying || c->state != CONN_OPEN)
		return;
	if (c->stage_begin > 0 && !c->frame_begun) {
		memmove(c->stage, c->stage + c->stage_begin, c->stage_end - c->stage_begin);
		c->stage_end -= c->stage_begin;
		c->stage_begin = 0;
	}
	c->rx_payload = 0;
	if (c->frame_begun) {
		assert(c->payload_have < c->frame.h.payload_bytes);
		c->rx_payload = c->frame.h.payload_bytes - c->payload_have;
		c->rx_iov[n].iov_base = conn_payload_target(c) + c->payload_have;
		c->rx_iov[n++].iov_len = c->rx_payload;
	}
	if (c->stage_end < STAGE_BYTES) {
		c->rx_iov[n].iov_base = c->stage + c->stage_end;
		c->rx_iov[n++].iov_len = STAGE_BYTES - c->stage_end;
	}
	assert(n > 0);
	c->rx.iov = c->rx_iov;
	c->rx.iov_count = n;
	c->rx_flying = true;
	c->rx_since = clock_now(c->env->clock);
	completion_arm(&c->rx.done, &c->op, BIT_RX);
	net_recv(c->net, &c->rx);
}

static void conn_received(struct conn *c)
{
	uint32_t bytes, to_payload;

	c->rx_flying = false;
	if (c->rx.done.rc <= 0) {
		char why[100];

		net_fault(c->net, why, sizeof(why));
		conn_break(c, c->rx.done.rc < 0 ? c->rx.done.rc : -ERR_CLOSED,
			   why[0] != '\0' ? why : "the peer closed the connection");
		return;
	}
	bytes = (uint32_t)c->rx.done.rc;
	to_payload = bytes < c->rx_payload ? bytes : c->rx_payload;
	c->payload_have += to_payload;
	c->stage_end += bytes - to_payload;
	assert(c->stage_end <= STAGE_BYTES);
	c->last_heard = clock_now(c->env->clock);
	op_wake(c->owner);
}

static void conn_drop_frame(struct conn *c)
{
	buf_unref(&c->frame.payload);
	c->frame.head = NULL;
	c->frame_begun = false;
	c->payload_have = 0;
}

/* --- sending --- */

bool conn_can_send(const struct conn *c)
{
	/* Some frames are kept back for small ones: an ACK must not wait behind bulk. */
	bool can = c->state == CONN_OPEN && c->out_count + 32 < CONN_OUT_MAX &&
		   c->out_bytes < CONN_OUT_BYTES_MAX;

	return can;
}

bool conn_is_backlogged(struct conn *c, uint64_t bytes)
{
	c->out_wanted = c->out_wanted || c->out_bytes > bytes;
	return c->out_bytes > bytes;
}

int conn_send(struct conn *c, struct frame_header *h, const void *head, uint32_t head_bytes)
{
	struct conn_out *o;
	int rc;

	h->payload_bytes = 0;
	rc = conn_out_take(c, h, head, head_bytes, &o);
	if (rc < 0)
		return rc;
	list_push_back(&c->out_queue, &o->link);
	op_wake(&c->op);
	return 0;
}

int conn_send_record(struct conn *c, struct frame_header *h, struct record *rec)
{
	struct conn_out *o;
	int rc;

	if (!conn_can_send(c)) {
		c->out_wanted = true;
		return c->state == CONN_OPEN ? -ERR_BUSY : -ERR_CLOSED;
	}
	h->payload_bytes = rec->view.payload_blocks * BLOCK_BYTES;
	rc = conn_out_take(c, h, rec->head->data, rec->view.logical_bytes, &o);
	if (rc < 0)
		return rc;
	o->rec = record_ref(rec);
	o->payload_bytes = h->payload_bytes;
	c->out_bytes += o->payload_bytes;
	list_push_back(&c->out_queue, &o->link);
	op_wake(&c->op);
	return 0;
}

int conn_send_payload(struct conn *c, struct frame_header *h, const void *head, uint32_t head_bytes,
		      struct buf *b, uint32_t bytes)
{
	struct conn_out *o;
	int rc;

	assert(bytes <= b->bytes);
	if (!conn_can_send(c)) {
		c->out_wanted = true;
		return c->state == CONN_OPEN ? -ERR_BUSY : -ERR_CLOSED;
	}
	h->payload_bytes = bytes;
	rc = conn_out_take(c, h, head, head_bytes, &o);
	if (rc < 0)
		return rc;
	o->buf = buf_ref(b);
	o->buf_iov = (struct iovec){b->data, bytes};
	o->payload_bytes = bytes;
	c->out_bytes += bytes;
	list_push_back(&c->out_queue, &o->link);
	op_wake(&c->op);
	return 0;
}

void conn_compress_last(struct conn *c, conn_size_report *report, void *arg)
{
	struct conn_out *o = container_of(list_last(&c->out_queue), struct conn_out, link);

	c->report = report;
	c->report_arg = arg;
	o->may_compress = true;
	if (o->payload_bytes > 0 && c->compressor == NULL)
		c->compressor = compressor_open(c->env, &c->op, BIT_COMPRESS);
	if (o->payload_bytes > 0 && c->compressor != NULL) {
		o->job = (struct compress_job){
			.group = o->header.group,
			.iov = o->rec != NULL ? o->rec->iov + 1 : &o->buf_iov,
			.iov_count = o->rec != NULL ? o->rec->iov_count - 1 : 1,
			.bytes = o->payload_bytes};
		o->compressing = compressor_submit(c->compressor, &o->job);
	}
	if (!o->compressing)
		report(arg, &o->header, o->payload_bytes);
}

static void conn_take_compressed(struct conn *c)
{
	for (struct compress_job *job; (job = compressor_take(c->compressor)) != NULL;) {
		struct conn_out *o = container_of(job, struct conn_out, job);
		struct frame_header h = o->header;

		o->compressing = false;
		if (job->packed.iov_len > 0) {
			h.flags = job->flags;
			h.payload_bytes = (uint32_t)job->packed.iov_len;
			frame_header_encode(o->bytes, &h,
					    o->rec != NULL ? o->rec->head->data
							   : o->bytes + FRAME_HEADER_BYTES);
		}
		c->report(c->report_arg, &o->header, h.payload_bytes);
	}
}

/*
 * The logical part of a record is not copied: its frame has only the header in bytes, and the iov
 * goes to rec->head.  Small heads are copied behind the header.
 */
static int conn_out_take(struct conn *c, struct frame_header *h, const void *head,
			 uint32_t head_bytes, struct conn_out **ret_out)
{
	bool copies = h->kind != FRAME_RECORD;
	uint32_t bytes = FRAME_HEADER_BYTES + (copies ? head_bytes : 0);
	struct conn_out *o;

	assert(head_bytes <= FRAME_HEAD_BYTES_MAX);
	if (c->state != CONN_OPEN)
		return -ERR_CLOSED;
	o = conn_out_new(c, h);
	if (o == NULL) {
		c->out_wanted = true;
		return -ERR_BUSY;
	}
	o->bytes = o->inside;
	if (bytes > OUT_INLINE_BYTES) {
		o->bytes = malloc(bytes);
		if (o->bytes == NULL) {
			if (conn_out_is_more(c, o))
				free(o);
			return -ERR_NOMEM;
		}
	}
	if (list_linked(&o->link))
		list_remove(&o->link);
	h->head_bytes = head_bytes;
	h->flags = 0;
	frame_header_encode(o->bytes, h, head);
	if (copies && head_bytes > 0)
		memcpy(o->bytes + FRAME_HEADER_BYTES, head, head_bytes);
	o->byte_count = bytes;
	o->payload_bytes = 0;
	o->rec = NULL;
	o->buf = NULL;
	o->header = *h;
	o->may_compress = o->compressing = false;
	o->job = (struct compress_job){0};
	c->out_count++;
	*ret_out = o;
	return 0;
}

/* A free one, still in its list; C6: or one more. */
static struct conn_out *conn_out_new(struct conn *c, const struct frame_header *h)
{
	if (list_empty(&c->out_free) && c->outs_used < CONN_OUT_MAX) {
		struct conn_out *o = &c->outs[c->outs_used++];

		memset(o, 0, offsetof(struct conn_out, inside));
		list_push_back(&c->out_free, &o->link);
	}
	if (!list_empty(&c->out_free))
		return container_of(list_first(&c->out_free), struct conn_out, link);
	return h->payload_bytes == 0 && c->out_count < CONN_HEADS_MAX
		       ? calloc(1, sizeof(struct conn_out))
		       : NULL;
}

static bool conn_out_is_more(const struct conn *c, const struct conn_out *o)
{
	return o < c->outs || o >= c->outs + CONN_OUT_MAX;
}

static void conn_out_give(struct conn *c, struct conn_out *o)
{
	if (o->bytes != o->inside)
		free(o->bytes);
	o->bytes = NULL;
	if (o->job.bytes > 0)
		compressor_release(c->compressor, &o->job);
	if (o->rec != NULL)
		record_unref(&o->rec);
	buf_unref(&o->buf);
	assert(c->out_bytes >= o->payload_bytes); /* C5 */
	c->out_bytes -= o->payload_bytes;
	assert(c->out_count > 0);
	c->out_count--;
	if (conn_out_is_more(c, o))
		free(o);
	else
		list_push_back(&c->out_free, &o->link);
}

/* Send what is queued, as much as fits one request. */
static void conn_flush(struct conn *c)
{
	uint64_t bytes = 0;
	uint32_t n = 0;
	bool passing = false;

	if (c->tx_flying)
		return; /* C1 */
	LIST_FOR_EACH_SAFE(link, &c->out_queue) {
		struct conn_out *o = container_of(link, struct conn_out, link);
		uint32_t need = 2 + (o->rec != NULL ? o->rec->iov_count : 0);

		passing = passing || o->compressing; /* C7 */
		if (passing && o->may_compress)
			continue;
		if (passing && o->header.kind != FRAME_ACK && o->header.kind != FRAME_RECORD)
			break;
		if (n + need > SEND_IOV_MAX || bytes > SEND_BYTES_MAX)
			break;
		n = conn_gather(c, o, n);
		bytes += o->byte_count + o->payload_bytes;
		list_remove(&o->link);
		list_push_back(&c->out_flying, &o->link);
	}
	if (n == 0)
		return;
	c->tx.iov = c->tx_iov;
	c->tx.iov_count = n;
	c->tx_flying = true;
	completion_arm(&c->tx.done, &c->op, BIT_TX);
	net_send(c->net, &c->tx);
}

static uint32_t conn_gather(struct conn *c, struct conn_out *o, uint32_t at)
{
	c->tx_iov[at].iov_base = o->bytes;
	c->tx_iov[at++].iov_len = o->byte_count;
	if (o->rec != NULL) {
		c->tx_iov[at].iov_base = o->rec->head->data;
		c->tx_iov[at++].iov_len = o->rec->view.logical_bytes;
	}
	if (o->job.packed.iov_len > 0)
		c->tx_iov[at++] = o->job.packed;
	else if (o->buf != NULL)
		c->tx_iov[at++] = o->buf_iov;
	else if (o->rec != NULL)
		for (uint32_t i = 1; i < o->rec->iov_count; i++)
			c->tx_iov[at++] = o->rec->iov[i];
	assert(at <= SEND_IOV_MAX);
	return at;
}

static void conn_sent(struct conn *c)
{
	struct list_link *link;

	c->tx_flying = false;
	while ((link = list_pop_front(&c->out_flying)) != NULL)
		conn_out_give(c, container_of(link, struct conn_out, link));
	if (c->tx.done.rc < 0) {
		char why[100];

		net_fault(c->net, why, sizeof(why));
		conn_break(c, c->tx.done.rc, why[0] != '\0' ? why : "sending failed");
		return;
	}
	c->last_sent = clock_now(c->env->clock);
	if (c->out_wanted) {
		c->out_wanted = false;
		op_wake(c->owner);
	}
}

/* --- the end --- */

void conn_break(struct conn *c, int rc, const char *text)
{
	if (c->state == CONN_BROKEN || c->state == CONN_CLOSED)
		return;
	c->state = CONN_BROKEN;
	c->rc = rc;
	snprintf(c->text, sizeof(c->text), "%s (%s)", text, err_text(rc));
	if (c->net != NULL)
		net_shutdown(c->net);
	if (c->buf_waiting)
		buf_wait_cancel(c->env->bufs, &c->buf_waiter);
	op_wake(&c->op);
	op_wake(c->owner);
}

static void conn_finish(struct conn *c)
{
	assert(!c->rx_flying && !c->tx_flying && !c->connecting);
	net_close(&c->net);
	conn_release(c);
	compressor_close(&c->compressor);
	expander_close(&c->expander);
	c->state = CONN_CLOSED;
	op_wake(c->owner);
}

static void conn_release(struct conn *c)
{
	struct list_link *link;

	while ((link = list_pop_front(&c->out_flying)) != NULL)
		conn_out_give(c, container_of(link, struct conn_out, link));
	while ((link = list_pop_front(&c->out_queue)) != NULL)
		conn_out_give(c, container_of(link, struct conn_out, link));
	conn_drop_frame(c);
}

void conn_free(struct conn **c)
{
	struct conn *x = *c;

	*c = NULL;
	if (x == NULL)
		return;
	assert(x->state == CONN_CLOSED);
	assert(x->op.waits == 0);
	assert(!list_linked(&x->node.link));
	op_unqueue(&x->op);
	free(x->stage);
	free(x->outs);
	free(x);
}

static void conn_abandon_more(struct conn *c, struct list *outs)
{
	LIST_FOR_EACH_SAFE(link, outs) {
		struct conn_out *o = container_of(link, struct conn_out, link);

		if (!conn_out_is_more(c, o))
			continue;
		if (o->bytes != o->inside)
			free(o->bytes);
		free(o);
	}
}

void conn_abandon(struct conn **c)
{
	struct conn *x = *c;

	*c = NULL;
	if (x == NULL)
		return;
	compressor_close(&x->compressor);
	expander_close(&x->expander);
	conn_abandon_more(x, &x->out_flying);
	conn_abandon_more(x, &x->out_queue);
	for (uint32_t i = 0; i < x->outs_used; i++)
		if (x->outs[i].bytes != x->outs[i].inside)
			free(x->outs[i].bytes);
	free(x->stage);
	free(x->outs);
	free(x);
}
