/* SPDX-License-Identifier: Apache-2.0 */
/* The command table (commands.tbl) as data, and the --help text that it generates. */
#ifndef TS_CTL_HELP_H
#define TS_CTL_HELP_H

enum help_kind {
	HELP_END,
	HELP_SECTION,
	HELP_COMMAND,
	HELP_DETAILS,
	HELP_OPTION,
	HELP_EXAMPLE,
};

struct help_row {
	enum help_kind kind;
	const char *name, *arguments, *text;
};

/* Starts with the global options and ends with HELP_END. */
extern const struct help_row help_rows[];

/* Whether the row describes the command before it. */
static inline bool help_is_detail(const struct help_row *row)
{
	return row->kind >= HELP_DETAILS;
}

/* The row of a command, or NULL. */
const struct help_row *help_command(const char *name);

/* The row of one of a command's options or of a global option, or NULL.  `command` may be NULL. */
const struct help_row *help_option(const struct help_row *command, const char *name);

/* Print help for a command, for the commands that start with a word, or for all if `topic` is "". */
void help_print(const char *topic);

#endif
