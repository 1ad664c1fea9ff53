/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The verdict on this machine.
 *
 * The machine, the filesystems, the units and the check are judged separately, and the worst result counts.  A fault
 * is reported at once, but gets a remedy only when it has lasted.  decide.c then weighs that against the other machines.
 *
 * An application cannot be blamed while its storage is paused or its link is down, so its clocks start again afterwards,
 * and a unit that has failed meanwhile is started again in place.
 * Each start of a unit may begin a crash recovery, so the check counts only once it has passed again.
 */
#include "tools/lib/service/verdict.h"

#include "engine/base/saturate.h"
#include "engine/base/seeded_bug.h"

#define LASTING_NS (10 * SEC_NS)
#define FLAPPING_NS (15 * SEC_NS)
#define STOPPED_NS (15 * SEC_NS)   /* time for a stop and a start by hand */
#define FAILED_NS SEC_NS	   /* a restart by systemd passes through this state */
#define SETTLE_NS (3 * SEC_NS)	   /* for the backlog of a pause */
#define OUTAGE_NS (2 * SEC_NS)	   /* of a pause, after which an application may give up */
#define CRASH_GAP_NS (60 * SEC_NS) /* at most, between the crashes of one series */
#define CRASH_SERIES 3U
#define STEADY_NS (4 * SEC_NS) /* without a crash, after which a unit counts as up again */

static const struct service_verdict fit = {.reason = ""};

/* For how long a condition has held. */
static uint64_t duration_ns(uint64_t *since_ns, bool holds, uint64_t now_ns)
{
	if (!holds || *since_ns == 0)
		*since_ns = holds ? now_ns : 0;
	return holds ? now_ns - *since_ns : 0;
}

static struct service_verdict fault(const char *reason, bool has_lasted, enum service_remedy remedy)
{
	return (struct service_verdict){SERVICE_UNFIT, has_lasted ? remedy : REMEDY_NONE, reason};
}

static struct service_verdict pending(const char *reason)
{
	return (struct service_verdict){SERVICE_PENDING, REMEDY_NONE, reason};
}

static struct service_verdict worse(struct service_verdict a, struct service_verdict b)
{
	return b.remedy > a.remedy || (b.remedy == a.remedy && b.health > a.health) ? b : a;
}

static bool is_excused(const struct run_history *h, uint64_t time_ns)
{
	return h->paused_ns != 0 && time_ns < h->paused_ns + SETTLE_NS;
}

/* A series ends only once the application has worked: each start may take minutes to fail. */
static struct service_verdict judge_crashes(const struct service_symptoms *s, struct run_history *h)
{
	uint32_t fresh = s->units.crashes - h->crashes;

	h->crashes = s->units.crashes;
	if (is_excused(h, s->now_ns) || (s->now_ns - h->last_crash_ns > CRASH_GAP_NS && h->was_fit))
		h->series = 0;
	if (fresh != 0) {
		h->first_crash_ns = h->series == 0 ? s->now_ns : h->first_crash_ns;
		h->last_crash_ns = s->now_ns;
		h->series += fresh;
	}
	if (fresh != 0 || s->units.state == UNIT_RESTARTING)
		h->unsteady_ns = s->now_ns;
	if (h->series < 2 || s->now_ns - h->unsteady_ns >= STEADY_NS)
		return fit;
	return fault(s->units.crash_reason,
		     h->series >= CRASH_SERIES &&
			     h->last_crash_ns - h->first_crash_ns >= LASTING_NS,
		     REMEDY_MOVE);
}

/* A package's scripts stop its unit, and often do not start one that is disabled. */
static struct service_verdict judge_units(const struct service_symptoms *s, struct run_history *h)
{
	const struct unit_symptoms *u = &s->units;
	bool is_paused = h->paused_ns == s->now_ns;
	bool is_upgraded = s->installs_packages && u->state == UNIT_STOPPED;
	bool is_down = u->state >= UNIT_RESTARTING && u->crashes == h->crashes && !is_upgraded &&
		       !is_paused;
	uint64_t down_ns = duration_ns(&h->down_ns, is_down, u->seen_ns);

	if (is_upgraded) {
		h->must_resume = true;
		return pending("a unit is stopped while packages are being installed");
	}
	if (h->must_resume && !s->installs_packages)
		return (struct service_verdict){SERVICE_PENDING, REMEDY_RESUME,
						"the work on it has ended"};
	h->failed_in_outage = u->state == UNIT_FAILED &&
			      (h->failed_in_outage ||
			       (h->outage_ns != 0 && s->now_ns < h->outage_ns + SETTLE_NS));
	if (h->failed_in_outage)
		return fault(u->reason, !is_paused, REMEDY_RESUME);
	if (u->state <= UNIT_BUSY)
		return u->state == UNIT_UP ? fit : pending(u->reason);
	return fault(u->reason, down_ns >= (u->state == UNIT_FAILED ? FAILED_NS : STOPPED_NS),
		     u->is_member ? REMEDY_MOVE_OR_RESUME : REMEDY_MOVE_OR_RESTART);
}

