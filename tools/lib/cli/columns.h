/* SPDX-License-Identifier: Apache-2.0 */
/* Text in aligned columns. */
#ifndef TS_CTL_COLUMNS_H
#define TS_CTL_COLUMNS_H

#include <stdio.h>

struct columns {
	FILE *out, *rows;
	char *text;
	size_t bytes;
};

/* Returns the stream for the rows, whose cells are separated by tabs.  A line that starts with a
 * space is a remark, which is copied as it is. */
FILE *columns_begin(struct columns *c, FILE *out);
void columns_end(struct columns *c); /* writes them to `out` */

#endif
