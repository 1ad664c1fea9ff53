/* SPDX-License-Identifier: Apache-2.0 */
/*
 * tools/lib/attach/remote.c
 * Purpose.     Find the site that serves the volume, keep to it, and go to the next one when it is gone.
 * Invariants.  R1  One line serves at a time, and the next begins when the last is IDLE: no buf is in two hands, and
 *                  nothing is on its way twice.
 *              R2  No request goes to a site whose volume is not the attached one, in the same content generation.
 *              R3  Each connection has a gen of its own: a site that still has an older one ends that first.
 *              R4  While a site is silent the others are asked; one that serves has taken over, and whatever the silent
 *                  one still does is fenced.
 *              R5  A volume that has grown is noticed: its end is read every LOOK_NS.  What answers there is connected to
 *                  anew, because only a handshake tells the size.
 *              R6  A refusal over TLS does not pass by itself.  Where no other site answers, waiting is of no use: the owner
 *                  is told so, and decides.
 *              R7  A learned site is tried only after a short pause, and not while another line reaches it.  Its address may be
 *                  outdated, so its word alone never fails the volume as unknown or replaced.
 *              R8  A site that says that writes wait for space is not silent.  It drops such writes only with their
 *                  connection, so that is ended once one of them has lost its client.
 *              R9  Each handshake shows the newest position that a primary has told, which the look brings every LOOK_NS.
 * States.      SEEKING <-> SERVED     both -> FAILED [R2, remote_limit_pauses, remote_fail]
 * Failure.     Seeking never ends by itself: a volume that is away is a pause, until it is detached.
 * Limits.      Between two attempts at a site passes a tenth of the pause so far: RETRY_NS_MIN to RETRY_NS_MAX.
 */
#include "tools/lib/attach/remote.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "engine/base/assert.h"
#include "engine/base/err.h"
#include "engine/base/log.h"
#include "engine/base/saturate.h"
#include "engine/port/clock.h"
#include "proto/nbd.h"
#include "tools/lib/attach/discovery.h"
#include "tools/lib/attach/errand.h"
#include "tools/lib/attach/heartbeat.h"
#include "tools/lib/attach/line.h"

#define RETRY_NS_MIN (10 * MS_NS)
#define RETRY_NS_MAX (1 * SEC_NS)
#define SEEK_TICK_NS (10 * MS_NS)
#define WATCH_TICK_NS (100 * MS_NS)
#define ASK_OTHERS_NS (500 * MS_NS) /* a request without an answer for so long */
#define TIMEOUT_DOUBLINGS 5u
#define BYPASSED_HEARTBEAT_NS (10 * SEC_NS) /* we do not see the writes, so we have to ask */
#define ROOM_HEARTBEAT_NS (60 * SEC_NS)

#define RIVAL_NS SEC_NS /* how long an offer waits for a site that may have a newer epoch */
#define LOOK_NS (2 * SEC_NS)
#define REACH_NS (2 * SEC_NS) /* who is not connected to by then does not answer: R6 */

#define LEARNED_NS (100 * MS_NS) /* R7 */
#define LINES_MAX (REMOTE_SITES_MAX + ENDPOINT_SITES_MAX)

/* NBD has one code for a secondary's refusal and for that of an allow list, which starts with this. */
#define DENIED "access denied: "

enum { WAIT_TIMER = 1, WAIT_LOOK = 2, WAIT_LOOK_TIMER = 4 };
enum heard { HEARD_NOT_YET, HEARD_NOTHING, HEARD_NO_TRUST, HEARD_SOMETHING };

