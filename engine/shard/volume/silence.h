/* SPDX-License-Identifier: Apache-2.0 */
/* How long each holder or writer of a volume has been silent; see silence.c. */
#ifndef TS_VOLUME_SILENCE_H
#define TS_VOLUME_SILENCE_H

#include "engine/port/bdev.h"

struct conductor;
struct group;

/* A seeded bug, which shares its selector with enum rules_mutant. */
enum { SILENCE_MUTANT_INHERIT = 7000 }; /* a new primary's clock does not start again */

/* It runs like the monotonic clock, except while the shard's steps are late. */
uint64_t silence_clock_ns(const struct conductor *c);
void silence_poll(struct conductor *c); /* in each step of the shard */
void silence_note(struct group *g);	/* in each step of a group */

void silence_granted(struct volume *v, const char *token);
void silence_heard(struct volume_client *client);
uint64_t silence_heard_ns(const struct volume_client *client);
void silence_detach(struct volume_client *client); /* before it leaves the volume's list */
void silence_free(struct volume *v);

/* Whether this site serves the group, and so can tell. */
bool silence_is_known(const struct group *g);
/* 0 unless that is so. */
uint64_t silence_since_ns(const struct group *g, uint64_t heard_ns);
uint64_t silence_ns(const struct volume *v, const char *token);

#endif
