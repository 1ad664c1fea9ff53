/* SPDX-License-Identifier: Apache-2.0 */
/* Starts and restarts the agent, which runs policies, hooks and drills.  Call from the engine's thread. */
#ifndef TS_NODE_SUPERVISOR_H
#define TS_NODE_SUPERVISOR_H

#include "engine/config/config.h"
#include "engine/daemon/admin/admin_server.h"

struct supervisor;
struct uring_loop;

/* NULL if resources run out. */
struct supervisor *supervisor_start(struct uring_loop *loop, const struct config *config,
				    struct admin_server *const *server);
/* Applies the hooks and the NBD socket of a reloaded configuration. */
void supervisor_configure(struct supervisor *s, const struct config *config);
const struct agent_settings *supervisor_settings(const struct supervisor *s);
/* Tell the agent to finish.  The conductor is not used after this. */
void supervisor_stop(struct supervisor *s);
/* Waits a few seconds for the agent's last hooks. */
void supervisor_close(struct supervisor **s);

#endif
