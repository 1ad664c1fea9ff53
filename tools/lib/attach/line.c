/* SPDX-License-Identifier: Apache-2.0 */
/*
 * tools/lib/attach/line.c
 * Purpose.     Carry errands to a site and their answers back.
 * Invariants.  L1  At most one send and one receive are under way; IDLE means none, and no net connection
 *                  but one that is kept for reuse.
 *              L2  An answer that does not fit its request ends the line; the errand stays, for the next one.
 *              L3  A READ is answered only when all its bytes have come.
 * Ownership.   Payloads are sent from, and data is received into, the bufs of the errands; only what came together with
 *              the head of its chunk is copied.
 * Failure.     Whatever happens ends the line, and `fault` says why.
 * Limits.      LINE_SEND_MAX requests per send; the owner watches the time.
 */
#include "tools/lib/attach/line.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "engine/base/assert.h"
#include "engine/base/err.h"
#include "engine/base/log.h"
#include "engine/port/clock.h"
#include "engine/tls/tls.h"
#include "tools/lib/attach/answer.h"

#define TRUST_ADVICE                                                                       \
	"; both certificates must come from the same CA, and the site's must contain the " \
	"--site address"

/* A site ends a negotiation after 10 s or 256 options, and each attempt has five. */
#define REUSE_NS (5 * SEC_NS)
#define REUSES_MAX 48u
/* What follows a large read is mostly another one, which is better received in place than copied. */
#define LARGE_READ_BYTES (128u << 10)
#define STAGE_BYTES_BEHIND_LARGE (8u << 10)

#define FALLBACK_NS (3 * SEC_NS) /* longer than an owner waits between attempts */

enum { WAIT_CONNECT = 1, WAIT_RECV = 2, WAIT_SEND = 4 };

_Static_assert(LINE_STAGE_BYTES / 2 >= NBD_EXT_CHUNK_BYTES + ANSWER_BYTES_MAX,
	       "a chunk without data fits what is free after moving");

static void line_step(struct op *op);
static void send_options(struct line *l, const struct cursor *out);
static void send_start(struct line *l, uint32_t iovs);

static void line_move(struct line *l, enum line_state state)
{
	l->state = state;
	l->began = clock_now(l->env->clock);
	op_wake(l->owner);
}

void line_init(struct line *l, const struct env *env, struct op *owner, uint8_t *stage,
	       const char *address)
{
	memset(l, 0, sizeof(*l));
	op_init(&l->op, env->ready, line_step);
	l->env = env;
	l->owner = owner;
	l->stage = stage;
	snprintf(l->address, sizeof(l->address), "%s", address);
}

static void close_kept(struct line *l)
{
	if (l->state != LINE_IDLE || l->net == NULL)
		return;
	net_shutdown(l->net);
	net_close(&l->net);
}

static void resume(struct line *l, const struct talk_local *local)
{
	struct cursor out;

	cursor_init(&out, l->out, sizeof(l->out));
	talk_resume(&l->talk, local, &out);
	l->reuses_left--;
	line_move(l, LINE_TALK);
	send_options(l, &out);
}

bool line_set_address(struct line *l, const char *address)
{
	assert(l->state == LINE_IDLE);
	if (strcmp(l->address, address) != 0)
		close_kept(l);
	snprintf(l->address, sizeof(l->address), "%s", address);
	if (l->stage == NULL)
		l->stage = malloc(LINE_STAGE_BYTES);
	return l->stage != NULL;
}

