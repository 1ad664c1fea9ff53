/* SPDX-License-Identifier: Apache-2.0 */
/* tests/scenario/clients.h: what clients are allowed, and what they wait for (see clients.c). */
#ifndef TS_TESTS_SCENARIO_CLIENTS_H
#define TS_TESTS_SCENARIO_CLIENTS_H

struct sim;

void limited_volume_keeps_its_limit(struct sim *s);
void exclusive_volume_has_one_client(struct sim *s);
void fenced_writer_stays_out(struct sim *s);
void replaced_writer_stays_out(struct sim *s);
void rename_leaves_clients_alone(struct sim *s);
void only_reads_wait_for_a_stuck_disk(struct sim *s);

#endif
