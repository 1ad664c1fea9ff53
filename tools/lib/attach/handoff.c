/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Handing the connections of clients to a primary on this host.
 *
 * A client negotiates with the helper's server as usual.  We then open the volume at the site on the same
 * terms, with the holder token and in a slot of the session, check that it is the attached volume in its
 * content generation, and send the client's socket.  Its requests wait in that socket meanwhile.
 *
 *	WAIT -> TALK -> SEND -> JOINED		any -> ENDING -> freed
 *
 * We keep a descriptor of the socket, and shut it down whenever the remote leaves the site.  The client
 * must then reconnect and resend.  While there is no local primary, the server forwards as usual, and it
 * closes those connections once there is one again.
 *
 * The site serves the client for as long as our connection is open.  After the handoff we therefore poll that
 * connection and leave no receive pending on it: io_uring keeps the socket of a pending request open for
 * some milliseconds after its process has been killed, and the client could write meanwhile.
 *
 * An old copy of a write cannot follow the resent one.  A site starts no write from a socket that is shut
 * down, which for a Unix socket takes effect at once, and runs overlapping writes in order.  Writes that
 * the helper has queued for an earlier connection are answered before a handoff begins.
 */
#include "tools/lib/attach/handoff.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "engine/base/assert.h"
#include "engine/base/log.h"
#include "engine/nbd/nbd_context.h"
#include "engine/nbd/nbd_request.h"
#include "engine/port/clock.h"
#include "tools/lib/attach/export.h"
#include "tools/lib/attach/line.h"

#define FIRST_SLOT 2U /* after those of the remote and the kernel */
#define TICK_NS (10 * MS_NS)
#define JOINED_TICK_NS SEC_NS /* only frees descriptors: a site shuts the client down itself */

enum { WAIT_SEND = 1, WAIT_RECV = 2, WAIT_TIMER = 4 };
enum handoff_state { HANDOFF_WAIT, HANDOFF_TALK, HANDOFF_SEND, HANDOFF_JOINED, HANDOFF_ENDING };

struct handoff {
	struct op op;
	struct handoffs *set;
	enum handoff_state state;
	struct net_conn *client, *site;
	uint64_t barrier;
	int pid;		 /* of the client */
	struct mono_ns deadline; /* of TALK and SEND */
	struct timer timer;
	struct net_io_req send, recv;
	struct iovec send_iov, recv_iov;
	uint8_t sent, received;
	struct line line;
};

struct handoffs {
	struct nbd_taker taker;
	const struct env *env;
	struct handoffs_opts opts;
	const struct remote *remote;
	struct op *owner;
	uint64_t pauses; /* the remote's, when the present handoffs began */
	char site[sizeof(((struct line *)NULL)->address)];
	bool failed;   /* until the remote leaves that site */
	bool declined; /* the server may be forwarding a client */
	struct handoff *slots[HANDOFFS_MAX];
	int cut_pid; /* of the last client that we have disconnected, which may keep reconnecting */
	struct completion *done;
};

static void end(struct handoff *h)
{
	if (h->state == HANDOFF_ENDING)
		return;
	h->state = HANDOFF_ENDING;
	clock_timer_disarm(h->set->env->clock, &h->timer);
	net_shutdown(h->client);
	if (h->site != NULL)
		net_shutdown(h->site);
	line_end(&h->line, "closed");
	op_wake(&h->op);
}

static void end_all(struct handoffs *set)
{
	for (uint32_t i = 0; i < HANDOFFS_MAX; i++)
		if (set->slots[i] != NULL) {
			if (set->slots[i]->state != HANDOFF_ENDING && set->slots[i]->pid > 0)
				set->cut_pid = set->slots[i]->pid;
			end(set->slots[i]);
		}
}

static void fail(struct handoff *h, const char *why)
{
	struct handoffs *set = h->set;

	log_warn(set->env->log, "attach", "cannot hand a client to %s: %s; forwarding its requests",
		 set->site, why);
	set->failed = true;
	op_wake(set->owner);
	end(h);
}

static void follow_remote(struct handoffs *set, struct remote_view *view)
{
	remote_view(set->remote, view);
	if (view->state != REMOTE_FAILED && view->pauses == set->pauses &&
	    (view->state != REMOTE_SERVED || strcmp(view->site, set->site) == 0))
		return;
	end_all(set);
	set->pauses = view->pauses;
	snprintf(set->site, sizeof(set->site), "%s", view->site);
	set->failed = false;
}

