/* SPDX-License-Identifier: Apache-2.0 */
/* Converting between codes and words.  The names in the generated descriptors are the only table. */
#include "proto/admin/codes.h"

#include <string.h>

const char *code_word(const ProtobufCEnumDescriptor *type, unsigned code, char ret[CODE_WORD_BYTES])
{
	const ProtobufCEnumValue *value = protobuf_c_enum_descriptor_get_value(type, (int)code);
	const char *name = value != NULL ? value->name : "UNKNOWN";
	size_t i;

	/* tolower() depends on the locale of the library's user. */
	for (i = 0; name[i] != '\0' && i + 1 < CODE_WORD_BYTES; i++)
		ret[i] = (char)(name[i] == '_' ? '-' : name[i] - 'A' + 'a');
	ret[i] = '\0';
	return ret;
}

unsigned code_of_word(const ProtobufCEnumDescriptor *type, const char *word)
{
	char known[CODE_WORD_BYTES];

	for (unsigned i = 0; word != NULL && i < type->n_values; i++)
		if (strcmp(code_word(type, (unsigned)type->values[i].value, known), word) == 0)
			return (unsigned)type->values[i].value;
	return 0;
}

#define FILL(message, field, type) \
	((message)->field##_code = code_of_word(&adm__##type##__code__descriptor, (message)->field))

void codes_fill_group(Adm__Group *g)
{
	FILL(g, role, role);
	FILL(g, state, group_state);
	FILL(g, mode, mode);
	for (size_t i = 0; i < g->n_peers; i++) {
		FILL(g->peers[i], state, peer_state);
		FILL(g->peers[i], mode, mode);
	}
	for (size_t i = 0; i < g->n_tasks; i++)
		FILL(g->tasks[i], state, task_state);
}

void codes_fill(Adm__StatusReply *reply)
{
	if (reply->quorum != NULL)
		FILL(reply->quorum, state, quorum_state);
	if (reply->store != NULL)
		FILL(reply->store, state, store_state);
	for (size_t i = 0; i < reply->n_stores; i++)
		FILL(reply->stores[i], state, store_state);
	for (size_t i = 0; i < reply->n_groups; i++)
		codes_fill_group(reply->groups[i]);
}