void line_open(struct line *l, const char *volume, const struct uuid *session, uint64_t gen)
{
	const struct talk_local local = l->talk.local;
	uint8_t host_id[NET_HOST_ID_BYTES];

	assert(l->state == LINE_IDLE && l->op.waits == 0); /* L1 */
	talk_init(&l->talk, volume, session, gen, l->tls != NULL);
	talk_for(&l->talk, l->purpose);
	talk_on_terms(&l->talk, &l->terms);
	if (l->for_kernel) {
		talk_for_kernel(&l->talk);
		talk_for_handoff(&l->talk, &l->handoff);
	}
	if (l->resumes)
		talk_as_resumed(&l->talk);
	l->unwanted = false;
	l->stage_at = l->stage_end = 0;
	l->refusal = 0;
	if (l->net != NULL && l->reuses_left > 0 && clock_now(l->env->clock).v < l->reuse_until.v) {
		resume(l, &local);
		return;
	}
	close_kept(l);
	if (net_host_id(l->env->net, host_id))
		talk_from_host(&l->talk, host_id,
			       l->local_path && clock_now(l->env->clock).v >= l->fallback_until.v);
	l->fallback_until.v = 0;
	l->switching = false;
	l->reuse_until.v = clock_now(l->env->clock).v + REUSE_NS;
	l->reuses_left = REUSES_MAX;
	snprintf(l->connect.address, sizeof(l->connect.address), "%s", l->address);
	completion_arm(&l->connect.done, &l->op, WAIT_CONNECT);
	line_move(l, LINE_CONNECT);
	net_connect(l->env->net, &l->connect);
}

void line_serve(struct line *l, struct errands *errands)
{
	assert(l->state == LINE_READY);
	l->errands = errands;
	l->fill = NULL;
	l->answers = 0;
	write_through_begin(&l->write_through, l->talk.fua_is_free,
			    line_site_is_local(l) && line_is_plain(l));
	line_move(l, LINE_SERVE);
	op_wake(&l->op);
}

bool line_is_plain(const struct line *l)
{
	return l->tls == NULL || l->talk.local.offered;
}

bool line_is_held(const struct line *l)
{
	return l->state == LINE_TALK && l->talk.has_map;
}

struct net_conn *line_take(struct line *l)
{
	struct net_conn *net = l->net;

	assert(l->state == LINE_READY && l->for_kernel);
	assert(!l->recv_busy && !l->send_busy); /* L1 */
	if (l->tls != NULL)
		tls_unwrap_local(&net);
	l->net = NULL;
	line_move(l, LINE_IDLE);
	return net;
}

static bool is_unix(const struct line *l)
{
	return strncmp(l->address, "unix:", 5) == 0;
}

bool line_site_is_local(const struct line *l)
{
	return is_unix(l) || l->talk.local.same_host;
}

const char *line_path(const struct line *l)
{
	if (l->tls != NULL)
		return l->talk.local.offered ? NBD_PATH_LOCAL : NBD_PATH_TLS;
	return is_unix(l) ? NBD_PATH_UNIX : NBD_PATH_TCP;
}

/* Only this request ends our claim.  The send cannot block, because the site has answered every write before it. */
static bool disconnect(struct line *l)
{
	struct nbd_request request = {.type = NBD_CMD_DISC, .cookie = NBD_COOKIE_DETACH};
	bool is_idle = l->state == LINE_READY ||
		       (l->state == LINE_SERVE && list_empty(&l->errands->changes));

	if (!l->detaches || !l->talk.extended || l->send_busy || !is_idle)
		return false;
	nbd_put_ext_request(l->heads[0], &request);
	l->send_iov[0] = (struct iovec){l->heads[0], NBD_EXT_REQUEST_BYTES};
	send_start(l, 1);
	return true;
}

void line_end(struct line *l, const char *why)
{
	close_kept(l);
	if (l->state == LINE_IDLE || l->state == LINE_ENDING || l->unwanted)
		return;
	snprintf(l->fault, sizeof(l->fault), "%s", why);
	if (l->state == LINE_CONNECT) {
		l->unwanted = true; /* a connect cannot be taken back */
		return;
	}
	l->disconnecting = disconnect(l);
	if (l->state == LINE_SERVE && l->errands->count != 0 && !l->disconnecting)
		net_discard_unsent(l->net);
	line_move(l, LINE_ENDING);
	if (!l->disconnecting)
		net_shutdown(l->net);
	op_wake(&l->op);
}

/* --- bytes --- */

