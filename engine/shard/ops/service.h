/* SPDX-License-Identifier: Apache-2.0 */
/* What a primary knows about the services of a group; see service.c. */
#ifndef TS_OPS_SERVICE_H
#define TS_OPS_SERVICE_H

#include "engine/shard/ops/command.h"
#include "proto/admin.pb-c.h"
#include "proto/holders.h"
#include "proto/service_label.h"

struct group;

/* A seeded bug, which shares its selector with enum rules_mutant. */
enum { SERVICE_MUTANT_NO_LEASE = 7100 }; /* only the holds keep others from taking over */

/* A runner, as it describes itself. */
struct service_runner {
	char machine[NAME_BYTES_MAX + 1], instance[SERVICE_INSTANCE_BYTES + 1];
	char near[SITE_NAME_BYTES_MAX + 1];
	Adm__ServiceRequest__Phase phase;
	bool unfit, in_maintenance, off_site, live;
	uint8_t sent_percent;
	char reason[SERVICE_FAILURE_BYTES_MAX + 1];
	char options[SERVICE_OPTIONS_BYTES_MAX + 1]; /* "": its version has no verdicts */
};

/* A message together with all that it points to.  It cannot be copied. */
struct service_report {
	Adm__Service message;
	struct service_record record;
	struct service_failure failure;
	char obstacle[FACT_TEXT_BYTES], *volumes[SERVICE_VOLUMES_MAX];
	struct service_runner runners[SERVICE_MACHINES_MAX];
	Adm__ServiceMachine machines[SERVICE_MACHINES_MAX], *pointers[SERVICE_MACHINES_MAX];
};

/* The services of a group in order of name, from *cursor = 0; false at the end. */
bool conductor_service_next(struct conductor *c, const char *group, uint32_t *cursor,
			    struct service_report *ret);
/* `ret->record` is the input. */
void service_report_fill(const struct group *g, struct service_report *ret);
void service_outlook(const struct group *g, struct group_outlook *o);
/* Whether a service has this volume, or with NULL any volume of the group. */
bool service_find_by_volume(const struct group *g, const char *volume, struct service_record *ret);

/* The rest is only for a site that serves the group. */

/* Notes a report, and renews the lease of the owner if it has all holds.  0 or -ERR_NOMEM. */
MUST_CHECK int service_hear(struct group *g, const struct service_record *s,
			    const struct service_runner *runner);
/* Notes that the report of a known runner was refused.  Its next accepted report undoes that. */
void service_exclude(struct group *g, const struct service_record *s,
		     const struct service_runner *runner);
/* The owner is about to change.  With `is_new`, the time so far was no outage.  0 or -ERR_NOMEM. */
MUST_CHECK int service_restart_clock(struct group *g, const struct service_record *s, bool is_new);

/* The runner of that machine if it has reported lately, or NULL. */
const struct service_runner *service_live_runner(const struct group *g,
						 const struct service_record *s,
						 const char *machine);
/* Whether this site has served for long enough to have heard every live runner. */
bool service_runners_are_known(const struct group *g);
bool service_is_owner(const struct service_record *s, const struct service_runner *runner);
/* Whether it is the target of a live move. */
bool service_is_receiver(const struct service_record *s, const struct service_runner *runner);
bool service_is_distant(const struct group *g, const struct service_runner *runner);
bool service_yields(const struct group *g, const struct service_record *s,
		    const struct service_runner *runner);

enum service_party { SERVICE_OWNER, SERVICE_RECEIVER };

struct volume *service_volume(const struct group *g, const struct service_record *s,
			      uint32_t index);
/* The holder that stands for the owner or for the target of a live move, without a token. */
void service_holder(const struct service_record *s, enum service_party party, struct holder *ret);
/* Its holds of all volumes; false if it lacks one. */
bool service_holds(const struct group *g, const struct service_record *s, enum service_party party,
		   struct holder ret[SERVICE_VOLUMES_MAX]);
/* Why no machine can take the volumes; false if nothing is in the way. */
bool service_obstacle(const struct group *g, const struct service_record *s,
		      char ret[FACT_TEXT_BYTES]);
/*
 * Whether the service is free, or its owner's lease has ended and its holds are silent, also for
 * `after_ms`.  *ret_ms says for how long that has been so.
 */
bool service_is_vacant(const struct group *g, const struct service_record *s, uint32_t after_ms,
		       uint64_t *ret_ms);

/* --- request_service.c --- */

struct service_args {
	Adm__ServiceRequest__Action action;
	struct service_runner runner;
	struct service_names volumes;
	uint64_t generation;
	uint32_t after_ms, maintenance_s, timeout_s;
	bool restart, stable, cold;
	char failure[SERVICE_FAILURE_BYTES_MAX + 1];
	/* The event that follows the commit. */
	char from[NAME_BYTES_MAX + 1], to[NAME_BYTES_MAX + 1], event[EVENT_REASON_BYTES];
	Adm__ServiceReply reply; /* without its pointers, which are for these: */
	char tokens[SERVICE_VOLUMES_MAX][HOLDER_TOKEN_BYTES + 1], group_uuid[UUID_TEXT_BYTES];
};
REQUEST_ARGUMENTS(service_args);
extern const struct request_kind REQUEST_SERVICE[];

#endif
