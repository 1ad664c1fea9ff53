/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Running a client's request on a shard.
 *
 * A bridge is a small admin server in the shard's thread with one session, so every command runs there exactly
 * as on a site with one store.  Its connection is a stand-in: requests are passed to the handler directly, and
 * a response stays in flight until the site collects it, which keeps the backpressure of streams.  The bridge
 * is freed when both its session has ended and the site has released it.
 */
#include "engine/daemon/admin/bridge.h"

#include <stdio.h>
#include <stdlib.h>

#include "engine/daemon/admin/server_state.h"
#include "engine/daemon/admin/shards.h"

struct bridge {
	uint32_t shard;
	struct shard_notice notice;
	/* The rest belongs to the shard's thread. */
	struct shard_view *view;
	struct net_conn conn;
	struct net_io_req *send, *recv;
	struct session *session; /* NULL: it has ended */
	bool released;
	struct admin_server server;
};

struct errand {
	struct session *client;
	struct bridge **bridge;
	uint32_t shard;
	const Adm__Request *request;
	struct arena *arena;
	ProtobufCMessage *response;
	struct mono_ns deadline;
	int rc;
};

static void complete(struct net_io_req **req, int rc)
{
	if (*req != NULL)
		completion_fire(&(*req)->done, rc);
	*req = NULL;
}

static void conn_send(struct net_conn *conn, struct net_io_req *req)
{
	struct bridge *b = container_of(conn, struct bridge, conn);

	b->send = req;
	if (b->released)
		complete(&b->send, -ERR_CLOSED);
	else
		b->view->notify(b->view, &b->notice);
}

static void conn_recv(struct net_conn *conn, struct net_io_req *req)
{
	container_of(conn, struct bridge, conn)->recv = req;
}

static void conn_shutdown(struct net_conn *conn)
{
	complete(&container_of(conn, struct bridge, conn)->send, -ERR_CLOSED);
	complete(&container_of(conn, struct bridge, conn)->recv, -ERR_CLOSED);
}

static void conn_close(struct net_conn **conn)
{
	container_of(*conn, struct bridge, conn)->session = NULL;
	*conn = NULL;
}

static void conn_name(struct net_conn *conn, char *text, uint32_t bytes)
{
	snprintf(text, bytes, "site");
}

static const struct net_ops conn_ops = {.send = conn_send,
					.recv = conn_recv,
					.shutdown = conn_shutdown,
					.close = conn_close,
					.peer_name = conn_name};

/* Runs once, when the session has ended. */
static void bridge_step(struct op *op)
{
	struct bridge *b = container_of(op, struct bridge, server.op);

	conductor_detach(b->server.o.conductor);
	b->server.o.conductor = NULL;
	if (b->released)
		free(b);
	else
		b->view->notify(b->view, &b->notice);
}

static int bridge_open(struct shard_view *v, struct errand *e)
{
	struct bridge *b;

	if (v->conductor == NULL || !conductor_retain(v->conductor))
		return -ERR_SUSPENDED;
	b = calloc(1, sizeof(*b));
	if (b != NULL) {
		b->shard = e->shard;
		b->view = v;
		b->conn.ops = &conn_ops;
		b->notice.op = &e->client->channel.op;
		list_link_init(&b->notice.link);
		admin_view(e->client->server, e->shard, v, &b->server);
		op_init(&b->server.op, v->env->ready, bridge_step);
		list_init(&b->server.sessions);
	}
	if (b == NULL || session_new(&b->server, &b->conn, e->client->access.door) < 0) {
		conductor_detach(v->conductor);
		free(b);
		return -ERR_NOMEM;
	}
	b->session = container_of(list_first(&b->server.sessions), struct session, link);
	b->session->state = SESSION_IDLE;
	*e->bridge = b;
	return 0;
}

static void release(struct shard_view *v, void *arg)
{
	struct errand *e = arg;
	struct bridge *b = *e->bridge;

	*e->bridge = NULL;
	b->released = b->server.stopping = true;
	conn_shutdown(&b->conn);
	if (list_linked(&b->notice.link))
		list_remove(&b->notice.link);
	if (b->session != NULL)
		op_wake(&b->session->channel.op);
	else if (b->server.o.conductor == NULL)
		free(b);
}

static void start(struct shard_view *v, void *arg)
{
	struct errand *e = arg;
	struct session *s = *e->bridge != NULL ? (*e->bridge)->session : NULL;

	if (*e->bridge != NULL && (s == NULL || s->state != SESSION_IDLE))
		release(v, e); /* it was idle for too long */
	e->rc = *e->bridge == NULL ? bridge_open(v, e) : 0;
	if (e->rc < 0)
		return;
	s = (*e->bridge)->session;
	s->id = e->client->id;
	s->access = e->client->access;
	s->access.quota = NULL;
	s->forward.group = e->client->forward.group;
	channel_events(&s->channel);
	channel_deadline(&s->channel, 0);
	command_dispatch(s, e->request);
	op_wake(&s->channel.op);
	e->rc = s->state == SESSION_CHANGE;
}

static void collect(struct shard_view *v, void *arg)
{
	struct errand *e = arg;
	struct bridge *b = *e->bridge;

	b->notice.arrived = false;
	if (b->send == NULL) {
		e->rc = b->session == NULL ? -ERR_CLOSED : -ERR_AGAIN;
		return;
	}
	e->rc = frame_decode(e->arena, &adm__response__descriptor,
			     (const uint8_t *)b->send->iov->iov_base + FRAME_HEAD_BYTES,
			     (uint32_t)b->send->iov->iov_len - FRAME_HEAD_BYTES, &e->response);
	e->deadline = b->session->channel.deadline;
	complete(&b->send, 0);
	if (e->rc == 0 && !((Adm__Response *)e->response)->more && b->session->carry == NULL)
		release(v, e);
}

static int run(struct errand *e, shard_function *f)
{
	struct shard_directory *d = e->client->server->o.shards;

	(void)d->call(d, e->shard, f, e);
	return e->rc;
}

int bridge_request(struct session *s, uint32_t shard, struct bridge **bridge,
		   const Adm__Request *request)
{
	return run(&(struct errand){s, bridge, shard, request, .rc = -ERR_TIMEOUT}, start);
}

int bridge_response(struct session *s, struct bridge **bridge, struct arena *arena,
		    Adm__Response **ret_response, struct mono_ns *ret_deadline)
{
	struct errand e = {s, bridge, (*bridge)->shard, .arena = arena, .rc = -ERR_AGAIN};

	if ((*bridge)->notice.arrived)
		(void)run(&e, collect);
	*ret_response = (Adm__Response *)e.response;
	*ret_deadline = e.deadline;
	return e.rc;
}

void bridge_close(struct session *s, struct bridge **bridge)
{
	if (*bridge != NULL)
		(void)run(&(struct errand){s, bridge, (*bridge)->shard}, release);
}
