/* SPDX-License-Identifier: Apache-2.0 */
/* How long a machine on which the service has failed lets others go first; see backoff.c. */
#ifndef TS_SERVICE_BACKOFF_H
#define TS_SERVICE_BACKOFF_H

#include <stdint.h>

#define SERVICE_PROVEN_NS (15 * SEC_NS) /* of good health, which shows that the service can work */

struct service_view;

/* All zero is a machine without failures. */
struct service_backoff {
	uint64_t until_ns;
	uint32_t failures; /* in a row on this machine */
	/* Private. */
	bool persists;
	uint64_t proof_ns;  /* for which the service must run elsewhere */
	uint64_t outage_ns; /* when it last ran nowhere */
};

/* `persists`: another start here would probably fail too, perhaps only after `crash_period_ns`. */
void service_backoff_begin(struct service_backoff *b, bool persists, uint64_t crash_period_ns,
			   uint64_t now_ns);
/* Ends or extends it, according to how the service fares elsewhere. */
void service_backoff_update(struct service_backoff *b, const struct service_view *view,
			    uint64_t now_ns);

#endif
