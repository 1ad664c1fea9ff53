/* SPDX-License-Identifier: Apache-2.0 */
/* Warning that a change of labels takes a group out of a default policy. */
#ifndef TS_CTL_DEFAULT_SELECTION_H
#define TS_CTL_DEFAULT_SELECTION_H

#include "tools/lib/cli/client.h"

/* Before the change.  NULL if the group is unknown; the result lives as long as other responses. */
const Adm__Object *default_selection_before(struct client *c, const char *group);
/* After it.  Accepts NULL. */
void default_selection_warn(struct client *c, const Adm__Object *before);

#endif
