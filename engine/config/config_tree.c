/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A configuration file as it was written, and the part of it that a site reports to the cluster.
 *
 * That part has no secret, names no program, and grants no client access by name.  The keys are listed, so that
 * a new one stays private until it is added here.  The reader of a report applies the same list, because
 * any site can write one.
 */
#include "engine/config/config_tree.h"

#include <string.h>

#include "engine/base/utf8.h"
#include "engine/config/config_table.h"
#include "engine/config/config_yaml.h"

#define DEPTH_MAX 32U
#define NODES_MAX 1000000U /* after the expansion of aliases */
#define KEY_BYTES 64U

struct conversion {
	yaml_document_t *document;
	uint32_t nodes;
	const char *problem;
};

/* NULL for a null, and after a problem. */
// NOLINTNEXTLINE(misc-no-recursion): bounded by DEPTH_MAX
static json_t *convert(struct conversion *c, const yaml_node_t *node, uint32_t depth)
{
	struct config_pairs pairs;
	json_t *result;

	if (depth > DEPTH_MAX || c->nodes++ > NODES_MAX)
		c->problem = "it is nested too deeply";
	if (node == NULL || c->problem != NULL)
		return NULL;
	if (node->type == YAML_SCALAR_NODE)
		return node->data.scalar.style == YAML_PLAIN_SCALAR_STYLE &&
				       config_yaml_is_null(node)
			       ? NULL
			       : json_string((const char *)node->data.scalar.value);
	if (node->type == YAML_SEQUENCE_NODE) {
		result = json_array();
		for (const yaml_node_item_t *id = node->data.sequence.items.start;
		     id < node->data.sequence.items.top; id++)
			json_array_append_new(
				result,
				convert(c, yaml_document_get_node(c->document, *id), depth + 1));
		return result;
	}
	c->problem = config_yaml_pairs(c->document, node, &pairs);
	result = json_object();
	for (uint32_t i = 0; i < pairs.count; i++)
		if (pairs.keys[i]->type == YAML_SCALAR_NODE)
			json_object_set_new(result, (const char *)pairs.keys[i]->data.scalar.value,
					    convert(c, pairs.values[i], depth + 1));
	return result;
}

json_t *config_tree_convert(struct yaml_document_s *document, const char **ret_problem)
{
	struct conversion c = {document};
	json_t *tree = convert(&c, yaml_document_get_root_node(document), 0);

	*ret_problem = c.problem;
	if (c.problem == NULL)
		return tree != NULL ? tree : json_object();
	json_decref(tree);
	return NULL;
}

json_t *config_tree_parse(const char *text, size_t bytes)
{
	yaml_document_t document;
	yaml_parser_t parser;
	const char *problem;
	json_t *tree = NULL;

	if (config_yaml_too_deep(text, bytes) == 0 && yaml_parser_initialize(&parser) != 0) {
		yaml_parser_set_input_string(&parser, (const unsigned char *)text, bytes);
		if (yaml_parser_load(&parser, &document) != 0) {
			tree = config_tree_convert(&document, &problem);
			yaml_document_delete(&document);
		}
		yaml_parser_delete(&parser);
	}
	if (json_is_object(tree))
		return tree;
	json_decref(tree);
	return json_object();
}

/* Returns the key within the section, or NULL if the path has only one part. */
static const char *split(const char *path, char ret_section[KEY_BYTES])
{
	size_t bytes = strcspn(path, ".");

	snprintf(ret_section, KEY_BYTES, "%.*s", (int)bytes, path);
	return path[bytes] == '.' ? path + bytes + 1 : NULL;
}

json_t *config_tree_get(const json_t *tree, const char *path)
{
	char section[KEY_BYTES];
	const char *key = split(path, section);
	json_t *value = json_object_get(tree, section);

	return key != NULL ? json_object_get(value, key) : value;
}

void config_tree_set(json_t *tree, const char *path, json_t *value)
{
	char section[KEY_BYTES];
	const char *key = split(path, section);

	if (key != NULL) {
		if (!json_is_object(json_object_get(tree, section)))
			json_object_set_new(tree, section, json_object());
		tree = json_object_get(tree, section);
		path = key;
	}
	if (value != NULL)
		json_object_set(tree, path, value);
	else
		json_object_del(tree, path);
}

static bool is_printable(const json_t *value)
{
	char shown[CONFIG_PATH_BYTES];

	return json_is_string(value) &&
	       utf8_escape(json_string_value(value), shown, sizeof(shown)) &&
	       strcmp(shown, json_string_value(value)) == 0;
}

bool config_tree_is_reported(const char *path, const json_t *value)
{
	static const char keys[] =
		" zone site_files admin admin_mode admin_listen admin_advertise nbd.listen nbd.advertise"
		" nbd.socket_mode nbd.tls nbd.client_certs nbd.local_path replication.bandwidth"
		" replication.listen replication.compress quorum.state quorum.listen metrics.listen io"
		" journal journal_max overcommit memory auto_switchover busy_poll discard xxh3"
		" scrub.bandwidth protect.state threads io_threads log.level log.format ";
	char word[KEY_BYTES];

	if (strcmp(path, "nbd.listen") == 0) {
		for (size_t i = 0; i < json_array_size(value); i++)
			if (!is_printable(json_array_get(value, i)))
				return false;
		return json_is_array(value) || is_printable(value);
	}
	snprintf(word, sizeof(word), " %.60s ", path);
	return config_row_find(path, CONFIG_SITE) != NULL && is_printable(value) &&
	       (strstr(keys, word) != NULL || strncmp(path, "timers.", strlen("timers.")) == 0);
}

json_t *config_tree_reported(const json_t *tree)
{
	json_t *keys = json_object();
	const struct config_row *row;

	for (uint32_t i = 0; (row = config_row_at(i)) != NULL; i++) {
		char path[KEY_BYTES];

		snprintf(path, sizeof(path), "%.*s", (int)strcspn(row->path, "["), row->path);
		if (config_tree_is_reported(path, config_tree_get(tree, path)))
			json_object_set(keys, path, config_tree_get(tree, path));
	}
	return keys;
}
