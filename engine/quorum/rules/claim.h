/* SPDX-License-Identifier: Apache-2.0 */
/* What the answers of the other members allow a claimant; see claim.c. */
#ifndef TS_QUORUM_CLAIM_H
#define TS_QUORUM_CLAIM_H

#include "engine/quorum/rules/rules.h"

enum claim_state {
	CLAIM_READY,
	CLAIM_ASKING,	     /* an answer is due, or another member should claim */
	CLAIM_AWAITS_SILENT, /* J4, T5: silence is not an answer for this process */
	CLAIM_ISOLATED,	     /* T7 */
};

struct claim_verdict {
	enum claim_state state;
	uint8_t keep;  /* T2: for the command */
	bool may_lack; /* J14: acknowledged writes may be missing here */
};

/* `waited_ns` is the time since this site began to want the role. */
struct claim_verdict claim_judge(const struct rules_opts *o, const struct rules_facts *f,
				 uint64_t waited_ns);

#endif
