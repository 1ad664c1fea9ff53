/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Division of free space among data, metadata and journals.
 *
 * Metadata comes first, so a checkpoint cannot run out.  Its reserve is bounded: a checkpoint starts
 * before the replaced and the dirty map pages together can exceed rewrite_limit().  The reserve lies
 * in whole segments if there are any, and otherwise in the free blocks of data segments.
 *
 * Journals can use their configured share, but at most half of what data has left,
 * so they shrink to a small floor as the store fills.  Data gets the rest, except for some chunks
 * that serve as small journal segments.
 */
#include "engine/base/err.h"
#include "engine/store/space/space_state.h"

#define META_SLACK_PAGES 64u
#define REWRITE_PART 64u /* of the store */
#define REWRITE_PAGES_MIN 1024u
/* The limit has room for replaced pages, dirty pages, one batch and imports in progress. */
#define REWRITE_SHARES 4u
#define META_PAGES_PER_LEAF 4u /* a copy of the leaf and its address page, and their rewrites */
#define JOURNAL_FLOOR_MIN 6u
#define JOURNAL_FLOOR_MAX 64u
#define JOURNAL_PER_REPLICA 3u /* segments that a busy group needs to write without pauses */
#define FOLLOWER_SEGMENTS 1u
#define UNPINNED_SEGMENTS 2u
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

static uint64_t rewrite_limit(const struct space *sp)
{
	return max_u64(REWRITE_PAGES_MIN,
		       (uint64_t)sp->segment_count * sp->pages_per_segment / REWRITE_PART);
}

uint32_t space_dirty_pages_max(const struct space *sp)
{
	return (uint32_t)min_u64(rewrite_limit(sp) / REWRITE_SHARES, UINT32_MAX);
}

bool space_wants_checkpoint(const struct space *sp)
{
	return sp->pages_busy - sp->pages_used + sp->overflow_freed >= space_dirty_pages_max(sp) ||
	       space_conversion_is_due(sp);
}

void space_set_table_pages(struct space *sp, uint64_t pages)
{
	sp->table_pages = pages;
}

/* Pages that are or will be in metadata segments. */
static uint64_t paired_pages(const struct space *sp)
{
	return sp->pages_used + sp->pages_promised + table_pages(sp);
}

/* The places that the next checkpoint can need for all pages, without any second copies. */
static uint64_t rewrite_pages(const struct space *sp)
{
	uint64_t pages = paired_pages(sp) + sp->overflow_pages;

	return pages + min_u64(pages, rewrite_limit(sp) + sp->table_pages + table_pages(sp)) +
	       META_SLACK_PAGES;
}

/*
 * The places that metadata wants besides those of its overflow pages.  That includes second copies,
 * and headroom for the shared leaves that a large trim copies before it drops them.
 */
static uint64_t meta_pages(const struct space *sp)
{
	uint64_t leaves = sp->home_count * (sp->segment_bytes / LEAF_BYTES);

	return 2 * paired_pages(sp) + META_PAGES_PER_LEAF * leaves + 5ull * META_SLACK_PAGES +
	       min_u64(sp->pages_used + sp->pages_promised + sp->overflow_pages,
		       rewrite_limit(sp)) +
	       min_u64(sp->overflow_pages, sp->table_pages);
}

static uint64_t meta_missing_pages(const struct space *sp)
{
	return sub_or_zero(meta_pages(sp), (uint64_t)sp->meta_count * sp->pages_per_segment);
}

uint64_t space_meta_surplus_pages(const struct space *sp)
{
	return sub_or_zero((uint64_t)sp->meta_count * sp->pages_per_segment, meta_pages(sp));
}

static uint64_t journal_floor(const struct space *sp)
{
	uint64_t floor = max_u64(min_u64(JOURNAL_FLOOR_MIN, max_u64(sp->segment_count / 10, 2)),
				 min_u64(JOURNAL_FLOOR_MAX, sp->segment_count / 64));

	return max_u64(floor, sp->raised_floor);
}

static uint64_t small_chunks(const struct space *sp)
{
	return max_u64((uint64_t)SMALL_PER_REPLICA * sp->replicas + SMALL_SPARE, sp->small_count);
}

/* Free segments beyond the floor of the journals. */
static uint64_t spare_segments(const struct space *sp)
{
	return sub_or_zero(sp->free_count,
			   sub_or_zero(journal_floor(sp) + FOLLOWER_SEGMENTS, sp->journal_count));
}

/* Blocks of data segments that can be allocated now. */
static uint64_t home_free_blocks(const struct space *sp)
{
	return sp->blocks.vacant +
	       sub_or_zero((uint64_t)sp->home_count * sp->chunks_per_segment - sp->chunks_busy,
			   small_chunks(sp) - sp->small_count) *
		       CHUNK_BLOCKS;
}

bool space_meta_is_short(const struct space *sp)
{
	return meta_missing_pages(sp) > 0;
}

bool space_meta_may_grow(const struct space *sp)
{
	return spare_segments(sp) > 0;
}

/* The floor of the journals takes precedence as far as pages can overflow instead. */
uint32_t space_meta_need(const struct space *sp)
{
	uint64_t missing = meta_missing_pages(sp), per_segment = sp->pages_per_segment;
	uint64_t need = (missing + per_segment - 1) / per_segment;

	if (need <= spare_segments(sp))
		return (uint32_t)need;
	missing = sub_or_zero(missing, home_free_blocks(sp));
	return (uint32_t)max_u64(spare_segments(sp), (missing + per_segment - 1) / per_segment);
}

