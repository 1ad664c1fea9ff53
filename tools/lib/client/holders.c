/* SPDX-License-Identifier: Apache-2.0 */
/* Granting and revoking access to a volume.  Each function is one request to the group's primary. */
#include <stdio.h>

#include "tools/lib/client/connection.h"

static int change(struct ts_client *client, Adm__HolderChange *m, const char *group,
		  const char *volume, const char *node, Adm__Response **ret, struct ts_error *error)
{
	Adm__Request request = ADM__REQUEST__INIT;

	m->group = (char *)group;
	m->volume = (char *)volume;
	m->node = (char *)node;
	request.command_case = ADM__REQUEST__COMMAND_HOLDER_CHANGE;
	request.holder_change = m;
	return ts_call(client, &request, TS_PRIMARY | TS_RETRY, ret, error);
}

int ts_holder_set(struct ts_client *client, const char *group, const char *volume, const char *node,
		  unsigned flags, char ret_token[TS_HOLDER_TOKEN_BYTES], struct ts_error *error)
{
	Adm__HolderChange m = ADM__HOLDER_CHANGE__INIT;
	Adm__Response *response;
	bool granted;

	if ((flags & ~(TS_HOLDER_READ_ONLY | TS_HOLDER_ADD | TS_HOLDER_FORCE)) != 0 ||
	    ((flags & TS_HOLDER_ADD) != 0 && (flags & TS_HOLDER_FORCE) != 0))
		return tsi_fail(error, "invalid", "",
				"cannot set the holder of %s/%s: invalid flags %#x", group, volume,
				flags);
	m.read_only = (flags & TS_HOLDER_READ_ONLY) != 0;
	m.add = (flags & TS_HOLDER_ADD) != 0;
	m.force = (flags & TS_HOLDER_FORCE) != 0;
	if (change(client, &m, group, volume, node, &response, error) < 0)
		return -1;
	granted = response->body_case == ADM__RESPONSE__BODY_OBJECTS &&
		  response->objects->n_objects == 1 &&
		  response->objects->objects[0]->holder != NULL;
	if (granted)
		snprintf(ret_token, TS_HOLDER_TOKEN_BYTES, "%s",
			 response->objects->objects[0]->holder->token);
	ts_response_free(response);
	return granted ? 0
		       : tsi_fail(error, "protocol", "", "invalid response from the daemon at %s",
				  ts_site_address(client));
}

int ts_holder_release(struct ts_client *client, const char *group, const char *volume,
		      const char *node, struct ts_error *error)
{
	Adm__HolderChange m = ADM__HOLDER_CHANGE__INIT;

	if (node != NULL && node[0] == '\0')
		return tsi_fail(error, "invalid", "",
				"cannot release a holder of %s/%s: the node name is empty", group,
				volume);
	m.release = true;
	return change(client, &m, group, volume, node != NULL ? node : "", NULL, error);
}
