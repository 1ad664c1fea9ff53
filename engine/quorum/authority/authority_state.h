/* SPDX-License-Identifier: Apache-2.0 */
/* engine/quorum/authority/authority_state.h: the inside of struct authority, shared by authority.c and
 * authority_alone.c only. */
#ifndef TS_QUORUM_AUTHORITY_STATE_H
#define TS_QUORUM_AUTHORITY_STATE_H

#include "engine/quorum/authority/authority.h"
#include "engine/quorum/fsm/fsm.h"
#include "engine/quorum/fsm/heads.h"
#include "engine/quorum/raft/qlog.h"

struct alone;

struct authority {
	struct env *env;
	struct op op;
	struct fsm *fsm; /* the table itself (alone), or a mirror of the member's */
	struct authority_status status;
	uint64_t version;
	struct heads *heads; /* what members know, or this site was told */
	struct list watches;
	bool stopping;
	/* reached by mail */
	struct mailbox *inbox, *outbox;
	uint32_t posted; /* proposals since the member's last mail */
	uint64_t renew_mark; /* the last one sent for a mirror */
	uint64_t ticket;     /* of the last change of members asked for */
	/* Groups that were deleted in this boot, the last ones: the state machine remembers fewer, and a site that
	 * remembers a group for longer would think that the quorum has forgotten it. */
	struct uuid ended[VG_COUNT_OLD];
	uint32_t ended_next;
	struct roster_parts *parts;	 /* authority_forward.c */
	struct authority_mirror *mirror; /* not NULL: a copy, whose changes are queued there */

	/* alone; NULL otherwise */
	struct alone *alone;
	/* authority_own.c */
	struct authority *own;	  /* of groups taken without the quorum; NULL: no file for them */
	struct own_cursor {
		uint64_t version;
		uint32_t index, position;
	} own_cursor;		  /* the last result of own_only_at */
	const struct fsm *standalone; /* borrowed and constant; NULL: none */
	struct authority *parent; /* whose `own` this is */
};

typedef void authority_step(struct op *op);
struct authority *authority_new(struct env *env, authority_step *step);
void authority_changed(struct authority *a); /* wakes the watches */

int base_mirror(struct authority *a, const struct vg_view *v); /* as fsm_mirror_view */
bool base_was_deleted(const struct authority *a, const struct uuid *vg);
int base_propose(struct authority *a, const struct vg_cmd *cmds, uint32_t n); /* not to `own` */

/* authority_own.c */
const struct vg_view *own_or_base(const struct authority *a, const struct uuid *vg);
const struct vg_view *own_only_at(const struct authority *a,
				  uint32_t index); /* unknown to the base */
int own_propose(struct authority *a, const struct vg_cmd *cmds, uint32_t n);

/* authority_mirror.c: queue a change for the original.  0, -ERR_BUSY or -ERR_NOMEM. */
enum mirror_change {
	MIRROR_PROPOSE,
	MIRROR_PUT,
	MIRROR_HEARD,
	MIRROR_TELL,
	MIRROR_DELETED,
	MIRROR_YIELD,
};
int mirror_queue(struct authority *a, enum mirror_change kind, const void *data, size_t bytes);
void mirror_renew(struct authority *a, uint64_t mark);

/* authority_alone.c */
int alone_propose(struct authority *a, const void *batch, uint32_t bytes);
/* In the next entry, with others: 0, -ERR_BUSY (too many wait), -ERR_AGAIN, -ERR_NOMEM, -ERR_FAILED. */
int alone_put(struct authority *a, const struct vg_cmd *cmd);
void alone_note(struct authority *a); /* write down what is new of its heads, not flushed */
void alone_stop(struct authority *a, struct completion *done);
void alone_free(struct authority *a);

#endif
