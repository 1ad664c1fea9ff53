/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/store/space/space.h: who owns each segment, chunk and page of the disk.
 *
 * The disk is cut into segments of one size.  A segment is FREE, JOURNAL, HOME (64 KiB chunks) or
 * META (4 KiB pages).  The tables live in memory whole, and on disk as copy-on-write pages under
 * the checkpoint root.  Changes become durable with the next checkpoint.
 *
 * While replicas recover nothing may be taken (-ERR_AGAIN): a segment that looks free may belong to
 * a journal that was not followed yet.  So a journal takes its fresh segment at its first append.
 */
#ifndef TS_STORE_SPACE_H
#define TS_STORE_SPACE_H

#include "engine/base/op.h"
#include "engine/base/types.h"

struct space;

enum segment_kind { SEGMENT_FREE, SEGMENT_JOURNAL, SEGMENT_HOME, SEGMENT_META, SEGMENT_SUPER };

#define SEGMENT_NONE UINT32_MAX
#define CHUNK_NONE UINT64_MAX /* chunk and page addresses are byte offsets on the disk */

/* A free segment now becomes `kind`; -ERR_FULL.  JOURNAL: also -ERR_JOURNAL_FULL past the journal's
 * share.  HOME leaves a reserve for META and journals.  `guaranteed` skips the share or the reserve. */
MUST_CHECK int space_segment_take(struct space *sp, enum segment_kind kind, bool guaranteed,
				  uint32_t *ret_segment);
/* May a journal that holds `held` full-size segments take another?  For `is_capped`, see journal_set_capped. */
bool space_journal_may_grow(const struct space *sp, uint32_t held, bool follower, bool is_capped);
/* There are so few journals that even idle ones can keep full-size segments. */
bool space_journals_are_few(const struct space *sp);
/* The journals hold segments that data needs by now. */
bool space_journals_exceed(const struct space *sp);
/* Each of `busy` journals can keep a segment open while others are destaged. */
bool space_journals_suffice(const struct space *sp, uint32_t busy);
/* This many journal segments will not be freed for now.  Returns true if the journals may now hold more. */
bool space_set_pinned(struct space *sp, uint32_t segments);
/* Small journal segments are single chunks, which are named like those of records (see below). */
MUST_CHECK int space_small_take(struct space *sp, uint64_t *ret_chunk); /* -ERR_FULL */
MUST_CHECK int space_small_mark(struct space *sp, uint64_t chunk);	/* recovery; -ERR_CORRUPT */
void space_small_give(struct space *sp, uint64_t chunk);
/* Becomes FREE for taking only after the next checkpoint is durable. */
void space_segment_give(struct space *sp, uint32_t segment);
/* FREE at once: taken but never part of anything durable, or (journals) named by no durable root any
 * more: the checkpoint without it is durable.  A later JOURNAL mark at recovery still finds it. */
void space_segment_untake(struct space *sp, uint32_t segment);
/* Recovery: this segment is in use by a journal although the checkpoint may call it FREE.  Segments
 * that the checkpoint calls JOURNAL and that no journal marked by the end of recovery are FREE. */
MUST_CHECK int space_segment_mark_journal(struct space *sp,
					  uint32_t segment); /* -ERR_CORRUPT: in use by others */

MUST_CHECK int space_chunk_take(struct space *sp, uint64_t *ret_chunk); /* -ERR_FULL */
/* --- chunks that records of journals name (space_names.c) --- */

/* A fresh chunk for a record: nobody else gets or overwrites it, no checkpoint calls it used. -ERR_FULL */
MUST_CHECK int space_chunk_name(struct space *sp, uint64_t *ret_chunk);
/* Recovery: a surviving record names it, whatever the checkpoint says of it.  -ERR_CORRUPT */
MUST_CHECK int space_chunk_name_again(struct space *sp, uint64_t chunk);
/* The record is gone for good.  What no map has is taken again after a checkpoint that begins later. */
void space_chunk_unname(struct space *sp, uint64_t chunk);
/* A map refers to a named chunk that no map had: it is used, with one reference, and still named. */
void space_chunk_adopt(struct space *sp, uint64_t chunk);
bool space_chunk_is_named(const struct space *sp, uint64_t chunk);

/* For a table, or for a map.  If second copies cannot be had for all pages, tables get them.  -ERR_FULL */
MUST_CHECK int space_page_take(struct space *sp, uint64_t *ret_page);
MUST_CHECK int space_map_page_take(struct space *sp, uint64_t *ret_page);
/* Is the place of page's second copy (proto/store.h, page_twin) free, in what is durable too?  What is written there
 * must have ended before the next page is taken. */
bool space_twin_is_free(const struct space *sp, uint64_t page);
uint64_t space_page_bytes(const struct space *sp, uint64_t page); /* with its second copy */
/* What has one reference only becomes reusable after the next checkpoint.  Pages and shared chunks
 * are dropped (below). */
void space_chunk_give(struct space *sp, uint64_t chunk);
/* Takeable again at once: taken since the last capture, and never part of anything. */
void space_chunk_untake(struct space *sp, uint64_t chunk);

/*
 * References (space_refs.c).  What is taken has one; each further parent page, or root in a table, that
 * names a chunk or page adds one.  Counts are durable with the next checkpoint; nothing may be
 * added or dropped while one is captured and not yet durable.
 * A chunk whose blocks can have different counts goes through space_blocks.h instead.
 */
uint32_t space_refs(const struct space *sp, uint64_t addr); /* 0: not in use */
/* Of a page.  -ERR_NOMEM, -ERR_FULL (2^31 of them): nothing changed. */
MUST_CHECK int space_ref_add(struct space *sp, uint64_t addr);
void space_chunk_drop(struct space *sp, uint64_t chunk); /* the last one gives it */
void space_page_drop(struct space *sp, uint64_t page);
bool space_is_captured(const struct space *sp);

/* Set a page aside for a map that is about to grow, until it is written.  -ERR_FULL */
MUST_CHECK int space_page_promise(struct space *sp);
void space_page_unpromise(struct space *sp);
uint64_t space_spare_pages(const struct space *sp); /* how many more can be promised */
/* How many map pages may be dirty, and how many more a destage batch may add. */
uint32_t space_dirty_pages_max(const struct space *sp);
/* A checkpoint should make replaced pages, or the surplus of metadata segments, available. */
bool space_wants_checkpoint(const struct space *sp);
/* Empty chunks are plentiful, so locality matters more than filling gaps. */
bool space_has_spare_chunks(const struct space *sp);
/* Free space that admitted writes will need.  Records do not name chunks from it. */
void space_set_committed(struct space *sp, uint64_t bytes);
uint64_t space_committed_bytes(const struct space *sp);
/* What data can still take after the journals have shrunk and all frees are durable. */
uint64_t space_capacity_bytes(const struct space *sp);
uint64_t space_data_bytes(const struct space *sp);
uint64_t space_meta_bytes(const struct space *sp);

uint64_t space_segment_bytes(const struct space *sp);
uint64_t space_segment_off(const struct space *sp, uint32_t segment); /* byte offset on disk */
uint64_t space_free_bytes(const struct space *sp);		      /* what HOME may still take */
uint64_t space_journal_share_bytes(const struct space *sp);
/* The free space that one more replica would set aside for its journal. */
uint64_t space_replica_cost_bytes(const struct space *sp);
bool space_has_chunks_for_replica(const struct space *sp); /* gaps cannot hold a journal */
uint64_t space_journal_used_bytes(const struct space *sp); /* in full-size segments */
uint64_t space_small_bytes(const struct space *sp);

#endif
