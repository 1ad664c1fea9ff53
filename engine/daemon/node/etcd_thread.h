/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/daemon/node/etcd_thread.h: the client of an etcd cluster (engine/daemon/etcd) in a thread of its own, in the place of
 * quorum_thread.h: the same two mailboxes join it to the engine.
 */
#ifndef TS_NODE_ETCD_THREAD_H
#define TS_NODE_ETCD_THREAD_H

#include "engine/base/attr.h"
#include "engine/config/config.h"
#include "engine/port/mailbox.h"

struct etcd_thread;
struct site_roster;
struct log;

/* engine_inbox: where views are posted.  Gives the mailbox that takes proposals.  -ERR_NOMEM, -ERR_CONFIG (logged). */
MUST_CHECK int etcd_thread_start(const struct config *config, const struct site_roster *roster,
				 struct log *log,
				 struct mailbox *engine_inbox, struct etcd_thread **ret_thread,
				 struct mailbox **ret_inbox);
/* Ends the thread; what is on its way is given up.  The mailbox stays until the engine has closed its authority. */
void etcd_thread_stop(struct etcd_thread *thread);
void etcd_thread_end(struct etcd_thread **thread);

#endif
