/* SPDX-License-Identifier: Apache-2.0 */
/*
 * tools/deploy/man/gen_man.c: copies a manual page from stdin to stdout and fills in what comes from tables:
 * lines that are @KEYS_SITE@, @KEYS_WITNESS@, @METRICS@, @OPTIONS@ or @COMMANDS@, and @VERSION@.
 */
#include <stdio.h>
#include <string.h>

#include "engine/daemon/admin/metrics.h"
#include "engine/base/version.h"
#include "engine/config/config.h"
#include "tools/lib/cli/help.h"

static void escaped(const char *text)
{
	for (; *text != '\0'; text++)
		printf(*text == '-' ? "\\-" : *text == '\\' ? "\\e" : "%c", *text);
}

/* "\&" keeps troff from reading a leading dot or quote as a request. */
static void paragraph(const char *text)
{
	printf("\\&");
	escaped(text);
	putchar('\n');
}

static void item(const struct help_row *row)
{
	printf(".TP\n\\fB");
	escaped(row->name);
	printf("\\fR ");
	paragraph(row->arguments);
	paragraph(row->text);
}

static void details(const struct help_row *row)
{
	for (; help_is_detail(row); row++) {
		if (row->kind == HELP_OPTION) {
			item(row);
			continue;
		}
		printf(row->kind == HELP_EXAMPLE ? ".PP\n.EX\ntwinshore " : ".PP\n");
		paragraph(row->text);
		if (row->kind == HELP_EXAMPLE)
			puts(".EE");
	}
}

static void options(void)
{
	for (const struct help_row *row = help_rows; row->kind == HELP_OPTION; row++)
		item(row);
}

static void commands(void)
{
	for (const struct help_row *row = help_rows; row->kind != HELP_END; row++) {
		if (row->kind == HELP_SECTION) {
			printf(".SS %s\n", row->text);
		} else if (!help_is_detail(row)) {
			item(row);
			puts(".RS");
			details(row + 1);
			puts(".RE");
		}
	}
}

static void metrics(void)
{
	struct text t;

	text_init(&t, 1 << 20);
	metrics_manual(&t);
	if (!t.failed)
		fwrite(t.data, 1, t.bytes, stdout);
	text_fini(&t);
}

int main(void)
{
	char line[1024];

	while (fgets(line, sizeof(line), stdin) != NULL) {
		const char *version = strstr(line, "@VERSION@");

		if (strcmp(line, "@KEYS_SITE@\n") == 0)
			config_print_man(CONFIG_SITE, stdout);
		else if (strcmp(line, "@KEYS_WITNESS@\n") == 0)
			config_print_man(CONFIG_WITNESS, stdout);
		else if (strcmp(line, "@METRICS@\n") == 0)
			metrics();
		else if (strcmp(line, "@OPTIONS@\n") == 0)
			options();
		else if (strcmp(line, "@COMMANDS@\n") == 0)
			commands();
		else if (version != NULL)
			printf("%.*s" TWINSHORE_VERSION "%s", (int)(version - line), line,
			       version + strlen("@VERSION@"));
		else
			fputs(line, stdout);
	}
	return fflush(stdout) == 0 ? 0 : 1;
}
