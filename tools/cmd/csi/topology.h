/* SPDX-License-Identifier: Apache-2.0 */
/* Zones in CSI calls. */
#ifndef TS_CSI_TOPOLOGY_H
#define TS_CSI_TOPOLOGY_H

#include "tools/cmd/csi/csi.pb-c.h"
#include "tools/cmd/csi/placement.h"

Csi__V1__Topology *topology_of_node(struct call *call); /* NULL if topology is off */
/* Append the zones to the preference.  Both accept NULL. */
void topology_add(struct call *call, const Csi__V1__Topology *topology,
		  struct preference *preference);
void topology_prefer(struct call *call, const Csi__V1__TopologyRequirement *requirement,
		     struct preference *preference);

#endif
