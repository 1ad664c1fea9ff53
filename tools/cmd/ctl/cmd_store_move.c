/* SPDX-License-Identifier: Apache-2.0 */
/*
 * `group move --store` and `store drain`.
 *
 * The daemon answers at once and does the work by itself.  Each command polls it until the change is durable,
 * and with --wait until the work is done or everything that is left has been blocked for a few seconds.
 */
#include "tools/cmd/ctl/cmd_store_move.h"

#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "engine/base/plural.h"
#include "tools/cmd/ctl/commands.h"
#include "tools/cmd/ctl/status_query.h"
#include "tools/lib/cli/json.h"
#include "tools/lib/cli/store_move_show.h"

#define POLL_MS 100u
#define BLOCKED_MS 12000u /* longer than it takes a group to get back in sync after a restart */
#define PROGRESS_MS 2000u

struct watch {
	struct ctl *ctl;
	struct store_move_options options;
	const char *group; /* NULL: a drain */
	char store[PATH_MAX], verb[PATH_MAX + 100];
	uint64_t began_ms, running_ms, shown_ms;
	const Adm__StoreMovesReply *reply;
	bool timed_out;
};

static uint64_t elapsed_ms(uint64_t since_ms)
{
	struct timespec t;

	clock_gettime(CLOCK_MONOTONIC, &t);
	return (uint64_t)t.tv_sec * 1000 + (uint64_t)t.tv_nsec / MS_NS - since_ms;
}

static int ask(struct watch *w, Adm__Request *request)
{
	Adm__Response *response;
	int rc = client_ask(w->ctl, request, ADM__RESPONSE__BODY_STORE_MOVES, &response);

	w->reply = rc == 0 ? response->store_moves : NULL;
	return rc;
}

static int ask_state(struct watch *w)
{
	return ask(w, REQUEST_OF(STORE_MOVE_LIST, store_move_list,
				 .only_group = (char *)(w->group != NULL ? w->group : ""),
				 .drain_store = w->group != NULL ? (char *)"" : w->store));
}

static size_t count_blocked(const Adm__StoreMovesReply *r)
{
	size_t count = 0;

	for (size_t i = 0; i < r->n_moves; i++)
		count += r->moves[i]->blocked != 0;
	return count;
}

static void show_progress(struct watch *w)
{
	const Adm__StoreMovesReply *r = w->reply;
	const Adm__StoreMoveState *m = r->moves[0];
	size_t left = r->n_moves + r->omitted;

	if (!w->ctl->progress || elapsed_ms(w->shown_ms) < PROGRESS_MS)
		return;
	w->shown_ms = elapsed_ms(0);
	ctl_note("%zu group%s left; %s is %s%s%s", left, plural(left), m->group, m->state,
		 m->note[0] != '\0' ? ": " : "", m->note);
}

/* Sleeps, or returns false if the time is over.  Only --wait has no limit by default. */
static bool may_poll_again(struct watch *w)
{
	w->timed_out = (w->ctl->timeout_given || !w->options.wait) &&
		       elapsed_ms(w->began_ms) >= w->ctl->timeout_ms;
	if (!w->timed_out)
		(void)nanosleep(&(struct timespec){0, POLL_MS * MS_NS}, NULL);
	return !w->timed_out;
}

static bool is_settled(const struct watch *w)
{
	const Adm__StoreMovesReply *r = w->reply;

	if (r->n_moves == 0 || w->options.dry_run || (w->group == NULL && !r->draining))
		return true;
	if (w->options.cancel)
		return r->moves[0]->state_code != ADM__STORE_MOVE_STAGE__CODE__CANCELLING;
	return !w->options.wait &&
	       (w->group == NULL ||
		r->moves[0]->state_code != ADM__STORE_MOVE_STAGE__CODE__RECORDING);
}

static int watch_moves(struct watch *w)
{
	int rc;

	w->running_ms = w->shown_ms = elapsed_ms(0);
	while ((rc = ask_state(w)) == 0 && !is_settled(w)) {
		if (count_blocked(w->reply) < w->reply->n_moves)
			w->running_ms = elapsed_ms(0);
		show_progress(w);
		if (elapsed_ms(w->running_ms) >= BLOCKED_MS || !may_poll_again(w))
			break;
		client_forget();
	}
	return rc;
}

static int compare_names(const void *a, const void *b)
{
	return strcmp((*(Adm__StoreMoveState *const *)a)->group,
		      (*(Adm__StoreMoveState *const *)b)->group);
}

/* Prints the moves of the last reply, or `summary` if there are none, and returns the exit code. */
static int finish(const struct watch *w, const char *summary)
{
	const Adm__StoreMovesReply *r = w->reply;
	size_t blocked = count_blocked(r);
	int rc = w->timed_out ? CTL_TIMEOUT : blocked != 0 ? CTL_FAILED : 0;
	char message[sizeof(w->verb) + 100];
	struct json j;

	if (r->n_moves != 0)
		qsort(r->moves, r->n_moves, sizeof(Adm__StoreMoveState *), compare_names);
	if (w->timed_out)
		snprintf(message, sizeof(message), "timed out waiting to %s; the work continues",
			 w->verb);
	else if (w->group != NULL)
		snprintf(message, sizeof(message),
			 "cannot %s yet; the work continues when it is no longer blocked", w->verb);
	else
		snprintf(message, sizeof(message), "cannot %s: %zu group%s blocked", w->verb,
			 blocked, blocked == 1 ? " is" : "s are");
	if (w->ctl->json) {
		json_document(&j, stdout);
		if (rc != 0)
			json_error(&j, w->timed_out ? "timeout" : "busy", message, "");
		else
			json_text(&j, "result",
				  w->options.dry_run ? "dry-run"
				  : r->n_moves == 0  ? "done"
						     : "started");
		json_array(&j, "groups");
		for (size_t i = 0; i < r->n_moves; i++)
			store_move_json(&j, r->moves[i]);
		json_end(&j);
		return rc;
	}
	for (size_t i = 0; i < r->n_moves; i++)
		store_move_print(stdout, r->moves[i]);
	if (r->omitted != 0)
		printf("and %u more\n", r->omitted);
	if (r->n_moves == 0)
		printf("%s\n", summary);
	fflush(stdout);
	return rc != 0 ? ctl_fail(w->ctl, rc, "", "", "%s", message) : 0;
}