static bool expects_large_read(const struct line *l)
{
	struct errand *e = l->fill;

	if (e == NULL && l->errands != NULL && l->errands->count != 0)
		e = container_of(list_first(&l->errands->all), struct errand, all);
	return e != NULL && errand_io(e)->kind == VOLUME_READ &&
	       errand_io(e)->bytes >= LARGE_READ_BYTES;
}

static void recv_start(struct line *l)
{
	uint32_t count = 0, room;

	if (l->recv_busy)
		return;
	if (l->stage_at == l->stage_end) {
		l->stage_at = l->stage_end = 0;
	} else if (LINE_STAGE_BYTES - l->stage_end < LINE_STAGE_BYTES / 2) {
		memmove(l->stage, l->stage + l->stage_at, l->stage_end - l->stage_at);
		l->stage_end -= l->stage_at;
		l->stage_at = 0;
	}
	l->recv_data_bytes = l->fill != NULL ? l->fill_bytes : 0;
	if (l->recv_data_bytes > 0)
		l->recv_iov[count++] = (struct iovec){l->fill_at, l->fill_bytes};
	assert(l->stage_end < LINE_STAGE_BYTES);
	room = expects_large_read(l) ? STAGE_BYTES_BEHIND_LARGE : LINE_STAGE_BYTES - l->stage_end;
	assert(room <= LINE_STAGE_BYTES - l->stage_end);
	l->recv_iov[count++] = (struct iovec){l->stage + l->stage_end, room};
	l->recv.iov = l->recv_iov;
	l->recv.iov_count = count;
	l->recv_busy = true;
	completion_arm(&l->recv.done, &l->op, WAIT_RECV);
	net_recv(l->net, &l->recv);
}

static void send_start(struct line *l, uint32_t iovs)
{
	assert(!l->send_busy); /* L1 */
	l->send.iov = l->send_iov;
	l->send.iov_count = iovs;
	l->send_busy = true;
	completion_arm(&l->send.done, &l->op, WAIT_SEND);
	net_send(l->net, &l->send);
}

static void send_options(struct line *l, const struct cursor *out)
{
	l->send_iov[0] = (struct iovec){l->out, sizeof(l->out) - cursor_left(out)};
	send_start(l, 1);
}

/* The stream is broken: TLS says more than a code. */
static void end_broken(struct line *l, int rc)
{
	char fault[TALK_MESSAGE_BYTES - 32], text[LINE_FAULT_BYTES];

	net_fault(l->net, fault, sizeof(fault));
	if (l->switching && l->state == LINE_TALK && rc == -ERR_UNREACHABLE) {
		log_warn(l->env->log, "attach", "%s: %s; falling back to TLS", l->address, fault);
		l->fallback_until.v = clock_now(l->env->clock).v + FALLBACK_NS;
	}
	if (l->tls != NULL && l->state == LINE_TALK &&
	    (rc == -ERR_PERMISSION || rc == -ERR_PROTOCOL))
		l->refusal = NBD_REP_ERR_TLS_REQD;
	snprintf(text, sizeof(text), "%s%s", fault[0] != '\0' ? fault : err_text(rc),
		 l->refusal != 0 && rc == -ERR_PERMISSION ? TRUST_ADVICE : "");
	line_end(l, text);
}

/* What has come, and what has left, since the last step. */
static void reap(struct line *l)
{
	if (l->recv_busy && (l->op.waits & WAIT_RECV) == 0) {
		int rc = l->recv.done.rc;

		l->recv_busy = false;
		if (rc == 0) {
			line_end(l, "the site has closed the connection");
		} else if (rc < 0) {
			end_broken(l, rc);
		} else {
			uint32_t n = (uint32_t)rc,
				 data = n < l->recv_data_bytes ? n : l->recv_data_bytes;

			l->switching = false;
			if (data > 0)
				l->fill_at += data;
			l->fill_bytes -= data;
			l->stage_end += n - data;
		}
	}
	if (l->send_busy && (l->op.waits & WAIT_SEND) == 0) {
		l->send_busy = false;
		if (l->send.done.rc < 0)
			end_broken(l, l->send.done.rc);
	}
}

