/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The life of a move's link and of its two ends.
 *
 * Each end is a replication object of its own, whose only peer is the other end.  All decisions are made in
 * exchanges, while the site waits.  Between them, an end only asks for the next exchange, and closes itself
 * if its shard stops or its store fails.  Its shard cannot stop before that.
 */
#include <stdio.h>
#include <stdlib.h>

#include "engine/shard/core/move_link.h"

#define TICK_NS (100 * MS_NS)
#define SILENCE_MS 30000u /* longer than a call to a busy shard can take */

uint64_t move_end_now(const struct move_end *end)
{
	return clock_now(end->env.clock).v;
}

/* The session begins and ends with every move, which is no news about a site. */
static void write_log(struct log *log, enum log_level level, const char *room, const char *line)
{
	const struct move_end *end = container_of(log, struct move_end, log);

	log_line(end->c->env->log, strncmp(line, "site ", strlen("site ")) == 0 ? LOG_DEBUG : level,
		 room, "%s", line);
}

static void close_step(struct move_end *end)
{
	if (timer_armed(&end->timer))
		clock_timer_disarm(end->env.clock, &end->timer);
	if (end->repl != NULL) {
		end->stop(end);
		end->repl_closing = end->repl;
		completion_arm(&end->repl_closed, &end->op, MOVE_WAIT_REPL);
		repl_close(&end->repl, &end->repl_closed);
	}
	if (!completion_armed(&end->repl_closed))
		end->repl_closing = NULL;
	if (end->op.waits != 0)
		return;
	conductor_detach(end->c);
	end->c = NULL;
	op_unqueue(&end->op);
}

static void end_step(struct op *op)
{
	struct move_end *end = container_of(op, struct move_end, op);

	end->closing |= end->c->stopping || end->c->store_failed;
	if (end->closing) {
		close_step(end);
	} else if (!completion_armed(&end->timer.done)) {
		end->timer.deadline.v = move_end_now(end) + TICK_NS;
		completion_arm(&end->timer.done, op, MOVE_WAIT_TIMER);
		clock_timer_arm(end->env.clock, &end->timer);
	}
	end->signal->raise(end->signal);
}

static int open_repl(struct move_end *end, struct conductor *c, enum move_side side)
{
	static const char *const names[] = {"the old store", "the new store"};
	struct repl_peer_opts peer = {.site = 2 - side, .address = "pipe", .uncompressed = true};
	struct repl_opts o = {.site = 1 + side,
			      .store = c->store_uuid,
			      .incarnation = c->incarnation,
			      .drop_ms = SILENCE_MS,
			      .peers = &peer,
			      .peer_count = 1,
			      .groups_max = 2,
			      .wake = &end->op,
			      .sched = &c->sched,
			      .pin_for = REPLICA_PIN_MOVE};

	snprintf(o.name, sizeof(o.name), "%s", names[side]);
	snprintf(peer.name, sizeof(peer.name), "%s", names[1 - side]);
	snprintf(o.listen, sizeof(o.listen), "%s", side == MOVE_TARGET ? peer.address : "");
	return repl_open(&end->env, &o, &end->repl);
}

static void open_end(struct move_link *link, struct move_end *end, struct conductor *c,
		     enum move_side side)
{
	end->opened = true;
	if (c == NULL || link->closing || !conductor_attach(c))
		return;
	end->c = c;
	end->group = link->group;
	end->env = *c->env;
	end->log.level = LOG_INFO;
	end->log.write = write_log;
	end->env.log = &end->log;
	end->env.net = &link->pipe.ends[side].net;
	link->pipe.ends[side].wake = &end->op;
	op_init(&end->op, c->env->ready, end_step);
	end->closing = open_repl(end, c, side) < 0;
	op_wake(&end->op);
}

bool move_end_exchange(struct move_link *link, struct move_end *end, struct conductor *c,
		       struct move_signal *signal)
{
	enum move_side side = end == &link->source.end ? MOVE_SOURCE : MOVE_TARGET;

	end->signal = signal;
	if (!end->opened)
		open_end(link, end, c, side);
	*(side == MOVE_SOURCE ? &link->progress.source_open : &link->progress.target_open) =
		end->c != NULL;
	if (end->c == NULL || end->closing || end->c->stopping || end->c->store_failed ||
	    link->pipe.ends[side].broken)
		link->progress.broken = link->closing = true;
	if (link->closing && end->c != NULL && !end->closing) {
		end->closing = true;
		op_wake(&end->op);
	}
	if (link->closing)
		return false;
	if (pipe_exchange(&link->pipe, side))
		op_wake(&end->op); /* for the other end */
	return true;
}

struct move_link *move_link_new(const struct uuid *group)
{
	struct move_link *link = calloc(1, sizeof(*link));

	if (link == NULL)
		return NULL;
	link->group = *group;
	if (pipe_init(&link->pipe) < 0)
		move_link_free(&link);
	return link;
}

static void abandon(struct move_end *end)
{
	if (end->c == NULL)
		return;
	repl_abandon(&end->repl);
	if (completion_armed(&end->repl_closed))
		repl_abandon(&end->repl_closing);
}

void move_link_free(struct move_link **linkp)
{
	struct move_link *link = *linkp;

	*linkp = NULL;
	if (link == NULL)
		return;
	abandon(&link->source.end);
	abandon(&link->target.end);
	move_catalog_free(&link->catalog);
	pipe_fini(&link->pipe);
	free(link);
}

void move_link_close(struct move_link *link)
{
	link->closing = true;
}

const struct move_progress *move_link_progress(const struct move_link *link)
{
	return &link->progress;
}
