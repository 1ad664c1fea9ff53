/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Topology.
 *
 * Every node can reach every volume, so a volume has no accessible topology and never ties its pod to a
 * zone.  Nodes report their zone so that the provisioner passes that of the pod, where the primary should be.
 */
#include "tools/cmd/csi/topology.h"

#define NO_ZONE "none" /* the provisioner refuses a node that has no topology at all */

static char *zone_key(struct call *call)
{
	return call_printf(call, "%s/zone", call->config->driver);
}

Csi__V1__Topology *topology_of_node(struct call *call)
{
	Csi__V1__Topology *topology = NEW(call, csi__v1__topology);
	const char *zone = call->config->zone;

	PUT(call, topology, segments, zone_key(call), zone != NULL ? zone : NO_ZONE);
	return call->config->topology ? topology : NULL;
}

void topology_add(struct call *call, const Csi__V1__Topology *topology,
		  struct preference *preference)
{
	char *zone = topology != NULL ? pairs_get(PAIRS(topology, segments), zone_key(call)) : "";

	if (zone[0] != '\0' && preference->n_zones < POOL_SITES_MAX &&
	    !strings_contain(preference->zones, preference->n_zones, zone))
		APPEND(call, preference, zones, zone);
}

void topology_prefer(struct call *call, const Csi__V1__TopologyRequirement *requirement,
		     struct preference *preference)
{
	for (size_t i = 0; requirement != NULL && i < requirement->n_preferred; i++)
		topology_add(call, requirement->preferred[i], preference);
	for (size_t i = 0; requirement != NULL && i < requirement->n_requisite; i++)
		topology_add(call, requirement->requisite[i], preference);
}
