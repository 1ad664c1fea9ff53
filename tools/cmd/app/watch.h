/* SPDX-License-Identifier: Apache-2.0 */
/* Learning which namespaces have changed. */
#ifndef TS_APP_WATCH_H
#define TS_APP_WATCH_H

#include "tools/cmd/app/inventory.h"

struct watch {
	CURLM *multi;
	json_t *changed;	 /* a set of namespaces, from which the caller removes */
	bool namespaces_changed; /* the caller clears it */
	bool outdated;		 /* the kinds have changed, or the connection was lost */
};

/* Watch all captured kinds from now until the end of the scope. */
struct watch *watch_start(struct kube *k);
void watch_wait(struct watch *w, uint32_t wait_ms);

#endif
