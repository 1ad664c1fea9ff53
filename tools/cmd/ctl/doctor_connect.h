/* SPDX-License-Identifier: Apache-2.0 */
/* Trying a TCP address, also for the checks of other commands; see doctor_peers.c. */
#ifndef TS_CTL_DOCTOR_CONNECT_H
#define TS_CTL_DOCTOR_CONNECT_H

#include <stdint.h>

/* Returns a connected socket, or -1 and the cause.  Tries every address of a host name. */
int doctor_connect(const char *text, uint32_t timeout_ms, const char **ret_cause);

#endif