/* --- before it serves --- */

static void step_connect(struct line *l)
{
	if ((l->op.waits & WAIT_CONNECT) != 0)
		return; /* wait: the connect */
	if (l->connect.done.rc < 0) {
		if (!l->unwanted)
			snprintf(l->fault, sizeof(l->fault), "%s", err_text(l->connect.done.rc));
		l->unwanted = false;
		line_move(l, LINE_IDLE);
		return;
	}
	l->net = l->connect.conn;
	if (l->unwanted) {
		net_close(&l->net);
		l->unwanted = false;
		line_move(l, LINE_IDLE);
		return;
	}
	line_move(l, LINE_TALK);
}

/* The site waits for a handshake: from here on the stream is TLS, and the talk goes on in it. */
static bool seal(struct line *l, struct cursor *out)
{
	int rc = tls_seal_client(l->tls, l->address, &l->net);

	if (rc < 0)
		line_end(l, err_text(rc));
	else
		talk_sealed(&l->talk, out);
	return rc == 0;
}

static bool switch_to_local(struct line *l, struct cursor *out)
{
	int rc = l->stage_at == l->stage_end ? tls_accept_local(l->net, l->talk.offer)
					     : -ERR_PROTOCOL;

	l->switching = rc == 0;
	if (rc < 0)
		line_end(l, err_text(rc));
	else
		talk_switched(&l->talk, out);
	return rc == 0;
}

/*
 * Only a site that knows the volume is asked again.  A connection that has been passed to one store
 * of a site would not find a group that has moved to another.
 */
static void refused(struct line *l)
{
	l->refusal = l->talk.refusal;
	if (!l->reuse || (l->refusal != NBD_REP_ERR_POLICY && !l->talk.informed) ||
	    l->stage_at != l->stage_end) {
		line_end(l, l->talk.message);
		return;
	}
	snprintf(l->fault, sizeof(l->fault), "%s", l->talk.message);
	line_move(l, LINE_IDLE);
}

static void step_talk(struct line *l)
{
	struct cursor out;
	uint32_t used;

	if (l->recv_busy || l->send_busy)
		return; /* wait: the site's answers */
	cursor_init(&out, l->out, sizeof(l->out));
	do {
		used = talk_step(&l->talk, l->stage + l->stage_at, l->stage_end - l->stage_at,
				 &out);
		l->stage_at += used;
	} while (used > 0);
	if (l->talk.state == TALK_SEAL && !seal(l, &out))
		return;
	if (l->talk.state == TALK_SWITCH && !switch_to_local(l, &out))
		return;
	if (l->talk.state == TALK_REFUSED) {
		refused(l);
	} else if (l->talk.state == TALK_READY && l->for_kernel && l->stage_at != l->stage_end) {
		line_end(l, "the site sent an unsolicited reply");
	} else if (l->talk.state == TALK_READY) {
		line_move(l, LINE_READY);
	} else if (cursor_left(&out) < sizeof(l->out)) {
		send_options(l, &out);
	} else {
		recv_start(l);
	}
}

/* --- requests --- */

static void put_head(const struct line *l, uint8_t *at, struct errand *e)
{
	static const uint16_t types[] = {
		[VOLUME_READ] = NBD_CMD_READ,	      [VOLUME_WRITE] = NBD_CMD_WRITE,
		[VOLUME_FLUSH] = NBD_CMD_FLUSH,	      [VOLUME_TRIM] = NBD_CMD_TRIM,
		[VOLUME_ZERO] = NBD_CMD_WRITE_ZEROES, [VOLUME_STATUS] = NBD_CMD_BLOCK_STATUS,
	};
	const struct volume_io *io = errand_io(e);
	struct nbd_request r = {.type = types[io->kind],
				.cookie = e->number,
				.offset = io->kind == VOLUME_FLUSH ? 0 : io->off,
				.length = io->kind == VOLUME_FLUSH ? 0 : io->bytes};

	if ((io->flags & VOLUME_IO_FUA) != 0 || write_through_adds_fua(&l->write_through, io))
		r.flags |= NBD_CMD_FLAG_FUA;
	if ((io->flags & VOLUME_IO_NO_HOLE) != 0 && io->kind == VOLUME_ZERO)
		r.flags |= NBD_CMD_FLAG_NO_HOLE;
	if (io->kind == VOLUME_WRITE)
		r.flags |= NBD_CMD_FLAG_PAYLOAD_LEN;
	if (io->kind == VOLUME_STATUS && volume_look(io->buf)->one)
		r.flags |= NBD_CMD_FLAG_REQ_ONE;
	nbd_put_ext_request(at, &r);
}

