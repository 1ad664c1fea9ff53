/* SPDX-License-Identifier: Apache-2.0 */
/* Whether a cluster and its storage would accept a recovery; see preflight.c. */
#ifndef TS_APP_PREFLIGHT_H
#define TS_APP_PREFLIGHT_H

#include "tools/cmd/app/recovery.h"

/* Create the missing namespace, empty, so that its objects can be checked.  Load the plan again afterwards. */
MUST_CHECK int preflight_create_namespace(struct plan *p);
/* Dry-run the changes of the loaded plan at the API server.  Fails with "rejected". */
MUST_CHECK int preflight_objects(struct recovery *r);
/* Fails with "full" unless the site can store `bytes` more, and then still accepts writes. */
MUST_CHECK int preflight_space(struct recovery *r, struct storage_site *site, uint64_t bytes);
/* Add to the report's list "unchecked". */
void preflight_note(struct recovery *r, const char *text);

#endif