/* Free segments that the small journal segments will take, beyond the empty chunks of data segments. */
static uint64_t small_need(const struct space *sp)
{
	uint64_t missing = sub_or_zero(sp->chunks_busy + small_chunks(sp) - sp->small_count,
				       (uint64_t)sp->home_count * sp->chunks_per_segment);

	return (missing + sp->chunks_per_segment - 1) / sp->chunks_per_segment;
}

/* The number of segments that all journals together may hold now. */
static uint32_t journal_limit(const struct space *sp)
{
	uint64_t available = sub_or_zero(sp->free_count + sp->journal_count,
					 space_meta_need(sp) + small_need(sp));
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

uint64_t space_empty_chunks(const struct space *sp)
{
	uint64_t segments = sp->home_count + sub_or_zero(sp->free_count, space_reserve(sp));

	return sub_or_zero(segments * sp->chunks_per_segment - sp->chunks_busy,
			   small_chunks(sp) - sp->small_count);
}

/* Metadata will grow with the data that fills the gaps, and it should find whole segments. */
bool space_has_spare_chunks(const struct space *sp)
{
	uint64_t empty = space_empty_chunks(sp) * CHUNK_BLOCKS;
	uint64_t data_per_page = space_data_bytes(sp) / BLOCK_BYTES * 16 /
				 (sp->pages_used + sp->pages_promised + sp->overflow_pages + 1);

	return empty > (uint64_t)sp->segment_count * sp->pages_per_segment / 32 &&
	       empty > sp->blocks.gaps / 4 &&
	       (empty / 4 >= sp->blocks.gaps || empty / 4 * data_per_page >= sp->blocks.gaps * 16);
}

uint64_t space_free_bytes(const struct space *sp)
{
	uint64_t overflow =
		sub_or_zero(meta_missing_pages(sp), spare_segments(sp) * sp->pages_per_segment);

	return sub_or_zero(space_empty_chunks(sp) * CHUNK_BLOCKS + sp->blocks.vacant, overflow) *
	       BLOCK_BYTES;
}

uint64_t space_data_bytes(const struct space *sp)
{
	return sub_or_zero(sp->chunks_used * CHUNK_BLOCKS, sp->blocks.gaps + sp->overflow_pages) *
	       BLOCK_BYTES;
}

uint64_t space_meta_bytes(const struct space *sp)
{
	return (2 * sp->pages_used - sp->pages_single + sp->overflow_pages) * PAGE_BYTES +
	       (uint64_t)SUPER_COPIES * SUPER_REGION_BYTES;
}

uint64_t space_capacity_bytes(const struct space *sp)
{
	uint64_t segments = (uint64_t)sp->free_count + (sp->scratch.pinned != SEGMENT_NONE) +
			    sp->journal_count + sp->home_count + sp->meta_count;
	uint64_t meta = (meta_pages(sp) + sp->overflow_pages) * PAGE_BYTES + sp->segment_bytes;

	segments = sub_or_zero(segments, journal_floor(sp) + FOLLOWER_SEGMENTS);
	return sub_or_zero(segments * sp->segment_bytes,
			   meta + small_chunks(sp) * CHUNK_BYTES + space_data_bytes(sp));
}

/* All places that hold a page or can take one, with these free segments. */
static uint64_t page_places(const struct space *sp, uint64_t segments)
{
	return (sp->meta_count + segments) * sp->pages_per_segment + sp->overflow_pages +
	       sp->overflow_freed + home_free_blocks(sp);
}

uint64_t space_spare_pages(const struct space *sp)
{
	return sub_or_zero(page_places(sp, spare_segments(sp)), rewrite_pages(sp)) / 2;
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

uint64_t space_committed_bytes(const struct space *sp)
{
	return sp->committed_bytes;
}

bool space_journal_may_grow(const struct space *sp, uint32_t held, bool follower, bool is_capped)
{
	uint32_t limit = held < JOURNAL_PER_REPLICA || is_capped ? journal_limit(sp)
								 : space_journal_share(sp);

	/* A waiting follower delays the commits that would free segments, here and at its primary. */
	if (follower && held < JOURNAL_PER_REPLICA && sp->free_count > space_reserve(sp) &&
	    space_free_bytes(sp) > sp->committed_bytes + sp->segment_bytes)
		return true;
	if ((follower || sp->raised_floor != 0) && held == 0)
		limit += FOLLOWER_SEGMENTS;
	return sp->journal_count < limit &&
	       page_places(sp, sp->free_count) >= rewrite_pages(sp) + sp->pages_per_segment;
}

bool space_journals_are_few(const struct space *sp)
{
	return sp->replicas <= FEW_REPLICAS &&
	       sp->replicas * JOURNAL_PER_REPLICA <= journal_limit(sp);
}

bool space_journals_suffice(const struct space *sp, uint32_t busy)
{
	return busy + busy / 4 + JOURNAL_FLOOR_MIN <= journal_limit(sp);
}

bool space_journals_exceed(const struct space *sp)
{
	return sp->journal_count > journal_limit(sp) + FOLLOWER_SEGMENTS;
}

/* The floor rises only into free segments that no admitted write needs. */
bool space_set_pinned(struct space *sp, uint32_t segments)
{
	uint32_t wanted = segments != 0 ? segments + UNPINNED_SEGMENTS : 0,
		 before = journal_limit(sp);

	sp->raised_floor = (uint32_t)min_u64(sp->raised_floor, wanted);
	while (sp->raised_floor < wanted) {
		uint32_t reserve = space_reserve(sp);

		sp->raised_floor++;
		if (space_reserve(sp) > reserve && (sp->free_count < space_reserve(sp) ||
						    space_free_bytes(sp) < sp->committed_bytes)) {
			sp->raised_floor--;
			break;
		}
	}
	return journal_limit(sp) > before;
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
