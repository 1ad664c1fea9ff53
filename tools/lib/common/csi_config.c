/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The CSI driver's configuration file.
 *
 * libyaml loads the whole document.  Each of its three kinds of mapping (the top level, a pool and
 * a site) is read against a table of keys, and errors carry the line number.
 */
#include "tools/lib/common/csi_config.h"

#include <ctype.h>
#include <openssl/sha.h>

#include "engine/base/assert.h"
#include "engine/base/size.h"
#include "engine/config/config_yaml.h"
#include "engine/os/posix/address_input.h"
#include "tools/lib/common/util.h"
#include "tools/lib/common/yaml_file.h"

struct reader {
	struct region *memory;
	const char *path;
	struct ts_error *error;
	yaml_document_t *document;
};

/* A key has either a text, or a list whose items are passed to read_item. */
struct key {
	const char *name;
	bool required;
	char **text;
	int (*read_item)(struct reader *r, const yaml_node_t *node, void *owner);
	bool seen;
};

#define invalid(r, node, format, ...)                            \
	FAIL((r)->error, "config", "%s:%zu: " format, (r)->path, \
	     (node)->start_mark.line + 1 __VA_OPT__(, ) __VA_ARGS__)

char *csi_hash(struct region *memory, const char *text, size_t chars)
{
	uint8_t digest[SHA256_DIGEST_LENGTH];
	char *hash = region_allocate(memory, chars + 1);

	SHA256((const uint8_t *)text, strlen(text), digest);
	for (size_t i = 0; i < chars; i++)
		hash[i] = "0123456789abcdefghjkmnpqrstvwxyz"[digest[i] % 32];
	return hash;
}

static char *text_of(const yaml_node_t *node)
{
	return node->type == YAML_SCALAR_NODE ? (char *)node->data.scalar.value : "";
}

static int read_value(struct reader *r, const yaml_node_t *node, const struct key *key, void *owner)
{
	int rc = 0;

	if (key->text != NULL) {
		*key->text = text_of(node);
		return **key->text == '\0' ? invalid(r, node, "%s needs a single value", key->name)
					   : 0;
	}
	assert(key->read_item != NULL);
	if (node->type != YAML_SEQUENCE_NODE ||
	    node->data.sequence.items.start == node->data.sequence.items.top)
		return invalid(r, node, "%s must be a list with at least one item", key->name);
	for (yaml_node_item_t *item = node->data.sequence.items.start;
	     rc == 0 && item < node->data.sequence.items.top; item++)
		rc = key->read_item(r, yaml_document_get_node(r->document, *item), owner);
	return rc;
}

static int read_mapping(struct reader *r, const yaml_node_t *node, struct key *keys, void *owner)
{
	struct config_pairs pairs;
	const char *problem = node->type == YAML_MAPPING_NODE
				      ? config_yaml_pairs(r->document, node, &pairs)
				      : "expected keys with values";

	if (problem != NULL)
		return invalid(r, node, "%s", problem);
	for (uint32_t i = 0; i < pairs.count; i++) {
		const yaml_node_t *name = pairs.keys[i];
		struct key *key = keys;
		int rc;

		while (key->name != NULL && strcmp(key->name, text_of(name)) != 0)
			key++;
		if (key->name == NULL || key->seen)
			return invalid(r, name, "%s key '%s'", key->seen ? "duplicate" : "unknown",
				       text_of(name));
		key->seen = true;
		rc = read_value(r, pairs.values[i], key, owner);
		if (rc != 0)
			return rc;
	}
	for (const struct key *key = keys; key->name != NULL; key++)
		if (key->required && !key->seen)
			return invalid(r, node, "%s is required", key->name);
	return 0;
}

