/* SPDX-License-Identifier: Apache-2.0 */
/* Safe output of text that came from a user, a peer or a disk. */
#ifndef TS_BASE_UTF8_H
#define TS_BASE_UTF8_H

#include <stddef.h>

/*
 * Copy text for a terminal or log.  UTF-8 is kept; control characters and invalid bytes become \n,
 * \t or \xNN.  Returns false if the result had to be cut, which happens between characters.
 */
bool utf8_escape(const char *text, char *ret, size_t ret_bytes);

/*
 * Encode text as an ASCII-only JSON string, with its quotes.  Invalid bytes become '?'.  The caller
 * frees the result, which is NULL if memory ran out.
 */
char *utf8_to_json(const char *text);

#endif
