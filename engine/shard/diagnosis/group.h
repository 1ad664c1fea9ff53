/* SPDX-License-Identifier: Apache-2.0 */
/* The diagnosis of a group at a site that has a copy of it. */
#ifndef TS_DIAGNOSIS_GROUP_H
#define TS_DIAGNOSIS_GROUP_H

#include "engine/quorum/authority/authority.h"
#include "engine/shard/diagnosis/diagnosis.h"
#include "engine/shard/state/status.h"

#define VOTERS_TEXT_BYTES 160U

struct group_facts {
	const struct group_status *status;
	const struct authority_status *quorum;
	bool has_quorum;
	const char *self;
	const char *(*site_name)(const void *sites, uint32_t id);
	const void *sites;
};

/* A group that is failed, blocked or suspended always has a finding of SEVERITY_ERROR. */
void diagnose_group(const struct group_facts *facts, struct diagnosis *ret);
/* Why one peer is not in sync, if that is known. */
void diagnose_peer(const struct group_facts *facts, const struct group_peer_status *peer,
		   struct diagnosis *ret);
/* The coarser Reason.Code of the admin API. */
unsigned diagnosis_reason_code(const struct diagnosis *d, enum group_state state);
/* What happens to the group next, and when. */
void diagnosis_forecast(const struct group_facts *facts, const struct diagnosis *d,
			char ret[FINDING_TEXT_BYTES]);
/* The members that this site does not reach, separated by commas. */
void unreachable_voters(const struct authority_status *quorum, char ret[VOTERS_TEXT_BYTES]);

#endif
