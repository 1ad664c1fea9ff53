/* SPDX-License-Identifier: Apache-2.0 */
/* What the lower modules of a store know of its audit; see audit_state.c. */
#ifndef TS_STORE_AUDIT_STATE_H
#define TS_STORE_AUDIT_STATE_H

#include "engine/store/audit.h"
#include "proto/store.h"

#define LOST_RANGES_MAX 64U

struct label_set;
struct map;

struct audit_state {
	struct disk_audit saved; /* stored by each checkpoint */
	struct mono_ns hurry_until;
	uint32_t maps_with_loss;
};

/* Of one live map, in order. */
struct map_loss {
	bool is_confirmed; /* since the running audit began */
	uint32_t count;
	struct lost_range ranges[LOST_RANGES_MAX + 1];
};

bool audit_is_first(const struct store *s);

/* Returns false if the range was listed already, or if there is no such volume. */
bool replica_loss_add(struct replica *r, struct lost_range range);
/* An audit begins or has ended.  What it did not find again is forgotten. */
void store_losses_doubt(struct store *s);
void store_losses_prune(struct store *s);
void map_loss_forget(struct map *m);
/* As unreadable_to_labels.  `text` is the rest of such a label's key. */
MUST_CHECK int losses_to_labels(const struct replica *r, const char *prefix, struct label_set *set);
void loss_from_label(struct replica *r, const char *text);

#endif
