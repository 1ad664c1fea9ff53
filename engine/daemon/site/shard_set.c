/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The control plane's side of the shards.
 *
 * The site first opens all stores and learns which groups each has.  It then starts the shards together,
 * so that no group is placed while its replica may still turn up.  From then on it visits a shard when
 * that has rung its bell, when the quorum or the map has changed, and a few times per second.
 */
#include "engine/daemon/site/shard_set.h"

#include <stdio.h>
#include <stdlib.h>

#include "engine/base/log.h"
#include "engine/daemon/site/shard_state.h"

#define POLL_NS (250 * MS_NS)

enum { WAIT_TIMER = 1 };

void shard_report(struct shard *s, const char *from, const char *to)
{
	struct event e = {.kind = EVENT_STORE};

	snprintf(e.reason, sizeof(e.reason), "%s%s%.250s", s->path,
		 s->problem[0] != '\0' ? ": " : "", s->problem);
	event_log_publish(&s->set->events, &e, "", from, to);
}

static void after_close(struct shard *s)
{
	if (s->must_remove) {
		shard_report(s, s->problem[0] != '\0' ? "unavailable" : "drained", "removed");
		placement_forget(s);
		s->phase = SHARD_UNUSED;
	} else if (s->must_reopen && !s->set->stopping) {
		s->phase = SHARD_NEW;
		s->due = true;
	}
	s->must_close = s->must_remove = s->must_reopen = false;
}

static void finish(struct completion **done, int rc)
{
	completion_fire(*done, rc);
	*done = NULL;
}

static void check_progress(struct shard_set *set)
{
	uint32_t ready = 0, busy = 0, stuck = 0;

	for (const struct shard *s = set->shards; s < set->shards + set->map.shard_count; s++) {
		if (s->phase == SHARD_READY && !s->must_close)
			ready++;
		else if (s->phase != SHARD_CLOSED && s->phase != SHARD_UNUSED)
			busy++;
		stuck += s->stalled && s->phase == SHARD_OPENING;
	}
	if (set->opened != NULL &&
	    (busy == 0 || site_rc(set->site) < 0 ||
	     (ready > 0 && clock_now(set->env->clock).v >= set->open_deadline.v)))
		finish(&set->opened, ready > 0 ? 0 : -ERR_IO);
	if (set->stopped == NULL || ready + busy > stuck)
		return;
	if (set->authority != NULL)
		authority_watch_detach(set->authority, &set->watch);
	if (timer_armed(&set->timer))
		clock_timer_disarm(set->env->clock, &set->timer);
	finish(&set->stopped, 0);
}

static void set_step(struct op *op)
{
	struct shard_set *set = container_of(op, struct shard_set, op);
	struct mail *mail;

	if (set->opts == NULL)
		return;
	while ((mail = set->inbox->take(set->inbox)) != NULL) {
		struct shard *s = container_of(mail, struct shard, bell);

		s->bell_taken = s->due = true;
	}
	for (struct shard *s = set->shards; s < set->shards + set->map.shard_count; s++) {
		if (s->phase == SHARD_CLOSED)
			after_close(s);
		if (s->due)
			s->due = shard_call(s, NULL, NULL) < 0;
		if (set->authority != NULL)
			authority_mirror_apply(&s->mirror, set->authority);
	}
	if (set->shared_map != set->map.version)
		op_wake(&set->poll);
	check_progress(set);
}

static void poll_step(struct op *op)
{
	struct shard_set *set = container_of(op, struct shard_set, poll);

	if (set->opts == NULL || (set->stopping && set->stopped == NULL))
		return;
	if (op->waits == 0) {
		set->placed_map = 0; /* a store may have become usable */
		set->timer.deadline.v = clock_now(set->env->clock).v + POLL_NS;
		completion_arm(&set->timer.done, op, WAIT_TIMER);
		clock_timer_arm(set->env->clock, &set->timer);
	}
	placement_update(set);
	set->shared_map = set->map.version;
	/* Opening a disk can block, so such a shard is left alone until it rings. */
	for (struct shard *s = set->shards; s < set->shards + set->map.shard_count; s++)
		s->due |= s->phase == SHARD_OPENING
				  ? set->stopping
				  : s->phase != SHARD_CLOSED && s->phase != SHARD_UNUSED;
	op_wake(&set->op);
	op_wake(&set->moves.op);
}

int shard_set_open(struct env *env, struct mailbox *inbox, struct shard_set **ret_set)
{
	struct shard_set *set = calloc(1, sizeof(*set));

	if (set == NULL)
		return -ERR_NOMEM;
	op_init(&set->op, env->ready, set_step);
	op_init(&set->poll, env->ready, poll_step);
	set->env = set->events.env = env;
	set->inbox = inbox;
	inbox->receiver = &set->op;
	directory_init(set);
	moves_init(set);
	*ret_set = set;
	return 0;
}

bool shard_set_is_closed(const struct shard_set *set)
{
	for (uint32_t i = 0; i < set->map.shard_count; i++)
		if (set->shards[i].phase > SHARD_NEW && set->shards[i].phase != SHARD_CLOSED)
			return false;
	return true;
}

