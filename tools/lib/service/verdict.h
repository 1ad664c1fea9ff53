/* SPDX-License-Identifier: Apache-2.0 */
/* Whether this machine is fit for its service, as a pure function; see verdict.c. */
#ifndef TS_SERVICE_VERDICT_H
#define TS_SERVICE_VERDICT_H

#include "proto/service_label.h"

#define SERVICE_REASON_BYTES (SERVICE_FAILURE_BYTES_MAX + 1)

/* From good to bad. */
enum unit_state {
	UNIT_UP,
	UNIT_PAUSED,  /* it has told systemd that it waits for space */
	UNIT_BUSY,    /* it has a job, or has not been looked at yet */
	UNIT_UNKNOWN, /* systemd does not answer */
	UNIT_RESTARTING,
	UNIT_STOPPED,
	UNIT_FAILED,
};

struct unit_symptoms {
	uint64_t seen_ns;
	enum unit_state state;	  /* of the worst unit */
	bool is_member;		  /* only a target names that unit */
	uint32_t starts, crashes; /* of all units since they were first looked at */
	char reason[SERVICE_REASON_BYTES], crash_reason[SERVICE_REASON_BYTES];
};

enum check_outcome { CHECK_NONE, CHECK_PASSED, CHECK_FAILED, CHECK_RECOVERING };

/* The last check that has ended. */
struct check_symptoms {
	enum check_outcome outcome;
	uint64_t began_ns, ended_ns;
	char reason[SERVICE_REASON_BYTES];
};

/* An empty text means that there is no such fault. */
struct service_symptoms {
	uint64_t now_ns, start_timeout_ns;
	bool has_check, in_maintenance;
	char machine_fault[SERVICE_REASON_BYTES]; /* one that shows without running the service */
	bool is_started;			  /* the rest counts only then */
	bool storage_paused, installs_packages;
	char filesystem_fault[SERVICE_REASON_BYTES];
	struct unit_symptoms units;
	struct check_symptoms check;
};

enum verdict_mutant {
	VERDICT_MUTANT_NONE,
	VERDICT_MUTANT_BLAME_PAUSE, /* the check counts while the storage is paused */
	VERDICT_MUTANT_CHECK_EARLY, /* it counts before its first success */
};

/* All zero at first.  A time of 0 means that the condition does not hold. */
struct service_history {
	enum verdict_mutant mutant;
	uint64_t judged_ns, machine_fault_ns;
	uint64_t flapping_ns; /* the length of recent brief faults, less the time between them */
	struct run_history {
		uint64_t paused_ns; /* the last moment at which the application could not work */
		uint64_t outage_ns; /* the same, without the pauses that no application notices */
		uint64_t stalled_ns, waiting_ns, down_ns, failing_ns;
		uint64_t
			changed_ns; /* checks that began earlier say nothing about the present units */
		uint64_t first_crash_ns, last_crash_ns, unsteady_ns;
		uint32_t starts, crashes, series;
		bool check_counts, must_resume, failed_in_outage, was_fit;
	} run;
};

enum service_health { SERVICE_FIT, SERVICE_PENDING, SERVICE_UNFIT };

/* What a lasting fault calls for, from mild to severe.  A move always needs a machine to move to. */
enum service_remedy {
	REMEDY_NONE,
	REMEDY_RESUME, /* start what is not running */
	REMEDY_MOVE,   /* a restart would add nothing to those of systemd */
	REMEDY_MOVE_OR_RESUME,
	REMEDY_EVACUATE, /* even to a machine on which the service has failed */
	REMEDY_MOVE_OR_RESTART,
	REMEDY_RESTART, /* the fault is not the machine's */
};

struct service_verdict {
	enum service_health health;
	enum service_remedy remedy;
	const char *reason;	  /* static, or part of the symptoms; "" if it is fit */
	bool hangs;		  /* the units will probably not obey a stop */
	bool may_work;		  /* the only fault is that the units cannot be watched */
	bool persists;		  /* systemd's restarts have not helped */
	uint64_t crash_period_ns; /* then the mean time between those */
};

/* Call it at least once for each check that ends.  It updates the history. */
struct service_verdict service_judge(const struct service_symptoms *s, struct service_history *h);

#endif
