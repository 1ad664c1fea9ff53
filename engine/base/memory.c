/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Large I/O buffers in transparent huge pages.
 *
 * The kernel pins each page of a direct transfer and describes each to the device.  With huge pages
 * a large transfer is one segment, and small ones miss the TLB less often.  The advice is optional:
 * where the kernel ignores it, the buffers work as ordinary memory.
 */
#include "engine/base/memory.h"

#include <stdlib.h>
#include <string.h>
#include <sys/auxv.h>
#include <sys/mman.h>
#ifdef __SSE2__
#include <emmintrin.h>
#endif

#include "engine/base/types.h"

void memory_advise_huge(void *base, size_t bytes)
{
	(void)madvise(base, bytes, MADV_HUGEPAGE);
}

void *memory_alloc_huge(size_t bytes)
{
	void *base;

	if (posix_memalign(&base, bytes < HUGE_PAGE_BYTES ? BLOCK_BYTES : HUGE_PAGE_BYTES, bytes) !=
	    0)
		return NULL;
	if (bytes >= HUGE_PAGE_BYTES)
		memory_advise_huge(base, bytes);
	return base;
}

static void advise_whole_pages(void *base, size_t bytes, int advice)
{
	size_t page = getauxval(AT_PAGESZ), skip = -(uintptr_t)base % page;

	if (bytes >= skip + page)
		(void)madvise((char *)base + skip, (bytes - skip) / page * page, advice);
}

void memory_advise_small(void *base, size_t bytes)
{
	advise_whole_pages(base, bytes, MADV_NOHUGEPAGE);
}

void memory_release(void *base, size_t bytes)
{
	advise_whole_pages(base, bytes, MADV_DONTNEED);
}

void *memory_alloc_sparse(size_t count, size_t entry_bytes)
{
	void *base = calloc(count, entry_bytes);

	if (base != NULL)
		memory_release(base, count * entry_bytes); /* released pages read as zeroes */
	return base;
}

void memory_clear_sparse(void *base, size_t bytes)
{
	size_t page = getauxval(AT_PAGESZ), head = -(uintptr_t)base % page;
	size_t whole = bytes > head ? (bytes - head) / page * page : 0;

	if (whole == 0 || madvise((char *)base + head, whole, MADV_DONTNEED) != 0) {
		memset(base, 0, bytes); /* locked memory cannot be released */
		return;
	}
	memset(base, 0, head);
	memset((char *)base + head + whole, 0, bytes - head - whole);
}

void memory_copy_cold(void *to, const void *from, size_t bytes)
{
#ifdef __SSE2__
	for (size_t i = 0; i < bytes / sizeof(__m128i); i++)
		_mm_stream_si128((__m128i *)to + i, _mm_loadu_si128((const __m128i *)from + i));
#else
	memcpy(to, from, bytes);
#endif
}

void memory_publish_cold(void)
{
#ifdef __SSE2__
	_mm_sfence();
#endif
}
