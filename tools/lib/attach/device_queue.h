/* SPDX-License-Identifier: Apache-2.0 */
/* The request size and read-ahead of an nbd device; see device_queue.c. */
#ifndef TS_ATTACH_DEVICE_QUEUE_H
#define TS_ATTACH_DEVICE_QUEUE_H

#include <stdint.h>

#define DEVICE_READ_AHEAD_BYTES (1U << 20)
#define DEVICE_READ_AHEAD_BYTES_MAX (1U << 30)

/*
 * For a connected device.  It waits for the result for at most `wait_ms`, which must be 0 in the helper.
 * Failures are ignored, because the device works with any settings.
 */
void device_queue_configure(int index, uint64_t read_ahead_bytes, int wait_ms);

#endif
