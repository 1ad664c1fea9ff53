/* SPDX-License-Identifier: Apache-2.0 */
/* tests/scenario/heal.h: a site comes back by itself, or by a word. */
#ifndef TS_SCENARIO_HEAL_H
#define TS_SCENARIO_HEAL_H

struct sim;

void restarted_beside_the_witness(struct sim *s);
void restarted_after_many_writes(struct sim *s);
void promoted_before_it_is_rebuilt(struct sim *s);
void primary_restarts_with_a_rotten_tail(struct sim *s);
void rebuilt_in_a_moment(struct sim *s);
void role_returns_after_a_resize(struct sim *s);
void stopped_peer_is_not_in_sync(struct sim *s);
void rebuilt_again_and_again(struct sim *s);
void earlier_snapshots_come(struct sim *s);
void verify_names_what_differs(struct sim *s);
void last_copy_is_deleted_by_hand(struct sim *s);

#endif
