/* SPDX-License-Identifier: Apache-2.0 */
/* A configuration file as it was written, without defaults; see config_tree.c. */
#ifndef TS_CONFIG_CONFIG_TREE_H
#define TS_CONFIG_CONFIG_TREE_H

#include <jansson.h>

struct yaml_document_s;

/* A new tree in which every scalar is a string, without nulls and merge keys.  NULL after a problem. */
json_t *config_tree_convert(struct yaml_document_s *document, const char **ret_problem);
/* The same from a text.  The tree is empty if the text is invalid. */
json_t *config_tree_parse(const char *text, size_t bytes);
/* A path is "KEY" or "SECTION.KEY".  The value is borrowed, and NULL stands for none. */
json_t *config_tree_get(const json_t *tree, const char *path);
void config_tree_set(json_t *tree, const char *path, json_t *value);
/* A new object with the paths and values of the keys that a site reports to the cluster. */
json_t *config_tree_reported(const json_t *tree);
bool config_tree_is_reported(const char *path, const json_t *value);

#endif
