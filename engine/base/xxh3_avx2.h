/* SPDX-License-Identifier: Apache-2.0 */
/* XXH3 for x86-64 processors that support AVX2. */
#ifndef TS_BASE_XXH3_AVX2_H
#define TS_BASE_XXH3_AVX2_H

#include <stddef.h>
#include <stdint.h>

uint64_t xxh3_avx2(const void *data, size_t bytes, uint64_t seed);

#endif
