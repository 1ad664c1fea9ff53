/* SPDX-License-Identifier: Apache-2.0 */
/* Policies that the cluster gives to every group with certain labels; see default_policy.c. */
#ifndef TS_PROTECT_DEFAULT_POLICY_H
#define TS_PROTECT_DEFAULT_POLICY_H

#include "proto/label_terms.h"
#include "proto/labels.h"
#include "tools/cmd/protect/jobs.h"
#include "tools/cmd/protect/shared_target.h"

struct label_selector {
	Adm__LabelMatch items[LABEL_TESTS_MAX], *list[LABEL_TESTS_MAX];
	char keys[LABEL_TESTS_MAX][LABEL_KEY_BYTES_MAX + 2];
	size_t count;
};

/* `conditions` is an array of texts, which the result borrows. */
MUST_CHECK int label_selector_parse(const json_t *conditions, struct label_selector *ret,
				    struct ts_error *error);
/* Fails if the policy names a program or a site. */
/* Add the UUIDs of the site's groups that match to the object `ids`. */
MUST_CHECK int label_selector_apply(const struct context *c, struct label_selector *selector,
				    json_t *ids, struct ts_error *error);
MUST_CHECK int default_policy_check(const struct policy *p, struct ts_error *error);
/* From the document of its setting: {"selector": [CONDITION...], "policy": as in a label}. */
MUST_CHECK int default_policy_decode(const char *name, const json_t *document, struct policy *ret,
				     struct ts_error *error);
/* Whether the group has this policy from the cluster's default. */
bool policy_is_inherited(const json_t *labels, const char *name);
/* For the agent: brings the policies of the groups that the site serves in line with the defaults. */
void default_policies_offer(struct jobs *j, const struct group_views *views);

#endif
