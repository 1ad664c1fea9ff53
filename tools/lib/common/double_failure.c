/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What `doctor` and `assess` say about the loss of two machines.
 *
 * The data needs one of three copies that are in sync.  The service also needs a majority of the voters,
 * of which the two machines may be any, and a policy that accepts the last copy.  With etcd, only the
 * configured endpoints are known, and each counts as a member.
 */
#include "tools/lib/common/double_failure.h"

#include <string.h>

#define DATA "the data survives the loss of any two sites"

static bool keeps_majority(const Adm__Quorum *q)
{
	size_t voters = 0, reachable = 0;

	for (size_t i = 0; i < q->n_members; i++) {
		voters += !q->members[i]->joining;
		reachable += !q->members[i]->joining && q->members[i]->reachable &&
			     q->members[i]->disk_fault[0] == '\0';
	}
	return reachable > voters / 2 + 2;
}

struct double_failure double_failure_of(const Adm__Group *group, const Adm__Quorum *quorum)
{
	if (!group->three_copies || strcmp(quorum->authority, "others") == 0)
		return (struct double_failure){0};
	if (group->n_in_sync < 3)
		return (struct double_failure){
			group->n_in_sync < 2
				? "only one copy is in sync, so the loss of its site can lose data"
				: "the loss of two sites can lose data until all three copies are in sync"};
	if (!keeps_majority(quorum))
		return (struct double_failure){
			strcmp(quorum->authority, "etcd") == 0 ? DATA
				", but the service survives any two failures only with five etcd members"
							       : DATA
				", but the service does only with five connected voters; see 'twinshore quorum voters'"};
	if (group->min_isr > 1 || group->on_peer_loss_stop)
		return (struct double_failure){
			DATA
			", and so does the quorum; the group's policy then suspends writes until copies are rebuilt or return",
			true};
	return (struct double_failure){DATA ", and so does the service", true};
}
