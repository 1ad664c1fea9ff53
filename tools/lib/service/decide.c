/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What a runner does next.
 *
 * The service runs where the hold is, not where the primary is.  A runner that hears nothing therefore changes
 * nothing: its I/O waits, its addresses lapse, and it continues if a primary later confirms its holds.  It stops
 * only when it is told to, or knows that its volumes are lost.
 *
 * A lasting fault moves the service only to a machine that is fit and has not failed itself.  Otherwise it is repaired
 * or waited out in place, so that a fault which all machines share causes no rotation.
 *
 * In a live move the source decides alone: it commits if its guest has left, and otherwise cancels.  The target leaves
 * its copy paused until it is the owner, and destroys it when it loses its holds.
 */
#include "tools/lib/service/decide.h"

#include <stdio.h>
#include <string.h>

#include "engine/base/saturate.h"
#include "engine/base/seeded_bug.h"

#define FRESH_NS (3 * SEC_NS)
#define YIELD_MS 2000U
#define BACKOFF_YIELD_MS 3000U
/* The ports of a switch do not all return at the same moment. */
#define STANDBY_MS 5000U
/* The kernel looks for expired addresses at most once a second. */
#define LEASE_MARGIN_NS (1250 * MS_NS)
/* After a cut, `attach` may need its own timeout to notice that its connection is dead. */
#define RECONNECT_MS 15000U
#define EXIT_WAIT_NS (5 * SEC_NS)
constexpr uint64_t TARGET_WAIT_MS = 60'000;  /* until the target of a live move has attached */
constexpr uint64_t OUTCOME_WAIT_MS = 30'000; /* of a live move, at an exit */

/* A new primary calls a machine unknown until its first report. */
static void note_target(const Adm__ServiceMachine *m, struct service_live_move *ret)
{
	ret->is_ready = strcmp(m->state, "receiving") == 0;
	if (strcmp(m->state, "silent") == 0 || strcmp(m->state, "unfit") == 0 ||
	    strcmp(m->state, "excluded") == 0 || strcmp(m->state, "stopping") == 0)
		snprintf(ret->fault, sizeof(ret->fault), "it is %s%s%s", m->state,
			 m->reason[0] != '\0' ? ": " : "", m->reason);
}

void service_view_from_reply(const Adm__ServiceReply *reply, const char *machine, uint64_t asked_ns,
			     struct service_view *ret)
{
	const Adm__Service *s = reply->service;

	*ret = (struct service_view){.asked_ns = asked_ns};
	if (s == NULL)
		return;
	ret->generation = reply->generation;
	ret->silent_ms = reply->silent_ms;
	ret->available_ms = reply->available_ms;
	ret->lease_ms = reply->lease_ms;
	ret->standbys = s->standbys;
	ret->failures = s->failures;
	ret->member = reply->member;
	ret->owner = reply->owner;
	ret->stopped = s->stopped;
	ret->available = reply->available;
	ret->distant = reply->distant;
	ret->yields = reply->yields;
	ret->moves_here = !s->live && strcmp(s->target, machine) == 0;
	ret->moves_away = !s->live && s->target[0] != '\0' && !ret->moves_here;
	snprintf(ret->live.target, sizeof(ret->live.target), "%s", s->live ? s->target : "");
	ret->live.timeout_s = s->timeout_s;
	ret->is_running = strcmp(s->state, "running") == 0;
	ret->maintenance = s->maintenance_due_ns != 0;
	ret->io_pending = reply->io_pending;
	ret->written_bytes = reply->written_bytes;
	for (size_t i = 0; i < s->n_machines; i++) {
		const Adm__ServiceMachine *m = s->machines[i];

		if (strcmp(m->name, ret->live.target) == 0)
			note_target(m, &ret->live);
		if (strcmp(m->name, machine) != 0)
			ret->fit_standbys += strcmp(m->state, "standby") == 0;
		else if (!reply->owner && m->reason[0] != '\0')
			ret->shares_fault = strcmp(m->reason, s->reason) == 0;
	}
	for (size_t i = 0; i < reply->n_tokens && i < SERVICE_VOLUMES_MAX; i++)
		snprintf(ret->tokens.items[ret->tokens.count++], sizeof(ret->tokens.items[0]), "%s",
			 reply->tokens[i]);
}

static bool has_holds(const struct service_facts *f)
{
	return (f->view.owner || f->phase == SERVICE_RECEIVING) && f->tokens.count != 0 &&
	       memcmp(&f->tokens, &f->view.tokens, sizeof(f->tokens)) == 0;
}

