/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The client configuration file, which holds the addresses of a cluster and the caller's certificate.
 *
 * One file applies: that of --client-config or $TWINSHORE_CLIENT_CONFIG, else the user's, else the
 * machine's.  Paths in it are relative to its directory, so the directory can be copied.  An error is
 * kept until a command contacts a daemon, because offline commands must work despite a broken file.
 *
 * `attach` uses only the keys that begin with nbd_, so it never presents an administrator's certificate.
 */
#include "tools/lib/cli/client_config.h"

#include <libgen.h>
#include <pwd.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <unistd.h>

#include "engine/base/suggest.h"
#include "engine/config/config_yaml.h"
#include "engine/os/posix/address_input.h"
#include "tools/lib/common/error.h"
#include "tools/lib/common/yaml_file.h"

enum key {
	KEY_CA,
	KEY_CERT,
	KEY_KEY,
	KEY_CRL,
	KEY_NBD_CERTS,
	KEY_ADDRESSES,
	KEY_NBD_SITES,
	KEY_CLUSTER,
	KEYS
};

static const char *const key_names[KEYS] = {"ca",	 "cert",      "key",	   "crl",
					    "nbd_certs", "addresses", "nbd_sites", "cluster"};

struct reader {
	const char *home; /* for which ~ stands; may be NULL */
	struct region memory;
	struct client_config config;
	const char *path, *directory;
	yaml_document_t *document;
	uint32_t address_count;
	bool seen[KEYS];
};

#define INVALID(r, node, format, ...)                                    \
	FAIL(&(r)->config.error, "config", "%s:%zu: " format, (r)->path, \
	     (node)->start_mark.line + 1 __VA_OPT__(, ) __VA_ARGS__)

static char *text_of(const yaml_node_t *node)
{
	return node->type == YAML_SCALAR_NODE ? (char *)node->data.scalar.value : (char *)"";
}

static bool is_one_of(const char *text, const char *a, const char *b, const char *c)
{
	return strcasecmp(text, a) == 0 || strcasecmp(text, b) == 0 || strcasecmp(text, c) == 0;
}

static bool is_null(const yaml_node_t *node)
{
	return node->type == YAML_SCALAR_NODE && is_one_of(text_of(node), "", "~", "null");
}

static const char *resolve(struct reader *r, const char *path)
{
	if (strncmp(path, "~/", 2) == 0 && r->home != NULL)
		return region_format(&r->memory, "%s%s", r->home, path + 1);
	return path[0] == '/' ? path : region_format(&r->memory, "%s/%s", r->directory, path);
}

static int add_address(struct reader *r, const yaml_node_t *node, const char *text)
{
	const char *before = r->config.addresses;
	char complete[ADDRESS_BYTES_MAX + 1];

	if (strncmp(text, "unix:", 5) == 0)
		text = resolve(r, text + 5);
	else if (strchr(text, '/') != NULL && strstr(text, "://") == NULL)
		text = resolve(r, text);
	else if (address_complete(text, PORT_ADMIN, false, complete) == 0)
		text = complete + (strncmp(complete, "tcp:", 4) == 0 ? 4 : 0);
	else
		return INVALID(r, node,
			       "invalid address '%.80s': expected HOST, HOST:PORT or a socket path",
			       text);
	if (r->address_count++ < TS_ADDRESSES_MAX) /* any one of them leads to all sites */
		r->config.addresses =
			region_format(&r->memory, "%s%s%s", before != NULL ? before : "",
				      before != NULL ? "," : "", text);
	return 0;
}

static int add_site(struct reader *r, const yaml_node_t *node, const char *text)
{
	const char *before = r->config.nbd_sites;
	char complete[ADDRESS_BYTES_MAX + 1];

	if (address_complete(text, PORT_NBD, false, complete) < 0 || strchr(text, ',') != NULL)
		return INVALID(r, node,
			       "invalid site '%.80s': expected HOST, HOST:PORT or unix:/PATH",
			       text);
	r->address_count++;
	r->config.nbd_sites = region_format(&r->memory, "%s%s%s", before != NULL ? before : "",
					    before != NULL ? "," : "", complete);
	return 0;
}

static int read_addresses(struct reader *r, enum key key, const yaml_node_t *node)
{
	int (*add)(struct reader *, const yaml_node_t *, const char *) =
		key == KEY_NBD_SITES ? add_site : add_address;
	char *rest = region_format(&r->memory, "%s", text_of(node));
	int rc = 0;

	r->address_count = 0;
	if (node->type == YAML_SEQUENCE_NODE) {
		for (const yaml_node_item_t *id = node->data.sequence.items.start;
		     rc == 0 && id < node->data.sequence.items.top; id++) {
			const yaml_node_t *item = yaml_document_get_node(r->document, *id);

			rc = add(r, item, text_of(item));
		}
	} else {
		for (const char *word; rc == 0 && (word = strsep(&rest, ", \n")) != NULL;)
			rc = word[0] != '\0' ? add(r, node, word) : 0;
	}
	return rc == 0 && r->address_count == 0
		       ? INVALID(r, node, "%s must be a list with at least one item",
				 key_names[key])
		       : rc;
}

