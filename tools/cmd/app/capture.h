/* SPDX-License-Identifier: Apache-2.0 */
/* Capturing an application's objects.  proto/app.md describes the resulting document. */
#ifndef TS_APP_CAPTURE_H
#define TS_APP_CAPTURE_H

#include "tools/cmd/app/selection.h"
#include "tools/cmd/app/settings.h"
#include "tools/cmd/app/slots.h"

/* Read the objects from the group's cluster, with the settings of this Namespace.  Stores nothing. */
json_t *capture_collect(struct app_group *g, const json_t *namespace);
json_t *capture_preview(struct app_group *g, const json_t *namespace); /* as it would be stored */
/* Collect and store, unless nothing has changed.  A partial capture is stored too. */
json_t *capture_update(struct app_group *g);
/* After the workloads were stopped for a move: add what they changed while shutting down. */
MUST_CHECK int capture_finalize(struct app_group *g);
/* Fails with "partial", naming what is missing. */
MUST_CHECK int capture_check(const json_t *capture, const char *hint);
/* The UIDs of a map of objects, as a set. */
json_t *uids_of(json_t *objects);

/* The group that holds the Namespace's claims.  `name` may be NULL. */
struct app_group *protection_group(struct cluster *c, const json_t *namespace, const char *name);
MUST_CHECK int protection_begin(struct app_group *g, const json_t *namespace);
MUST_CHECK int protection_end(struct app_group *g);

#endif