struct remote {
	struct op op;
	struct env env;
	struct op *owner;
	const char *export_name;
	char volume[TALK_VOLUME_BYTES + 1]; /* for the log: without the holder token */
	struct uuid session;
	uint64_t gen, silent_ns;
	uint64_t late_ns; /* the part of the present pause by which our own timer was late */
	uint32_t timeouts;	       /* of the site below, up to TIMEOUT_DOUBLINGS */
	const struct line *timed_out; /* its connection was ended for silence */
	enum remote_state state;
	struct talk_export export;
	bool known;
	char reason[2 * TALK_MESSAGE_BYTES];
	uint32_t refusal;
	bool denied;
	const struct line *refuser;
	uint64_t pauses;
	struct mono_ns lost;   /* when the pause began */
	struct mono_ns found;  /* when it ended */
	struct mono_ns fenced; /* when a site first fenced us in this pause; 0: none has */
	struct {
		uint32_t sites;	      /* one bit for each that last answered "no such export" */
		struct mono_ns since; /* when that became all of them */
	} unknown;
	struct {
		uint64_t ns; /* 0: none */
		struct mono_ns since;
	} pause_limit;
	struct line *serving;
	uint64_t takeover_gen; /* of the offer for which a silent site was left */
	struct timer timer;
	struct { /* R5 */
		struct timer timer;
		struct volume_io io;
		struct buf *buf;
		bool timed; /* the next look is to come; else the last was answered */
		bool found; /* the connection ends for it */
	} look;
	struct completion *done; /* closing */
	struct errands errands;
	uint32_t given_count, line_count; /* the lines after the given ones are for discovery.sites */
	struct line lines[LINES_MAX];
	enum heard heard[LINES_MAX]; /* at the last attempt that has ended */
	struct {
		uint64_t gen;			    /* of the handshake whose list was taken */
		char site[SITE_NAME_BYTES_MAX + 1]; /* that answered it; "": none answers now */
	} listed[LINES_MAX];
	uint32_t witnesses; /* one bit for each given line, and each learned one that has had the volume */
	struct discovery discovery;
	struct heartbeat heartbeat;
	bool is_bypassed;
	bool in_use, is_other;
	struct talk_terms terms; /* of a new attachment */
	bool drops_forsaken; /* the serving line ends for that: R8 */
	uint8_t *stages;
};

static void remote_step(struct op *op);
static bool is_shut_out(const struct remote *r);
static bool is_exploring(const struct remote *r);
static bool is_any_held(const struct remote *r);

int remote_open(const struct env *env, const struct remote_opts *o, struct op *owner,
		struct remote **ret_remote)
{
	struct remote *r;

	if (o->site_count == 0 || o->site_count > REMOTE_SITES_MAX || o->silent_ns == 0 ||
	    strlen(o->volume) > TALK_VOLUME_BYTES)
		return -ERR_INVALID;
	r = calloc(1, sizeof(*r));
	if (r == NULL)
		return -ERR_NOMEM;
	r->given_count = o->site_count;
	r->line_count = o->site_count + (o->follow ? ENDPOINT_SITES_MAX : 0);
	r->witnesses = (1u << o->site_count) - 1;
	r->stages = malloc((size_t)o->site_count * LINE_STAGE_BYTES);
	r->look.buf = buf_take(env->bufs, BLOCK_BYTES);
	if (r->stages == NULL || r->look.buf == NULL) {
		buf_unref(&r->look.buf);
		free(r->stages);
		free(r);
		return -ERR_NOMEM;
	}
	r->env = *env;
	r->owner = owner;
	op_init(&r->op, env->ready, remote_step);
	snprintf(r->volume, sizeof(r->volume), "%.*s", (int)strcspn(o->volume, "+"), o->volume);
	r->export_name = o->volume;
	snprintf(r->reason, sizeof(r->reason), "no site has answered as an NBD server");
	r->session = o->session;
	r->gen = o->gen;
	r->silent_ns = o->silent_ns;
	r->export = o->export;
	r->known = !uuid_is_nil(&o->export.uuid);
	r->lost = clock_now(env->clock);
	errands_init(&r->errands);
	for (uint32_t i = 0; i < r->line_count; i++) {
		const char *address = i < o->site_count ? o->sites[i] : "";

		line_init(&r->lines[i], &r->env, &r->op,
			  i < o->site_count ? r->stages + (size_t)i * LINE_STAGE_BYTES : NULL,
			  address);
		r->lines[i].purpose = o->follow ? TALK_FOR_VOLUME_AND_SITES : TALK_FOR_VOLUME;
		r->lines[i].reuse = true;
		r->lines[i].write_through.mode = o->write_through;
		r->lines[i].local_path = o->local_path;
		if (strncmp(address, "unix:", 5) != 0)
			r->lines[i].tls = o->tls;
	}
	discovery_init(&r->discovery, &r->env, &r->op, o->follow ? o->learned : NULL);
	heartbeat_init(&r->heartbeat, &r->env, &r->op);
	r->heartbeat.probe.purpose = o->watches_room ? TALK_FOR_ROOM : TALK_FOR_HEARTBEAT;
	r->is_bypassed = o->is_bypassed;
	r->terms = (struct talk_terms){
		.flags = (o->read_only ? NBD_KNOWN_ONLY_READS : 0) | (o->forces ? NBD_KNOWN_FORCES : 0),
		.known = {.group = o->pinned_group, .identity = o->pinned_identity}};
	r->look.io.done.rc = -ERR_RANGE; /* none was answered */
	op_wake(&r->op);
	*ret_remote = r;
	return 0;
}

