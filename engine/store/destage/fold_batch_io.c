/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/store/destage/fold_batch_io.c
 * Purpose.     The requests of a batch of fold: payload in the order of the disk, side by side
 *              in as few requests as they fit.
 * Invariants.  FI1 A request has blocks that lie side by side; a read may read along what lies in small gaps
 *                  between them, into a scratch.
 * Limits.      REQS requests in flight, BESIDE_REQ_BYTES and REQ_IOVS pieces each.
 */
#include "engine/base/err.h"
#include "engine/store/state/beside.h"
#include "engine/store/destage/fold_batch_state.h"
#include "engine/store/common/gather.h"

#define GAP_BLOCKS 2u /* headers between payloads: read along */

static uint64_t place_of(const struct fold_batch *b, uint32_t i, bool home)
{
	if (b->phase == BATCH_RECALL)
		return b->blocks[i].spilled.off;
	return home ? b->blocks[i].to : b->blocks[i].from;
}

void batch_order_clear(struct fold_batch *b)
{
	b->order_count = b->next = 0;
}

void batch_order_add(struct fold_batch *b, bool home)
{
	for (uint32_t i = 0; i < b->block_count; i++)
		if (b->phase == BATCH_RECALL ? b->blocks[i].spilled.scratch.loan != 0
		    : home		     ? !b->blocks[i].zero
					     : !b->blocks[i].cached)
			b->order[b->order_count++] = (uint16_t)i;
}

/* Heap sort: no memory, no luck. */
void batch_order_by(struct fold_batch *b, bool home)
{
	uint32_t n = b->order_count, sorted = 1;

	while (sorted < n &&
	       place_of(b, b->order[sorted - 1], home) < place_of(b, b->order[sorted], home))
		sorted++;
	if (sorted >= n)
		return;
	for (uint32_t start = n / 2, end = n; end > 1;) {
		uint32_t root;

		if (start > 0) {
			start--;
		} else {
			uint16_t top = b->order[--end];

			b->order[end] = b->order[0];
			b->order[0] = top;
		}
		root = start;
		while (2 * root + 1 < end) {
			uint32_t child = 2 * root + 1;
			uint16_t swap;

			if (child + 1 < end && place_of(b, b->order[child], home) <
						       place_of(b, b->order[child + 1], home))
				child++;
			if (place_of(b, b->order[root], home) >= place_of(b, b->order[child], home))
				break;
			swap = b->order[root];
			b->order[root] = b->order[child];
			b->order[child] = swap;
			root = child;
		}
	}
}

/* One request of blocks that lie side by side, from order[next] on. */
static void request_fill(struct fold_batch *b, struct disk_req *q, struct iovec *iov,
			 enum disk_kind kind)
{
	bool home = kind == DISK_WRITE;

	gather_begin(q, iov, kind, place_of(b, b->order[b->next], home));
	for (; b->next < b->order_count; b->next++) {
		uint32_t i = b->order[b->next];
		uint64_t at = place_of(b, i, home), end = q->off + q->bytes;

		if (q->iov_count + GAP_BLOCKS + 1 > REQ_IOVS || q->bytes >= BESIDE_REQ_BYTES)
			break;
		if (at != end && (home || at - end > GAP_BLOCKS * BLOCK_BYTES || at < end))
			break;
		for (; end < at;
		     end += BLOCK_BYTES) /* the same scratch again and again: never merged */
			gather_block(q, iov, b->scratch);
		gather_block(q, iov, b->blocks[i].data);
	}
}

void batch_submit(struct fold_batch *b, enum disk_kind kind)
{
	while (b->flying.count < REQS && b->next < b->order_count) {
		uint32_t i = wait_set_free_slot(&b->flying);
		struct disk_req *q = &b->reqs[i];

		request_fill(b, q, b->iov[i], kind);
		wait_set_arm(&b->flying, i, &q->done);
		disk_submit(beside_own(b->s->beside), q);
	}
}

int batch_reqs_rc(struct fold_batch *b)
{
	int rc = 0;

	for (uint32_t i; wait_set_collect(&b->flying, &i);)
		if (b->reqs[i].done.rc < 0)
			rc = -ERR_IO;
	return rc;
}
