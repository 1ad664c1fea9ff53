/* SPDX-License-Identifier: Apache-2.0 */
/* The result of a reload for the process that asked for it; see reload_reply.c. */
#ifndef TS_NODE_RELOAD_REPLY_H
#define TS_NODE_RELOAD_REPLY_H

/* In the daemon.  These never block.  -1 means that nobody waits, and the other two accept it. */
int reload_reply_open(void);
void reload_reply_add(int fd, const char *phrase, const char *text);
void reload_reply_close(int fd, bool success);

/* `PROGRAM --reload PID`.  Prints the result and returns the exit code. */
int reload_request(const char *program, const char *pid_text);

#endif
