/* SPDX-License-Identifier: Apache-2.0 */
/*
 * tests/sim/site_etcd.h: an etcd cluster in the place of the quorum's members: one table at w, reached over the
 * world's links.  Requests and answers are late, lost, or arrive when nobody waits any more.
 */
#ifndef TS_SIM_SITE_ETCD_H
#define TS_SIM_SITE_ETCD_H

#include "engine/daemon/etcd/keeper.h"
#include "tests/sim/world.h"

struct sim_etcd;

struct sim_etcd *sim_etcd_new(struct world_node *node, uint64_t seed);
void sim_etcd_free(struct sim_etcd **e); /* no site is up */
/* No request is held up for seconds or broken off at random.  That is not the default. */
void sim_etcd_set_reliable(struct sim_etcd *e, bool reliable);
/* Run a keeper in `env`.  The caller gives its sites and mailboxes. */
void sim_etcd_boot(struct sim_etcd *e, struct world_env *env, const struct keeper_opts *given);
void sim_etcd_crashed(struct sim_etcd *e, const struct world_node *node);

#endif
