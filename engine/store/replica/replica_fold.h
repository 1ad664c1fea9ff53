/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/store/replica/replica_fold.h: what fold, checkpoint and open (fold.c, checkpoint.c, store.c) need
 * of a replica.  Implemented by replica.c; only the store room includes it.
 */
#ifndef TS_STORE_REPLICA_FOLD_H
#define TS_STORE_REPLICA_FOLD_H

#include "engine/store/journal/index.h"
#include "engine/store/map/map.h"
#include "engine/store/journal/write_cache.h"
#include "engine/store/replica/replica_root.h"
#include "engine/store/state/replica_store.h"

/* Make the in-memory replica of a checkpointed root (maps opened by map_open); nothing is read yet. */
MUST_CHECK int replica_from_root(struct store *s, const struct replica_root *root,
				 struct replica **ret);
void replica_set_limit(struct replica *r, struct lsn limit); /* checkpoint/limits.h; before recovery */
/* Scan its journal, rebuild index, epochs, tail; commit := max(fold, newest commit LSN told in its
 * own records).  Starts a fresh segment at the tail before the first append.
 * done: 0 (has_hole may be set), -ERR_IO, -ERR_CORRUPT. */
void replica_recover(struct replica *r, struct completion *done);
/* All replicas of the store are: what waited for another is committed, what nobody needs is given. */
MUST_CHECK int replica_recovered(struct replica *r);
void replica_free(struct replica **r); /* nothing of it is in flight; touches no disk */
/* store_abandon: after a crash bufs, ready queue and requests are gone; only frees memory. */
void replica_abandon(struct replica **r);
uint64_t replica_recovery_read_bytes(const struct replica *r);
/* Free all of r on disk, too (old root of a switched group, a staging root found at open): its maps
 * are discarded in the background, its segments given, the checkpoint that follows is the caller's. */
void replica_give_all(struct replica *r);

/* Snapshot of what the next checkpoint must hold.  `fold` is the window just folded (or the old
 * fold); volumes' roots are taken from their maps after map_write_out. root->volumes is malloced. */
MUST_CHECK int replica_to_root(struct replica *r, struct lsn fold, struct replica_root *ret_root);
/* That checkpoint is durable: fold moved; drops index entries, gives journal segments wholly below
 * fold (and below a pin) back to space, wakes watchers and space waiters. */
void replica_checkpointed(struct replica *r, const struct replica_root *root);
/* The oldest segment to keep in the *next* checkpoint, given that everything below fold is in home
 * (journal_root of replica_to_root uses it). */

/* Staging replicas that wait for a capture to share trees in it (replica_life.c B3); make them, in one. */
bool replica_stages_wait(const struct store *s);
void replica_stages_share(struct store *s);
void replica_set_staging(struct replica *r, bool staging);
/* Called by store_fail for each replica: appends in flight end with -ERR_FAILED, watchers wake. */
void replica_store_failed(struct replica *r);
uint32_t replica_stalled(struct replica *r);	   /* journal_stalled of its journal */
uint32_t replica_reads_stalled(struct replica *r); /* the same of reads that wait for the disk */
/* Nothing of r is in flight (journal writes, reads).  store_close polls it: op is woken once when it
 * may have become idle. */
bool replica_is_idle(struct replica *r, struct op *wake);

void ledger_init(struct replica *r);
void ledger_recovered(struct replica *r);
void ledger_appended(struct replica *r, const struct record *rec);
/* Everything below `lsn` is destaged. */
void ledger_settle(struct replica *r, struct lsn lsn);
/* The same for one slice of a sweep.  ledger_settle must follow. */
void ledger_settle_slice(struct replica *r, uint32_t slice, struct lsn lsn);
/* Destaging should not wait for the journal to fill. */
bool ledger_is_urgent(const struct store *s);
/* replica_journal_read.c: the header of the record that begins at lsn is in block (4 KiB): is it that record's?
 * -ERR_TRIMMED, -ERR_RANGE, -ERR_INVALID (not of that place), -ERR_CORRUPT. */
MUST_CHECK int replica_header_check(const struct replica *r, struct lsn lsn, const uint8_t *block,
				    struct record_view *ret_view, struct record_chunks *ret_chunks);
void replica_makers_abandon(struct store *s); /* frees unfinished creations */
void replica_deletions_abandon(struct store *s); /* frees replicas that have no entry any more */
void stage_switches_abandon(struct store *s); /* stage.c: the world is dead */
bool shelvings_wait(const struct store *s);   /* shelve.c: for a capture */
void shelvings_run(struct store *s);
void shelvings_abandon(struct store *s);
/*
 * At open, when space can be taken: a staging replica with these trees and an empty journal.  After a
 * failure the trees are still the caller's.
 */
MUST_CHECK int replica_stage_revive(struct store *s, const struct replica_root *root);

#endif
