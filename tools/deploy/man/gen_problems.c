/* SPDX-License-Identifier: Apache-2.0 */
/* Prints docs/reference/problems.md from the table of causes, with one Markdown table for each of its sections. */
#include <ctype.h>
#include <stdio.h>

#include "engine/shard/diagnosis/diagnosis.h"

/* Quotes become code spans, and apostrophes stay. */
static void print_cell(const char *template)
{
	char text[FINDING_TEXT_BYTES];

	cause_expand(template, NULL, NULL, text);
	putchar(' ');
	for (const char *p = text; *p != '\0'; p++) {
		bool in_word = p > text && isalpha(p[-1]) && isalpha(p[1]);

		putchar(*p == '\'' && !in_word ? '`' : *p);
	}
	printf(" |");
}

static void print_cause(enum cause cause)
{
	const struct cause_info *info = cause_info(cause);

	if (cause == CAUSE_REPORTED)
		return;
	printf("| `%s` | %s |", info->name, severity_word(info->severity));
	print_cell(info->text);
	print_cell(info->advice);
	print_cell(info->last_resort != NULL ? info->last_resort : "");
	putchar('\n');
}

int main(void)
{
	puts("# Problems and their remedies\n\n"
	     "<!-- Generated from engine/shard/diagnosis/causes.tbl by tools/deploy/man/gen_problems. -->\n"
	     "These are the causes that [every report of health](../operate/monitoring.md#problems) uses. The commands fill in the words\n"
	     "in capitals; SELF is the site that answers, and BEST the reachable site with the best copy.\n"
	     "Only `explain` prints the last column.");
#define SECTION(title)                                                                                              \
	printf("\n## %s\n\n| Cause | Severity | Message | What to do | To give up data |\n|---|---|---|---|---|\n", \
	       title);
#define CAUSE(id, ...) print_cause(CAUSE_##id);
#include "engine/shard/diagnosis/causes.tbl"
	return fflush(stdout) != 0;
}
