/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Division of free space among data, metadata and journals.
 *
 * Metadata comes first: there is always enough space to write every page once more, so a checkpoint
 * cannot run out.  Journals can use their configured share, but at most half of what data has left,
 * so they shrink to a small floor as the store fills.  Data gets the rest, except for some chunks
 * that serve as small journal segments.
 */
#include "engine/base/err.h"
#include "engine/store/space/space_state.h"

#define META_SLACK_PAGES 64u
#define META_PAGES_PER_LEAF 4u /* a copy of the leaf and its address page, and their rewrites */
#define JOURNAL_FLOOR_MIN 6u
#define JOURNAL_FLOOR_MAX 64u
#define JOURNAL_PER_REPLICA 3u /* segments that a busy group needs to write without pauses */
#define FOLLOWER_SEGMENTS 1u
#define SMALL_PER_REPLICA 4u
#define SMALL_SPARE 32u
#define FEW_REPLICAS 4u

/* Pages of the allocation tables. */
static uint64_t table_pages(const struct space *sp)
{
	uint64_t slots =
		sp->home_count + (uint64_t)sp->meta_count * sp->pages_per_segment / REFS_PER_SLOT;

	return space_segments_pages(sp) + space_bitmaps_pages(sp) + refs_pages(&sp->refs) +
	       2 * slots / REFS_SLOTS_PER_PAGE + 1;
}

/* Pages that are needed to write all metadata once more. */
static uint64_t rewrite_pages(const struct space *sp)
{
	return 2 * (sp->pages_used + sp->pages_promised + table_pages(sp)) + META_SLACK_PAGES;
}

/* The same with headroom, which lets a full store trim blocks that it shares with snapshots. */
static uint64_t meta_pages(const struct space *sp)
{
	uint64_t leaves = sp->home_count * (sp->segment_bytes / LEAF_BYTES);

	return rewrite_pages(sp) + META_PAGES_PER_LEAF * leaves + 4ull * META_SLACK_PAGES;
}

uint32_t space_meta_need(const struct space *sp)
{
	uint64_t want = (meta_pages(sp) + sp->pages_per_segment - 1) / sp->pages_per_segment;

	return (uint32_t)sub_or_zero(want, sp->meta_count);
}

static uint64_t journal_floor(const struct space *sp)
{
	return max_u64(min_u64(JOURNAL_FLOOR_MIN, max_u64(sp->segment_count / 10, 2)),
		       min_u64(JOURNAL_FLOOR_MAX, sp->segment_count / 64));
}

/* The number of segments that all journals together may hold now. */
static uint32_t journal_limit(const struct space *sp)
{
	uint64_t available = sub_or_zero(sp->free_count + sp->journal_count, space_meta_need(sp));
	uint64_t want = max_u64(sp->share_segments, (uint64_t)JOURNAL_PER_REPLICA * sp->replicas);

	available = available * max_u64(50, sp->share_percent) / 100;
	return (uint32_t)max_u64(min_u64(want, available), journal_floor(sp));
}

uint32_t space_journal_share(const struct space *sp)
{
	return (uint32_t)min_u64(sp->share_segments, journal_limit(sp));
}

uint32_t space_reserve(const struct space *sp)
{
	return space_meta_need(sp) +
	       (uint32_t)sub_or_zero(journal_limit(sp) + FOLLOWER_SEGMENTS, sp->journal_count);
}

static uint64_t small_chunks(const struct space *sp)
{
	return max_u64((uint64_t)SMALL_PER_REPLICA * sp->replicas + SMALL_SPARE, sp->small_count);
}

uint64_t space_empty_chunks(const struct space *sp)
{
	uint64_t segments = sp->home_count + sub_or_zero(sp->free_count, space_reserve(sp));

	return sub_or_zero(segments * sp->chunks_per_segment - sp->chunks_busy,
			   small_chunks(sp) - sp->small_count);
}

