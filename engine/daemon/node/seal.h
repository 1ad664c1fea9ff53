/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/daemon/node/seal.h: TLS in one loop for one purpose, with its refusals and the end of its
 * certificates told to the log.
 */
#ifndef TS_NODE_SEAL_H
#define TS_NODE_SEAL_H

#include "engine/config/config.h"
#include "engine/port/env.h"
#include "engine/tls/tls.h"

enum seal_use { SEAL_REPLICATION, SEAL_QUORUM, SEAL_NBD, SEAL_ADMIN };

struct seal;

enum identity_use seal_identity_use(enum seal_use use);

/* Takes *identity.  -ERR_NOMEM. */
MUST_CHECK int seal_open(struct env *env, const struct config *config, enum seal_use use,
			 struct identity **identity, struct seal **ret_seal);
struct tls *seal_tls(struct seal *s);
/* When its certificate or CA expires; kept up to date. */
const struct wall_ns *seal_end(const struct seal *s);
/* New connections show and believe what the identity says; open ones go on unless it revokes them. */
void seal_renew(struct seal *s, struct identity **identity);
/* Done fires when nothing is in flight; its owners have closed their connections before. */
void seal_stop(struct seal *s, struct completion *done);
void seal_close(struct seal **s);

/* Admit the sites of a reloaded configuration. */
void seal_set_sites(struct seal *s, const struct config *config);

#endif
