/* SPDX-License-Identifier: Apache-2.0 */
/* What a running member finds out about its next vote and its next start.  The values are sent. */
#ifndef TS_QUORUM_FAULTS_H
#define TS_QUORUM_FAULTS_H

#include <stdint.h>

/* A member with one of these is connected, but cannot record a decision (member_probe.c). */
enum disk_fault { DISK_FAULT_NONE, DISK_FAULT_STALLED, DISK_FAULT_FULL, DISK_FAULT_FAILED };

/* See engine/daemon/node/restart_probe.c. */
enum restart_fault {
	RESTART_FAULT_NONE,
	RESTART_FAULT_CONFIG,
	RESTART_FAULT_STORE,
	RESTART_FAULT_REGISTRY,
	RESTART_FAULT_QUORUM_FILE,
	RESTART_FAULT_FULL,
	RESTART_FAULT_CERTIFICATE, /* of a witness, which has no status of its own to say so */
	RESTART_FAULT_STORE_DELETED,
};

/* These return "" for no fault, and a general text for one of a later version. */
const char *disk_fault_text(uint8_t fault);
const char *restart_fault_text(uint8_t fault);

#endif
