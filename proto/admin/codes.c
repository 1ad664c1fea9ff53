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

unsigned code_resolve(const ProtobufCEnumDescriptor *type, unsigned code, const char *word)
{
	char known[CODE_WORD_BYTES];

	if (code != 0)
		return protobuf_c_enum_descriptor_get_value(type, (int)code) != NULL ? code : 0;
	for (unsigned i = 0; word != NULL && i < type->n_values; i++)
		if (strcmp(code_word(type, (unsigned)type->values[i].value, known), word) == 0)
			return (unsigned)type->values[i].value;
	return 0;
}

#define FILL(message, field, type) \
	((message)->field##_code = \
		 code_resolve(&adm__##type##__code__descriptor, 0, (message)->field))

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

#define RESOLVE(message, field, type)                                             \
	((message)->field##_code = code_resolve(&adm__##type##__code__descriptor, \
						(message)->field##_code, (message)->field))

static void resolve_cluster(Adm__ClusterReply *reply)
{
	for (size_t i = 0; i < reply->n_sites; i++) {
		RESOLVE(reply->sites[i], state, site_state);
		RESOLVE(reply->sites[i], mode, service_mode);
	}
	for (size_t i = 0; i < reply->n_groups; i++) {
		if (reply->groups[i]->move[0] == '\0')
			reply->groups[i]->move_code = ADM__MOVE_KIND__CODE__NONE;
		RESOLVE(reply->groups[i], move, move_kind);
	}
}

static void resolve_store_moves(size_t count, Adm__StoreMoveState **moves)
{
	for (size_t i = 0; i < count; i++)
		RESOLVE(moves[i], state, store_move_stage);
}

void codes_resolve_response(Adm__Response *response)
{
	if (response->body_case == ADM__RESPONSE__BODY_CLUSTER)
		resolve_cluster(response->cluster);
	else if (response->body_case == ADM__RESPONSE__BODY_QUORUM &&
		 response->quorum->quorum != NULL)
		RESOLVE(response->quorum->quorum, state, quorum_state);
	else if (response->body_case == ADM__RESPONSE__BODY_STATUS)
		resolve_store_moves(response->status->n_store_moves, response->status->store_moves);
	else if (response->body_case == ADM__RESPONSE__BODY_STORE_MOVES)
		resolve_store_moves(response->store_moves->n_moves, response->store_moves->moves);
}
