/* SPDX-License-Identifier: Apache-2.0 */
/* Scenarios in which two versions of a block have the same CRC32C. */
#ifndef TS_TESTS_SCENARIO_CHECKSUMS_H
#define TS_TESTS_SCENARIO_CHECKSUMS_H

struct sim;

void disks_lose_writes(struct sim *s);
void only_a_lagging_site_has_the_block(struct sim *s); /* needs a third site */

#endif
