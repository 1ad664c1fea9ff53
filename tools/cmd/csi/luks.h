/* SPDX-License-Identifier: Apache-2.0 */
/* LUKS2 headers and dm-crypt mappings of attached volumes.  `secrets` are those of the CSI call. */
#ifndef TS_CSI_LUKS_H
#define TS_CSI_LUKS_H

#include "tools/cmd/csi/call.h"
#include "tools/lib/attach/attachment.h"

#define LUKS_HEADER_BYTES (2u << 20) /* of the volumes that we format */

/* GRPC_INVALID_ARGUMENT if the current passphrase is missing. */
MUST_CHECK int luks_check_secrets(struct call *call, const char *volume, struct pairs secrets);

bool luks_has_previous(struct pairs secrets);

/* The volume's mapping as /dev/dm-N, or "" if it has none. */
char *luks_device(struct call *call, const char *volume);
/* Whether the source of a mount is that mapping. */
bool luks_is_source(struct call *call, const char *volume, const char *source);

/* Give an empty volume a header.  A volume that has one is left alone, and other data is refused. */
MUST_CHECK int luks_format(struct call *call, const struct attachment *attachment,
			   struct pairs secrets, bool may_format);
/* Map it with the current or a previous passphrase; GRPC_PERMISSION_DENIED if none fits. */
MUST_CHECK int luks_open(struct call *call, const struct attachment *attachment,
			 struct pairs secrets, bool read_only);
/* Move the mapping of a failed attachment to its successor.  This needs no passphrase. */
MUST_CHECK int luks_reopen(struct call *call, const struct attachment *attachment);
/* Afterwards the current passphrase opens the volume, and the previous ones do not. */
MUST_CHECK int luks_rotate(struct call *call, const struct attachment *attachment,
			   struct pairs secrets);
MUST_CHECK int luks_grow(struct call *call, const char *volume);
/* After each new table, which resets it.  The mapping also works if this fails. */
void luks_set_read_ahead(struct call *call, const char *volume);
MUST_CHECK int luks_close(struct call *call, const char *volume); /* if it is mapped */

/* A durable mark in the header, which is set while mkfs runs on the mapping. */
MUST_CHECK int luks_get_formatting(struct call *call, const struct attachment *attachment,
				   bool *ret);
MUST_CHECK int luks_set_formatting(struct call *call, const struct attachment *attachment,
				   bool formatting);

#endif
