/* SPDX-License-Identifier: Apache-2.0 */
/* YAML features that libyaml leaves to its user: merge keys and null. */
#ifndef TS_CONFIG_CONFIG_YAML_H
#define TS_CONFIG_CONFIG_YAML_H

#include <stdint.h>
#include <yaml.h>

#define CONFIG_PAIRS_MAX 128u

struct config_pairs {
	const yaml_node_t *keys[CONFIG_PAIRS_MAX], *values[CONFIG_PAIRS_MAX];
	uint32_t count;
};

/* List a mapping's pairs with "<<" expanded.  Returns NULL, or the reason for failure. */
const char *config_yaml_pairs(yaml_document_t *document, const yaml_node_t *mapping,
			      struct config_pairs *ret);

bool config_yaml_is_null(const yaml_node_t *node);

#define CONFIG_TOO_DEEP "lists and mappings are nested more than 64 levels deep"
/* libyaml takes quadratic time in the depth, so ask before loading.  Returns the line, or 0 if the text is flat enough. */
uint32_t config_yaml_too_deep(const char *text, size_t bytes);

/* Find a typical copy-and-paste mistake in an invalid file.  Returns its description, or NULL. */
const char *config_yaml_paste_error(const char *text, size_t bytes, uint32_t *ret_line);

#endif
