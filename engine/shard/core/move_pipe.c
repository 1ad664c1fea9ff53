/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The connections of a replication session between two threads of one process.
 *
 * This implements the network port without a socket, so a move needs no listener and no certificate, and
 * runs unchanged in the simulator.  Each direction of a channel has three buffers: one that the sender fills,
 * one that the receiver drains, and one in transit.  An exchange swaps an end's buffers with those in
 * transit.  The site runs the exchanges of the two ends in turn, which is all the synchronization there is.
 *
 * The channels are opened once.  If one closes, the pipe is broken, and its owner starts over with a new one.
 */
#include "engine/shard/core/move_pipe.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "engine/base/saturate.h"

#define BUFFER_BYTES (1u << 20)
#define BUFFERS (2u * 3u * PIPE_CHANNELS)

static struct pipe_channel *channel_of(struct net_conn *c)
{
	return container_of(c, struct pipe_channel, conn);
}

static void finish(struct net_io_req **req, int rc)
{
	if (*req != NULL)
		completion_fire(&(*req)->done, rc);
	*req = NULL;
}

static void fill(struct pipe_channel *ch)
{
	struct net_io_req *req = ch->send;

	for (uint32_t i = 0; req != NULL && i < req->iov_count; i++) {
		struct iovec *v = &req->iov[i];
		uint32_t bytes = (uint32_t)min_u64(v->iov_len, BUFFER_BYTES - ch->out.end);

		if (bytes != 0) {
			memcpy(ch->out.data + ch->out.end, v->iov_base, bytes);
			v->iov_base = (uint8_t *)v->iov_base + bytes;
		}
		ch->out.end += bytes;
		v->iov_len -= bytes;
		if (v->iov_len != 0)
			return; /* wait: an empty buffer */
	}
	finish(&ch->send, 0);
}

static void drain(struct pipe_channel *ch)
{
	uint32_t begin = ch->in.begin;

	if (ch->receive == NULL || ch->in.begin == ch->in.end)
		return;
	for (uint32_t i = 0; i < ch->receive->iov_count; i++) {
		const struct iovec *v = &ch->receive->iov[i];
		uint32_t bytes = (uint32_t)min_u64(v->iov_len, ch->in.end - ch->in.begin);

		if (bytes != 0)
			memcpy(v->iov_base, ch->in.data + ch->in.begin, bytes);
		ch->in.begin += bytes;
	}
	finish(&ch->receive, (int)(ch->in.begin - begin));
	if (ch->in.begin == ch->in.end)
		op_wake(ch->end->wake);
}

static void pipe_send(struct net_conn *c, struct net_io_req *req)
{
	struct pipe_channel *ch = channel_of(c);

	ch->send = req;
	if (ch->shut)
		finish(&ch->send, -ERR_CLOSED);
	fill(ch);
	op_wake(ch->end->wake);
}

static void pipe_receive(struct net_conn *c, struct net_io_req *req)
{
	struct pipe_channel *ch = channel_of(c);

	ch->receive = req;
	if (ch->shut)
		finish(&ch->receive, -ERR_CLOSED);
	drain(ch);
}

static void pipe_shutdown(struct net_conn *c)
{
	struct pipe_channel *ch = channel_of(c);

	ch->shut = ch->end->broken = true;
	finish(&ch->send, -ERR_CLOSED);
	finish(&ch->receive, -ERR_CLOSED);
}

static void pipe_close(struct net_conn **c)
{
	pipe_shutdown(*c);
	*c = NULL;
}

static bool pipe_peer_closed(struct net_conn *c)
{
	return channel_of(c)->shut;
}

static void pipe_peer_name(struct net_conn *c, char *text, uint32_t bytes)
{
	snprintf(text, bytes, "this site");
}

static int pipe_listen(struct net *net, const char *address, struct net_listener **ret)
{
	*ret = &container_of(net, struct pipe_end, net)->listener;
	return 0;
}

static void pipe_accept(struct net_listener *l, struct net_accept_req *req)
{
	struct pipe_end *end = container_of(l, struct pipe_end, listener);

	if (end->opened == PIPE_CHANNELS) {
		end->accept = req;
		return;
	}
	req->conn = &end->channels[end->opened++].conn;
	completion_fire(&req->done, 0);
}

static void pipe_unlisten(struct net_listener **l)
{
	struct pipe_end *end = container_of(*l, struct pipe_end, listener);

	if (end->accept != NULL)
		completion_fire(&end->accept->done, -ERR_CANCELED);
	end->accept = NULL;
	*l = NULL;
}

static void pipe_connect(struct net *net, struct net_connect_req *req)
{
	struct pipe_end *end = container_of(net, struct pipe_end, net);
	bool left = end->opened < PIPE_CHANNELS;

	req->conn = left ? &end->channels[end->opened++].conn : NULL;
	completion_fire(&req->done, left ? 0 : -ERR_UNREACHABLE);
}

int pipe_init(struct pipe *p)
{
	static const struct net_ops ops = {.listen = pipe_listen,
					   .accept = pipe_accept,
					   .unlisten = pipe_unlisten,
					   .connect = pipe_connect,
					   .send = pipe_send,
					   .recv = pipe_receive,
					   .shutdown = pipe_shutdown,
					   .close = pipe_close,
					   .peer_closed = pipe_peer_closed,
					   .peer_name = pipe_peer_name};
	uint8_t *next = p->memory = malloc((size_t)BUFFERS * BUFFER_BYTES);

	if (next == NULL)
		return -ERR_NOMEM;
	for (uint32_t e = 0; e < 2; e++) {
		p->ends[e].net.ops = p->ends[e].listener.ops = &ops;
		for (uint32_t i = 0; i < PIPE_CHANNELS; i++, next += (size_t)3 * BUFFER_BYTES) {
			p->ends[e].channels[i] =
				(struct pipe_channel){.conn = {&ops},
						      .end = &p->ends[e],
						      .in = {next},
						      .out = {next + BUFFER_BYTES}};
			p->transit[e][i].data = next + (size_t)2 * BUFFER_BYTES;
		}
	}
	return 0;
}

void pipe_fini(struct pipe *p)
{
	free(p->memory);
}

/* Returns whether `from` had data and `to` was empty. */
static bool pass(struct pipe_buffer *from, struct pipe_buffer *to)
{
	uint8_t *empty = to->data;

	if (from->begin == from->end || to->begin != to->end)
		return false;
	*to = *from;
	*from = (struct pipe_buffer){.data = empty};
	return true;
}

bool pipe_exchange(struct pipe *p, uint32_t end)
{
	bool passed = false;

	for (uint32_t i = 0; i < PIPE_CHANNELS; i++) {
		struct pipe_channel *ch = &p->ends[end].channels[i];

		passed |= pass(&ch->out, &p->transit[end][i]);
		passed |= pass(&p->transit[1 - end][i], &ch->in);
		fill(ch);
		drain(ch);
	}
	return passed;
}
