/* SPDX-License-Identifier: Apache-2.0 */
/* The hooks around a policy's snapshot.  The post hook is owed until it has succeeded. */
#ifndef TS_PROTECT_POST_HOOK_H
#define TS_PROTECT_POST_HOOK_H

#include "tools/cmd/protect/jobs.h"

#define POST_HOOK_KIND "post-snapshot" /* of its jobs */

MUST_CHECK int pre_hook_run(const struct context *c, const char *group, const struct policy *p,
			    const char *snapshot, struct ts_error *error);
MUST_CHECK int post_hook_run(const struct context *c, const char *group, const struct policy *p,
			     const char *snapshot, bool created, struct ts_error *error);
/* Offer the post hooks that this site owes. */
void post_hooks_offer(struct jobs *j);
/* At the primary: offer the post hook that the policy's last run, at any site, has left undone. */
void post_hook_offer_inherited(struct jobs *j, const struct group_view *g, const struct policy *p);

#endif