void remote_keep_reservation(struct remote *r)
{
	for (uint32_t i = 0; i < r->line_count; i++)
		r->lines[i].keeps_reservation = true;
}

void remote_close(struct remote **remote, struct completion *done)
{
	struct remote *r = *remote;

	*remote = NULL;
	r->done = done;
	op_wake(&r->op);
}

void remote_terms(const struct remote *r, struct talk_terms *ret)
{
	*ret = r->terms;
	if (r->known)
		ret->known = (struct volume_known){.group = r->export.group,
						   .content = r->export.content,
						   .position = r->export.position};
}

void remote_view(const struct remote *r, struct remote_view *ret)
{
	*ret = (struct remote_view){.state = r->state,
				    .site = r->serving != NULL ? r->serving->address : "",
				    .path = r->serving != NULL ? line_path(r->serving) : "",
				    .reason = r->reason,
				    .refusal = r->refusal,
				    .shut_out = is_shut_out(r),
				    .denied = r->denied,
				    .in_use = r->in_use,
				    .is_other = r->is_other,
				    .held = is_any_held(r),
				    .known = r->known,
				    .export = r->export,
				    .pauses = r->pauses,
				    .waiting = r->errands.count,
				    .changes = r->errands.change_count,
				    .waiting_for_space = r->heartbeat.waiting,
				    .is_low_on_space = r->heartbeat.is_low_on_space,
				    .waited_s = heartbeat_waited_s(&r->heartbeat),
				    .learned = &r->discovery.sites,
				    .exploring = is_exploring(r)};
	if (r->serving == NULL)
		return;
	ret->tls = r->serving->tls;
	ret->read_only = (r->serving->talk.flags & NBD_FLAG_READ_ONLY) != 0;
	ret->is_plain = line_is_plain(r->serving);
	ret->is_local = line_site_is_local(r->serving);
	ret->takes_handoffs = r->serving->talk.local.answered && ret->is_plain &&
			      strcmp(ret->path, NBD_PATH_TCP) != 0;
}

uint64_t remote_barrier(const struct remote *r)
{
	return r->errands.next;
}

bool remote_has_passed(const struct remote *r, uint64_t barrier)
{
	return list_empty(&r->errands.changes) ||
	       container_of(list_first(&r->errands.changes), struct errand, change)->number >= barrier;
}

void remote_limit_pauses(struct remote *r, uint64_t limit_ns)
{
	r->pause_limit.ns = limit_ns;
	r->pause_limit.since = clock_now(r->env.clock);
}

void remote_submit(struct remote *r, struct volume_io *io)
{
	memset(io->holes, 0, sizeof(io->holes));
	errands_add(&r->errands, io);
	if (r->serving != NULL)
		line_poke(r->serving);
	if ((r->op.waits & WAIT_TIMER) == 0)
		op_wake(&r->op);
}

/* --- waiting for space: R8 --- */

void remote_forsake(struct remote *r, const struct volume_client *client)
{
	LIST_FOR_EACH(n, &r->errands.all) {
		struct errand *e = container_of(n, struct errand, all);

		e->forsaken |= errand_io(e)->client == client;
	}
	op_wake(&r->op);
}

/* Returns true if a forsaken change remains, because it is at the site. */
static bool drop_forsaken(struct remote *r)
{
	bool remains = false;

	LIST_FOR_EACH_SAFE(n, &r->errands.all) {
		struct errand *e = container_of(n, struct errand, all);

		if (e->forsaken && e->state == ERRAND_SENT && r->serving != NULL) {
			remains |= list_linked(&e->change);
		} else if (e->forsaken) {
			errands_remove(&r->errands, e);
			completion_fire(&errand_io(e)->done, -ERR_CLOSED);
		}
	}
	return remains;
}

static bool waits_for_space(const struct remote *r)
{
	return r->heartbeat.waiting[0] != '\0';
}

static void watch_space(struct remote *r)
{
	struct line *l = r->serving != NULL && r->serving->state == LINE_SERVE ? r->serving : NULL;
	bool is_bypassed = r->is_bypassed && l != NULL && l->write_through.is_bypassed;
	uint64_t interval_ns = is_bypassed ? BYPASSED_HEARTBEAT_NS : 0;

	if (!is_bypassed && r->heartbeat.probe.purpose == TALK_FOR_ROOM)
		interval_ns = ROOM_HEARTBEAT_NS;
	if (sub_or_zero(clock_now(r->env.clock).v, errands_oldest(&r->errands).v) > ASK_OTHERS_NS)
		interval_ns = HEARTBEAT_NS;
	if (heartbeat_step(&r->heartbeat, l, interval_ns)) {
		if (l != NULL)
			net_allow_stall(l->net, heartbeat_waited_s(&r->heartbeat));
		op_wake(r->owner);
	}
	if (l != NULL && waits_for_space(r) && drop_forsaken(r)) {
		r->drops_forsaken = true;
		line_end(l, "dropping the waiting writes of a client that has gone");
	}
}

