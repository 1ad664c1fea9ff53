/* SPDX-License-Identifier: Apache-2.0 */
/* Quoting for advice that users paste into a shell.  A text that is too long for the buffer is cut. */
#include "engine/base/shell_word.h"

#include <string.h>

#define PLAIN "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_-+=.,:/@%"

const char *shell_word(const char *text, char ret[SHELL_WORD_BYTES])
{
	char *at = ret;

	if (text[0] != '\0' && text[strspn(text, PLAIN)] == '\0')
		return text;
	*at++ = '"';
	for (; *text != '\0' && at < ret + SHELL_WORD_BYTES - sizeof("\"\\!\"\""); text++) {
		if (*text == '!') { /* bash expands it within double quotes */
			at = mempcpy(at, "\"\\!\"", 4);
			continue;
		}
		if (strchr("\"$`\\", *text) != NULL)
			*at++ = '\\';
		*at++ = *text;
	}
	memcpy(at, "\"", 2);
	return ret;
}
