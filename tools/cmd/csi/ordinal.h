/* SPDX-License-Identifier: Apache-2.0 */
/* The claims of one pod of a StatefulSet; see ordinal.c.  The functions return the cause of a failure, or nullptr. */
#ifndef TS_CSI_ORDINAL_H
#define TS_CSI_ORDINAL_H

#include "tools/lib/common/csi_config.h"

struct claim_template {
	char *stem; /* TEMPLATE-SET */
	uint64_t bytes;
};

struct ordinal {
	char *pod; /* SET-ORDINAL; nullptr if the claim is of no StatefulSet */
	struct claim_template *templates; /* those whose claims share a group with this one */
	size_t n_templates;
	uint64_t bytes;	   /* of all these */
	bool is_protected; /* by the annotation of its namespace */
};

/* `claim` must end with a dash and a number, and `ret` be zeroed.  Its texts are allocated in `memory`. */
const char *ordinal_find(struct region *memory, const char *namespace, const char *claim,
			 struct ordinal *ret);
/* The one of its templates from which a claim of any ordinal was made, or nullptr.  `claim` must have a dash. */
const struct claim_template *ordinal_template(const struct ordinal *ordinal, const char *claim);
/* Tell the claim's owner that it has got a further group. */
const char *ordinal_announce(const char *namespace, const char *claim, const char *message);

#endif