static int read_site(struct reader *r, const yaml_node_t *node, void *owner)
{
	struct site *site = region_allocate(r->memory, sizeof(*site));
	struct pool *pool = owner;
	char *async = "false", *local = "false", address[ADDRESS_BYTES_MAX + 1];
	struct key keys[] = {{"name", true, &site->name}, {"admin", true, &site->admin},
			     {"nbd", true, &site->nbd},	  {"async", false, &async},
			     {"local", false, &local},	  {NULL}};
	int rc = read_mapping(r, node, keys, site);

	if (rc != 0)
		return rc;
	if (!site_name_is_valid(site->name) || site_named(pool, site->name) != NULL)
		return invalid(r, node, "site name '%s' is invalid or used twice", site->name);
	if (bool_parse(async, &site->async) < 0)
		return invalid(r, node, "async must be true or false");
	if (bool_parse(local, &site->local) < 0)
		return invalid(r, node, "local must be true or false");
	if (address_complete(site->nbd, PORT_NBD, false, address) < 0)
		return invalid(r, node, "nbd must be HOST, HOST:PORT or unix:/PATH");
	if (address_complete(site->admin, PORT_ADMIN, false, address) < 0)
		return invalid(r, node, "admin must be HOST, HOST:PORT or unix:/PATH");
	site->admin = memcpy(region_allocate(r->memory, sizeof(address)), address, sizeof(address));
	if (pool->n_sites == POOL_SITES_MAX)
		return invalid(r, node, "a pool has at most %u sites", POOL_SITES_MAX);
	pool->sites[pool->n_sites++] = site;
	for (size_t i = pool->n_sites - 1; site->local && i > 0 && !pool->sites[i - 1]->local;
	     i--) {
		pool->sites[i] = pool->sites[i - 1];
		pool->sites[i - 1] = site;
	}
	return 0;
}

static int read_pool(struct reader *r, const yaml_node_t *node, void *owner)
{
	struct pool *pool = region_allocate(r->memory, sizeof(*pool));
	struct csi_config *config = owner;
	struct key keys[] = {{"name", true, &pool->name},
			     {"admin_certs", false, &pool->admin_certs},
			     {"nbd_certs", false, &pool->nbd_certs},
			     {"sites", true, NULL, read_site},
			     {NULL}};
	int rc;

	pool->sites = region_allocate(r->memory, POOL_SITES_MAX * sizeof(struct site *));
	rc = read_mapping(r, node, keys, pool);
	if (rc != 0)
		return rc;
	if (!name_is_valid(pool->name))
		return invalid(r, node, "invalid pool name '%s'", pool->name);
	pool->marks_local = pool->sites[0]->local;
	pool->sites[0]->local = true;
	pool->tag = csi_hash(r->memory, pool->name, POOL_TAG_CHARS);
	for (size_t i = 0; i < config->n_pools; i++)
		if (strcmp(config->pools[i]->tag, pool->tag) == 0)
			return invalid(r, node,
				       "pool %s conflicts with pool %s; choose another name",
				       pool->name, config->pools[i]->name);
	*APPEND(config->pools, config->n_pools) = pool;
	return 0;
}

static int read_top(struct reader *r, const yaml_node_t *node, struct csi_config *config)
{
	char *volumes = "128", *topology = "false";
	struct key keys[] = {
		{"driver", false, &config->driver},	   {"cluster", true, &config->cluster},
		{"max_volumes_per_node", false, &volumes}, {"topology", false, &topology},
		{"pools", true, NULL, read_pool},	   {NULL}};
	int rc;

	if (node == NULL)
		return FAIL(r->error, "config", "%s is empty", r->path);
	config->driver = "csi.twinshore";
	rc = read_mapping(r, node, keys, config);
	region_own(r->memory, config->pools, free);
	if (rc != 0)
		return rc;
	if (!name_is_valid(config->driver) || !isalpha(config->driver[0]) ||
	    !isalpha(config->driver[strlen(config->driver) - 1]))
		return invalid(r, node,
			       "driver must have at most 63 characters and a letter at both ends");
	if (!name_is_valid(config->cluster))
		return invalid(r, node, "cluster must be 1 to 63 letters, digits, '.', '_' or '-'");
	if (bool_parse(topology, &config->topology) < 0)
		return invalid(r, node, "topology must be true or false");
	if (number_parse(volumes, &config->max_volumes_per_node) < 0 ||
	    config->max_volumes_per_node == 0 || config->max_volumes_per_node > 4096)
		return invalid(r, node, "max_volumes_per_node must be between 1 and 4096");
	return 0;
}

int csi_config_load(struct region *memory, const char *path, struct csi_config *config,
		    struct ts_error *error)
{
	struct reader r = {memory, path, error, yaml_file_load(memory, path, error)};

	return r.document != NULL ? read_top(&r, yaml_document_get_root_node(r.document), config)
				  : -1;
}

const struct pool *pool_named(const struct csi_config *config, const char *name)
{
	for (size_t i = 0; i < config->n_pools; i++)
		if (strcmp(config->pools[i]->name, name) == 0)
			return config->pools[i];
	return NULL;
}

const struct site *site_named(const struct pool *pool, const char *name)
{
	for (size_t i = 0; i < pool->n_sites; i++)
		if (strcmp(pool->sites[i]->name, name) == 0)
			return pool->sites[i];
	return NULL;
}
