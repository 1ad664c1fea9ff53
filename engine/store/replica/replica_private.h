/* SPDX-License-Identifier: Apache-2.0 */
/* What the files of this module need of each other. */
#ifndef TS_STORE_REPLICA_PRIVATE_H
#define TS_STORE_REPLICA_PRIVATE_H

#include "engine/store/replica/replica_fold.h"
#include "engine/store/snapshot/snapshot_state.h"
#include "engine/store/state/replica_state.h"

/* replica.c */
struct replica_spec {
	struct uuid group;
	const char *name;
	bool staging;
};
MUST_CHECK int replica_make(struct store *s, const struct replica_spec *spec, struct replica **ret);
void replica_journal_opts(struct replica *r, struct journal_opts *ret);
void replica_space_freed(struct replica *r);
void replica_journal_release(struct replica *r);  /* trim what nobody needs */
void replica_journal_give_way(struct replica *r); /* retain less for peers and history */
void replica_epoch_add(struct replica *r, const struct record_view *v);

/* replica_life.c */
void replica_destroy_unqueue(struct replica *r);

/* replica_commit.c */
int replica_apply_first(struct replica *r, bool may_grow); /* 0, -ERR_AGAIN, -ERR_NOMEM */
bool replica_commit_next(struct replica *r, struct lsn upto, struct lsn *ret_end);

#endif
