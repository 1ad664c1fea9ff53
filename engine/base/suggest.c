/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Suggestions for typos.
 *
 * Words are compared by edit distance, ignoring case and counting a swap of neighbors as one edit.
 * A candidate qualifies within two edits (one for a short word), or if the typed word abbreviates it.
 */
#include "engine/base/suggest.h"

#include <ctype.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#define SHORT_WORD_BYTES 3u

static size_t least(size_t a, size_t b)
{
	return a < b ? a : b;
}

static size_t edit_distance(const char *a, size_t a_bytes, const char *b, size_t b_bytes)
{
	uint8_t d[SUGGEST_WORD_BYTES][SUGGEST_WORD_BYTES] = {{0}};

	for (uint8_t i = 0; i < SUGGEST_WORD_BYTES; i++)
		d[i][0] = d[0][i] = i;
	for (size_t i = 1; i <= a_bytes; i++) {
		for (size_t j = 1; j <= b_bytes; j++) {
			size_t cost = tolower((uint8_t)a[i - 1]) != tolower((uint8_t)b[j - 1]);

			cost = least(d[i - 1][j - 1] + cost, least(d[i - 1][j], d[i][j - 1]) + 1);
			if (i > 1 && j > 1 && a[i - 1] == b[j - 2] && a[i - 2] == b[j - 1])
				cost = least(cost, d[i - 2][j - 2] + 1u);
			d[i][j] = (uint8_t)cost;
		}
	}
	return d[a_bytes][b_bytes];
}

void suggestion_offer(struct suggestion *s, const char *word, size_t bytes)
{
	size_t typed = strlen(s->typed), letters = typed - strspn(s->typed, "-"), distance;

	if (typed >= SUGGEST_WORD_BYTES || bytes >= SUGGEST_WORD_BYTES)
		return;
	distance = edit_distance(s->typed, typed, word, bytes);
	if (letters >= SHORT_WORD_BYTES && typed < bytes && strncmp(s->typed, word, typed) == 0)
		distance = 1;
	if (distance > (letters > SHORT_WORD_BYTES ? 2u : 1u) || distance >= letters ||
	    (s->hint[0] != '\0' && distance >= s->distance))
		return;
	s->distance = distance;
	snprintf(s->hint, sizeof(s->hint), "; did you mean '%.*s'?", (int)bytes, word);
}