void shard_set_close(struct shard_set **setp)
{
	struct shard_set *set = *setp;

	*setp = NULL;
	while (set->inbox->take(set->inbox) != NULL)
		;
	moves_free(set);
	for (struct shard *s = set->shards; s < set->shards + set->map.shard_count; s++) {
		shard_free(&s->local);
		op_unqueue(&s->local.op);
		authority_mirror_fini(&s->mirror);
	}
	op_unqueue(&set->op);
	op_unqueue(&set->poll);
	free(set);
}

int shard_set_next(const struct shard_set *set)
{
	for (int i = 0; i < (int)SHARDS_MAX; i++)
		if (set->shards[i].phase == SHARD_UNUSED)
			return i;
	return -ERR_FULL;
}

void shard_set_add(struct shard_set *set, const char *path, struct shard_host *host)
{
	int number = shard_set_next(set);
	struct shard *s;

	assert(number >= 0);
	s = &set->shards[number];
	if (s->set == NULL) {
		s->set = set;
		s->host = host;
		s->number = set->map.shard_count++;
		shard_init(s);
	}
	snprintf(s->path, sizeof(s->path), "%s", path);
	s->phase = SHARD_NEW;
	set->map.version++;
	op_wake(&set->poll);
}

const char *shard_set_path(const struct shard_set *set, uint32_t shard)
{
	return set->shards[shard].phase != SHARD_UNUSED ? set->shards[shard].path : NULL;
}

static bool close_if_broken(struct shard *s)
{
	if (s->phase < SHARD_STOPPING && !s->failed)
		return false;
	s->must_close = true;
	op_wake(&s->set->poll);
	return true;
}

void shard_set_retry(struct shard_set *set, uint32_t shard)
{
	set->shards[shard].must_remove = false;
	set->shards[shard].must_reopen = close_if_broken(&set->shards[shard]);
}

static void note_group(void *has_groups, const struct store_move_status *status)
{
	*(bool *)has_groups = true;
}

static bool is_drained(struct shard *s)
{
	bool has_groups = false;

	if (!s->draining || !shard_answers(s))
		return false;
	site_store_move_ops.list_drain(&s->set->directory, s->number, note_group, &has_groups);
	return !has_groups;
}

int shard_set_remove(struct shard_set *set, uint32_t shard)
{
	struct shard *s = &set->shards[shard];

	s->must_remove = close_if_broken(s) || is_drained(s);
	s->must_close |= s->must_remove;
	op_wake(&set->poll);
	return s->must_remove ? 0 : -ERR_IN_USE;
}

struct shard_directory *shard_set_directory(struct shard_set *set)
{
	return &set->directory;
}

struct shard *shard_set_first(struct shard_set *set)
{
	for (struct shard *s = set->shards; s < set->shards + set->map.shard_count; s++)
		if (shard_answers(s))
			return s;
	return NULL;
}

void shard_set_begin(struct shard_set *set, struct completion *opened)
{
	const struct site_opts *opts = set->opts;

	set->opened = opened;
	set->open_deadline.v = clock_now(set->env->clock).v + opts->store.disk_stall_ms * MS_NS;
	snprintf(set->events.site, sizeof(set->events.site), "%s", opts->name);
	op_wake(&set->poll);
}

void shard_set_start(struct shard_set *set, struct authority *authority)
{
	set->authority = authority;
	moves_mark_proposals(set);
	set->watch.op = &set->poll;
	list_link_init(&set->watch.link);
	authority_watch_attach(authority, &set->watch);
	for (struct shard *s = set->shards; s < set->shards + set->map.shard_count; s++)
		if (s->phase == SHARD_READY)
			(void)shard_call(s, NULL, NULL);
}

void shard_set_stop(struct shard_set *set, struct completion *done)
{
	set->stopping = true;
	set->stopped = done;
	moves_stop(set);
	op_wake(&set->poll);
}

/* A shard that does not answer now picks the options up at its next exchange. */
void shard_set_reconfigure(struct shard_set *set)
{
	set->sites_version++;
	for (struct shard *s = set->shards; s < set->shards + set->map.shard_count; s++)
		if (shard_answers(s))
			(void)shard_call(s, NULL, NULL);
}

struct sites_check {
	const struct site_opts *opts;
	char *text;
	int rc;
};

static void check_sites(struct shard_view *v, void *arg)
{
	struct sites_check *c = arg;

	if (v->conductor != NULL)
		c->rc = conductor_check_sites(v->conductor, c->opts->sites, c->opts->site_count,
					      c->text);
}

int shard_set_check_sites(struct shard_set *set, const struct site_opts *opts, char *text)
{
	struct sites_check c = {opts, text, -ERR_SUSPENDED};
	struct shard *s = shard_set_first(set);

	snprintf(text, REQUEST_TEXT_BYTES, "no store is available");
	if (s != NULL)
		(void)shard_call(s, check_sites, &c);
	return c.rc;
}
