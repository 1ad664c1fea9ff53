/* SPDX-License-Identifier: Apache-2.0 */
/* engine/quorum/fsm/fsm_state.h: the inside of struct fsm, for fsm.c, fsm_codec.c and fsm_table.c only. */
#ifndef TS_QUORUM_FSM_STATE_H
#define TS_QUORUM_FSM_STATE_H

#include "engine/base/change_log.h"
#include "engine/quorum/fsm/fsm.h"

#define FSM_BATCH_MAGIC 0x42435354u /* "TSCB" */
#define DELETED_MAX FSM_DELETED_MAX

struct fsm {
	struct vg_view *vg; /* sorted by uuid (F4) */
	struct fsm_key *keys; /* by the same index */
	struct change_log changes;
	uint32_t count, capacity;
	uint32_t node_count;
	struct {
		uint32_t site;
		uint64_t boot;
	} node[VG_NODE_MAX]; /* in order of first announcement */
	struct uuid deleted[DELETED_MAX];
	uint32_t deleted_next;
	struct roster *roster; /* NULL: not recorded */
	bool large;
	bool claim_keeps_peer, removal_unchecked; /* seeded bugs */
};

/* fsm_roster.c: whether the command would give a replica to a site that was removed. */
bool fsm_names_removed_site(const struct fsm *f, const struct vg_cmd *cmd);

/* fsm_table.c */
/* The index of the first view that does not sort before `vg`. */
uint32_t fsm_table_search(const struct fsm *f, const struct uuid *vg);
void fsm_table_put(struct fsm *f, const struct vg_view *v); /* adds or replaces it */
void fsm_table_remove(struct fsm *f, uint32_t index);
/* Take over the state of `with`, and its array of views.  After -ERR_NOMEM nothing has changed. */
int fsm_table_replace(struct fsm *f, const struct fsm *with);

#endif
