/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The owner of the table of epoch floors.
 *
 * The table maps a UUID to three numbers that only rise, and is written without a checkpoint.  It
 * therefore also holds a few other records, under keys that no random UUID has (proto/store.md).
 * Only this file knows those keys and encodings, except for the tail of the shared log.  A group
 * cannot work without its floor, whereas the record of a split brain only improves a message, so a full
 * table drops those records first.
 */
#include "engine/store/floors.h"

#include "engine/store/state/store_state.h"
#include "engine/store/super/superblock.h"
#include "proto/store.h"

#define VERSION_BYTE 6U
#define VERSION_MASK 0xf0U
#define MODE_SHIFT 40U	  /* below it, the end of the mode */
#define CHANGES_SHIFT 42U /* a count of changes keeps the number rising */

/* A record about a group has the group's UUID, with this in place of the version. */
enum key_version { KEY_FLOOR = 0x40, KEY_SPLIT_BRAIN = 0xb0, KEY_MOVE = 0xf0 };

static const struct uuid mode_key = {{[15] = 1}};
static const struct uuid drain_key = {{[15] = 2}};
static const struct uuid obsolete_key = {{[15] = 3}};

static const struct {
	struct uuid key;
	bool in_cfg; /* or else in the epoch */
} counters[] = {
	[STORE_STALE_INCARNATION] = {{{0}}, false},
	[STORE_FLOOR_CLEANUPS] = {{{0}}, true},
	[STORE_CLOCK_JUMP_NS] = {{{0, 1}}, false},
};

/* Its own inverse. */
static struct uuid key_of(const struct uuid *group, enum key_version version)
{
	struct uuid key = *group;

	key.b[VERSION_BYTE] ^= (uint8_t)(version ^ KEY_FLOOR);
	return key;
}

static bool has_version(const struct uuid *key, enum key_version version)
{
	return (key->b[VERSION_BYTE] & VERSION_MASK) == version;
}

static struct store_floor get(const struct store *s, struct uuid key)
{
	struct store_floor entry;

	supers_floor_get(s->supers, &key, &entry);
	return entry;
}

static void make_room(struct store *s, const struct uuid *wanted)
{
	struct uuid key, victim = obsolete_key;
	struct store_floor entry;

	for (uint32_t i = 0; i < FLOORS_MAX; i++) {
		supers_floor_at(s->supers, i, &key, &entry);
		if (uuid_equal(&key, wanted))
			return;
		if (has_version(&key, KEY_SPLIT_BRAIN) && entry.epoch == 0)
			victim = key;
	}
	supers_floor_forget(s->supers, &victim);
}

static void put(struct store *s, struct uuid key, struct store_floor entry, struct completion *done)
{
	if (supers_floor_count(s->supers) == FLOORS_MAX)
		make_room(s, &key);
	supers_floor_set(s->supers, &key, &entry, done);
}

static void forget(struct store *s, struct uuid key)
{
	supers_floor_forget(s->supers, &key);
}

void store_floor_get(const struct store *s, const struct uuid *group, struct store_floor *ret)
{
	*ret = get(s, *group);
}

void store_floor_set(struct store *s, const struct uuid *group, const struct store_floor *floor,
		     struct completion *done)
{
	put(s, *group, *floor, done);
}

void store_floor_forget(struct store *s, const struct uuid *group)
{
	forget(s, *group);
	store_split_brain_forget(s, group);
}

uint64_t store_counter_get(const struct store *s, enum store_counter counter)
{
	const struct store_floor entry = get(s, counters[counter].key);

	return counters[counter].in_cfg ? entry.cfg : entry.epoch;
}

void store_counter_raise(struct store *s, enum store_counter counter, uint64_t value,
			 struct completion *done)
{
	bool in_cfg = counters[counter].in_cfg;

	put(s, counters[counter].key,
	    (struct store_floor){.epoch = in_cfg ? 0 : value, .cfg = in_cfg ? value : 0}, done);
}

struct store_site_mode store_site_mode_get(const struct store *s)
{
	uint64_t word = get(s, mode_key).cfg;

	return (struct store_site_mode){word >> MODE_SHIFT & 3U,
					word & ((UINT64_C(1) << MODE_SHIFT) - 1)};
}

void store_site_mode_set(struct store *s, struct store_site_mode mode, struct completion *done)
{
	uint64_t changes = (get(s, mode_key).cfg >> CHANGES_SHIFT) + 1;
	uint64_t word = changes << CHANGES_SHIFT | (uint64_t)mode.mode << MODE_SHIFT | mode.until_s;

	put(s, mode_key, (struct store_floor){.cfg = word}, done);
}

bool store_is_draining(const struct store *s)
{
	return (get(s, drain_key).cfg & 1U) != 0;
}

void store_set_draining(struct store *s, bool draining, struct completion *done)
{
	struct store_floor entry = get(s, drain_key);

	entry.cfg += store_is_draining(s) != draining;
	put(s, drain_key, entry, done);
}

uint32_t store_split_brain_get(const struct store *s, const struct uuid *group)
{
	return (uint32_t)get(s, key_of(group, KEY_SPLIT_BRAIN)).cfg;
}

void store_split_brain_set(struct store *s, const struct uuid *group, uint32_t winner,
			   struct completion *done)
{
	const struct uuid key = key_of(group, KEY_SPLIT_BRAIN);

	supers_floor_set(s->supers, &key, &(struct store_floor){.cfg = winner}, done);
}

void store_split_brain_forget(struct store *s, const struct uuid *group)
{
	forget(s, key_of(group, KEY_SPLIT_BRAIN));
}

struct move_record move_record_get(const struct store *s, const struct uuid *group)
{
	const struct store_floor entry = get(s, key_of(group, KEY_MOVE));

	return (struct move_record){.stage = (enum move_stage)(entry.epoch >> 1 & 3U),
				    .by_drain = (entry.epoch & 1U) != 0,
				    .switch_cfg = entry.cfg,
				    .arrived_tail = {entry.promise_ms}};
}

bool move_record_next(const struct store *s, uint32_t *cursor, struct uuid *ret_group)
{
	struct store_floor entry;
	struct uuid key;

	while (*cursor < supers_floor_count(s->supers)) {
		supers_floor_at(s->supers, (*cursor)++, &key, &entry);
		*ret_group = key_of(&key, KEY_MOVE);
		if (has_version(&key, KEY_MOVE) && move_record_get(s, ret_group).stage != MOVE_NONE)
			return true;
	}
	return false;
}

void move_record_set(struct store *s, const struct uuid *group, const struct move_record *record,
		     struct completion *done)
{
	const struct store_floor entry = {.epoch = (uint64_t)record->stage << 1 | record->by_drain,
					  .cfg = record->switch_cfg,
					  .promise_ms = record->arrived_tail.v};

	put(s, key_of(group, KEY_MOVE), entry, done);
}

void move_record_delete(struct store *s, const struct uuid *group, struct completion *done)
{
	forget(s, key_of(group, KEY_MOVE));
	supers_floors_again(s->supers, done);
}
