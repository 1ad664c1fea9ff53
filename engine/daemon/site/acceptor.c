/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The replication listener of a site.
 *
 * We read exactly the first frame of each connection, a HELLO, and move the connection to the shard that it
 * names.  That shard checks the sender.  If it is unavailable, another one sends the refusal.
 */
#include <stdlib.h>

#include "engine/daemon/site/shard_state.h"
#include "proto/repl.h"

#define CALLERS_MAX 128u       /* more wait in the listener's backlog */
#define HELLO_BYTES_MAX 1024u  /* a later version may extend it */
#define HELLO_NS (12 * SEC_NS) /* as long as a caller on an overloaded machine tries */
#define TICK_NS (20 * MS_NS)

enum { WAIT_ACCEPT = 1, WAIT_TIMER = 2, WAIT_RECV = 1 };

struct caller {
	struct op op;
	struct list_link link;
	struct acceptor *acceptor;
	struct net_conn *conn;
	struct net_io_req recv;
	struct iovec iov;
	struct mono_ns deadline;
	bool receiving;
	int move_rc;
	uint32_t bytes;
	uint8_t frame[FRAME_HEADER_BYTES + HELLO_BYTES_MAX];
	struct frame_hello hello;
};

struct acceptor {
	struct op op;
	struct shard_set *set;
	struct net_listener *listener; /* NULL: stopping */
	struct net_accept_req accept;
	bool accepting;
	struct mono_ns paused_until;
	struct timer timer;
	struct list callers;
	uint32_t caller_count;
	struct completion *stopped;
};

static void caller_free(struct caller *c)
{
	op_unqueue(&c->op);
	list_remove(&c->link);
	c->acceptor->caller_count--;
	free(c);
}

/* How many bytes are still missing, or an error. */
static int parse(struct caller *c)
{
	const uint8_t *head = c->frame + FRAME_HEADER_BYTES;
	struct frame_header h;

	if (c->bytes < FRAME_HEADER_BYTES)
		return (int)(FRAME_HEADER_BYTES - c->bytes);
	if (frame_header_decode(c->frame, &h) < 0 || h.kind != FRAME_HELLO ||
	    h.head_bytes > HELLO_BYTES_MAX)
		return -ERR_PROTOCOL;
	if (c->bytes < FRAME_HEADER_BYTES + h.head_bytes)
		return (int)(FRAME_HEADER_BYTES + h.head_bytes - c->bytes);
	return frame_head_check(&h, head) < 0 ? -ERR_CORRUPT
					      : frame_hello_decode(head, h.head_bytes, &c->hello);
}

static void adopt(struct shard_view *v, void *arg)
{
	struct shard *s = container_of(v, struct shard, local.view);
	struct caller *c = arg;

	if (v->conductor == NULL || s->local.repl == NULL)
		return;
	c->move_rc = net_move(c->conn, &s->host->replication);
	if (c->move_rc == 0)
		repl_adopt(s->local.repl, &c->conn, &c->hello);
}

static int hand_over(struct caller *c)
{
	struct shard_set *set = c->acceptor->set;
	uint32_t wanted = c->hello.to_shard;
	struct shard *s = wanted < SHARDS_MAX && shard_answers(&set->shards[wanted])
				  ? &set->shards[wanted]
				  : shard_set_first(set);

	c->move_rc = -ERR_CLOSED;
	if (s != NULL)
		(void)shard_call(s, adopt, c);
	return c->move_rc;
}

static void caller_step(struct op *op)
{
	struct caller *c = container_of(op, struct caller, op);
	bool over = c->acceptor->listener == NULL ||
		    clock_now(c->acceptor->set->env->clock).v >= c->deadline.v;
	int missing = -ERR_CLOSED;

	if (over)
		net_shutdown(c->conn);
	if (op->waits != 0)
		return;
	if (!over && (!c->receiving || c->recv.done.rc > 0)) {
		c->bytes += c->receiving ? (uint32_t)c->recv.done.rc : 0;
		missing = parse(c);
	}
	c->receiving = missing > 0;
	if (c->receiving) {
		c->iov = (struct iovec){c->frame + c->bytes, (size_t)missing};
		c->recv.iov = &c->iov;
		c->recv.iov_count = 1;
		completion_arm(&c->recv.done, op, WAIT_RECV);
		net_recv(c->conn, &c->recv);
	} else if (missing < 0 || hand_over(c) != -ERR_AGAIN) {
		net_close(&c->conn);
		op_wake(&c->acceptor->op);
		caller_free(c);
	}
}

static void welcome(struct acceptor *a, uint64_t now)
{
	struct caller *c = a->accept.done.rc == 0 ? calloc(1, sizeof(*c)) : NULL;

	a->accepting = false;
	if (c == NULL) {
		net_close(&a->accept.conn);
		a->paused_until.v = now + TICK_NS;
		return;
	}
	op_init(&c->op, a->set->env->ready, caller_step);
	c->acceptor = a;
	c->conn = a->accept.conn;
	c->deadline.v = now + HELLO_NS;
	list_link_init(&c->link);
	list_push_back(&a->callers, &c->link);
	a->caller_count++;
}

static void acceptor_step(struct op *op)
{
	struct acceptor *a = container_of(op, struct acceptor, op);
	struct clock *clock = a->set->env->clock;
	uint64_t now = clock_now(clock).v;

	if (a->accepting && (op->waits & WAIT_ACCEPT) == 0)
		welcome(a, now);
	LIST_FOR_EACH(n, &a->callers)
		op_wake(&container_of(n, struct caller, link)->op);
	if (a->listener == NULL) {
		if (op->waits == 0 && a->caller_count == 0 && a->stopped != NULL) {
			completion_fire(a->stopped, 0);
			a->stopped = NULL;
		}
		return;
	}
	if (!a->accepting && a->caller_count < CALLERS_MAX && now >= a->paused_until.v) {
		a->accepting = true;
		a->accept.conn = NULL;
		completion_arm(&a->accept.done, op, WAIT_ACCEPT);
		net_accept(a->listener, &a->accept);
	}
	if ((op->waits & WAIT_TIMER) == 0 && (a->caller_count != 0 || !a->accepting)) {
		a->timer.deadline.v = now + TICK_NS;
		completion_arm(&a->timer.done, op, WAIT_TIMER);
		clock_timer_arm(clock, &a->timer);
	}
}

int acceptor_open(struct shard_set *set, struct net *net, const char *address,
		  struct acceptor **ret)
{
	struct acceptor *a = calloc(1, sizeof(*a));
	int rc = a == NULL ? -ERR_NOMEM : net_listen(net, address, &a->listener);

	if (rc < 0) {
		free(a);
		return rc;
	}
	op_init(&a->op, set->env->ready, acceptor_step);
	a->set = set;
	list_init(&a->callers);
	op_wake(&a->op);
	*ret = a;
	return 0;
}

void acceptor_stop(struct acceptor *a, struct completion *done)
{
	net_unlisten(&a->listener);
	a->stopped = done;
	op_wake(&a->op);
}

void acceptor_free(struct acceptor *a)
{
	if (a == NULL)
		return;
	LIST_FOR_EACH_SAFE(n, &a->callers)
		caller_free(container_of(n, struct caller, link));
	op_unqueue(&a->op);
	free(a);
}
