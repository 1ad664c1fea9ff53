/* SPDX-License-Identifier: Apache-2.0 */
/* The captured objects that a restore leaves out.  Nothing here does I/O. */
#ifndef TS_APP_OMISSION_H
#define TS_APP_OMISSION_H

#include "tools/cmd/app/mapping.h"

#define NETWORK_POLICY "NetworkPolicy.networking.k8s.io"
#define ISOLATION_POLICY "twinshore-isolation"
#define EXCLUDED_ANYTHING "*"

/* Remove them from `wanted`, the result of mapping_apply, and return an object with their keys.
 * `kinds` are those of the cluster.  An isolated copy, a drill or a copy under another name also gets its NetworkPolicy. */
json_t *omission_apply(const struct mapping *m, const json_t *capture, json_t *kinds,
		       json_t *wanted);
/* Copy from the `old` capture into the next one the missing objects that a move has excluded by these `rules`. */
void omission_inherit(json_t *capture, const json_t *old, json_t *kinds, const char *rules);
/* The kinds in `wanted` that Twinshore has no rule for, as an array. */
json_t *custom_kinds(json_t *wanted);

#endif