/* --- learned sites: R7 --- */

static bool is_learned(const struct remote *r, const struct line *l)
{
	return l >= r->lines + r->given_count;
}

/* The address that line i is to try, or NULL. */
static const char *address_of(const struct remote *r, uint32_t i)
{
	const struct site_endpoints *site;

	if (i < r->given_count)
		return r->lines[i].address;
	site = &r->discovery.sites.site[i - r->given_count];
	for (uint32_t k = 0; k < r->given_count; k++)
		if (strcmp(r->lines[k].address, site->nbd) == 0 ||
		    strcmp(r->listed[k].site, site->name) == 0)
			return NULL;
	return site->nbd[0] != '\0' ? site->nbd : NULL;
}

/* A line that has reached its site keeps it.  One that is connecting cannot be reused for seconds. */
static void make_room(struct remote *r, const struct endpoint_list *listed)
{
	uint32_t pinned = 0, busy = 0;

	for (uint32_t i = r->given_count; i < r->line_count; i++) {
		if (r->lines[i].state == LINE_CONNECT)
			busy |= 1u << (i - r->given_count);
		else if (r->lines[i].state != LINE_IDLE)
			pinned |= 1u << (i - r->given_count);
	}
	discovery_make_room(&r->discovery, listed, pinned, busy);
}

/* What a line has heard says nothing about the site that has taken its place in the list. */
static void forget_replaced(struct remote *r, const struct endpoint_list *before)
{
	for (uint32_t i = r->given_count; i < r->line_count; i++) {
		uint32_t k = i - r->given_count;

		if (strcmp(before->site[k].name, r->discovery.sites.site[k].name) == 0)
			continue;
		r->heard[i] = HEARD_NOT_YET;
		r->witnesses &= ~(1u << i);
		r->unknown.sites &= ~(1u << i);
		if (r->lines[i].due.v != UINT64_MAX)
			r->lines[i].due.v = 0;
	}
}

static void take_lists(struct remote *r)
{
	struct endpoint_list *known = &r->discovery.sites;

	for (uint32_t i = 0; i < r->line_count; i++) {
		const struct line *l = &r->lines[i];

		if (!l->talk.has_sites || l->state == LINE_TALK || r->listed[i].gen == l->talk.gen ||
		    (is_learned(r, l) &&
		     strcmp(l->talk.sites.site[0].name, known->site[i - r->given_count].name) != 0))
			continue;
		r->listed[i].gen = l->talk.gen;
		memcpy(r->listed[i].site, l->talk.sites.site[0].name, sizeof(r->listed[i].site));
		make_room(r, &l->talk.sites);
		discovery_learn(&r->discovery, &l->talk.sites, false);
	}
}

/* --- roles --- */

void remote_fail(struct remote *r, const char *reason)
{
	r->state = REMOTE_FAILED;
	snprintf(r->reason, sizeof(r->reason), "%s", reason);
	log_error(r->env.log, "attach", "%s has failed permanently and returns I/O errors: %s",
		  r->volume, r->reason);
	for (uint32_t i = 0; i < r->line_count; i++)
		line_end(&r->lines[i], "failed");
	op_wake(&r->op);
	op_wake(r->owner);
}

/* Clones share volume UUIDs, so the group has to match too, where both sides know it. */
static bool is_older(const struct talk_export *a, const struct talk_export *b)
{
	return talk_is_same_volume(a, b) && a->epoch != 0 && a->epoch < b->epoch;
}

/* A primary that is cut off from a force-promoted site keeps offering the volume. */
static bool is_superseded(const struct remote *r, const struct line *l)
{
	for (uint32_t i = 0; i < r->line_count; i++)
		if (r->lines[i].state == LINE_READY &&
		    is_older(&l->talk.export, &r->lines[i].talk.export))
			return true;
	return is_older(&l->talk.export, &r->export);
}

/* Whether the offer should wait for other handshakes.  A failover, which raises the epoch, does not. */
static bool awaits_rivals(const struct remote *r, const struct line *l)
{
	if (l->talk.export.epoch == 0 || (r->known && l->talk.export.epoch > r->export.epoch) ||
	    l->talk.gen == r->takeover_gen || clock_now(r->env.clock).v - l->began.v >= RIVAL_NS)
		return false;
	for (uint32_t i = 0; i < r->line_count; i++)
		if ((r->lines[i].state == LINE_CONNECT && i < r->given_count) ||
		    r->lines[i].state == LINE_TALK)
			return true;
	return false;
}

