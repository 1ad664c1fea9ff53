/* SPDX-License-Identifier: Apache-2.0 */
/* The instance of twinshore-attach@ that `attach --at-boot` sets up.  An int is 0 or a reported exit code. */
#ifndef TS_CTL_BOOT_UNIT_H
#define TS_CTL_BOOT_UNIT_H

#include "tools/lib/attach/attachment.h"
#include "tools/lib/cli/ctl.h"

#define BOOT_UNIT_CACHE "/var/lib/twinshore-attach" /* as in twinshore-attach@.service */
#define BOOT_UNIT_NAME_BYTES (TALK_VOLUME_BYTES + 40U)

struct boot_unit {
	char name[BOOT_UNIT_NAME_BYTES], path[BOOT_UNIT_NAME_BYTES];
	char text[4096]; /* of its configuration file */
};

/* How the attachment was asked for, where `struct attachment` does not say. */
struct boot_options {
	const char *device;				     /* as typed, or NULL */
	const char *socket_group, *socket_mode, *read_ahead; /* or NULL */
	bool no_busy_poll, no_direct;
	bool sites_are_configured, certs_are_configured; /* in the machine's client configuration */
};

/* Checks all that can be checked before the volume is attached.  `socket` is absolute, or NULL. */
int boot_unit_plan(const struct ctl *ctl, const struct attachment *a, const char *socket,
		   const struct boot_options *o, struct boot_unit *ret);
int boot_unit_enable(const struct ctl *ctl, const struct boot_unit *u);
bool boot_unit_is_active(const struct boot_unit *u);
/* After a failure, the unit is stopped and removed. */
int boot_unit_start(const struct ctl *ctl, const struct boot_unit *u);

/* The volume that the unit has attached first, or nil UUIDs. */
void boot_unit_recall(const char *volume, struct uuid *ret_group, struct uuid *ret_identity);
void boot_unit_remember(const struct attachment *a);

#endif
