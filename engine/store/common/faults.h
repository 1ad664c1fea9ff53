/* SPDX-License-Identifier: Apache-2.0 */
/* How journals and maps report faults to the store that contains them. */
#ifndef TS_STORE_FAULTS_H
#define TS_STORE_FAULTS_H

#include <stdint.h>

struct map;
struct store;

/* The one way into FAILED: logs what was attempted, fires the failure watcher, wakes replicas'
 * watchers. Idempotent. */
void store_fail(struct store *s, int rc, const char *what);
/* The first copy of a page was bad, and the second one was read instead. */
void store_page_suspect(struct store *s, uint64_t address);
/* Both copies of a page of m are bad; the first block below it. */
void repair_page_lost(struct store *s, const struct map *m, uint64_t address, uint64_t block);

#endif