static void step_wait(struct handoff *h, const struct remote_view *view)
{
	struct handoffs *set = h->set;

	if (view->state != REMOTE_SERVED || !remote_has_passed(set->remote, h->barrier))
		return;
	h->state = HANDOFF_TALK;
	h->deadline.v = clock_now(set->env->clock).v + set->opts.silent_ns;
	h->line.tls = view->tls;
	remote_terms(set->remote, &h->line.terms);
	line_open(&h->line, set->opts.volume, &set->opts.session, ++set->opts.gen);
}

/* Why the site's connection cannot stand in for the client's, or NULL. */
static const char *mismatch(const struct line *l, const struct remote_view *view)
{
	const struct talk_export *attached = &view->export;
	const struct talk *t = &l->talk;

	if (!line_is_plain(l) || !t->local.answered)
		return "it does not offer the local path";
	if (!uuid_equal(&t->export.uuid, &attached->uuid) ||
	    !uuid_equal(&t->export.group, &attached->group) ||
	    t->export.content != attached->content || t->export.bytes < attached->bytes ||
	    t->export.block_bytes != attached->block_bytes)
		return "the volume was replaced";
	if ((t->flags & NBD_FLAG_READ_ONLY) != 0 && !view->read_only && !l->handoff.read_only)
		return "it now admits this client only for reading";
	if (t->structured != l->handoff.structured || t->extended != l->handoff.extended ||
	    t->has_map != l->handoff.map || (t->has_map && t->map_id != NBD_ALLOCATION_ID))
		return "it does not support the client's options";
	return NULL;
}

static void await_byte(struct handoff *h)
{
	h->recv_iov = (struct iovec){&h->received, 1};
	h->recv.iov = &h->recv_iov;
	h->recv.iov_count = 1;
	completion_arm(&h->recv.done, &h->op, WAIT_RECV);
	net_recv(h->site, &h->recv);
}

static void step_talk(struct handoff *h, const struct remote_view *view)
{
	const char *why;

	if (h->line.state != LINE_IDLE && h->line.state != LINE_READY)
		return;
	why = h->line.state == LINE_IDLE ? h->line.fault : mismatch(&h->line, view);
	if (why != NULL) {
		fail(h, why);
		return;
	}
	h->state = HANDOFF_SEND;
	h->site = line_take(&h->line);
	h->send_iov = (struct iovec){&h->sent, 1};
	h->send.iov = &h->send_iov;
	h->send.iov_count = 1;
	completion_arm(&h->send.done, &h->op, WAIT_SEND);
	net_send_stream(h->site, h->client, &h->send);
	await_byte(h);
}

static void step_send(struct handoff *h)
{
	if ((h->op.waits & WAIT_SEND) != 0 ||
	    (h->send.done.rc == 0 && (h->op.waits & WAIT_RECV) != 0))
		return;
	if (h->send.done.rc < 0 || h->recv.done.rc != 1) {
		fail(h, "it did not receive the socket");
		return;
	}
	h->state = HANDOFF_JOINED;
}

static bool site_has_closed(const struct handoff *h)
{
	return h->state == HANDOFF_JOINED && net_peer_closed(h->site);
}

static void finish_closing(struct handoffs *set)
{
	for (uint32_t i = 0; i < HANDOFFS_MAX; i++)
		if (set->slots[i] != NULL)
			return;
	completion_fire(set->done, 0);
	free(set);
}

static void release(struct handoff *h)
{
	assert(h->op.waits == 0 && h->line.state == LINE_IDLE);
	net_close(&h->site);
	net_close(&h->client);
	h->set->slots[h->line.handoff.slot - FIRST_SLOT] = NULL;
	op_wake(h->set->owner);
	op_unqueue(&h->line.op);
	op_unqueue(&h->op);
	free(h->line.stage);
	free(h);
}

static void step_ending(struct handoff *h)
{
	struct handoffs *set = h->set;

	if (h->op.waits != 0 || h->line.state != LINE_IDLE)
		return;
	release(h);
	if (set->done != NULL)
		finish_closing(set);
}

