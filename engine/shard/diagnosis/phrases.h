/* SPDX-License-Identifier: Apache-2.0 */
/* Wording that several rows of causes.tbl share. */
#ifndef TS_DIAGNOSIS_PHRASES_H
#define TS_DIAGNOSIS_PHRASES_H

#define RECONNECT "restart {site} or restore its network connection"
#define FAILOVER "'twinshore failover {group} --to {best}{ best-bypass} --on {best}'"
#define FAILOVER_ALONE "'twinshore failover {group} --to {best}{ --without-quorum} --on {best}'"
#define FAILOVER_NOW "'twinshore failover {group} --to {best}{ bypass} --on {best}'"
#define RECONNECT_OR_FORCE                                                     \
	RECONNECT "; if only its store is left, use twinshore machine replace" \
		  "; if it is permanently lost, run " FAILOVER_NOW             \
		  " to see the data loss of a forced failover"
#define RESTORE_QUORUM \
	"restart or reconnect one of {voters}; if they are permanently lost, run " FAILOVER_ALONE
#define RECOVER_QUORUM \
	"restart or reconnect one of {voters}; if they are permanently lost, run 'twinshore quorum recover --on {self}'"
#define START_ALL                                                                                                         \
	"start every site of the cluster; if one is permanently lost and {best} has the newest data, run " FAILOVER_ALONE \
	" to see the data loss of a forced failover"
#define PROMOTE_SITE "run 'twinshore failover {group} --to {site}{ option} --on {site}'"
#define GROW "free some space, or enlarge the disk and run 'twinshore store grow --on {site}'"
#define DELETE_OR_GROW (REMEDY_DELETE_DATA | REMEDY_GROW_STORE)
#define AWAIT_AUDIT                                                                                        \
	"wait: deleted data keeps its space until the store's audit ends, which is {n}% done; or enlarge " \
	"the disk and run 'twinshore store grow --on {self}'"
#define RESYNC_IN_PLACE                                                                                      \
	"'twinshore resync --in-place {group} --on {site}' erases the outdated replica at {site} before it " \
	"copies the current one; until that ends, {site} cannot take over, even by force"
#define REPLACE_STORE \
	"repair or mount its disk and reload, or run 'twinshore store replace DIR {site} OLD --store NEW'"
#define ASK_SITE "run 'twinshore explain {group} --on {site}'"
#define REPLICATE_AGAIN "'twinshore group set {group} --async {self} --on {primary}'"
#define SEE_LAST_RESORT "; to give up data, see 'twinshore explain {group} --on {self}'"
#define ERASE_COPY \
	"'twinshore group delete-copy {group} --force --on {self}' erases the copy at {self}"
#define DELETE_GROUP "'twinshore group delete {group-id} --force --on {self}'"
#define DELETE_BRANCH \
	"'twinshore snapshot delete {group}@{name} --on {self}' erases the branch, whose writes exist nowhere else"
#define DELETE_LOST                                                                                                       \
	"if its sites are gone for good, 'twinshore group delete {group} --lost --force --on {self}' deletes the group; " \
	"all its volumes and snapshots are lost, even if a site returns"
#define RECOVER_WITH_LOSS                                                                                         \
	"if {site} is gone for good, 'twinshore quorum recover --accept-loss unknown --on {self}' resumes every " \
	"waiting group; the writes that only fenced sites have are lost"
#define LOST_RANGE \
	"up to {size} is lost at this site, starting at byte {n} of {group}/{name}{, option}"
#define ONLY_SNAPSHOTS "its data is preserved, but only its snapshots can be read"
#define RECREATED "the quorum was recreated without this group"
#define STUCK "no change; the group cannot recover by itself"
#define UNTIL_STORE \
	"no change until a current copy of the store is connected or you accept the loss"
#define UNTIL_PROMOTED "no change until a site is promoted"
#define UNTIL_QUORUM "no change until a majority of the quorum is reachable"
#define UNTIL_REGISTERED \
	"{primary} will register the group with the quorum again once every synchronous site has reported its state"

/* Alerts of tools/monitoring/alerts.yaml.  The first two lists go with the flags. */
#define STATE_ALERTS "GroupUnavailable GroupDegraded NoPrimary"
#define ROOT_ALERTS "GroupUnavailable GroupDegraded NoPrimary LinkDown RpoMissed ReplicaLagging"
#define QUORUM_ALERTS "MemberUnreachable QuorumLost"
#define SPACE_ALERTS "SpaceLow StoreFull"

#endif