/* R2.  Is this what was attached?  If not, the volume fails. */
static bool judge(struct remote *r, const struct line *l)
{
	const struct talk_export *x = &l->talk.export;
	char text[TALK_MESSAGE_BYTES];

	if (!r->known) {
		r->known = true;
		r->export = *x;
		return true;
	}
	if (!talk_is_same_volume(x, &r->export)) {
		snprintf(text, sizeof(text),
			 "the volume at %s was replaced by another volume with the same name; " BDEV_REATTACH,
			 l->address);
	} else if (x->content != r->export.content) {
		snprintf(text, sizeof(text),
			 "a rollback or failover discarded acknowledged writes (content "
			 "generation %" PRIu64 ", now %" PRIu64 "); " BDEV_REATTACH,
			 r->export.content, x->content);
	} else if (x->bytes < r->export.bytes || x->block_bytes != r->export.block_bytes) {
		snprintf(text, sizeof(text), "the volume's size changed unexpectedly");
	} else {
		r->export.bytes = x->bytes; /* it may have grown */
		talk_advance(&r->export, x);
		if (x->epoch != 0) {
			r->export.group = x->group;
			r->export.epoch = x->epoch;
		}
		return true;
	}
	remote_fail(r, text);
	return false;
}

static void serve(struct remote *r, struct line *l)
{
	double seconds = (double)(clock_now(r->env.clock).v - r->lost.v) / (double)SEC_NS;

	assert(r->serving == NULL); /* R1 */
	errands_again(&r->errands);
	r->serving = l;
	if (l != r->timed_out)
		r->timeouts = 0;
	r->timed_out = NULL;
	r->found = clock_now(r->env.clock);
	r->state = REMOTE_SERVED;
	r->reason[0] = '\0';
	r->refusal = 0;
	r->denied = r->in_use = false;
	r->fenced.v = 0;
	r->unknown.sites = 0;
	r->witnesses |= 1u << (l - r->lines);
	if (l->talk.has_sites) {
		const struct endpoint_list before = r->discovery.sites;

		discovery_learn(&r->discovery, &l->talk.sites, true);
		forget_replaced(r, &before);
	}
	log_info(r->env.log, "attach", "%s is served by %s after %.2f s; %u requests waited",
		 r->volume, l->address, seconds, r->errands.count);
	line_serve(l, &r->errands);
	op_wake(r->owner);
}

/* The serving line is IDLE again: from now on others may. */
static void let_go(struct remote *r)
{
	struct line *l = r->serving;

	r->serving = NULL;
	if (r->drops_forsaken)
		(void)drop_forsaken(r);
	r->drops_forsaken = false;
	r->pauses += !r->look.found;
	if (r->look.found && r->state != REMOTE_FAILED) {
		r->state = REMOTE_SEEKING;
		log_info(r->env.log, "attach", "%s has grown; reconnecting", r->volume);
	} else if (r->state != REMOTE_FAILED) {
		r->state = REMOTE_SEEKING;
		snprintf(r->reason, sizeof(r->reason), "%s: %s", l->address, l->fault);
		log_warn(r->env.log, "attach", "%s: %s; looking for its primary", r->volume,
			 r->reason);
	}
	if (l->answers > 0 || l->began.v - r->found.v > RETRY_NS_MAX) {
		r->lost = l->began;
		for (uint32_t i = 0; i < r->line_count; i++)
			r->lines[i].due.v = 0;
	} /* else the pause goes on: a site that lets us in and does nothing is not asked without end */
	r->look.found = false;
	op_wake(r->owner);
}

/* --- growth: R5 --- */

/* Is there a block behind the last? */
static void look_start(struct remote *r)
{
	r->look.io = (struct volume_io){.kind = VOLUME_READ,
					.off = r->export.bytes,
					.bytes = r->export.block_bytes,
					.buf = r->look.buf};
	completion_arm(&r->look.io.done, &r->op, WAIT_LOOK);
	remote_submit(r, &r->look.io);
}

