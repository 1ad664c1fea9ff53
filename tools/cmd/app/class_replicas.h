/* SPDX-License-Identifier: Apache-2.0 */
/* The replicas and options that a StorageClass asks for, for a group that the driver has not created. */
#ifndef TS_APP_CLASS_REPLICAS_H
#define TS_APP_CLASS_REPLICAS_H

#include "tools/cmd/app/group.h"
#include "tools/lib/common/storage_class.h"

/* Can be repeated.  It does not wait for the new replicas to be filled. */
MUST_CHECK int class_replicas_provide(struct app_group *g, const struct storage_class *class);
/* From the parameters of a StorageClass, which it borrows. */
MUST_CHECK int class_parse(json_t *parameters, struct storage_class *ret);

#endif
