/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Identifiers.
 *
 * An id consists of engine names only, so it is the same in every cluster and can be passed to the
 * `twinshore` command.  Ids are stored in PersistentVolumes: the hash must never change.
 */
#include "tools/cmd/csi/id.h"

#include <ctype.h>
#include <openssl/sha.h>

#include "engine/base/size.h"

#define CSI_NAME_BYTES_MAX 128u
#define HASHED_PREFIX "h."

int id_parse(struct call *call, const char *text, enum id_kind kind, struct id *ret)
{
	static const char *const forms[] = {"GROUP/VOLUME", "GROUP/VOLUME@SNAPSHOT",
					    "GROUP@SNAPSHOT"};
	char *snapshot = call_printf(call, "%s", text);
	char *volume = strsep(&snapshot, "@");

	ret->group = strsep(&volume, "/");
	ret->volume = volume != NULL ? volume : "";
	ret->snapshot = snapshot != NULL ? snapshot : "";
	if (name_is_valid(ret->group) &&
	    (kind == ID_GROUP_SNAPSHOT ? volume == NULL : name_is_valid(ret->volume)) &&
	    (kind == ID_VOLUME ? snapshot == NULL : name_is_valid(ret->snapshot)))
		return 0;
	return call_fail(call, GRPC_NOT_FOUND,
			 "cannot find '%.200s': expected an id of the form %s", text, forms[kind]);
}

int id_name(struct call *call, const char *csi_name, size_t chars_max, char **ret)
{
	if (strlen(csi_name) > CSI_NAME_BYTES_MAX)
		return call_fail(call, GRPC_INVALID_ARGUMENT, "name is longer than %u bytes",
				 CSI_NAME_BYTES_MAX);
	for (const uint8_t *c = (const uint8_t *)csi_name; *c != '\0'; c++)
		if ((iscntrl(*c) && strchr("\t\n\r", *c) == NULL) || (*c == 0xc2 && c[1] < 0xa0))
			return call_fail(call, GRPC_INVALID_ARGUMENT,
					 "name contains a control character");
	if (name_is_valid(csi_name) && strlen(csi_name) <= chars_max &&
	    strncmp(csi_name, HASHED_PREFIX, strlen(HASHED_PREFIX)) != 0)
		*ret = call_printf(call, "%s", csi_name);
	else
		*ret = call_printf(call, HASHED_PREFIX "%s",
				   id_hash(call, csi_name, SHA256_DIGEST_LENGTH));
	return 0;
}

bool id_is_our_node(const struct csi_config *config, const char *node_id)
{
	const char *at = node_id;

	while (isgraph((uint8_t)*at) && *at != '@')
		at++;
	return at != node_id && *at == '@' && streq(at + 1, config->cluster) &&
	       strlen(node_id) <= NODE_ID_BYTES_MAX;
}
