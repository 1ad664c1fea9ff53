/* SPDX-License-Identifier: Apache-2.0 */
/* The CSI driver's settings, read by the driver's own code and returned as new JSON values. */
#ifndef TS_APP_DRIVER_H
#define TS_APP_DRIVER_H

#include <jansson.h>

/* The label csi/class of a group for these StorageClass parameters; NULL if they are invalid. */
json_t *driver_class_key(json_t *parameters, const char *pool);

#endif
