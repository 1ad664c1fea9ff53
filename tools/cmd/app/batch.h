/* SPDX-License-Identifier: Apache-2.0 */
/* Commands of this program that run side by side; see batch.c. */
#ifndef TS_APP_BATCH_H
#define TS_APP_BATCH_H

#include <sys/types.h>

#include "tools/lib/kube/document.h"

#define BATCH_CHILDREN_MAX 32

/* Zeroed memory is an empty batch. */
struct batch {
	bool quiet; /* discard the children's standard error */
	struct batch_child {
		pid_t pid; /* 0: free */
		int output_fd;
		uint64_t begun_ns, deadline_ns;
		json_t *task;
	} children[BATCH_CHILDREN_MAX];
};

bool batch_has_room(const struct batch *b);
size_t batch_count(const struct batch *b);
/* Whether a running child's task has this text under this key. */
bool batch_has(const struct batch *b, const char *key, const char *text);
/* `words` are the arguments, with --json.  `task` is an object of the caller.  There must be room. */
void batch_start(struct batch *b, const json_t *words, json_t *task, uint64_t timeout_ms);
/* The task of a child that has ended, or NULL.  Its "report" is the command's document, with an
 * "exit_code", and with an "error" unless that is 0. */
json_t *batch_reap(struct batch *b);
void batch_kill(struct batch *b);

#endif
