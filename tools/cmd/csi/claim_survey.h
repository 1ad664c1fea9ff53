/* SPDX-License-Identifier: Apache-2.0 */
/* What Kubernetes knows about a new claim.  This header includes neither call.h nor tools/lib/kube, whose macros conflict. */
#ifndef TS_CSI_CLAIM_SURVEY_H
#define TS_CSI_CLAIM_SURVEY_H

#include "tools/lib/common/csi_config.h"

#define CLAIM_REFUSAL_BYTES 1024U

struct new_claim {
	const char *namespace, *name;
	bool is_hosted;	      /* it is for the pool that the operator runs */
	bool has_silent_site; /* so `namesakes` may be incomplete */
	char **namesakes; /* the handles of live volumes that were made for a claim of this name */
	size_t n_namesakes;
	bool is_ephemeral; /* claim_may_start_empty sets it */
};

/* These return false with a message if the answer is no, or unknown. */
bool claim_may_start_empty(const struct csi_config *config, struct new_claim *claim,
			   char refusal[CLAIM_REFUSAL_BYTES]);
/* `ret`: whether the hosted pool has the default overcommit limit. */
bool claim_limit_read(const struct csi_config *config, bool *ret,
		      char refusal[CLAIM_REFUSAL_BYTES]);

struct deleted_claim {
	const char *namespace, *claim, *group, *group_id, *volume, *volume_id;
	int64_t period_s; /* for which a claim of this name is offered the data */
};

/* Ask the operator to record the deletion in the backup targets.  Returns NULL, or the cause of a failure. */
const char *claim_note_deletion(const struct csi_config *config, const struct deleted_claim *d);

#endif
