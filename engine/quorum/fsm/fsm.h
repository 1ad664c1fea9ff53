/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/quorum/fsm/fsm.h: the replicated state machine: a table of groups, compare-and-set only, free
 * of time and of I/O.  Equal batches in equal order give equal bytes of fsm_encode on every member.
 */
#ifndef TS_QUORUM_FSM_H
#define TS_QUORUM_FSM_H

#include "engine/base/attr.h"
#include "engine/quorum/fsm/roster.h"
#include "engine/quorum/fsm/view.h"

struct change_log;
struct fsm;

MUST_CHECK int fsm_open(struct fsm **ret_f); /* -ERR_NOMEM */
/* Bring a copy up to date.  `f` is empty, or was changed only by earlier calls with the same `from`. */
void fsm_copy(struct fsm *f, const struct fsm *from);
/* The groups whose view was added, changed or deleted. */
const struct change_log *fsm_changes(const struct fsm *f);
void fsm_seed_bug(struct fsm *f); /* test builds only: R10 is taken away */
void fsm_seed_removal_bug(struct fsm *f); /* the same for R16 */
void fsm_close(struct fsm **f);
void fsm_reset(struct fsm *f); /* back to no group, no node; the roster stays */

/* Groups in order of uuid. Pointers are valid until the next apply, reset or load. */
uint32_t fsm_count(const struct fsm *f);
/* VG_COUNT_OLD until there is a roster: stored entries were applied under that limit. */
uint32_t fsm_count_max(const struct fsm *f);
void fsm_allow_large(struct fsm *f); /* for a site's own file, which no member reads */
const struct vg_view *fsm_at(const struct fsm *f, uint32_t index);
const struct vg_view *fsm_find(const struct fsm *f, const struct uuid *vg);
const struct vg_view *fsm_find_name(const struct fsm *f, const char *name);
uint32_t fsm_node_count(const struct fsm *f);
uint32_t fsm_node_at(const struct fsm *f, uint32_t index, uint64_t *ret_boot); /* site */
uint64_t fsm_node_boot(const struct fsm *f, uint32_t site); /* 0: never announced */


/* What one command would do now: 0 or its error; changes nothing. */
int fsm_check(const struct fsm *f, const struct vg_cmd *cmd);

/*
 * Apply one command.  0, or the reason it did nothing: -ERR_STALE (cfg moved), -ERR_NOT_FOUND,
 * -ERR_EXISTS, -ERR_REFUSED (extra condition), -ERR_INVALID, -ERR_FULL.
 * ret_changed (may be NULL) gets the view after the change; that of a deleted group has
 * VG_FLAG_DELETED.  NODE changes every group of the site: it gives no view, look at all.
 */
int fsm_apply(struct fsm *f, const struct vg_cmd *cmd, struct vg_view *ret_changed);

/* A mirror: what the authority of the engine's thread keeps of views it was told. */
MUST_CHECK int fsm_mirror_view(struct fsm *f,
			       const struct vg_view *v); /* VG_FLAG_DELETED removes; -ERR_FULL */
void fsm_mirror_boot(struct fsm *f, uint32_t site, uint64_t boot);

/*
 * Batches: what one log entry carries (layout: proto/quorum.md).  encode gives the bytes used or
 * -ERR_TOO_BIG; decode gives the number of commands, -ERR_CORRUPT, or -ERR_VERSION (made by a newer FSM: a
 * member that cannot apply an entry must stop).  It fills at most fsm_batch_room(data, bytes) of `cmds`,
 * whatever the bytes are: 1..VG_BATCH_MAX.
 */
int fsm_batch_encode(const struct vg_cmd *cmds, uint32_t n, void *data, uint32_t bytes);
uint32_t fsm_batch_room(const void *data, uint32_t bytes);
MUST_CHECK int fsm_batch_decode(const void *data, uint32_t bytes, struct vg_cmd *cmds);
#define FSM_BATCH_BYTES_MAX 32768u
/* The roster (fsm_roster.c); NULL: not recorded. */
const struct roster *fsm_roster(const struct fsm *f);
void fsm_mirror_roster(struct fsm *f, const struct roster *r);
/* A log entry that replaces version `seen` by `next`.  Returns its size. */
uint32_t fsm_roster_entry(uint64_t seen, const struct roster *next,
			  uint8_t out[FSM_BATCH_BYTES_MAX]);
/* -ERR_NOT_FOUND: it is another kind of entry; -ERR_CORRUPT. */
MUST_CHECK int fsm_roster_decode(const void *data, uint32_t bytes, uint64_t *ret_seen,
				 struct roster *ret);
/* -ERR_STALE, or an error of roster_check. */
int fsm_roster_apply(struct fsm *f, uint64_t seen, const struct roster *next);

/* For a recovery (fsm_recovery.c): apply an entry that may not be committed; then turn every group into a placeholder. */
MUST_CHECK int fsm_apply_unconfirmed(struct fsm *f, const void *entry, uint32_t bytes);
void fsm_make_placeholders(struct fsm *f);
/* What the list of deletions holds for a group whose deletion may not have been committed. */
struct uuid fsm_unconfirmed_deletion(const struct uuid *vg);

/* The oldest version from VG_BASE_VERSION on that can carry these commands; it is what encode stamps. */
uint32_t fsm_batch_version(const struct vg_cmd *cmds, uint32_t n);
/* The same of the state: members that hold it have all announced this version. */
uint32_t fsm_state_version(const struct fsm *f);

/* One view alone, for a site that is no member (layout: proto/quorum.md, "a view that is told").  One with
 * VG_FLAG_DELETED carries the uuid only.  encode gives the bytes used; decode 0, -ERR_CORRUPT or -ERR_VERSION. */
#define FSM_VIEW_BYTES_MAX 752u
int fsm_view_encode(const struct vg_view *v, uint8_t out[FSM_VIEW_BYTES_MAX]);
MUST_CHECK int fsm_view_decode(const void *data, uint32_t bytes, struct vg_view *ret);
/* Among the last deleted ones (F5). */
bool fsm_was_deleted(const struct fsm *f, const struct uuid *vg);
/* That list is full, so an earlier deletion may have left it. */
bool fsm_is_forgetful(const struct fsm *f);
/* They, for a mirror: those that are not there again, each with VG_FLAG_DELETED; how many. */
#define FSM_DELETED_MAX 64u
uint32_t fsm_deleted(const struct fsm *f, struct vg_view ret[FSM_DELETED_MAX]);

/* The whole state.  encode gives the bytes used, or -ERR_TOO_BIG; load checks all, then replaces. */
#define FSM_STATE_BYTES_MAX (VG_COUNT_MAX * FSM_VIEW_BYTES_MAX + (32u << 10))
int fsm_encode(const struct fsm *f, void *data, uint32_t bytes);
MUST_CHECK int fsm_load(struct fsm *f, const void *data, uint32_t bytes);

#endif