static uint8_t *errand_data(struct errand *e)
{
	const struct volume_io *io = errand_io(e);

	return io->buf->data + io->off % BLOCK_BYTES;
}

/* The next one that the site must answer, or NULL. */
static struct errand *next_errand(struct line *l, struct mono_ns now)
{
	struct errand *e;

	while ((e = errands_send(l->errands, now)) != NULL &&
	       write_through_answers(&l->write_through, errand_io(e), now)) {
		errands_remove(l->errands, e);
		completion_fire(&errand_io(e)->done, 0);
	}
	return e;
}

static void send_errands(struct line *l)
{
	struct mono_ns now = clock_now(l->env->clock);
	uint32_t iovs = 0;

	if (l->send_busy)
		return;
	for (uint32_t i = 0; i < LINE_SEND_MAX; i++) {
		struct errand *e = next_errand(l, now);

		if (e == NULL)
			break;
		put_head(l, l->heads[i], e);
		l->send_iov[iovs++] = (struct iovec){l->heads[i], NBD_EXT_REQUEST_BYTES};
		if (errand_io(e)->kind == VOLUME_WRITE)
			l->send_iov[iovs++] = (struct iovec){errand_data(e), errand_io(e)->bytes};
	}
	if (iovs > 0)
		send_start(l, iovs);
}

/* --- answers --- */

static int error_of(uint32_t nbd)
{
	switch (nbd) {
	case NBD_EPERM:
		return -ERR_READONLY;
	case NBD_EINVAL:
		return -ERR_INVALID;
	case NBD_ENOSPC:
		return -ERR_FULL;
	default:
		return -ERR_IO;
	}
}

/* False: the answer does not cover the request (L3). */
static bool finish(struct line *l, struct errand *e)
{
	struct volume_io *io = errand_io(e);

	if (e->rc == 0 && (io->kind == VOLUME_READ || io->kind == VOLUME_STATUS) &&
	    e->covered != io->bytes)
		return false;
	l->answers += e->rc == 0;
	if (e->rc == 0) {
		l->answered = clock_now(l->env->clock);
		write_through_note(&l->write_through, io, l->answered);
	}
	errands_remove(l->errands, e);
	completion_fire(&io->done, e->rc);
	return true;
}

static bool is_inside(const struct volume_io *io, const struct answer *a)
{
	return io->kind == VOLUME_READ && a->off >= io->off && a->bytes <= io->bytes &&
	       a->off - io->off <= io->bytes - a->bytes;
}

/* Zeroes, and a note of the whole blocks of it, so that they are told as a hole again. */
static void take_hole(struct errand *e, const struct answer *a)
{
	struct volume_io *io = errand_io(e);
	uint64_t base = io->off / BLOCK_BYTES, end = a->off + a->bytes, last = io->off + io->bytes;

	memset(errand_data(e) + (a->off - io->off), 0, a->bytes);
	for (uint64_t b = a->off / BLOCK_BYTES; b * BLOCK_BYTES < end; b++) {
		uint64_t from = b * BLOCK_BYTES, to = from + BLOCK_BYTES;

		if ((from >= a->off || a->off == io->off) && (to <= end || end == last))
			io->holes[(b - base) / 64] |= 1ull << (b - base) % 64;
	}
	e->covered += a->bytes;
}

