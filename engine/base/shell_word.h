/* SPDX-License-Identifier: Apache-2.0 */
/* Paths in the commands that messages advise. */
#ifndef TS_BASE_SHELL_WORD_H
#define TS_BASE_SHELL_WORD_H

#define SHELL_WORD_BYTES 1024u

/* The text as one word of a shell.  It gets double quotes if it needs any, because advice is in single ones. */
const char *shell_word(const char *text, char ret[SHELL_WORD_BYTES]);
#define SHELL_WORD(text) shell_word(text, (char[SHELL_WORD_BYTES]){0})

#endif
