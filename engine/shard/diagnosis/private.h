/* SPDX-License-Identifier: Apache-2.0 */
/* What the files of engine/shard/diagnosis share. */
#ifndef TS_DIAGNOSIS_PRIVATE_H
#define TS_DIAGNOSIS_PRIVATE_H

#include "engine/shard/diagnosis/group.h"

/* Add a cause, which is followed by designated members of struct cause_arguments. */
#define REPORT(x, ...) \
	diagnosis_add((x)->result, &(x)->subject, &(struct cause_arguments){__VA_ARGS__})
#define REPORT_IF(x, condition, ...) ((condition) ? REPORT(x, __VA_ARGS__) : (void)0)

struct context {
	struct cause_subject subject;
	struct diagnosis *result;
};

/* The facts of a group, and what follows directly from them. */
struct group_context {
	const struct group_facts *facts;
	const struct group_status *g;
	const struct group_outlook *o;
	const struct authority_status *q;
	const struct group_peer_status *primary; /* NULL: this site, or not known */
	const struct group_peer_status
		*peer;	 /* the synchronous site that the state is about, or NULL */
	bool quorum;	 /* a majority is reachable, or none is needed */
	bool needs_peer; /* the policy keeps this primary from continuing without `peer` */
	char voters[VOTERS_TEXT_BYTES];
	struct cause_subject subject;
	struct diagnosis *result;
};

void group_context_init(struct group_context *x, const struct group_facts *facts,
			struct diagnosis *result);
/* The policy that requires two copies, and the options that lift it. */
struct cause_arguments policy_arguments(const struct vg_config *config);

/* outage.c */
bool cause_is_outage(enum cause cause);
void diagnosis_put_outage_first(struct diagnosis *d); /* after the last diagnosis_add */

#endif
