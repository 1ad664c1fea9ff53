/* SPDX-License-Identifier: Apache-2.0 */
/* Asking the other sites how far their replicas of a group reach. */
#ifndef TS_VOLUME_SURVEY_H
#define TS_VOLUME_SURVEY_H

#include "engine/repl/repl.h"

struct group;

/* All zero is the survey at startup. */
struct survey {
	uint64_t round;
	struct mono_ns began, ask_at;
	uint32_t answered; /* a bit for each site id */
	/* The newest replica among the answers. */
	uint32_t site;
	uint64_t epoch;
	struct lsn tail;
	/* A replica whose committed history this primary lacks, and the epoch in which that ends. */
	uint32_t ahead_site;
	uint64_t ahead_epoch;
};

void survey_start(struct group *g); /* forget the answers and ask again */
void survey_progress(struct group *g);
void survey_told(struct group *g, uint32_t site, const struct link_tail *t);
bool survey_has_answer(const struct group *g, uint32_t site);
bool survey_is_complete(const struct group *g); /* every connected peer answered, or time is up */

/* This site has restarted as a primary that no quorum can depose, and must not serve yet. */
bool survey_delays_start(const struct group *g);

/* The local journal continues a history that ends at `until` in that epoch. */
bool survey_has_history(const struct group *g, const struct epoch *epoch, struct lsn until);

/* The replica that has writes which this primary lacks, as after a restore from backup; or 0. */
uint32_t survey_site_ahead(const struct group *g);
/* A peer is connected to another process of this site, so this one must not serve the group. */
bool survey_found_original(const struct group *g);

#endif