static void handoff_step(struct op *op)
{
	struct handoff *h = container_of(op, struct handoff, op);
	struct clock *clock = h->set->env->clock;
	struct remote_view view = {0};

	if (h->state != HANDOFF_ENDING)
		follow_remote(h->set, &view);
	if (h->state == HANDOFF_WAIT)
		step_wait(h, &view);
	if (h->state == HANDOFF_TALK)
		step_talk(h, &view);
	if (h->state == HANDOFF_SEND)
		step_send(h);
	if ((h->state == HANDOFF_TALK || h->state == HANDOFF_SEND) &&
	    clock_now(clock).v > h->deadline.v)
		fail(h, "it is not responding");
	if (site_has_closed(h))
		end(h);
	if (h->state != HANDOFF_ENDING && (op->waits & WAIT_TIMER) == 0) {
		h->timer.deadline.v = clock_now(clock).v +
				      (h->state == HANDOFF_JOINED ? JOINED_TICK_NS : TICK_NS);
		completion_arm(&h->timer.done, op, WAIT_TIMER);
		clock_timer_arm(clock, &h->timer);
	}
	if (h->state == HANDOFF_ENDING)
		step_ending(h);
}

static bool start(struct handoffs *set, uint32_t index, struct net_conn *client,
		  const struct nbd_terms *terms)
{
	struct handoff *h = calloc(1, sizeof(*h));
	char peer[64];

	if (h == NULL)
		return false;
	op_init(&h->op, set->env->ready, handoff_step);
	line_init(&h->line, set->env, &h->op, NULL, "");
	if (!line_set_address(&h->line, set->site)) {
		free(h);
		return false;
	}
	h->line.for_kernel = h->line.resumes = h->line.local_path = true;
	h->line.handoff = (struct talk_handoff){.slot = FIRST_SLOT + index,
						.structured = terms->structured,
						.extended = terms->extended,
						.map = terms->contexts != 0,
						.read_only = terms->read_only};
	net_peer_name(client, peer, sizeof(peer));
	h->pid = export_peer_pid(peer);
	h->set = set;
	h->client = client;
	h->barrier = remote_barrier(set->remote);
	set->slots[index] = h;
	op_wake(&h->op);
	return true;
}

static bool take(struct nbd_taker *taker, struct net_conn *conn, const struct nbd_terms *terms)
{
	struct handoffs *set = container_of(taker, struct handoffs, taker);
	struct remote_view view;

	follow_remote(set, &view);
	if (!handoffs_are_possible(set)) {
		set->declined = true;
		return false;
	}
	for (uint32_t i = 0; i < HANDOFFS_MAX; i++) {
		struct handoff *h = set->slots[i];

		if (h != NULL && site_has_closed(h)) { /* since its last tick */
			end(h);
			release(h);
		}
		if (set->slots[i] == NULL)
			return start(set, i, conn, terms);
	}
	return false;
}

int handoffs_open(const struct env *env, const struct handoffs_opts *opts,
		  const struct remote *remote, struct op *owner, struct handoffs **ret)
{
	struct handoffs *set = malloc(sizeof(*set));

	if (set == NULL)
		return -ERR_NOMEM;
	*set = (struct handoffs){
		.taker.take = take, .env = env, .opts = *opts, .remote = remote, .owner = owner};
	*ret = set;
	return 0;
}

void handoffs_close(struct handoffs **handoffs, struct completion *done)
{
	struct handoffs *set = *handoffs;

	*handoffs = NULL;
	end_all(set);
	set->done = done;
	finish_closing(set);
}

struct nbd_taker *handoffs_taker(struct handoffs *set)
{
	return &set->taker;
}

void handoffs_look(struct handoffs *set, struct nbd_server *server)
{
	struct remote_view view;

	follow_remote(set, &view);
	if (!set->declined || !handoffs_are_possible(set))
		return;
	set->declined = false;
	nbd_server_dismiss_clients(server);
}

uint32_t handoffs_count(const struct handoffs *set, bool only_writers, int other_than)
{
	uint32_t count = 0;

	for (uint32_t i = 0; i < HANDOFFS_MAX; i++) {
		const struct handoff *h = set->slots[i];

		count += h != NULL && h->state != HANDOFF_ENDING && h->pid != other_than &&
			 !(only_writers && h->line.handoff.read_only) && !site_has_closed(h);
	}
	return count;
}

int handoffs_cut_pid(const struct handoffs *set)
{
	return set->cut_pid;
}

bool handoffs_are_possible(const struct handoffs *set)
{
	struct remote_view view;

	remote_view(set->remote, &view);
	return view.state == REMOTE_SERVED && view.takes_handoffs && !set->failed;
}
