/* SPDX-License-Identifier: Apache-2.0 */
/* Why the in-sync set of a group changed. */
#ifndef TS_VOLUME_ISR_CAUSE_H
#define TS_VOLUME_ISR_CAUSE_H

#include <stddef.h>
#include <stdint.h>

struct group;

/* Explain the step from g->report.isr_was, which held in `epoch_was`, to the group's current view. */
void isr_cause_describe(struct group *g, uint64_t epoch_was, char *text, size_t bytes);

#endif
