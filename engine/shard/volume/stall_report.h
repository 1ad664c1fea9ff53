/* SPDX-License-Identifier: Apache-2.0 */
/* Stalled destaging in events and in the status of groups; see stall_report.c. */
#ifndef TS_VOLUME_STALL_REPORT_H
#define TS_VOLUME_STALL_REPORT_H

struct conductor;
struct group;
struct group_status;

void stall_report_poll(struct conductor *c);
void stall_report_status(const struct group *g, struct group_status *status);

#endif
