/* SPDX-License-Identifier: Apache-2.0 */
/* Find the known word that is closest to a mistyped one. */
#ifndef TS_BASE_SUGGEST_H
#define TS_BASE_SUGGEST_H

#include <stddef.h>

#define SUGGEST_WORD_BYTES 64u

/* Initialize with {.typed = word}, offer each candidate, and append `hint` to the message. */
struct suggestion {
	const char *typed;
	size_t distance;
	char hint[SUGGEST_WORD_BYTES + 24]; /* "; did you mean 'WORD'?", or empty */
};

/* The candidate is the first `bytes` of `word`.  The first of equally close candidates wins. */
void suggestion_offer(struct suggestion *s, const char *word, size_t bytes);

#endif