uint32_t service_lease_s(const struct service_facts *f)
{
	uint64_t end_ns = f->view.asked_ns + f->view.lease_ms * MS_NS;

	return has_holds(f) ? (uint32_t)(sub_or_zero(end_ns, f->now_ns + LEASE_MARGIN_NS) / SEC_NS)
			    : 0;
}

static bool is_wanted_here(const struct service_facts *f)
{
	return f->exit_ns == 0 && f->view.member && !f->view.stopped && !f->view.moves_away;
}

bool service_stays(const struct service_facts *f)
{
	return is_wanted_here(f) && f->view.fit_standbys == 0;
}

bool service_blocks_unit(const struct service_facts *f)
{
	return f->phase == SERVICE_RECEIVING ||
	       (f->phase == SERVICE_SENDING && !SEEDED_BUG(f->mutant, DECIDE_MUTANT_NO_MARKER));
}

static bool is_fresh(const struct service_facts *f)
{
	return f->view.asked_ns > f->changed_ns && f->now_ns - f->view.asked_ns < FRESH_NS;
}

static enum service_action decide_idle(const struct service_facts *f)
{
	const struct service_view *v = &f->view;
	bool is_fit = f->verdict.health != SERVICE_UNFIT;
	bool fresh = is_fresh(f);
	/* A view from before its last request does not show whether it has taken the service. */
	bool may_own = v->owner || (!fresh && (f->must_release || v->asked_ns < f->changed_ns));

	if (f->exit_ns != 0 && (f->now_ns - f->exit_ns >= EXIT_WAIT_NS || !may_own))
		return SERVICE_EXIT;
	if (!fresh)
		return SERVICE_WAIT;
	if (v->owner && (!is_wanted_here(f) || f->must_release || v->tokens.count == 0 || !is_fit))
		return SERVICE_RELEASE;
	if (v->owner)
		return f->now_ns < f->retry_ns ? SERVICE_WAIT : SERVICE_START;
	if (v->tokens.count != 0 && !v->available && is_wanted_here(f) && is_fit &&
	    !f->has_declined)
		return SERVICE_RECEIVE;
	if (!v->available || !is_wanted_here(f) || !is_fit)
		return SERVICE_WAIT;
	if (v->moves_here)
		return SERVICE_TAKE;
	if (f->now_ns < f->backoff.until_ns && (v->available_ms < BACKOFF_YIELD_MS ||
						f->now_ns < f->retry_ns + BACKOFF_YIELD_MS * MS_NS))
		return SERVICE_WAIT;
	return v->distant || (v->yields && v->available_ms < YIELD_MS) ? SERVICE_WAIT
								       : SERVICE_TAKE;
}

static bool has_lasted(const struct service_facts *f, uint64_t since_ns, uint64_t ms)
{
	return since_ns != 0 && f->now_ns - since_ns >= ms * MS_NS;
}

/* The primary answers the runner, but has not heard its attachments. */
static bool is_cut_off_from_volumes(const struct service_facts *f)
{
	uint64_t limit_ms = (uint64_t)f->after_ms + RECONNECT_MS;

	return f->view.silent_ms >= limit_ms && has_lasted(f, f->answered_ns, limit_ms);
}

static struct service_decision decide_abort(const struct service_facts *f)
{
	if (f->view.asked_ns != 0 && !has_holds(f))
		return (struct service_decision){
			SERVICE_ABORT, f->phase == SERVICE_RECEIVING ? "the live move is canceled"
				       : f->guest == GUEST_LEFT	     ? "the guest has left"
								     : "this machine is fenced"};
	if (f->attachment_failed)
		return (struct service_decision){SERVICE_ABORT, "an attachment has failed",
						 .restart = true};
	if (has_lasted(f, f->denied_ns, f->after_ms))
		return (struct service_decision){SERVICE_ABORT,
						 "this machine is no longer admitted"};
	if (is_cut_off_from_volumes(f) &&
	    (f->view.fit_standbys != 0 || f->phase == SERVICE_STOPPING))
		return (struct service_decision){SERVICE_ABORT,
						 "it cannot reach the primary's NBD port",
						 .is_failure = true};
	return (struct service_decision){SERVICE_WAIT};
}

/* A stop needs a primary, and only a fresh answer says who could take over. */
static struct service_decision decide_remedy(const struct service_facts *f)
{
	struct service_decision stop = {SERVICE_STOP, f->verdict.reason, .is_failure = true};
	const struct service_decision resume = {SERVICE_RESUME, f->verdict.reason},
				      wait = {SERVICE_WAIT};

