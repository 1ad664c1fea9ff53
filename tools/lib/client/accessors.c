/* SPDX-License-Identifier: Apache-2.0 */
/* Reading a status.  A code that only a later version knows reads as 0. */
#include <string.h>

#include "proto/admin/codes.h"
#include "tools/lib/client/twinshore.h"

static unsigned known(const ProtobufCEnumDescriptor *type, unsigned code)
{
	return protobuf_c_enum_descriptor_get_value(type, (int)code) != NULL ? code : 0;
}

#define RESOLVE(message, field, type) \
	known(&adm__##type##__code__descriptor, (message)->field##_code)

const char *ts_status_site(const ts_status *status)
{
	return status->site;
}

const ts_quorum *ts_status_quorum(const ts_status *status)
{
	return status->quorum;
}

enum ts_quorum_state ts_quorum_state(const ts_quorum *quorum)
{
	if (quorum == NULL)
		return TS_QUORUM_UNKNOWN;
	/* The reply to a quorum request has only the word. */
	return (enum ts_quorum_state)code_of_word(&adm__quorum_state__code__descriptor,
						  quorum->state);
}

const ts_store *ts_status_store(const ts_status *status)
{
	return status->store;
}

const ts_group *ts_status_group(const ts_status *status, size_t index)
{
	return index < status->n_groups ? status->groups[index] : NULL;
}

enum ts_store_state ts_store_state(const ts_store *store)
{
	return store != NULL ? (enum ts_store_state)RESOLVE(store, state, store_state)
			     : TS_STORE_UNKNOWN;
}

const char *ts_group_name(const ts_group *group)
{
	return group->name;
}

const char *ts_group_primary(const ts_group *group)
{
	return group->primary;
}

uint64_t ts_group_epoch(const ts_group *group)
{
	return group->epoch;
}

enum ts_role ts_group_role(const ts_group *group)
{
	return (enum ts_role)RESOLVE(group, role, role);
}

enum ts_group_state ts_group_state(const ts_group *group)
{
	return (enum ts_group_state)RESOLVE(group, state, group_state);
}

enum ts_mode ts_group_mode(const ts_group *group)
{
	return (enum ts_mode)RESOLVE(group, mode, mode);
}

enum ts_reason ts_group_reason(const ts_group *group)
{
	return (enum ts_reason)RESOLVE(group, reason, reason);
}

const char *ts_group_reason_text(const ts_group *group)
{
	return group->reason;
}

bool ts_group_is_demoted(const ts_group *group)
{
	return group->demoted;
}

bool ts_group_is_available(const ts_group *group)
{
	enum ts_group_state s = ts_group_state(group);

	return s == TS_GROUP_IN_SYNC || s == TS_GROUP_DEGRADED || s == TS_GROUP_RESYNCING ||
	       s == TS_GROUP_SINGLE || s == TS_GROUP_ASYNC;
}

bool ts_group_has_in_sync(const ts_group *group, const char *site)
{
	for (size_t i = 0; i < group->n_in_sync; i++)
		if (strcmp(group->in_sync[i], site) == 0)
			return true;
	return false;
}

const ts_peer *ts_group_peer(const ts_group *group, size_t index)
{
	return index < group->n_peers ? group->peers[index] : NULL;
}

const ts_peer *ts_group_peer_named(const ts_group *group, const char *site)
{
	for (size_t i = 0; i < group->n_peers; i++)
		if (strcmp(group->peers[i]->site, site) == 0)
			return group->peers[i];
	return NULL;
}

const ts_task *ts_group_task(const ts_group *group, size_t index)
{
	return index < group->n_tasks ? group->tasks[index] : NULL;
}

const char *ts_peer_site(const ts_peer *peer)
{
	return peer->site;
}

enum ts_mode ts_peer_mode(const ts_peer *peer)
{
	return (enum ts_mode)RESOLVE(peer, mode, mode);
}

enum ts_peer_state ts_peer_state(const ts_peer *peer)
{
	return (enum ts_peer_state)RESOLVE(peer, state, peer_state);
}

bool ts_peer_lag(const ts_peer *peer, uint64_t *ret_bytes)
{
	*ret_bytes = peer->lag_bytes;
	return !peer->lag_unknown;
}

const char *ts_task_kind(const ts_task *task)
{
	return task->kind;
}

const char *ts_task_policy(const ts_task *task)
{
	return task->policy;
}

enum ts_task_state ts_task_state(const ts_task *task)
{
	return (enum ts_task_state)RESOLVE(task, state, task_state);
}

enum ts_verify_state ts_verify_state(const Adm__VerifySite *site)
{
	return (enum ts_verify_state)code_of_word(&adm__verify_state__code__descriptor,
						  site->state);
}
