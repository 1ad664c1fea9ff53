/* SPDX-License-Identifier: Apache-2.0 */
/* Commands and queries for one shard.  Every request has a deadline of its own (deadline_ms). */
#ifndef TS_OPS_COMMAND_H
#define TS_OPS_COMMAND_H

#include <string.h>

#include "engine/base/assert.h"
#include "engine/base/role.h"
#include "engine/shard/core/conductor.h"
#include "engine/shard/event/event.h"
#include "engine/shard/ops/objects.h"

const struct ops_upcalls *ops_upcalls(void); /* for conductor_opts */

struct conductor_request;
struct reply;

/* What a request does.  The command's file defines it with REQUEST_KIND. */
struct request_kind {
	const char *name;
	const char *arguments; /* the name of its struct of arguments, or "" */
	/* Called whenever the conductor steps, until the result is not -ERR_AGAIN. */
	int (*run)(struct conductor_request *r);
	void (*end)(struct conductor_request *r); /* optional: before the answer */
	void (*reply)(struct conductor_request *r, struct reply *reply); /* NULL: Done */
	bool site_wide;	    /* it can run without a group */
	bool local;	    /* it needs no quorum, and takes as long as the client allows */
	bool writes_record; /* so it waits for the copies that the group requires */
	bool while_demoted;
	bool always_changes; /* any other has changed nothing if it succeeds in its first phase */
};
/* An array of one, so that the name is a pointer. */
#define REQUEST_KIND(NAME, ...) const struct request_kind NAME[1] = {{#NAME, __VA_ARGS__}}

/* One request of the desk; borrowed until done.  done.rc: 0 (also when it exists already with the
 * same parameters), -ERR_EXISTS, -ERR_NOT_FOUND, -ERR_NOT_PRIMARY (text names the primary),
 * -ERR_IN_USE, -ERR_INVALID, -ERR_UNSUPPORTED, -ERR_NO_QUORUM, -ERR_TIMEOUT (may still happen),
 * -ERR_FULL, -ERR_TRIMMED (a moment that is not kept).  text: one sentence for a person: what, where, what to do; "" when rc is 0. */
struct conductor_request {
	struct completion done;
	const struct request_kind *kind;
	char group[NAME_BYTES_MAX + 1];
	struct uuid group_uuid;	       /* that the caller has resolved it to, or nil */
	char name[NAME_BYTES_MAX + 1]; /* of the volume or snapshot */
	enum object_kind object;       /* that `terms` apply to */
	struct label_terms terms;
	bool replies_with_object;
	bool unchanged; /* result: everything was as it asked for */
	bool force;
	bool purge;			 /* a deletion ignores --keep-deleted */
	bool spares_recent;		 /* as spare_recent in the admin request */
	uint32_t cluster_keep_deleted_s; /* the cluster's setting, or KEEP_DELETED_UNSET */
	struct admin_principal caller;
	char peer[64];		/* its address, as by net_peer_name */
	bool excluded;		/* a service's request: the allow list does not let it write */
	bool from_client;	/* it came through the admin API */
	char standby_token[24]; /* as in the admin request */
	uint64_t deadline_ms;
	char text[REQUEST_TEXT_BYTES];
	const char *hint;	 /* NULL: the usual one for the error */
	const char *remedies;	 /* of `hint`, as in Problem; may be NULL */
	uint64_t arguments[384]; /* and results; see REQUEST_ARGUMENTS */
	/* fields below are private */
	struct op op;
	struct list_link link;
	struct conductor *c;
	uint64_t private[88];
};

/* Define NAME(r), which returns the struct NAME of a request whose kind has those arguments. */
#define REQUEST_ARGUMENTS(NAME)                                                                  \
	static inline struct NAME *NAME(const struct conductor_request *r)                       \
	{                                                                                        \
		assert(strcmp(r->kind->arguments, #NAME) == 0);                                  \
		return (struct NAME *)(uintptr_t)r->arguments;                                   \
	}                                                                                        \
	static_assert(sizeof(struct NAME) <= sizeof(((struct conductor_request *)0)->arguments), \
		      "fits")

static inline struct conductor_request *request_of_kind(struct conductor_request *r,
							const struct request_kind *kind)
{
	r->kind = kind;
	return r;
}

void conductor_submit(struct conductor *c, struct conductor_request *req);
const char *group_state_word(enum group_state s);
const char *group_role_word(enum group_role r);

/* index 0.. in name order; false, or NULL, at the end.  One after the other they cost no search. */
const char *conductor_group_name(struct conductor *c, uint32_t index);
/* The index of the first group whose name does not sort before this one. */
uint32_t conductor_group_index(const struct conductor *c, const char *name);
bool conductor_group_status(struct conductor *c, uint32_t index, struct group_status *ret);
bool conductor_volume_status(struct conductor *c, const char *group, uint32_t index,
			     struct volume_status *ret);
/* The replica of a group here, whatever its role; NULL: none.  Valid in this step only. */
struct replica *conductor_replica(struct conductor *c, const char *group);
struct snapshot_info;
/* Sites that have that snapshot of the group, as far as this one knows (the primary knows of all): how many. */
uint32_t conductor_snapshot_sites(struct conductor *c, const char *group,
				  const struct snapshot_info *i, uint32_t ret[SITES_MAX]);
const char *conductor_room_word(const struct conductor *c);	 /* ok, low, little, full */
uint64_t conductor_reclaimable_bytes(const struct conductor *c); /* kept data that can yield */
bool conductor_claim_space(struct conductor *c, uint64_t missing_bytes); /* as room_claim */

struct scrub_status {
	bool running;
	uint64_t done_bytes, total_bytes; /* while running; the total excludes snapshots */
	uint64_t
		last_success_s; /* wall clock, of the last pass over all groups; 0: none since the start */
	uint32_t audit_percent;	   /* 0: no audit is running */
	bool audit_keeps_space;	   /* of deleted data */
	uint32_t repairs;	   /* groups in which a volume or snapshot has lost data */
	uint64_t repair_bytes;	   /* received for them */
	char repair_obstacle[320]; /* of one that cannot be repaired; "": none */
};
void conductor_scrub_status(const struct conductor *c, struct scrub_status *ret);

/* --- events: numbered, the last EVENTS_KEPT of each class are kept (event_history.h) --- */
struct event_history *conductor_events(struct conductor *c);
/* The oldest kept event with seq > since; false: none yet. */
bool conductor_event_after(const struct conductor *c, uint64_t since, struct event *ret);
/* Records who sent an admin request and how it ended.  The group need not exist. */
void conductor_audit(struct conductor *c, const char *group, const char *who, const char *result,
		     const char *request);
/* op_wake(op) at each new event; one watcher. */
void conductor_watch_events(struct conductor *c, struct op *op);
/* Times of the operations of one volume in ns since it was opened here, for /metrics. */
struct hist;
struct volume_times {
	const char *group, *volume; /* valid like hist until the next step of the conductor */
	const struct hist *hist[IO_OP_COUNT][IO_STAGE_COUNT];
	uint64_t waiting_bytes; /* of writes that wait for space */
	const char *full_site;	/* whose store they wait for; "": the quota */
};
/* group: as conductor_group_status; index 0.. of its volumes; false at their end. */
bool conductor_volume_times(struct conductor *c, uint32_t group, uint32_t index,
			    struct volume_times *ret);

bool conductor_group_is_unregistered(struct conductor *c, const char *name); /* but in the store */

#endif
