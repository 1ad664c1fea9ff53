/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A periodic check that this member could record a decision.
 *
 * An idle quorum writes nothing, so a disk that hangs or rejects writes would be noticed only by the
 * failover that needs it.  We write and flush a scratch block at a fixed interval, and watch every
 * write for a stall.  Time is counted in ticks, so that a paused process does not blame its disk.
 * The result reaches the other members in the report (member_relay.c).  A member with a fault gives
 * up the lead, and counts as absent when votes are assigned.
 */
#include "engine/base/err.h"
#include "engine/base/log.h"
#include "engine/base/seeded_bug.h"
#include "engine/quorum/member/member_state.h"

#define TICK_MS 1000U
#define STALL_TICKS 3U

static void set_fault(struct member *m, enum disk_fault fault)
{
	if (fault == m->probe.fault)
		return;
	m->probe.fault = fault;
	if (fault != DISK_FAULT_NONE)
		log_warn(m->env->log, "quorum", "this member cannot vote: %s",
			 disk_fault_text((uint8_t)fault));
	else
		log_info(m->env->log, "quorum", "the disk of the quorum directory works again");
}

void member_probe_job_ended(struct member *m, const struct disk_job *job)
{
	int rc = job->req.done.rc;

	m->probe.waited_ticks = 0;
	if (job->kind == JOB_PROBE && rc < 0)
		set_fault(m, rc == -ERR_FULL ? DISK_FAULT_FULL : DISK_FAULT_FAILED);
	else if (rc == 0 && (job->kind == JOB_PROBE || m->probe.fault == DISK_FAULT_STALLED))
		set_fault(m, DISK_FAULT_NONE);
	if (job->kind == JOB_PROBE)
		m->probe.busy = false;
}

void member_probe_tick(struct member *m)
{
	struct member_probe *p = &m->probe;
	struct disk_job *job;

	if (!list_empty(&m->all_jobs) && p->waited_ticks++ >= STALL_TICKS)
		set_fault(m, DISK_FAULT_STALLED);
	p->idle_ms += TICK_MS;
	if (p->busy || p->interval_ms == 0 || p->idle_ms < p->interval_ms ||
	    SEEDED_BUG(m->mutant, MEMBER_MUTANT_NO_PROBE))
		return;
	job = member_job(m, JOB_PROBE);
	if (job == NULL)
		return;
	p->busy = true;
	p->idle_ms = 0;
	qlog_probe(m->qlog, &job->req);
}

void member_set_restart_fault(struct member *m, enum restart_fault fault)
{
	m->probe.restart_fault = fault;
	op_wake(&m->op);
}
