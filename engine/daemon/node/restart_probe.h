/* SPDX-License-Identifier: Apache-2.0 */
/* Checking that a daemon could start again; see restart_probe.c.  For the main thread. */
#ifndef TS_NODE_RESTART_PROBE_H
#define TS_NODE_RESTART_PROBE_H

#include "engine/daemon/node/reload.h"
#include "engine/quorum/fsm/faults.h"

struct restart_probe;
struct uring_loop;

/* Called with reload->owner whenever the result changes. */
typedef void restart_fault_handler(void *owner, enum restart_fault fault);

/* `reload` names the file, and is borrowed.  Returns NULL after logging an error. */
struct restart_probe *restart_probe_start(struct uring_loop *loop, const struct reload *reload,
					  restart_fault_handler *handler);

/* The following accept NULL. */
void restart_probe_reloaded(struct restart_probe *p);
/* The fault with its path or error; NULL if there is none, or if a failed reload reports it. */
const char *restart_probe_warning(const struct restart_probe *p);
bool restart_probe_found_deleted_store(const struct restart_probe *p);
void restart_probe_close(struct restart_probe **probe);

#endif
