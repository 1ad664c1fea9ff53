/* SPDX-License-Identifier: Apache-2.0 */
/* Ending the kernel device of an attachment; see disconnect.c. */
#ifndef TS_ATTACH_DISCONNECT_H
#define TS_ATTACH_DISCONNECT_H

#include "tools/lib/attach/attachment.h"

enum device_care {
	DEVICE_END,	   /* its users get errors */
	DEVICE_END_UNUSED, /* not while it is opened exclusively, as by a mount */
	DEVICE_WRITE_BACK, /* the same, after a flush, which waits until a site serves the volume */
};

/* May end the helper too.  -ERR_IN_USE, or an error of device_end, with a sentence in `reason`. */
MUST_CHECK int attachment_disconnect(const char *folder, const struct attachment *a,
				     enum device_care care, char reason[DEVICE_REASON_BYTES]);

#endif
