/* SPDX-License-Identifier: Apache-2.0 */
/* The link /dev/twinshore/GROUP/VOLUME to an attached device; see device_link.c. */
#ifndef TS_ATTACH_DEVICE_LINK_H
#define TS_ATTACH_DEVICE_LINK_H

#include "tools/lib/attach/attachment.h"

#define DEVICE_LINK_BYTES (TALK_VOLUME_BYTES + 16U)

/* The attachment that has connected this device.  False if there is none. */
bool device_link_owner(const char *folder, const char *device, struct attachment *ret);
/* Whether this machine links the devices of the attachments in `folder`. */
bool device_link_is_expected(const char *folder);
/* Wait for the link to a connected device.  `ret` is "" if none is expected, or none has appeared in time. */
void device_link_await(const char *folder, const struct attachment *a, char ret[DEVICE_LINK_BYTES]);
/* Remove the link of an attachment that has been disconnected and forgotten. */
void device_link_withdraw(const char *folder, const struct attachment *a);

#endif
