/* SPDX-License-Identifier: Apache-2.0 */
/* Recognizing blocks that two maps of a volume store at different addresses; see block_match.c. */
#ifndef TS_STORE_BLOCK_MATCH_H
#define TS_STORE_BLOCK_MATCH_H

#include "engine/store/map/map.h"

struct block_match;
struct store;

/* One block of a volume, in an older and a newer map. */
struct block_pair {
	uint64_t block;
	struct block_place older, newer;
};

enum match_result {
	MATCH_DIFFERENT, /* or unreadable */
	MATCH_EQUAL,
	MATCH_UNKNOWN /* both copies have to be read */
};

/* What the maps and the last comparison say about a pair.  `m` may be NULL. */
enum match_result block_match_result(const struct block_match *m, const struct block_pair *pair);

/* Start an empty comparison in *m, which is allocated if it is NULL.  Returns false without memory. */
bool block_match_begin(struct store *s, struct block_match **m);
/* Add a pair, unless its maps decide it.  Returns false if the comparison is then full. */
bool block_match_add(struct block_match *m, const struct block_pair *pair);
/* Read the pairs, while `op` waits for `bit`. */
void block_match_run(struct block_match *m, struct op *op, uint32_t bit);
void block_match_free(struct block_match **m);
/* Free the comparisons that an abandoned store has left. */
void block_matches_free(struct store *s);

#endif
