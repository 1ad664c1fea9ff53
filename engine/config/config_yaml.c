/* SPDX-License-Identifier: Apache-2.0 */
/*
 * YAML merge keys.
 *
 * libyaml resolves aliases but treats "<<" as an ordinary key.  A mapping's own keys take precedence
 * over merged ones, and earlier merges over later ones.  We therefore visit the mappings depth first
 * and skip keys that an earlier mapping has supplied.  Duplicates within one mapping are kept, so
 * that the caller can report them.  The number of visits is bounded, because aliases can form cycles.
 */
#include "engine/config/config_yaml.h"

#include <string.h>

#define MERGES_MAX 32u
#define DEPTH_MAX 64u

struct merges {
	const yaml_node_t *stack[MERGES_MAX];
	uint32_t depth, total;
};

static bool scalar_is(const yaml_node_t *node, const char *text)
{
	return node->type == YAML_SCALAR_NODE &&
	       strcmp((const char *)node->data.scalar.value, text) == 0;
}

bool config_yaml_is_null(const yaml_node_t *node)
{
	return scalar_is(node, "") || scalar_is(node, "~") || scalar_is(node, "null") ||
	       scalar_is(node, "Null") || scalar_is(node, "NULL");
}

const char *config_yaml_paste_error(const char *text, size_t bytes, uint32_t *ret_line)
{
	bool comment = false;

	*ret_line = 1;
	for (size_t i = 0; i + 1 < bytes; i++) {
		*ret_line += text[i] == '\n';
		comment = text[i] == '#' || (comment && text[i] != '\n');
		if (!comment && memcmp(text + i, "\xc2\xa0", 2) == 0)
			return "contains a no-break space (U+00A0); use an ordinary space";
		if (!comment && memcmp(text + i, "``", 2) == 0)
			return "contains a Markdown code fence; remove this line";
	}
	return NULL;
}

static const char *push_mapping(struct merges *m, const yaml_node_t *node)
{
	if (node->type != YAML_MAPPING_NODE)
		return "'<<' must refer to a mapping or a list of mappings";
	if (m->total++ == MERGES_MAX)
		return "'<<' merges too many mappings, or refers to itself";
	m->stack[m->depth++] = node;
	return NULL;
}

static const char *push_merge(struct merges *m, yaml_document_t *document, const yaml_node_t *node)
{
	const char *problem = NULL;

	if (node->type != YAML_SEQUENCE_NODE)
		return push_mapping(m, node);
	for (const yaml_node_item_t *item = node->data.sequence.items.top;
	     problem == NULL && item > node->data.sequence.items.start; item--)
		problem = push_mapping(m, yaml_document_get_node(document, item[-1]));
	return problem;
}

/* Add a pair unless one of the first `earlier` pairs overrides it. */
static const char *add_pair(struct config_pairs *pairs, uint32_t earlier, const yaml_node_t *key,
			    const yaml_node_t *value)
{
	for (uint32_t i = 0; i < earlier && key->type == YAML_SCALAR_NODE; i++)
		if (scalar_is(pairs->keys[i], (const char *)key->data.scalar.value))
			return NULL;
	if (pairs->count == CONFIG_PAIRS_MAX)
		return "has too many keys";
	pairs->keys[pairs->count] = key;
	pairs->values[pairs->count++] = value;
	return NULL;
}

const char *config_yaml_pairs(yaml_document_t *document, const yaml_node_t *mapping,
			      struct config_pairs *ret)
{
	struct merges m = {0};
	const char *problem = push_mapping(&m, mapping);

	ret->count = 0;
	while (problem == NULL && m.depth > 0) {
		const yaml_node_t *node = m.stack[--m.depth];
		uint32_t earlier = ret->count;

		for (const yaml_node_pair_t *pair = node->data.mapping.pairs.start;
		     problem == NULL && pair < node->data.mapping.pairs.top; pair++) {
			const yaml_node_t *key = yaml_document_get_node(document, pair->key);
			const yaml_node_t *value = yaml_document_get_node(document, pair->value);

			problem = scalar_is(key, "<<") ? push_merge(&m, document, value)
						       : add_pair(ret, earlier, key, value);
		}
	}
	return problem;
}

uint32_t config_yaml_too_deep(const char *text, size_t bytes)
{
	uint32_t depth = 0, line = 0;
	yaml_parser_t parser;
	yaml_event_t event;

	if (yaml_parser_initialize(&parser) == 0)
		return 0;
	yaml_parser_set_input_string(&parser, (const unsigned char *)text, bytes);
	for (bool more = true; more && line == 0 && yaml_parser_parse(&parser, &event) != 0;
	     yaml_event_delete(&event)) {
		depth += event.type == YAML_SEQUENCE_START_EVENT ||
			 event.type == YAML_MAPPING_START_EVENT;
		depth -= event.type == YAML_SEQUENCE_END_EVENT ||
			 event.type == YAML_MAPPING_END_EVENT;
		line = depth > DEPTH_MAX ? (uint32_t)event.start_mark.line + 1 : 0;
		more = event.type != YAML_STREAM_END_EVENT;
	}
	yaml_parser_delete(&parser);
	return line;
}
