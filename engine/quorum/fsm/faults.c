/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The texts of a member's faults.
 *
 * Members exchange only numbers.  Paths and error messages stay in the log and the status of the
 * member that has the fault.
 */
#include "engine/quorum/fsm/faults.h"

#include "engine/base/attr.h"

const char *disk_fault_text(uint8_t fault)
{
	static const char *const texts[] = {
		[DISK_FAULT_NONE] = "",
		[DISK_FAULT_STALLED] = "the disk of its quorum directory does not complete writes",
		[DISK_FAULT_FULL] = "the disk of its quorum directory is full",
		[DISK_FAULT_FAILED] = "the disk of its quorum directory is read-only or failing"};

	return texts[fault < ARRAY_COUNT(texts) ? fault : DISK_FAULT_FAILED];
}

const char *restart_fault_text(uint8_t fault)
{
	static const char *const texts[] = {
		[RESTART_FAULT_NONE] = "",
		[RESTART_FAULT_CONFIG] = "its configuration or certificates cannot be loaded",
		[RESTART_FAULT_STORE] = "one of its stores is missing or not writable",
		[RESTART_FAULT_REGISTRY] = "its group registry is missing or not writable",
		[RESTART_FAULT_QUORUM_FILE] =
			"its quorum file is missing, replaced or not writable",
		[RESTART_FAULT_FULL] = "the filesystem of its quorum directory is full",
		[RESTART_FAULT_CERTIFICATE] = "its certificate expires within 30 days",
		[RESTART_FAULT_STORE_DELETED] = "the file of one of its stores has been deleted"};

	return fault < ARRAY_COUNT(texts) ? texts[fault] : "its log has the cause";
}