static bool take_map(const struct line *l, struct errand *e, const struct answer *a)
{
	struct volume_io *io = errand_io(e);
	struct volume_look *look;
	struct volume_extent *extents;
	uint64_t sum = 0;
	struct cursor c;

	if (io->kind != VOLUME_STATUS || a->context != l->talk.map_id || a->count == 0)
		return false;
	look = volume_look(io->buf);
	if (a->count > volume_look_room(look->count))
		return false;
	extents = volume_look_extents(look, 0);
	cursor_init_read(&c, a->body, (size_t)a->count * 16);
	for (uint32_t i = 0; i < a->count; i++) {
		extents[i] = (struct volume_extent){.bytes = get_u64_be(&c),
						    .flags = (uint32_t)get_u64_be(&c)};
		if (extents[i].bytes == 0 || extents[i].bytes > io->bytes - sum)
			return false;
		sum += extents[i].bytes;
	}
	look->contexts[0].extent_count = a->count;
	e->covered = io->bytes;
	return true;
}

/* False: it is not an answer to what was asked (L2). */
static bool take_answer(struct line *l, const struct answer *a)
{
	struct errand *e = errands_find(l->errands, a->cookie);

	if (e == NULL)
		return false;
	switch (a->kind) {
	case ANSWER_DATA:
		if (!is_inside(errand_io(e), a))
			return false;
		l->fill = e;
		l->fill_at = errand_data(e) + (a->off - errand_io(e)->off);
		l->fill_bytes = a->bytes;
		l->fill_last = a->last;
		e->covered += a->bytes;
		return true;
	case ANSWER_HOLE:
		if (!is_inside(errand_io(e), a))
			return false;
		take_hole(e, a);
		break;
	case ANSWER_MAP:
		if (!take_map(l, e, a))
			return false;
		break;
	case ANSWER_ERROR:
		e->rc = error_of(a->error);
		break;
	case ANSWER_POSITION:
		talk_take_position(&l->talk, a->body);
		break;
	case ANSWER_NONE:
		break;
	}
	return !a->last || finish(l, e);
}

/* True: go on; false: more bytes are needed, or the line has ended. */
static bool take_next(struct line *l)
{
	uint32_t staged = l->stage_end - l->stage_at;
	struct answer a;
	int used;

	if (l->fill != NULL) {
		struct errand *e = l->fill;
		uint32_t n = staged < l->fill_bytes ? staged : l->fill_bytes;

		memcpy(l->fill_at, l->stage + l->stage_at, n);
		l->stage_at += n;
		l->fill_at += n;
		l->fill_bytes -= n;
		if (l->fill_bytes > 0)
			return false;
		l->fill = NULL;
		if (!l->fill_last || finish(l, e))
			return true;
		line_end(l, "the site sent an incomplete reply");
		return false;
	}
	used = answer_take(l->stage + l->stage_at, staged, &a);
	if (used == 0)
		return false;
	if (used < 0 || !take_answer(l, &a)) {
		line_end(l, "the site sent an invalid reply");
		return false;
	}
	l->stage_at += (uint32_t)used;
	return true;
}

static void step_serve(struct line *l)
{
	if (!l->recv_busy) {
		while (take_next(l))
			;
		if (l->state != LINE_SERVE)
			return;
		recv_start(l);
	}
	send_errands(l);
}

static void step_ending(struct line *l)
{
	if (l->disconnecting && !l->send_busy) {
		l->disconnecting = false;
		net_shutdown(l->net);
	}
	if (l->recv_busy || l->send_busy)
		return; /* wait: they end soon, the stream is broken */
	net_close(&l->net);
	l->errands = NULL;
	l->fill = NULL;
	line_move(l, LINE_IDLE);
}

static void line_step(struct op *op)
{
	struct line *l = container_of(op, struct line, op);

	reap(l);
	if (l->state == LINE_CONNECT)
		step_connect(l);
	if (l->state == LINE_TALK)
		step_talk(l);
	if (l->state == LINE_SERVE)
		step_serve(l);
	if (l->state == LINE_ENDING)
		step_ending(l);
}
