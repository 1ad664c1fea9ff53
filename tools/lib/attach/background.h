/* SPDX-License-Identifier: Apache-2.0 */
/*
 * tools/lib/attach/background.h: how a helper writes its log.  It must never wait for that: who reads the log may wait for a
 * filesystem that waits for this helper.  What cannot be taken at once is lost.
 */
#ifndef TS_ATTACH_BACKGROUND_H
#define TS_ATTACH_BACKGROUND_H

/* From now on nobody reads what is printed: stdin, stdout and stderr lead nowhere. */
void background_enter(void);
/* A line for the system's log (/dev/log, RFC 3164); severity is 0 to 7. */
void background_log(int severity, const char *room, const char *line);
/* A line for stderr. */
void foreground_log(const char *room, const char *line);

#endif
