/* SPDX-License-Identifier: Apache-2.0 */
/* Transient systemd units for the helper of a device that is attached by hand; see helper_unit.c. */
#ifndef TS_CTL_HELPER_UNIT_H
#define TS_CTL_HELPER_UNIT_H

/* Runs the whole command again in a new scope.  Returns only if this process is to attach the volume. */
void helper_unit_enter(const char *volume);
/* In that scope, once the device is attached: have a shutdown unmount and detach it. */
void helper_unit_guard(const char *device, const char *folder);

#endif
