/* SPDX-License-Identifier: Apache-2.0 */
/* Running a program to its end, with a deadline.  Any thread may do so. */
#ifndef TS_COMMON_CHILD_H
#define TS_COMMON_CHILD_H

#include <jansson.h>

#include "tools/lib/common/error.h"

#define CHILD_NO_STATUS (-1)

struct child {
	const char *what;	 /* its name in errors; NULL: argv[0] */
	const char *const *argv; /* the program is searched in PATH */
	json_t *environment;	 /* variables to set; may be NULL */
	uint64_t timeout_ms;
	bool clean_environment; /* inherit no variable */
	bool interactive;	/* it keeps standard input, instead of /dev/null */
	bool own_stderr;	/* only standard output is captured */
	bool echo;		/* copy what is captured to our standard error */
	/* Kill its descendants with it, also if we die or hang.  Until then, a process of ours keeps
	 * a copy of our descriptors, and so of our locks. */
	bool guarded;
	bool kill_leftovers; /* with `guarded`: also if it succeeds */
	char *output;	     /* gets the end of its output as a string; may be NULL */
	size_t output_bytes;
	int exit_status; /* the result; CHILD_NO_STATUS if it did not start or was killed */
	int input_fd;	 /* its standard input, unless this is 0 */
};

/* 0 if it exits with status 0.  Otherwise the error is "timeout", "failed" with the end of its output
 * unless `own_stderr`, or why it could not be started.  It is killed if the calling thread ends. */
MUST_CHECK int child_run(struct child *c, struct ts_error *error);
/* The shell command that checks a drill.  Its output is shown, and nothing of it stays behind. */
MUST_CHECK int child_run_check(const char *command, json_t *environment, uint64_t timeout_ms,
			       struct ts_error *error);

#endif
