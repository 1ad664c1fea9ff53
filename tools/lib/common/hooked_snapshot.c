/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The application may be frozen from the start of the pre hook, even of one that fails.  So the post
 * hook always runs, and signals that would end the process wait until it has.
 */
#include "tools/lib/common/hooked_snapshot.h"

#include <signal.h>

int hooked_snapshot_take(struct hooked_snapshot *s, struct ts_error *error)
{
	sigset_t deferred, previous;
	struct ts_error post;
	int rc;

	sigemptyset(&deferred);
	sigaddset(&deferred, SIGINT);
	sigaddset(&deferred, SIGTERM);
	sigaddset(&deferred, SIGHUP);
	sigprocmask(SIG_BLOCK, &deferred, &previous);
	rc = s->exists ? 0 : s->pre(s, error);
	s->hook_error = rc < 0 ? *error : (struct ts_error){0};
	if (!s->exists && (rc == 0 || s->despite_pre_hook))
		rc = s->create(s, error);
	s->post_failed = s->post(s, rc == 0, &post) < 0;
	if (s->post_failed)
		s->hook_error = post;
	sigprocmask(SIG_SETMASK, &previous, NULL);
	return rc;
}
