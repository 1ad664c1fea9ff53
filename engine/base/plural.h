/* SPDX-License-Identifier: Apache-2.0 */
/* The ending of a regular noun after a count, as in printf("%u volume%s", n, plural(n)). */
#ifndef TS_BASE_PLURAL_H
#define TS_BASE_PLURAL_H

#include <stdint.h>

static inline const char *plural(uint64_t count)
{
	return count == 1 ? "" : "s";
}

#endif
