/* SPDX-License-Identifier: Apache-2.0 */
/* engine/daemon/admin/server_state.h: the server as its sessions see it; private to the room. */
#ifndef TS_ADMIN_SERVER_STATE_H
#define TS_ADMIN_SERVER_STATE_H

#include "engine/daemon/admin/access.h"
#include "engine/daemon/admin/admin_server.h"
#include "engine/daemon/admin/task_health.h"
#include "engine/base/list.h"
#include "engine/port/clock.h"
#include "engine/port/net.h"

struct admin_door {
	struct net_listener *listener; /* NULL: none */
	struct net_accept_req req;
	uint32_t session_count;
	bool accepting;
	bool failed; /* the last accept; tried again when the timer fires */
};

enum { ADMIN_DOOR, REMOTE_DOOR, DOOR_COUNT };

struct admin_server {
	struct op op;
	struct env *env;
	struct admin_server_opts o;
	struct admin_door doors[DOOR_COUNT];
	struct timer retry;
	bool retrying;
	struct list sessions;
	uint32_t session_count;
	struct admin_quota quotas[ADMIN_REMOTE_SESSIONS_MAX];
	struct protect_entry *protect; /* the agent's reports */
	struct task_health task_health;
	bool stopping;
	struct completion *done;
	uint64_t admin_requests; /* answered */
};

#endif
