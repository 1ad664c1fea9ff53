/* SPDX-License-Identifier: Apache-2.0 */
/* The rules that let a request start only once; see once.c.  Nothing here does I/O. */
#ifndef TS_APP_ONCE_H
#define TS_APP_ONCE_H

#include "tools/lib/kube/document.h"

#define APP_RUNS "app/runs"	      /* a label of the group */
#define ONCE_AHEAD_S_MAX (86400 + 60) /* a day, and the difference between two clocks */
#define ONCE_ID_CHARS_MAX 24

struct once {
	const char *id; /* NULL: the request can be repeated at will */
	int64_t until_s;
};

enum once_verdict {
	ONCE_NEW,
	ONCE_UNFINISHED,
	ONCE_FINISHED,
	ONCE_SUPERSEDED, /* something else has happened to the application since */
	ONCE_OUTDATED,	 /* it has not started, but a later version of it has */
};

/* Both options may be NULL. */
MUST_CHECK int once_parse(const char *id, const char *until, int64_t now_s, struct once *ret);
bool once_is_recorded(const json_t *labels, const char *id);
/* Whether any version of the request has finished the group's last move, and no release has followed. */
bool once_made_last_move(const json_t *labels, const char *id);
/* Fails with "outdated" if another version of the request is recorded, whose deadline is no earlier. */
MUST_CHECK int once_check_version(const json_t *labels, const struct once *once);
/* `phases` are those through which the request leads, and `ours` says that it left the group to us. */
enum once_verdict once_judge(const json_t *labels, const struct once *once, const char *phases,
			     bool ours);
/* The value of APP_RUNS for a commit that leaves APP_MOVE at `move`.  NULL if the label is full. */
const char *once_record(const json_t *labels, const struct once *once, const char *move,
			int64_t now_s);

#endif
