/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps a site's events across restarts.  Call these in the engine's thread; they accept NULL. */
#ifndef TS_NODE_EVENT_FILE_H
#define TS_NODE_EVENT_FILE_H

struct event_file;
struct event_history;
struct log;

/* Starts reading in the background.  NULL if resources are exhausted, which is logged. */
struct event_file *event_file_open(const char *path, struct log *log);

/* Puts the saved events before those of `live`, and saves all of them from now on. */
void event_file_attach(struct event_file *f, struct event_history *live);

/* After the last use of the attached history: waits briefly for its events to be saved. */
void event_file_close(struct event_file **file);

#endif
