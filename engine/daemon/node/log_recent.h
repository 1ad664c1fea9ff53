/* SPDX-License-Identifier: Apache-2.0 */
/* The end of this process's log; see log_recent.c.  For any thread. */
#ifndef TS_NODE_LOG_RECENT_H
#define TS_NODE_LOG_RECENT_H

#include <stddef.h>

struct log_recent;

struct log_recent *log_recent_open(void); /* NULL without memory, which the others accept */
void log_recent_close(struct log_recent **r);
void log_recent_add(struct log_recent *r, const char *line, size_t bytes); /* with its newline */
/* Whole lines, which the caller frees.  NULL without memory. */
char *log_recent_copy(struct log_recent *r, size_t *ret_bytes);

#endif
