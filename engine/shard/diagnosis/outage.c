/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Putting first what stops the service.
 *
 * The table lists causes by precedence, so a quota or an unrelated link comes before a dead primary.  The first
 * finding gives a group its reason code and is what a reader acts on, so we move the outage to the front.
 */
#include <string.h>

#include "engine/shard/diagnosis/private.h"

/* SUSPENDED_HERE is a symptom of the findings before it, such as a full store. */
bool cause_is_outage(enum cause cause)
{
	return ((cause_info(cause)->flags & CAUSE_FLAG_STATE) != 0 &&
		cause <= CAUSE_PRIMARY_SILENT && cause != CAUSE_SUSPENDED_HERE &&
		cause != CAUSE_DUPLICATE_SITE) ||
	       cause == CAUSE_SOURCE_IDLE || cause == CAUSE_SOURCE_UNREACHABLE;
}

/* The root causes of the outage stay in front of it. */
void diagnosis_put_outage_first(struct diagnosis *d)
{
	const struct finding *outage = d->findings;
	char site[sizeof(outage->site)];
	uint32_t last, front = 0;

	while (outage < d->findings + d->count && !cause_is_outage(outage->cause))
		outage++;
	last = (uint32_t)(outage - d->findings);
	if (last == d->count)
		return;
	memcpy(site, outage->site, sizeof(site));
	for (uint32_t i = 0; i <= last; i++) {
		const struct finding f = d->findings[i];

		if (i != last && ((cause_info(f.cause)->flags & CAUSE_FLAG_ROOT) == 0 ||
				  (site[0] != '\0' && strcmp(f.site, site) != 0)))
			continue;
		memmove(&d->findings[front + 1], &d->findings[front], (i - front) * sizeof(f));
		d->findings[front++] = f;
	}
}
