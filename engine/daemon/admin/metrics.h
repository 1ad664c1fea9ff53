/* SPDX-License-Identifier: Apache-2.0 */
/* engine/daemon/admin/metrics.h: the server's numbers as Prometheus text, and whether it is healthy. */
#ifndef TS_ADMIN_METRICS_H
#define TS_ADMIN_METRICS_H

#include "engine/daemon/admin/admin_server.h"
#include "engine/daemon/admin/text.h"

#define METRICS_TEXT_BYTES_MAX (32u << 20) /* of the output of one step */

/* A scrape alternates between collect and format, so that the engine is never held for long. */
struct metrics_scrape;

struct metrics_scrape *metrics_scrape_new(void);    /* NULL: out of memory */
void metrics_scrape_free(struct metrics_scrape *m); /* accepts NULL */
/* In the engine's thread: read the next few volumes or groups. */
void metrics_scrape_collect(struct metrics_scrape *m, const struct admin_server *s);
/* In any thread: append what was collected; true when the scrape is complete. */
bool metrics_scrape_format(struct metrics_scrape *m, struct text *out);

/* One line: "ok", or what is wrong; true: healthy. */
bool health_write(const struct admin_server *s, struct text *out);
/* 0 if this site serves the group as its primary; otherwise -ERR_NOT_PRIMARY or -ERR_NOT_FOUND. */
int health_write_group(const struct admin_server *s, const char *group, struct text *out);

/* The same tables as troff, for the manual (metrics_manual.c). */
void metrics_manual(struct text *out);

#endif
