/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The Identity services of CSI and csi-addons, and registration with kubelet.
 *
 * None contacts a site: a storage outage must not make Kubernetes restart the driver.
 */
#include <stdlib.h>

#include "tools/cmd/csi/identity.pb-c.h"
#include "tools/cmd/csi/registration.pb-c.h"
#include "tools/cmd/csi/services.h"

static int get_plugin_info(struct call *call, const void *in, void *out)
{
	Csi__V1__GetPluginInfoResponse *response = out;

	response->name = call->config->driver;
	response->vendor_version = CSI_VENDOR_VERSION;
	return 0;
}

static void add_service(struct call *call, Csi__V1__GetPluginCapabilitiesResponse *response,
			Csi__V1__PluginCapability__Service__Type type)
{
	Csi__V1__PluginCapability *capability = NEW(call, csi__v1__plugin_capability);

	capability->type_case = CSI__V1__PLUGIN_CAPABILITY__TYPE_SERVICE;
	capability->service = NEW(call, csi__v1__plugin_capability__service);
	capability->service->type = type;
	APPEND(call, response, capabilities, capability);
}

static int get_plugin_capabilities(struct call *call, const void *in, void *out)
{
	Csi__V1__GetPluginCapabilitiesResponse *response = out;
	Csi__V1__PluginCapability *online = NEW(call, csi__v1__plugin_capability);

	add_service(call, response, CSI__V1__PLUGIN_CAPABILITY__SERVICE__TYPE__CONTROLLER_SERVICE);
	add_service(call, response,
		    CSI__V1__PLUGIN_CAPABILITY__SERVICE__TYPE__GROUP_CONTROLLER_SERVICE);
	if (call->config->topology)
		add_service(
			call, response,
			CSI__V1__PLUGIN_CAPABILITY__SERVICE__TYPE__VOLUME_ACCESSIBILITY_CONSTRAINTS);
	if (call->config->snapshot_metadata)
		add_service(call, response,
			    CSI__V1__PLUGIN_CAPABILITY__SERVICE__TYPE__SNAPSHOT_METADATA_SERVICE);
	online->type_case = CSI__V1__PLUGIN_CAPABILITY__TYPE_VOLUME_EXPANSION;
	online->volume_expansion = NEW(call, csi__v1__plugin_capability__volume_expansion);
	online->volume_expansion->type = CSI__V1__PLUGIN_CAPABILITY__VOLUME_EXPANSION__TYPE__ONLINE;
	APPEND(call, response, capabilities, online);
	return 0;
}

static int probe(struct call *call, const void *in, void *out)
{
	Csi__V1__ProbeResponse *response = out;

	response->ready = NEW(call, csi__v1__bool_value);
	response->ready->value = true;
	return 0;
}

static const struct grpc_method identity_methods[] = {
	{"GetPluginInfo", get_plugin_info},
	{"GetPluginCapabilities", get_plugin_capabilities},
	{"Probe", probe},
	{NULL},
};

const struct grpc_service identity_service = {&csi__v1__identity__descriptor, identity_methods};

static int get_identity(struct call *call, const void *in, void *out)
{
	Identity__GetIdentityResponse *response = out;

	response->name = call->config->driver;
	response->vendor_version = CSI_VENDOR_VERSION;
	return 0;
}

static int get_addons(struct call *call, const void *in, void *out)
{
	static const struct {
		Identity__Capability__TypeCase kind;
		int32_t type;
		bool of_node;
	} addons[] = {
		{IDENTITY__CAPABILITY__TYPE_SERVICE, 1},	     /* CONTROLLER_SERVICE */
		{IDENTITY__CAPABILITY__TYPE_SERVICE, 2, true},	     /* NODE_SERVICE */
		{IDENTITY__CAPABILITY__TYPE_RECLAIM_SPACE, 2, true}, /* ONLINE */
		{IDENTITY__CAPABILITY__TYPE_ENCRYPTION_KEY_ROTATION, 1, true},
		{IDENTITY__CAPABILITY__TYPE_NETWORK_FENCE, 1},
		{IDENTITY__CAPABILITY__TYPE_VOLUME_REPLICATION, 1},
		{IDENTITY__CAPABILITY__TYPE_VOLUME_GROUP, 1},
		{IDENTITY__CAPABILITY__TYPE_VOLUME_GROUP, 2}, /* LIMIT_VOLUME_TO_ONE_VOLUME_GROUP */
		{IDENTITY__CAPABILITY__TYPE_VOLUME_GROUP,
		 3}, /* DO_NOT_ALLOW_VG_TO_DELETE_VOLUMES */
		{IDENTITY__CAPABILITY__TYPE_VOLUME_GROUP, 4}, /* MODIFY_VOLUME_GROUP */
		{IDENTITY__CAPABILITY__TYPE_VOLUME_GROUP, 5}, /* GET_VOLUME_GROUP */
		{IDENTITY__CAPABILITY__TYPE_VOLUME_GROUP, 6}, /* LIST_VOLUME_GROUPS */
	};
	Identity__GetCapabilitiesResponse *response = out;

	for (size_t i = 0; i < ARRAY_COUNT(addons); i++) {
		Identity__Capability *capability = NEW(call, identity__capability);

		capability->type_case = addons[i].kind;
		capability->service = NEW(call, identity__capability__feature); /* a union */
		capability->service->type = addons[i].type;
		if (addons[i].of_node ? call->config->is_node : call->config->is_controller)
			APPEND(call, response, capabilities, capability);
	}
	return 0;
}

static const struct grpc_method addons_methods[] = {
	{"GetIdentity", get_identity},
	{"GetCapabilities", get_addons},
	{"Probe", probe},
	{NULL},
};

const struct grpc_service addons_identity_service = {&identity__identity__descriptor,
						     addons_methods};

static int get_info(struct call *call, const void *in, void *out)
{
	Pluginregistration__PluginInfo *response = out;

	response->type = "CSIPlugin";
	response->name = call->config->driver;
	response->endpoint = call->config->endpoint;
	APPEND(call, response, supported_versions, "1.0.0");
	return 0;
}

static int notify_registration_status(struct call *call, const void *in, void *out)
{
	const Pluginregistration__RegistrationStatus *request = in;

	if (!request->plugin_registered) {
		csi_log("cannot register with kubelet: %s", request->error);
		_Exit(1); /* kubelet tries again when the restarted container creates a new socket */
	}
	csi_log("registered with kubelet");
	return 0;
}

static const struct grpc_method registration_methods[] = {
	{"GetInfo", get_info},
	{"NotifyRegistrationStatus", notify_registration_status},
	{NULL},
};

const struct grpc_service registration_service = {&pluginregistration__registration__descriptor,
						  registration_methods};
