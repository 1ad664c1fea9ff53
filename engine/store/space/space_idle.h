/* SPDX-License-Identifier: Apache-2.0 */
/* Questions about a range of whole chunks within one segment. */
#ifndef TS_STORE_SPACE_IDLE_H
#define TS_STORE_SPACE_IDLE_H

#include "engine/store/space/space.h"

/* Whether all of it could be allocated now. */
bool space_range_is_idle(const struct space *sp, uint64_t off, uint64_t bytes);
/* Whether no map in memory uses it.  The durable checkpoint or a journal record still may. */
bool space_range_is_unmapped(const struct space *sp, uint64_t off, uint64_t bytes);

#endif
