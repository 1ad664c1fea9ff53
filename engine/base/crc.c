/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/base/crc.c
 * Purpose.  The two checksums of the project under their public definitions, on top of isa-l.
 *           crc32_iscsi neither preloads nor inverts; crc64_ecma_refl does both and chains.
 * Limits.   crc32_iscsi takes an int length, so longer data goes in pieces.
 */
#include "engine/base/crc.h"

#include <isa-l/crc.h>
#include <isa-l/crc64.h>
#include <stdbool.h>

#define CRC_PIECE_BYTES ((size_t)1 << 30)
#define CRC32C_ZERO_BLOCK 0x98f94189u /* tests/unit/base/crc_test.c computes it */

/*
 * The AVX routines of isa-l 2.30 return with the upper halves of the vector registers in use.  Until
 * those are cleared, SSE instructions are slower and each context switch has to save them.
 */
#ifdef __x86_64__
__attribute__((target("avx"))) static void zero_upper_halves(void)
{
	__builtin_ia32_vzeroupper();
}
#endif

static void leave_avx(void)
{
#ifdef __x86_64__
	if (__builtin_cpu_supports("avx"))
		zero_upper_halves();
#endif
}

uint32_t crc32c(const void *data, size_t bytes)
{
	/* isa-l forgot the const; it does not write. */
	unsigned char *at = (unsigned char *)(uintptr_t)data;
	uint32_t crc = 0xffffffffu;

	while (bytes > 0) {
		size_t piece = bytes < CRC_PIECE_BYTES ? bytes : CRC_PIECE_BYTES;

		crc = crc32_iscsi(at, (int)piece, crc);
		at += piece;
		bytes -= piece;
	}
	leave_avx();
	return ~crc;
}

uint32_t crc32c_block_of_zeroes(void)
{
	return CRC32C_ZERO_BLOCK;
}

/* ISA-L 2.30 infers PCLMULQDQ from SSE 4.2, but x86-64-v2, a common model of virtual CPU, lacks it. */
static bool can_dispatch_crc64(void)
{
#ifdef __x86_64__
	return __builtin_cpu_supports("pclmul");
#else
	return true;
#endif
}

uint64_t crc64(uint64_t seed, const void *data, size_t bytes)
{
	uint64_t crc = can_dispatch_crc64() ? crc64_ecma_refl(seed, data, bytes)
					    : crc64_ecma_refl_base(seed, data, bytes);

	leave_avx();
	return crc;
}