bool space_has_spare_chunks(const struct space *sp)
{
	uint64_t empty = space_empty_chunks(sp);

	return empty > (uint64_t)sp->segment_count * sp->chunks_per_segment / 32 &&
	       empty * CHUNK_BLOCKS > sp->blocks.gaps / 4;
}

uint64_t space_free_bytes(const struct space *sp)
{
	return space_empty_chunks(sp) * CHUNK_BYTES + sp->blocks.vacant * BLOCK_BYTES;
}

uint64_t space_data_bytes(const struct space *sp)
{
	return sp->chunks_used * CHUNK_BYTES - sp->blocks.gaps * BLOCK_BYTES;
}

uint64_t space_meta_bytes(const struct space *sp)
{
	return sp->pages_used * PAGE_BYTES + (uint64_t)SUPER_COPIES * SUPER_REGION_BYTES;
}

uint64_t space_capacity_bytes(const struct space *sp)
{
	uint64_t segments = (uint64_t)sp->free_count + sp->journal_count + sp->home_count;
	uint64_t meta = sub_or_zero(meta_pages(sp) * PAGE_BYTES + sp->segment_bytes,
				    sp->meta_count * sp->segment_bytes);

	segments = sub_or_zero(segments, journal_floor(sp) + FOLLOWER_SEGMENTS);
	return sub_or_zero(segments * sp->segment_bytes,
			   meta + small_chunks(sp) * CHUNK_BYTES + space_data_bytes(sp));
}

uint64_t space_spare_pages(const struct space *sp)
{
	uint64_t journals = sub_or_zero(journal_floor(sp) + FOLLOWER_SEGMENTS, sp->journal_count);
	uint64_t segments = sp->meta_count + sub_or_zero(sp->free_count, journals);

	return sub_or_zero(segments * sp->pages_per_segment, rewrite_pages(sp)) / 2;
}

int space_page_promise(struct space *sp)
{
	if (space_spare_pages(sp) == 0)
		return -ERR_FULL;
	sp->pages_promised++;
	return 0;
}

void space_page_unpromise(struct space *sp)
{
	assert(sp->pages_promised > 0);
	sp->pages_promised--;
}

void space_set_committed(struct space *sp, uint64_t bytes)
{
	sp->committed_bytes = bytes;
}

bool space_journal_may_grow(const struct space *sp, uint32_t held, bool follower)
{
	uint32_t limit = held < JOURNAL_PER_REPLICA ? journal_limit(sp) : space_journal_share(sp);

	/* A waiting follower delays the commits that would free segments, here and at its primary. */
	if (follower && held < JOURNAL_PER_REPLICA && sp->free_count > space_reserve(sp) &&
	    space_free_bytes(sp) > sp->committed_bytes + sp->segment_bytes)
		return true;
	if (follower && held == 0)
		limit += FOLLOWER_SEGMENTS;
	return sp->journal_count < limit &&
	       ((uint64_t)sp->meta_count + sp->free_count) * sp->pages_per_segment >=
		       rewrite_pages(sp) + sp->pages_per_segment;
}

bool space_journals_are_few(const struct space *sp)
{
	return sp->replicas <= FEW_REPLICAS &&
	       sp->replicas * JOURNAL_PER_REPLICA <= journal_limit(sp);
}

bool space_journals_exceed(const struct space *sp)
{
	return sp->journal_count > journal_limit(sp) + FOLLOWER_SEGMENTS;
}

uint64_t space_replica_cost_bytes(const struct space *sp)
{
	return (uint64_t)SMALL_PER_REPLICA * CHUNK_BYTES;
}

bool space_has_chunks_for_replica(const struct space *sp)
{
	uint64_t segments =
		sub_or_zero(sp->free_count + sp->journal_count,
			    space_meta_need(sp) + journal_floor(sp) + FOLLOWER_SEGMENTS);

	return (segments + sp->home_count) * sp->chunks_per_segment >=
	       sp->chunks_used + small_chunks(sp) + SMALL_PER_REPLICA;
}
