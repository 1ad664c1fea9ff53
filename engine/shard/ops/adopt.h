/* SPDX-License-Identifier: Apache-2.0 */
/* Serving a group again whose registration was lost or made under another configuration. */
#ifndef TS_VOLUME_ADOPT_H
#define TS_VOLUME_ADOPT_H

#include "engine/base/attr.h"
#include "engine/quorum/fsm/view.h"

struct conductor_request;
struct group;

/* Default policies for a copy of the group at this site alone.  A lost allow list fails closed. */
struct vg_config adopt_config(const struct group *g);

/* Adopt the group if that is free of risk.  Returns true while its view is being replaced. */
bool adopt_progress(struct group *g);

#endif
