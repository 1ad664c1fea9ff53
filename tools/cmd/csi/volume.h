/* SPDX-License-Identifier: Apache-2.0 */
/* The CSI description of a volume. */
#ifndef TS_CSI_VOLUME_H
#define TS_CSI_VOLUME_H

#include "tools/cmd/csi/catalog.h"
#include "tools/cmd/csi/csi.pb-c.h"

/* The result does not refer to `object`. */
Csi__V1__Volume *volume_describe(struct call *call, const Adm__Object *object);
bool volume_is_encrypted(const Adm__Object *object);

#endif
