/* SPDX-License-Identifier: Apache-2.0 */
/* The holders of a volume, as they are stored in its labels. */
#ifndef TS_PROTO_HOLDERS_H
#define TS_PROTO_HOLDERS_H

#include "proto/label_terms.h"

#define HOLDERS_MAX 32u

#define LABEL_HOLDER_SLOT ".holder/" /* volume: followed by 1 to 31; as LABEL_HOLDER */
#define LABEL_HOLDERS ".holders"     /* volume: the token of LABEL_HOLDER, while slots count */

/* Commands that keep all clients out while they replace a volume's content hold it by these names. */
#define HOLDER_OF_ROLLBACK "rollback"
#define HOLDER_OF_RESTORE "backup-restore"

/* Iterate from *slot = 0; false at the end.  Afterwards *slot is one more than the holder's slot. */
bool holders_next(const struct label_set *set, const struct uuid *volume, uint32_t *slot,
		  struct holder *ret);
uint32_t holders_count(const struct label_set *set, const struct uuid *volume);
/* `token` has HOLDER_TOKEN_BYTES bytes and need not be terminated. */
bool holders_find_token(const struct label_set *set, const struct uuid *volume, const char *token,
			struct holder *ret);
/* The node's slot, or -1. */
int holders_find_node(const struct label_set *set, const struct uuid *volume, const char *node,
		      struct holder *ret);

/* These append the label changes of one record.  `holder` becomes the only one; NULL leaves none. */
void holders_put_only(struct cursor *c, const struct label_set *set, const struct uuid *volume,
		      const struct holder *holder);
/* The volume has at least one holder and fewer than HOLDERS_MAX. */
void holders_put_add(struct cursor *c, const struct label_set *set, const struct uuid *volume,
		     const struct holder *holder);
/* The volume has at least two holders. */
void holders_put_remove(struct cursor *c, const struct label_set *set, const struct uuid *volume,
			uint32_t slot);

#endif
