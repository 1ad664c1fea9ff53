/* SPDX-License-Identifier: Apache-2.0 */
/* The warning that a deleted volume was not kept; see purge_event.c. */
#ifndef TS_CSI_PURGE_EVENT_H
#define TS_CSI_PURGE_EVENT_H

/* Record it for the PersistentVolume of that name.  Returns the cause of a failure, or NULL. */
const char *purge_event_record(const char *volume, const char *message);

#endif