static void look(struct remote *r)
{
	if ((r->op.waits & (WAIT_LOOK | WAIT_LOOK_TIMER)) != 0)
		return; /* wait: an answer, the next time */
	if (r->look.timed && r->serving != NULL) {
		r->look.timed = false;
		look_start(r);
		return;
	}
	if (!r->look.timed && r->look.io.done.rc == 0 && r->look.io.off >= r->export.bytes &&
	    r->serving != NULL) {
		r->look.found = true;
		line_end(r->serving, "the volume has grown");
	}
	if (!r->look.timed && r->serving != NULL) {
		talk_advance(&r->export, &r->serving->talk.export); /* R9 */
		op_wake(r->owner);
	}
	r->look.timed = true;
	completion_arm(&r->look.timer.done, &r->op, WAIT_LOOK_TIMER);
	r->look.timer.deadline.v = clock_now(r->env.clock).v + LOOK_NS;
	clock_timer_arm(r->env.clock, &r->look.timer);
}

/* --- seeking --- */

/* For how long requests have waited without any answer from the serving site, or for a site. */
static uint64_t pause_ns(const struct remote *r)
{
	struct mono_ns from = r->serving != NULL ? errands_oldest(&r->errands) : r->lost;
	struct mono_ns now = clock_now(r->env.clock);

	if (r->serving != NULL && r->serving->answered.v > from.v)
		from = r->serving->answered;
	if (r->serving != NULL && r->heartbeat.confirmed.v > r->found.v) /* R8 */
		from.v = max_u64(from.v, r->heartbeat.confirmed.v + HEARTBEAT_NS);
	return from.v < now.v ? now.v - from.v : 0;
}

static bool is_silent(const struct remote *r, uint64_t ns)
{
	return r->serving != NULL && pause_ns(r) > ns;
}

/* A site is not to blame for the time in which we did not run.  Sending its requests again would only add load. */
static bool has_timed_out(struct remote *r)
{
	if ((r->op.waits & WAIT_TIMER) == 0 && r->timer.deadline.v != 0) {
		r->late_ns += sub_or_zero(clock_now(r->env.clock).v, r->timer.deadline.v);
		r->timer.deadline.v = 0;
	}
	r->late_ns = min_u64(r->late_ns, pause_ns(r));
	return is_silent(r, (r->silent_ns << r->timeouts) + r->late_ns);
}

static bool has_paused_too_long(const struct remote *r)
{
	uint64_t ns = r->state == REMOTE_SEEKING ? pause_ns(r)
						 : heartbeat_waited_s(&r->heartbeat) * SEC_NS;

	return r->pause_limit.ns != 0 && r->state != REMOTE_FAILED && ns > r->pause_limit.ns &&
	       clock_now(r->env.clock).v - r->pause_limit.since.v > r->pause_limit.ns;
}

/* What somebody has to do something about is told before what may pass by itself. */
static uint32_t weight(uint32_t refusal, bool denied)
{
	return refusal == NBD_REP_ERR_UNKNOWN ? 2 : refusal == NBD_REP_ERR_TLS_REQD || denied ? 1 : 0;
}

static void note_refusal(struct remote *r, const struct line *l)
{
	bool denied = strncmp(l->fault, DENIED, strlen(DENIED)) == 0;
	bool in_use = strncmp(l->fault, BDEV_IN_USE, strlen(BDEV_IN_USE)) == 0;
	uint32_t now = weight(l->refusal, denied || in_use);
	uint32_t before = weight(r->refusal, r->denied || r->in_use);

	if (r->state != REMOTE_SEEKING || l->fault[0] == '\0' ||
	    (is_learned(r, l) && (l->refusal == NBD_REP_ERR_UNKNOWN || l->refusal == 0)) ||
	    (now < before && l != r->refuser))
		return;
	if (now != before)
		op_wake(r->owner);
	r->refuser = l;
	r->refusal = l->refusal;
	r->denied = denied;
	r->in_use = in_use;
	snprintf(r->reason, sizeof(r->reason), "%s: %s", l->address, l->fault);
}

/* R6 */
static enum heard heard_from(const struct line *l)
{
	if (l->refusal == NBD_REP_ERR_TLS_REQD)
		return HEARD_NO_TRUST;
	return l->talk.state == TALK_GREETING ? HEARD_NOTHING : HEARD_SOMETHING;
}

static bool may_serve(const struct remote *r, uint32_t i)
{
	const struct line *l = &r->lines[i];

	if (address_of(r, i) == NULL)
		return false;
	if (r->heard[i] == HEARD_NOT_YET && l->state == LINE_CONNECT)
		return clock_now(r->env.clock).v - l->began.v < REACH_NS;
	return r->heard[i] == HEARD_NOT_YET || r->heard[i] == HEARD_SOMETHING ||
	       l->state == LINE_TALK || l->state == LINE_READY;
}

static bool is_exploring(const struct remote *r)
{
	for (uint32_t i = r->given_count; i < r->line_count; i++)
		if (r->heard[i] == HEARD_NOT_YET && may_serve(r, i))
			return true;
	return false;
}

