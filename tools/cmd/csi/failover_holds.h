/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The storage's side of node failover; see failover_holds.c.  `handle` is GROUP/VOLUME, and `node` is a
 * Kubernetes name.  This header includes neither call.h nor tools/lib/kube, whose macros conflict.
 */
#ifndef TS_CSI_FAILOVER_HOLDS_H
#define TS_CSI_FAILOVER_HOLDS_H

#include <stdint.h>

#include "tools/cmd/csi/failover_rules.h"

#define HOLD_DETAIL_BYTES 512U

struct csi_config;

struct holds {
	const struct csi_config *config;
	const char *driver;
	uint32_t after_ms;
	uint32_t examine_ms; /* the timeout of holds_examine's requests, or 0 for the default */
	char detail[HOLD_DETAIL_BYTES]; /* why the last call had no result */
};

/* Visit the token of each hold that is not known to be silent. */
void holds_list_unsuspected(struct holds *h, void (*visit)(void *arg, const char *token),
			    void *arg);
/* Visit the token of each hold on a volume whose writes wait for space, with its primary's explanation. */
void holds_list_waiting(struct holds *h,
			void (*visit)(void *arg, const char *token, const char *text), void *arg);
/* The primary's answer.  It is never HOLD_UNATTACHED. */
enum hold_state holds_examine(struct holds *h, const char *handle, const char *node);
/* True if the node has no hold afterwards. */
bool holds_release(struct holds *h, const char *handle, const char *node, bool only_if_silent);
/* See pool_reconnect and pool_skip_host. */
void holds_reconnect(struct holds *h);
void holds_skip_host(struct holds *h, const char *host);
bool failover_node_has_volumes(const struct csi_config *config);

/* These use the driver's log and metrics. */
void failover_log(const char *text);
void space_wait_log(const char *text);
void failover_count(bool restart);
void failover_note_round(bool complete);

/*
 * failover.c, node_lease.c and space_wait.c.  These start threads, and return false if they cannot.  `namespace` has the Leases
 * of fast failover; NULL turns that off in the loop.
 */
bool failover_start(const struct csi_config *config, const char *driver, uint32_t after_ms,
		    const char *namespace);
bool node_lease_start(const struct csi_config *config, const char *driver, const char *namespace,
		      const char *node);
bool space_wait_start(const struct csi_config *config, const char *driver, uint32_t limit_ms);
bool failover_spawn(void *(*run)(void *arg), void *arg);

#endif
