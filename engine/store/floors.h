/* SPDX-License-Identifier: Apache-2.0 */
/* The records that a store keeps beside its groups' epoch floors; see core/floors.c. */
#ifndef TS_STORE_FLOORS_H
#define TS_STORE_FLOORS_H

#include "engine/store/store.h"

/* Getters return what is durable, or zeroes.  `done` fires when a change is durable. */

/* Numbers that only rise. */
enum store_counter {
	STORE_STALE_INCARNATION, /* the last one that found the store restored from an older copy */
	STORE_FLOOR_CLEANUPS,	 /* not 0: the floors of deleted groups have been removed */
	STORE_CLOCK_JUMP_NS,	 /* the wall clock's time after its last forward jump */
};
uint64_t store_counter_get(const struct store *s, enum store_counter counter);
void store_counter_raise(struct store *s, enum store_counter counter, uint64_t value,
			 struct completion *done);

/* Only one change of the site's mode, and one of the drain, may be under way. */
struct store_site_mode {
	uint32_t mode;	  /* 0 to 3 */
	uint64_t until_s; /* since 1970 */
};
struct store_site_mode store_site_mode_get(const struct store *s);
void store_site_mode_set(struct store *s, struct store_site_mode mode, struct completion *done);
bool store_is_draining(const struct store *s);
void store_set_draining(struct store *s, bool draining, struct completion *done);

/* The site to which a group has lost a split brain.  A full table drops or refuses this record. */
uint32_t store_split_brain_get(const struct store *s, const struct uuid *group);
void store_split_brain_set(struct store *s, const struct uuid *group, uint32_t winner,
			   struct completion *done);
void store_split_brain_forget(struct store *s, const struct uuid *group);

/* A stage only rises. */
enum move_stage { MOVE_NONE, MOVE_COPYING, MOVE_CANCELLED, MOVE_ARRIVED };

/* Of a group that moves to this store from another one of the site. */
struct move_record {
	enum move_stage stage;
	bool by_drain;
	uint64_t switch_cfg; /* the last cfg in which the switch may be proposed; 0: none */
	struct lsn arrived_tail;
};
struct move_record move_record_get(const struct store *s, const struct uuid *group);
/* The groups that have a record, from *cursor = 0; false at the end. */
bool move_record_next(const struct store *s, uint32_t *cursor, struct uuid *ret_group);
void move_record_set(struct store *s, const struct uuid *group, const struct move_record *record,
		     struct completion *done);
/* Also makes the removal of other floors durable. */
void move_record_delete(struct store *s, const struct uuid *group, struct completion *done);

#endif