static bool is_any_held(const struct remote *r)
{
	for (uint32_t i = 0; i < r->line_count; i++)
		if (line_is_held(&r->lines[i]))
			return true;
	return false;
}

static bool is_shut_out(const struct remote *r)
{
	bool refused = false;

	for (uint32_t i = 0; i < r->line_count; i++) {
		if (r->heard[i] == HEARD_NO_TRUST)
			refused = true;
		else if (may_serve(r, i))
			return false;
	}
	return refused && r->state == REMOTE_SEEKING;
}

/* A stale primary does not know the current holder, so the other sites get time to serve us. */
static bool is_fenced(struct remote *r, const struct line *l)
{
	struct mono_ns now = clock_now(r->env.clock);
	uint32_t sites = 0;

	if (l->refusal != NBD_REP_ERR_POLICY ||
	    strncmp(l->fault, BDEV_FENCED, strlen(BDEV_FENCED)) != 0 || r->serving != NULL)
		return false;
	if (r->fenced.v == 0)
		r->fenced = now;
	for (uint32_t i = 0; i < r->line_count; i++)
		sites += address_of(r, i) != NULL;
	return sites == 1 || now.v - r->fenced.v >= 2 * RIVAL_NS;
}

/* Once its group is deleted, no site is left to tell a former holder that it is fenced. */
static bool is_deleted(struct remote *r, const struct line *l)
{
	struct mono_ns now = clock_now(r->env.clock);
	uint32_t site = 1u << (l - r->lines), all;

	if (l->refusal == NBD_REP_ERR_POLICY)
		r->witnesses |= site;
	all = r->witnesses;
	for (uint32_t i = 0; i < r->line_count; i++)
		if (address_of(r, i) == NULL)
			all &= ~(1u << i);
	if ((r->unknown.sites & all) != all)
		r->unknown.since = now;
	r->unknown.sites &= ~site;
	if (l->refusal == NBD_REP_ERR_UNKNOWN && r->serving == NULL)
		r->unknown.sites |= site;
	return (r->unknown.sites & all) == all && now.v - r->unknown.since.v >= 2 * RIVAL_NS &&
	       r->known && strchr(r->export_name, '+') != NULL;
}

static void seek_on(struct remote *r, struct line *l)
{
	struct mono_ns now = clock_now(r->env.clock);
	uint64_t pause = pause_ns(r) / 10;
	uint32_t i = (uint32_t)(l - r->lines);

	if (l->state == LINE_IDLE) {
		if (l->due.v == UINT64_MAX) { /* an attempt has ended */
			r->is_other = !is_learned(r, l) && l->refusal == NBD_REP_ERR_POLICY &&
				      strcmp(l->fault, BDEV_OTHER_VOLUME) == 0;
			if (r->is_other || is_fenced(r, l) || is_deleted(r, l)) {
				remote_fail(r, l->fault);
				return;
			}
			note_refusal(r, l);
			r->heard[i] = heard_from(l);
			if (r->heard[i] != HEARD_SOMETHING)
				r->listed[i].site[0] = '\0';
			pause = pause < RETRY_NS_MIN ? RETRY_NS_MIN : pause;
			l->due.v = now.v + (pause > RETRY_NS_MAX ? RETRY_NS_MAX : pause);
		}
		if (now.v < l->due.v)
			return;
		if (is_learned(r, l) && (pause_ns(r) < LEARNED_NS || address_of(r, i) == NULL ||
					 !line_set_address(l, address_of(r, i))))
			return;
		l->due.v = UINT64_MAX;
		l->resumes = r->known;
		remote_terms(r, &l->terms);
		line_open(l, r->export_name, &r->session, ++r->gen); /* R3 */
	} else if (l->state == LINE_TALK && now.v - l->began.v > r->silent_ns) {
		line_end(l, line_is_held(l) ? REMOTE_HELD : "the site is not responding");
	}
}

static void seek(struct remote *r)
{
	for (uint32_t i = 0; i < r->line_count && r->state != REMOTE_FAILED; i++) {
		struct line *l = &r->lines[i];

		if (l == r->serving)
			continue;
		if (l->state != LINE_READY) {
			seek_on(r, l);
		} else if (is_learned(r, l) && r->known && !talk_is_same_volume(&l->talk.export, &r->export)) {
			line_end(l, "the site has another volume with this name"); /* R7 */
		} else if (is_superseded(r, l)) {
			line_end(l, "the site is a stale primary: another site has a newer epoch");
		} else if (awaits_rivals(r, l)) {
			continue;
		} else if (!judge(r, l)) {
			return;
		} else if (r->serving != NULL) {
			r->takeover_gen = l->talk.gen; /* judge() has already taken its epoch */
			line_end(
				r->serving,
				"the site is not responding and another site is now primary"); /* R4 */
		} else {
			serve(r, l);
			return;
		}
	}
}

