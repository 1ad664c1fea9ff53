/* SPDX-License-Identifier: Apache-2.0 */
/* The offline check of a simulated store; see disk_check.c. */
#ifndef TS_TESTS_SIM_DISK_CHECK_H
#define TS_TESTS_SIM_DISK_CHECK_H

#include "tests/sim/sim_disk.h"

#define DISK_CHECK_TEXT_BYTES 400U

/* False, with the first finding in `text`.  `reads_data`: also verify every block and record. */
bool disk_check(struct sim_disk *disk, bool reads_data, char text[DISK_CHECK_TEXT_BYTES]);

#endif
