/* SPDX-License-Identifier: Apache-2.0 */
/*
 * How much of a disk must read as zeroes before it is formatted without --force.
 *
 * Labels of filesystems, RAID and LUKS, and the start of a first partition, lie this close to an end of a disk.
 * machine_remote.sh reads the same ranges, before a machine has our programs.
 */
#ifndef TS_COMMON_BLANK_DISK_H
#define TS_COMMON_BLANK_DISK_H

#define BLANK_END_BYTES (8u << 20)

#endif