/* --- one group --- */

bool store_move_is_running(const struct ctl *ctl, const char *group)
{
	struct ctl quiet = *ctl;
	struct watch w = {.ctl = &quiet, .group = group};

	quiet.quiet = true;
	return ask_state(&w) == 0 && w.reply->n_moves != 0;
}

/* A move that is no longer listed has completed, or was cancelled; the group's store tells which. */
static int report_outcome(struct watch *w)
{
	char summary[PATH_MAX + 200];
	struct snapshot s;
	bool moved;
	int rc;

	if (w->reply->n_moves != 0 &&
	    (!w->options.cancel || w->timed_out ||
	     w->reply->moves[0]->state_code == ADM__STORE_MOVE_STAGE__CODE__CANCELLING))
		return finish(w, "");
	rc = status_query(w->ctl, w->group, &s);
	if (rc != 0)
		return rc;
	moved = w->reply->n_moves != 0 ||
		(s.group_count == 1 && strcmp(s.groups[0]->store, w->store) == 0);
	if (moved == w->options.cancel)
		return ctl_fail(w->ctl, CTL_FAILED, "busy", "See 'twinshore events'.",
				"cannot %s: %s", w->verb,
				moved ? "the new store has just taken over"
				      : "the move was cancelled or abandoned");
	snprintf(summary, sizeof(summary), "%s: %s to store %s", w->group,
		 moved ? "moved" : "cancelled moving", w->store);
	return finish(w, summary);
}

int store_move_group(struct ctl *ctl, const char *group, const char *store,
		     struct store_move_options options)
{
	struct watch w = {
		.ctl = ctl, .options = options, .group = group, .began_ms = elapsed_ms(0)};
	const Adm__StoreMoveState *m;
	char summary[PATH_MAX + 200];
	int rc = store != NULL ? store_resolve(ctl, store, w.store) : 0;

	snprintf(w.verb, sizeof(w.verb), "%s group %s",
		 options.cancel ? "cancel the move of" : "move", group);
	if (rc == 0)
		rc = ask(&w, REQUEST_OF(STORE_MOVE, store_move, .group = (char *)group,
					.store = w.store, .cancel = options.cancel,
					.dry_run = options.dry_run));
	if (rc != 0)
		return rc;
	if (w.reply->warning[0] != '\0')
		ctl_note("%s: %s", group, w.reply->warning);
	m = w.reply->n_moves != 0 ? w.reply->moves[0] : NULL;
	if (m == NULL || m->state_code == ADM__STORE_MOVE_STAGE__CODE__DONE) {
		snprintf(summary, sizeof(summary), "%s: it is %s%s", group,
			 m != NULL ? "already on store " : "not being moved",
			 m != NULL ? m->to : "");
		w.reply = &(Adm__StoreMovesReply)ADM__STORE_MOVES_REPLY__INIT;
		return finish(&w, summary);
	}
	if (options.dry_run)
		return finish(&w, "");
	if (m->shared_bytes != 0)
		ctl_note("%s: %s", group, m->note);
	snprintf(w.store, sizeof(w.store), "%s", m->to);
	rc = watch_moves(&w);
	return rc != 0 ? rc : report_outcome(&w);
}

/* --- a drain --- */

int cmd_store_drain(struct ctl *ctl, int argc, char **argv)
{
	struct watch w = {.ctl = ctl, .began_ms = elapsed_ms(0)};
	const struct opt opts[] = {{"--dry-run", NULL, &w.options.dry_run},
				   {"--wait", NULL, &w.options.wait},
				   {"--cancel", NULL, &w.options.cancel},
				   {NULL}};
	char summary[PATH_MAX + 200];
	const char *given = NULL;
	int rc = ctl_parse(ctl, argc, argv, opts, 1, 1, &given);

	if (rc == 0 && w.options.cancel && (w.options.wait || w.options.dry_run))
		rc = ctl_usage(ctl, "--cancel cannot be combined with %s",
			       w.options.wait ? "--wait" : "--dry-run");
	if (rc != 0 || (rc = store_resolve(ctl, given, w.store)) != 0)
		return rc;
	snprintf(w.verb, sizeof(w.verb), "%s store %s",
		 w.options.cancel ? "cancel the drain of" : "drain", w.store);
	while (!w.options.dry_run &&
	       (rc = ask(&w, REQUEST_OF(STORE_DRAIN, store_drain, .store = w.store,
					.cancel = w.options.cancel))) == 0 &&
	       w.reply->pending)
		if (!may_poll_again(&w))
			return finish(&w, "the store has not confirmed the change");
	if (rc != 0 || w.options.cancel)
		return rc != 0 ? rc : ctl_done(ctl, "store", w.store);
	rc = watch_moves(&w);
	if (rc != 0)
		return rc;
	if (!w.options.dry_run && !w.reply->draining)
		return ctl_fail(ctl, CTL_FAILED, "busy", "",
				"cannot %s: the drain was cancelled, or the store was closed",
				w.verb);
	snprintf(summary, sizeof(summary), "store %s has no groups%s", w.store,
		 w.reply->draining ? "; you can remove it from 'stores' and reload" : "");
	return finish(&w, summary);
}
