/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Safe output of untrusted text.
 *
 * Text is split into well-formed UTF-8 sequences (RFC 3629) independently of the locale.  Those pass
 * through, and everything else is made visible.  Jansson encodes all JSON strings; it rejects
 * invalid UTF-8, so invalid bytes are replaced first.
 */
#include "engine/base/utf8.h"

#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* The length of the well-formed sequence at the start of the text, or 0. */
static size_t sequence_bytes(const char *text)
{
	const unsigned char *s = (const unsigned char *)text;
	size_t n = 2u + (s[0] >= 0xe0) + (s[0] >= 0xf0);

	if (s[0] < 0x80)
		return 1;
	if (s[0] < 0xc2 || s[0] > 0xf4)
		return 0;
	for (size_t i = 1; i < n; i++)
		if ((s[i] & 0xc0) != 0x80)
			return 0;
	if ((s[0] == 0xe0 && s[1] < 0xa0) || (s[0] == 0xf0 && s[1] < 0x90))
		return 0; /* overlong */
	if ((s[0] == 0xed && s[1] > 0x9f) || (s[0] == 0xf4 && s[1] > 0x8f))
		return 0; /* a surrogate, or beyond U+10FFFF */
	return n;
}

static bool is_control(const char *text)
{
	const unsigned char *s = (const unsigned char *)text;

	return s[0] < ' ' || s[0] == 0x7f || (s[0] == 0xc2 && s[1] < 0xa0);
}

bool utf8_escape(const char *text, char *ret, size_t ret_bytes)
{
	size_t used = 0;

	ret[0] = '\0';
	while (*text != '\0') {
		size_t n = is_control(text) ? 0 : sequence_bytes(text);
		char shown[8] = "";

		if (n > 0)
			memcpy(shown, text, n);
		else if (*text == '\n' || *text == '\t')
			snprintf(shown, sizeof(shown), "\\%c", *text == '\n' ? 'n' : 't');
		else
			snprintf(shown, sizeof(shown), "\\x%02x", (unsigned char)*text);
		if (used + strlen(shown) >= ret_bytes)
			return false;
		memcpy(ret + used, shown, strlen(shown) + 1);
		used += strlen(shown);
		text += n > 0 ? n : 1;
	}
	return true;
}

char *utf8_to_json(const char *text)
{
	char *valid = strdup(text), *encoded;
	json_t *string;

	if (valid == NULL)
		return NULL;
	for (char *at = valid; *at != '\0'; at += sequence_bytes(at))
		if (sequence_bytes(at) == 0)
			*at = '?';
	string = json_string(valid);
	encoded = json_dumps(string, JSON_ENCODE_ANY | JSON_ENSURE_ASCII);
	json_decref(string);
	free(valid);
	return encoded;
}