static int read_pair(struct reader *r, const yaml_node_t *name, const yaml_node_t *value)
{
	const char **paths[] = {&r->config.ca, &r->config.cert, &r->config.key, &r->config.crl,
				&r->config.nbd_certs};
	struct suggestion suggestion = {.typed = text_of(name)};
	const char *text = text_of(value);
	enum key key = 0;

	for (; key < KEYS && strcmp(key_names[key], text_of(name)) != 0; key++)
		suggestion_offer(&suggestion, key_names[key], strlen(key_names[key]));
	if (key == KEYS)
		return INVALID(r, name, "unknown key '%.80s'%s", text_of(name), suggestion.hint);
	if (r->seen[key])
		return INVALID(r, name, "duplicate key '%s'", key_names[key]);
	r->seen[key] = true;
	if (is_null(value))
		return key == KEY_CRL ? 0 : INVALID(r, name, "%s has no value", key_names[key]);
	if (key == KEY_ADDRESSES || key == KEY_NBD_SITES)
		return read_addresses(r, key, value);
	if (key == KEY_CLUSTER) {
		r->config.cluster = is_one_of(text, "true", "yes", "on");
		return r->config.cluster || is_one_of(text, "false", "no", "off")
			       ? 0
			       : INVALID(r, value, "cluster must be true or false");
	}
	if (text[0] == '\0' || strchr(text, '\n') != NULL || strncmp(text, "-----", 5) == 0)
		return INVALID(r, value, "%s must be the path of a %s", key_names[key],
			       key == KEY_NBD_CERTS ? "directory" : "file");
	*paths[key] = resolve(r, text);
	return 0;
}

/* For a file that is not valid YAML. */
static bool has_nbd_line(struct reader *r)
{
	struct ts_error ignored;
	size_t bytes;
	char *rest = file_load(&r->memory, r->path, &bytes, &ignored);

	for (const char *line; (line = strsep(&rest, "\n")) != NULL;)
		if (strncmp(line + strspn(line, " \t"), "nbd", 3) == 0)
			return true;
	return false;
}

static int read_file(struct reader *r)
{
	char *real = region_own(&r->memory, realpath(r->path, NULL), free);
	struct config_pairs pairs;
	const yaml_node_t *root;
	const char *problem;

	r->directory = real != NULL ? dirname(real) : ".";
	r->document = yaml_file_load(&r->memory, r->path, &r->config.error);
	if (r->document == NULL) {
		r->config.has_nbd_keys = has_nbd_line(r);
		return -1;
	}
	root = yaml_document_get_root_node(r->document);
	if (root == NULL || is_null(root))
		return 0;
	problem = root->type == YAML_MAPPING_NODE ? config_yaml_pairs(r->document, root, &pairs)
						  : "expected keys with values";
	if (problem != NULL)
		return INVALID(r, root, "%s", problem);
	for (uint32_t i = 0; i < pairs.count; i++)
		r->config.has_nbd_keys |= strncmp(text_of(pairs.keys[i]), "nbd", 3) == 0;
	for (uint32_t i = 0; i < pairs.count; i++)
		if (read_pair(r, pairs.keys[i], pairs.values[i]) < 0)
			return -1;
	return 0;
}

/* Under sudo, the invoking user's.  On a site's machine root has the daemon's socket, which may allow more. */
static const char *home_before_sudo(struct region *memory)
{
	const char *name = getenv("SUDO_USER");
	struct passwd entry, *user = NULL;
	char text[2 * PATH_MAX];

	if (name != NULL && geteuid() == 0 && access(SITE_CONFIG, F_OK) < 0)
		(void)getpwnam_r(name, &entry, text, sizeof(text), &user);
	return user != NULL ? region_format(memory, "%s", user->pw_dir) : NULL;
}

static const char *path_in(struct region *memory, const char *home)
{
	return home != NULL ? region_format(memory, "%s/.config/twinshore/client.yaml", home) : "";
}

/* "" if there is none. */
static const char *default_path(struct region *memory, bool *ret_borrowed)
{
	const char *named = getenv("TWINSHORE_CLIENT_CONFIG"), *base = getenv("XDG_CONFIG_HOME");
	const char *home = getenv("HOME"), *own = "";

	if (named != NULL)
		return named;
	if (base != NULL && base[0] == '/')
		own = region_format(memory, "%s/twinshore/client.yaml", base);
	else if (home != NULL)
		own = path_in(memory, home);
	if (access(own, F_OK) == 0)
		return own;
	own = path_in(memory, home_before_sudo(memory));
	*ret_borrowed = access(own, F_OK) == 0;
	if (*ret_borrowed)
		return own;
	return access(CLIENT_CONFIG_SYSTEM, F_OK) == 0 ? CLIENT_CONFIG_SYSTEM : "";
}

const struct client_config *client_config_load(const char *path)
{
	static struct reader r;

	r = (struct reader){.memory = r.memory};
	r.path = path != NULL ? path : default_path(&r.memory, &r.config.is_borrowed);
	r.config.path = r.path;
	r.home = home_before_sudo(&r.memory);
	if (strcmp(r.path, path_in(&r.memory, r.home)) != 0)
		r.home = getenv("HOME");
	r.config.is_named = path != NULL || getenv("TWINSHORE_CLIENT_CONFIG") != NULL;
	r.config.invalid = r.path[0] != '\0' && read_file(&r) < 0;
	return &r.config;
}

const struct client_config *client_config_for_attach(const struct client_config *loaded)
{
	return (loaded->has_nbd_keys && !loaded->is_borrowed) || loaded->is_named ||
			       access(CLIENT_CONFIG_SYSTEM, F_OK) < 0
		       ? loaded
		       : client_config_load(CLIENT_CONFIG_SYSTEM);
}

void path_make_absolute(const char *path, char ret[PATH_MAX])
{
	char directory[PATH_MAX];

	if (path[0] == '/' || path[0] == '\0' || getcwd(directory, sizeof(directory)) == NULL)
		format_into(ret, PATH_MAX, "%s", path);
	else
		format_into(ret, PATH_MAX, "%s/%s", directory, path);
}
