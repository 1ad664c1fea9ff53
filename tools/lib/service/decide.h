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
};

enum service_phase { SERVICE_IDLE, SERVICE_STARTING, SERVICE_RUNNING, SERVICE_STOPPING };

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
};

struct service_decision {
	enum service_action action;
	const char *reason; /* of a stop or an abort */
	bool is_failure;    /* of this machine, so that another goes first */
	bool restart;	    /* the machine is not at fault, and starts it again */
};

void service_view_from_reply(const Adm__ServiceReply *reply, const char *machine, uint64_t asked_ns,
			     struct service_view *ret);
struct service_decision service_decide(const struct service_facts *f);
/* Whether this machine should start it again after its own failure, because no other is fit. */
bool service_stays(const struct service_facts *f);
/* For how many whole seconds the addresses may stay without a further answer; 0: not at all. */
uint32_t service_lease_s(const struct service_facts *f);

#endif
