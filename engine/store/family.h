/* SPDX-License-Identifier: Apache-2.0 */
/* A volume and all that descend from it by cloning are a family, and may share blocks. */
#ifndef TS_STORE_FAMILY_H
#define TS_STORE_FAMILY_H

#include "engine/base/uuid.h"

#define LABEL_FAMILY ".family" /* cloned or undeleted volume: the UUID of its first ancestor */

struct replica;

/* The value of the volume's LABEL_FAMILY, or else its own UUID. */
struct uuid replica_volume_family(const struct replica *r, const struct uuid *volume);

#endif