	if (f->now_ns - f->view.asked_ns >= FRESH_NS)
		return wait;
	switch (f->verdict.remedy) {
	case REMEDY_NONE:
		return wait;
	case REMEDY_RESUME:
		return resume;
	case REMEDY_MOVE:
		return service_stays(f) ? wait : stop;
	case REMEDY_MOVE_OR_RESUME:
		return service_stays(f) ? resume : stop;
	case REMEDY_EVACUATE:
		return has_lasted(f, f->standby_ns, STANDBY_MS) ? stop : wait;
	case REMEDY_MOVE_OR_RESTART:
	case REMEDY_RESTART:
		break;
	}
	stop.restart = f->verdict.remedy == REMEDY_RESTART;
	return stop;
}

/* Why the source should give up, or nullptr. */
static const char *obstacle_to_sending(const struct service_facts *f)
{
	const struct service_live_move *move = &f->view.live;

	if (f->exit_ns != 0)
		return "the runner was told to exit";
	if (f->view.asked_ns == 0)
		return nullptr;
	if (f->view.stopped || move->timeout_s == 0)
		return "it was canceled";
	if (move->fault[0] != '\0')
		return move->fault;
	if (f->guest == GUEST_WAITING && has_lasted(f, f->sending_ns, TARGET_WAIT_MS))
		return "it has not attached the volumes";
	return has_lasted(f, f->sending_ns, move->timeout_s * 1000ULL)
		       ? "the migration did not finish within --timeout"
		       : nullptr;
}

static struct service_decision decide_sending(const struct service_facts *f)
{
	const char *obstacle = obstacle_to_sending(f);
	bool has_left = f->guest == GUEST_LEFT || SEEDED_BUG(f->mutant, DECIDE_MUTANT_COMMIT_STALE);

	if (f->guest <= GUEST_LEAVING && obstacle != nullptr)
		return (struct service_decision){SERVICE_INTERRUPT, obstacle};
	if (f->guest == GUEST_LEAVING || !is_fresh(f))
		return (struct service_decision){SERVICE_WAIT};
	if (f->guest == GUEST_WAITING)
		return (struct service_decision){f->view.live.is_ready ? SERVICE_SEND
								       : SERVICE_WAIT};
	/* This machine is still the owner, so the target's copy will never run. */
	if (f->view.live.target[0] == '\0')
		return (struct service_decision){SERVICE_RESUME, "the live move has ended"};
	return (struct service_decision){has_left ? SERVICE_COMMIT : SERVICE_CANCEL};
}

/* The target cannot know whether a dead source ran on after it had sent the memory, so a takeover boots afresh. */
static struct service_decision decide_receiving(const struct service_facts *f)
{
	bool may_resume = f->view.owner || (f->guest == GUEST_LEFT &&
					    SEEDED_BUG(f->mutant, DECIDE_MUTANT_RESUME_EARLY));

	if (may_resume && f->is_attached && f->guest != GUEST_ADOPTING)
		return (struct service_decision){SERVICE_ADOPT};
	if (!f->view.owner && f->view.available)
		return (struct service_decision){SERVICE_ABORT,
						 "the source of the live move is silent"};
	return (struct service_decision){SERVICE_WAIT};
}

struct service_decision service_decide(const struct service_facts *f)
{
	struct service_decision d = {SERVICE_WAIT};

	if (f->phase == SERVICE_IDLE)
		return (struct service_decision){decide_idle(f)};
	if (!f->aborting)
		d = decide_abort(f);
	if (d.action != SERVICE_WAIT || f->phase == SERVICE_STOPPING)
		return d;
	/* Only the unit can shut a guest down, and a stop without the move's outcome could destroy the only copy. */
	if (f->exit_ns == 0 || !has_lasted(f, f->exit_ns, OUTCOME_WAIT_MS)) {
		if (f->phase == SERVICE_SENDING)
			return decide_sending(f);
		if (f->phase == SERVICE_RECEIVING)
			return decide_receiving(f);
		if (f->guest == GUEST_ADOPTING)
			return d;
	}
	if (f->exit_ns != 0)
		return (struct service_decision){SERVICE_STOP, "the runner was told to exit"};
	if (f->view.stopped || f->view.moves_away)
		return (struct service_decision){SERVICE_STOP, f->view.stopped ? "it is to stop"
									       : "it is to move"};
	if (f->phase == SERVICE_RUNNING && f->view.live.target[0] != '\0')
		return (struct service_decision){SERVICE_PREPARE};
	return decide_remedy(f);
}
