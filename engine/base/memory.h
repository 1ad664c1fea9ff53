/* SPDX-License-Identifier: Apache-2.0 */
/* Allocation of large I/O buffers. */
#ifndef TS_BASE_MEMORY_H
#define TS_BASE_MEMORY_H

#include <stddef.h>

#define HUGE_PAGE_BYTES ((size_t)2 << 20)

/*
 * Uninitialized memory, aligned for direct I/O; release it with free().  Returns NULL if there is
 * none.  It becomes resident in steps of up to 2 MiB, so use it only for densely used buffers.
 */
void *memory_alloc_huge(size_t bytes);

/*
 * Zeroed memory of which only the pages that are written become resident; release it with free().
 * Returns NULL if there is none.  For large tables that are mostly unused.
 */
void *memory_alloc_sparse(size_t count, size_t entry_bytes);
/* Zero a range of the heap, if possible without touching its pages. */
void memory_clear_sparse(void *base, size_t bytes);

/* Copy whole blocks to an aligned place that will not be read soon, past the processor's caches. */
void memory_copy_cold(void *to, const void *from, size_t bytes);
/* Call this before a device or another thread reads such a copy. */
void memory_publish_cold(void);

/* Prefer huge pages for a range that has not been touched yet. */
void memory_advise_huge(void *base, size_t bytes);

/* Keep the kernel from refilling released pages of this range to form huge pages. */
void memory_advise_small(void *base, size_t bytes);
/* Return the whole pages within a range to the kernel.  Their content is lost. */
void memory_release(void *base, size_t bytes);

#endif
