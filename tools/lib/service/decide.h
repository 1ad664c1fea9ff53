/* SPDX-License-Identifier: Apache-2.0 */
/* What a runner does next, as a pure function; see decide.c. */
#ifndef TS_SERVICE_DECIDE_H
#define TS_SERVICE_DECIDE_H

#include "proto/admin.pb-c.h"
#include "proto/label_terms.h"
#include "tools/lib/service/backoff.h"
#include "tools/lib/service/verdict.h"

struct service_tokens {
	uint32_t count;
	char items[SERVICE_VOLUMES_MAX][HOLDER_TOKEN_BYTES + 1];
};

/* The primary's last answer.  ServiceReply in admin.proto explains the members. */
struct service_view {
	uint64_t asked_ns; /* when the request was sent; 0: there has been no answer */
	uint64_t generation, silent_ms, available_ms, written_bytes;
	uint32_t lease_ms, standbys, failures;
	uint32_t fit_standbys; /* other machines that stand by and have not failed lately */
	bool member, owner, stopped, available, distant, yields;
	bool moves_here, moves_away, is_running, maintenance, io_pending;
	bool shares_fault; /* another machine owns it, and reports the same fault as this one */
	struct service_tokens tokens;
	struct service_live_move {
		char target[NAME_BYTES_MAX + 1]; /* "": there is none */
		uint32_t timeout_s;
		bool is_ready;			  /* the target is receiving */
		char fault[SERVICE_REASON_BYTES]; /* why it cannot, or "" */
	} live;
};

enum service_phase {
	SERVICE_IDLE,
	SERVICE_STARTING,
	SERVICE_RUNNING,
	SERVICE_STOPPING,
	SERVICE_SENDING,
	SERVICE_RECEIVING,
};

/* How far this machine's part of a live move has come. */
enum service_guest {
	GUEST_WAITING, /* at the source, for the target; at the target, for the commit */
	GUEST_LEAVING, /* the migration runs, or its outcome is not known yet */
	GUEST_STAYED,  /* it has not left, and so may have run since its memory was sent */
	GUEST_LEFT, /* it has arrived at the target, and has ended here without having run again */
	GUEST_ADOPTING, /* from the commit until the target's unit has it */
};

enum decide_mutant {
	DECIDE_MUTANT_NONE,
	DECIDE_MUTANT_NO_MARKER,    /* the source's unit boots the guest that has left */
	DECIDE_MUTANT_RESUME_EARLY, /* the target resumes it before the commit */
	DECIDE_MUTANT_COMMIT_STALE, /* a guest that has stayed is committed too */
};

struct service_facts {
	uint64_t now_ns;
	uint32_t after_ms;
	enum service_phase phase;
	struct service_view view;
	struct service_tokens tokens; /* that are in use, unless it is idle */
	uint64_t changed_ns;	      /* when its last request for a change ended */
	uint64_t answered_ns; /* since when a primary has answered without a gap; 0: none does */
	uint64_t denied_ns;   /* since when the primary has denied it access; 0: it does not */
	uint64_t retry_ns;    /* until when it does not start the service again */
	uint64_t standby_ns;  /* since when a machine has stood by without a gap; 0: none does */
	uint64_t exit_ns;     /* when it was told to exit, or later became idle; 0: never */
	bool must_release;    /* it has stopped the service, and may still be the owner */
	bool attachment_failed;
	bool aborting;
	enum service_guest guest;
	uint64_t sending_ns; /* when it began to be SENDING */
	bool is_attached;    /* while RECEIVING */
	bool has_declined;   /* the present live move, as its target */
	enum decide_mutant mutant;
	struct service_verdict verdict;
	struct service_backoff backoff;
};

enum service_action {
	SERVICE_WAIT,
	SERVICE_TAKE,
	SERVICE_START,
	SERVICE_RESUME, /* start what is not running */
	SERVICE_STOP,
	SERVICE_ABORT, /* stop without waiting for I/O */
	SERVICE_RELEASE,
	SERVICE_EXIT,
	/* The source of a live move. */
	SERVICE_PREPARE, /* keep the unit from booting the guest */
	SERVICE_SEND,
	SERVICE_INTERRUPT, /* the migration, or the wait for the target */
	SERVICE_COMMIT,
	SERVICE_CANCEL,
	/* Its target. */
	SERVICE_RECEIVE,
	SERVICE_ADOPT,
};

struct service_decision {
	enum service_action action;
	const char *reason; /* of a stop, an abort or an interruption */
	bool is_failure;    /* of this machine, so that another goes first */
	bool restart;	    /* the machine is not at fault, and starts it again */
};

void service_view_from_reply(const Adm__ServiceReply *reply, const char *machine, uint64_t asked_ns,
			     struct service_view *ret);
struct service_decision service_decide(const struct service_facts *f);
/* Whether this machine should start it again after its own failure, because no other is fit. */
bool service_stays(const struct service_facts *f);
/* Whether the guest's unit must be kept from starting. */
bool service_blocks_unit(const struct service_facts *f);
/* For how many whole seconds the addresses may stay without a further answer; 0: not at all. */
uint32_t service_lease_s(const struct service_facts *f);

#endif