static void stop_seeking(struct remote *r)
{
	for (uint32_t i = 0; i < r->line_count; i++)
		if (&r->lines[i] != r->serving)
			line_end(&r->lines[i], "the primary has changed");
}

/* --- its life --- */

static void tick(struct remote *r)
{
	bool seeking = r->state == REMOTE_SEEKING || is_silent(r, ASK_OTHERS_NS);

	if ((r->op.waits & WAIT_TIMER) != 0 || r->state == REMOTE_FAILED ||
	    (!seeking && r->errands.count == 0 && !waits_for_space(r)))
		return;
	completion_arm(&r->timer.done, &r->op, WAIT_TIMER);
	r->timer.deadline.v = clock_now(r->env.clock).v + (seeking ? SEEK_TICK_NS : WATCH_TICK_NS);
	clock_timer_arm(r->env.clock, &r->timer);
}

static bool is_quiet(const struct remote *r)
{
	for (uint32_t i = 0; i < r->line_count; i++)
		if (r->lines[i].state != LINE_IDLE)
			return false;
	return r->discovery.probe.state == LINE_IDLE && r->heartbeat.probe.state == LINE_IDLE;
}

static void step_closing(struct remote *r)
{
	struct completion *done = r->done;

	for (uint32_t i = 0; i < r->line_count; i++) {
		r->lines[i].detaches = !r->lines[i].keeps_reservation;
		line_end(&r->lines[i], "detached");
	}
	discovery_step(&r->discovery, NULL);
	(void)heartbeat_step(&r->heartbeat, NULL, 0);
	if (!is_quiet(r))
		return; /* wait: connections end */
	if (timer_armed(&r->timer))
		clock_timer_disarm(r->env.clock, &r->timer);
	if (timer_armed(&r->look.timer))
		clock_timer_disarm(r->env.clock, &r->look.timer);
	errands_answer_all(&r->errands, -ERR_CLOSED);
	assert(r->op.waits == 0);
	buf_unref(&r->look.buf);
	for (uint32_t i = 0; i < r->line_count; i++)
		op_unqueue(&r->lines[i].op);
	for (uint32_t i = r->given_count; i < r->line_count; i++)
		free(r->lines[i].stage);
	discovery_fini(&r->discovery);
	heartbeat_fini(&r->heartbeat);
	op_unqueue(&r->op);
	free(r->stages);
	free(r);
	completion_fire(done, 0);
}

/* Not for every request: only while seeking, and when the periodic look or the probe wakes us. */
static void follow_sites(struct remote *r)
{
	struct endpoint_list before;

	if (r->line_count == r->given_count ||
	    (r->serving != NULL && !r->discovery.probing && (r->op.waits & WAIT_LOOK_TIMER) != 0))
		return;
	before = r->discovery.sites;
	take_lists(r);
	discovery_step(&r->discovery, r->serving);
	forget_replaced(r, &before);
	if (memcmp(&before, &r->discovery.sites, sizeof(before)) != 0)
		op_wake(r->owner);
}

static void remote_step(struct op *op)
{
	struct remote *r = container_of(op, struct remote, op);

	if (r->done != NULL) {
		step_closing(r);
		return;
	}
	if (r->serving != NULL && r->serving->state == LINE_IDLE)
		let_go(r);
	if (has_paused_too_long(r))
		remote_fail(r, waits_for_space(r)
				? "its writes still waited for space at the deadline of the shutdown; unsynced data is lost"
				: "no site has served it before the deadline of the shutdown; unsynced data is lost");
	watch_space(r);
	if (r->state == REMOTE_FAILED) {
		if (r->serving == NULL)
			errands_answer_all(&r->errands, -ERR_IO);
		return; /* wait: requests, the end */
	}
	follow_sites(r);
	/* A site that serves again after a timeout was busy.  Its requests must get time to finish. */
	if (has_timed_out(r) && r->timed_out == NULL) {
		r->timeouts += r->timeouts < TIMEOUT_DOUBLINGS;
		r->timed_out = r->serving;
		line_end(r->serving, "the site is not responding");
	}
	if (r->serving == NULL || is_silent(r, ASK_OTHERS_NS) || r->serving->state != LINE_SERVE)
		seek(r);
	else
		stop_seeking(r);
	look(r);
	tick(r);
}
