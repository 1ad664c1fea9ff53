/* SPDX-License-Identifier: Apache-2.0 */
/*
 * libxxhash, compiled for AVX2.
 *
 * The library's own dispatcher prefers AVX-512.  On Skylake servers, a few such instructions per request
 * keep the core at a lower clock rate, which slows everything else that runs on it.
 */
#include "engine/base/xxh3_avx2.h"

#define XXH_INLINE_ALL
#include <xxhash.h>

uint64_t xxh3_avx2(const void *data, size_t bytes, uint64_t seed)
{
	return XXH3_64bits_withSeed(data, bytes, seed);
}
