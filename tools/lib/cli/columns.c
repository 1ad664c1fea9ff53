/* SPDX-License-Identifier: Apache-2.0 */
/* The rows are collected in memory, and then read twice: to measure the cells and to print them. */
#include "tools/lib/cli/columns.h"

#include <stdlib.h>
#include <string.h>

#define COLUMNS_MAX 16u
#define GAP 2

FILE *columns_begin(struct columns *c, FILE *out)
{
	*c = (struct columns){out};
	c->rows = open_memstream(&c->text, &c->bytes);
	return c->rows != NULL ? c->rows : out; /* without memory, the tabs remain */
}

/* Measures if `out` is NULL. */
static void scan(const char *text, int widths[COLUMNS_MAX], FILE *out)
{
	for (unsigned column = 0; *text != '\0';) {
		bool is_last = column == COLUMNS_MAX || (column == 0 && *text == ' ');
		int bytes = (int)strcspn(text, is_last ? "\n" : "\t\n");
		bool padded = text[bytes] == '\t';

		if (out != NULL)
			fprintf(out, "%-*.*s%s", padded ? widths[column] + GAP : 0, bytes, text,
				padded ? "" : "\n");
		else if (padded && bytes > widths[column])
			widths[column] = bytes;
		column = padded ? column + 1 : 0;
		text += bytes + (text[bytes] != '\0');
	}
}

void columns_end(struct columns *c)
{
	int widths[COLUMNS_MAX] = {0};

	if (c->rows != NULL && fclose(c->rows) == 0) {
		scan(c->text, widths, NULL);
		scan(c->text, widths, c->out);
	}
	free(c->text);
}
