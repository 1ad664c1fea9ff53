/* SPDX-License-Identifier: Apache-2.0 */
/* Gathering the symptoms for the verdict; see monitor.c. */
#ifndef TS_SERVICE_MONITOR_H
#define TS_SERVICE_MONITOR_H

#include "tools/lib/service/decide.h"
#include "tools/lib/service/units.h"

/* All zero at first, except for the definition. */
struct service_monitor {
	const struct service_definition *definition;
	struct service_symptoms symptoms;
	struct unit_watch units;
	struct service_task check, filesystem_probe;
	/* Private. */
	enum service_phase phase;
	uint64_t sampled_ns, progress_ns, written_bytes;
	pid_t killed_check;
	bool was_writable[SERVICE_VOLUMES_MAX];
	int failed_mount; /* its index plus 1, or 0 */
};

/* Updates the symptoms without waiting.  `is_served`: every attachment has a helper and a site. */
void service_monitor_poll(struct service_monitor *m, const struct service_facts *f, bool is_served);

#endif