static struct service_verdict judge_check(const struct service_symptoms *s, struct run_history *h)
{
	const struct check_symptoms *c = &s->check;
	struct service_verdict v;

	if (s->units.state == UNIT_BUSY || s->units.state >= UNIT_RESTARTING ||
	    s->units.starts != h->starts) {
		h->starts = s->units.starts;
		h->changed_ns = s->now_ns;
		h->check_counts = false;
	} else if (c->began_ns >= h->changed_ns && c->outcome != CHECK_FAILED) {
		h->check_counts = c->outcome == CHECK_PASSED;
	}
	if (duration_ns(&h->failing_ns,
			h->check_counts && c->outcome == CHECK_FAILED &&
				!is_excused(h, c->began_ns),
			c->began_ns) == 0)
		return h->check_counts ? fit
				       : pending(c->outcome > CHECK_PASSED
							 ? c->reason
							 : "the check has not passed yet");
	v = fault(c->reason, c->ended_ns - h->failing_ns >= LASTING_NS, REMEDY_MOVE_OR_RESTART);
	v.hangs = true;
	return v;
}

static struct service_verdict judge_application(const struct service_symptoms *s,
						struct run_history *h, enum verdict_mutant mutant)
{
	struct service_verdict v, check = fit;
	bool has_fault = s->machine_fault[0] != '\0';

	if ((s->storage_paused && !SEEDED_BUG(mutant, VERDICT_MUTANT_BLAME_PAUSE)) || has_fault)
		h->paused_ns = s->now_ns;
	if (duration_ns(&h->stalled_ns, s->storage_paused, s->now_ns) >= OUTAGE_NS || has_fault)
		h->outage_ns = s->now_ns;
	h->check_counts |= SEEDED_BUG(mutant, VERDICT_MUTANT_CHECK_EARLY);
	v = judge_units(s, h);
	v = worse(judge_crashes(s, h), v);
	if (s->has_check)
		check = judge_check(s, h);
	v = worse(v, check);
	h->was_fit = v.health == SERVICE_FIT;
	if (duration_ns(&h->waiting_ns, v.health == SERVICE_PENDING && !is_excused(h, s->now_ns),
			s->now_ns) >= s->start_timeout_ns)
		v = fault(v.reason, true, REMEDY_MOVE_OR_RESTART);
	v.may_work = s->units.state == UNIT_UNKNOWN && check.health == SERVICE_FIT;
	v.persists = h->series >= CRASH_SERIES;
	if (v.persists)
		v.crash_period_ns = (h->last_crash_ns - h->first_crash_ns) / (h->series - 1);
	return v;
}

/* A link can be down most of the time without ever being down for long. */
static struct service_verdict judge_machine(const struct service_symptoms *s,
					    struct service_history *h)
{
	bool has_fault = s->machine_fault[0] != '\0', had_fault = h->machine_fault_ns != 0;
	bool has_lasted = duration_ns(&h->machine_fault_ns, has_fault, s->now_ns) >= LASTING_NS;
	uint64_t step_ns = s->now_ns - h->judged_ns;

	h->judged_ns = s->now_ns;
	if (has_lasted)
		h->flapping_ns = 0;
	else if (had_fault)
		h->flapping_ns = min_u64(h->flapping_ns + step_ns, FLAPPING_NS);
	else
		h->flapping_ns = sub_or_zero(h->flapping_ns, step_ns);
	return has_fault ? fault(s->machine_fault, has_lasted || h->flapping_ns == FLAPPING_NS,
				 REMEDY_EVACUATE)
			 : fit;
}

struct service_verdict service_judge(const struct service_symptoms *s, struct service_history *h)
{
	struct service_verdict v = judge_machine(s, h);

	if (s->is_started && s->filesystem_fault[0] != '\0')
		v = worse(v, fault(s->filesystem_fault, !s->storage_paused, REMEDY_RESTART));
	if (s->is_started && !s->in_maintenance)
		return worse(v, judge_application(s, &h->run, h->mutant));
	h->run = (struct run_history){.must_resume = s->in_maintenance};
	if (s->in_maintenance)
		v.remedy = REMEDY_NONE;
	return v;
}
