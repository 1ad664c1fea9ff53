/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/config/config.c
 * Purpose.     YAML in, struct config out: each node is looked up in config.tbl by its path.
 * Invariants.  G1  A value reaches the configuration only through a row of the table that this kind
 *                  of process has, and only after its type and range were checked.
 *              G2  A key is written at most once.
 * Ownership.   The caller's structs; the YAML parser lives for one call.
 * Failure.     The first error ends it; the result is untouched.
 * Limits.      CONFIG_FILE_BYTES_MAX; nesting is what the table has, so at most three.
 */
#include "engine/config/config.h"

#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <yaml.h>

#include "engine/base/assert.h"
#include "engine/base/err.h"
#include "engine/base/size.h"
#include "engine/base/suggest.h"
#include "engine/base/utf8.h"
#include "engine/base/vformat.h"
#include "engine/config/config_check.h"
#include "engine/config/config_table.h"
#include "engine/config/config_yaml.h"
#include "engine/os/posix/address_input.h"
#include "engine/os/posix/file.h"

#define PATH_BYTES 160
#define BARE_SECONDS_MAX 100u /* a larger timer without a unit may well be meant in ms */

_Static_assert(CONFIG_MEMBERS_MAX <= CONFIG_LISTEN_MAX, "notes hold every element of a list");

struct parse {
	struct config_notes notes;
	struct config *config;
	yaml_parser_t yaml;
	yaml_document_t document;
	uint32_t line;	       /* of the node at hand */
	char path[PATH_BYTES]; /* of the value at hand; "" at the top */
	uint32_t index;	       /* of the list's element at hand */
};

static int parse_document(struct parse *p);
static int parse_mapping(struct parse *p, const yaml_node_t *node);
static int parse_sequence(struct parse *p, const yaml_node_t *node);
static int parse_key(struct parse *p, const yaml_node_t *node, size_t parent_bytes);
static int key_unknown(struct parse *p, const char *key);
static int parse_scalar(struct parse *p, const yaml_node_t *node);
static int set_value(struct parse *p, const struct config_row *row, uint32_t index,
		     const char *text);
static int set_preset(struct parse *p, const struct config_row *row);
static int set_word(struct parse *p, const struct config_row *row, uint32_t *ret, const char *text);
static int set_size(struct parse *p, const struct config_row *row, uint64_t *ret, const char *text);
static int set_share(struct parse *p, const struct config_row *row, struct config_share *ret,
		     const char *text);
static int set_time(struct parse *p, const struct config_row *row, uint32_t *ret, const char *text);
static int set_threads(struct parse *p, const struct config_row *row, uint32_t *ret,
		       const char *text);

static int parse_text(const char *file, const void *text, size_t bytes, enum config_kind kind,
		      bool elsewhere, struct config *ret_config, struct config_error *ret_error);

static int load_file(const char *path, enum config_kind kind, bool elsewhere,
		     struct config *ret_config, struct config_error *ret_error)
{
	char *text = malloc(CONFIG_FILE_BYTES_MAX);
	int rc;

	if (text == NULL) {
		snprintf(ret_error->text, sizeof(ret_error->text), "%s: out of memory", path);
		return -ERR_NOMEM;
	}
	rc = file_read(path, text, CONFIG_FILE_BYTES_MAX);
	if (rc >= 0)
		rc = parse_text(path, text, (size_t)rc, kind, elsewhere, ret_config, ret_error);
	else if (rc == -ERR_NOT_FOUND)
		snprintf(ret_error->text, sizeof(ret_error->text),
			 "%s: no such file; create it with 'twinshore init', or pass --config FILE",
			 path);
	else
		snprintf(ret_error->text, sizeof(ret_error->text), "%s: %s", path, err_text(rc));
	free(text);
	return rc == -ERR_TOO_BIG ? -ERR_CONFIG : rc;
}

int config_parse(const char *file, const void *text, size_t bytes, enum config_kind kind,
		 struct config *ret_config, struct config_error *ret_error)
{
	return parse_text(file, text, bytes, kind, false, ret_config, ret_error);
}

int config_load(const char *path, enum config_kind kind, struct config *ret_config,
		struct config_error *ret_error)
{
	return load_file(path, kind, false, ret_config, ret_error);
}

int config_load_copy(const char *path, struct config *ret_config, struct config_error *ret_error)
{
	return load_file(path, CONFIG_SITE, true, ret_config, ret_error);
}

static int parse_text(const char *file, const void *text, size_t bytes, enum config_kind kind,
		      bool elsewhere, struct config *ret_config, struct config_error *ret_error)
{
	struct parse *p = calloc(1, sizeof(*p));
	struct config *c = calloc(1, sizeof(*c));
	int rc = -ERR_NOMEM;

	snprintf(ret_error->text, sizeof(ret_error->text), "%s: out of memory", file);
	if (p == NULL || c == NULL)
		goto err_after_alloc;
	if (yaml_parser_initialize(&p->yaml) == 0)
		goto err_after_alloc;
	p->notes.file = file;
	p->notes.kind = kind;
	p->notes.elsewhere = elsewhere;
	p->notes.error = ret_error;
	p->config = c;
	c->kind = kind;
	yaml_parser_set_input_string(&p->yaml, text, bytes);
	p->line = config_yaml_too_deep(text, bytes);
	rc = p->line != 0 ? config_fail(&p->notes, p->line, "", CONFIG_TOO_DEEP) : parse_document(p);
	yaml_parser_delete(&p->yaml);
	if (rc == -ERR_CONFIG) {
		const char *cause = config_yaml_paste_error(text, bytes, &p->line);

		rc = cause != NULL ? config_fail(&p->notes, p->line, "", "%s", cause) : rc;
	}
	for (uint32_t i = 0; rc == 0 && config_row_at(i) != NULL; i++)
		rc = set_preset(p, config_row_at(i));
	if (rc == 0)
		rc = config_check(c, &p->notes);
	if (rc == 0) {
		*ret_config = *c;
		ret_error->text[0] = '\0';
	}
err_after_alloc:
	free(c);
	free(p);
	return rc;
}

int config_fail(const struct config_notes *notes, uint32_t line, const char *path, const char *fmt,
		...)
{
	struct config_error *e = notes->error;
	char what[320], text[sizeof(e->text)], shown[64], at[16] = "";
	size_t n = 0;

	VFORMAT(what, sizeof(what), fmt);
	for (const char *s = path; *s != '\0' && n + 1 < sizeof(shown); s++)
		if (*s != '[' && *s != ']')
			shown[n++] = *s;
	shown[n] = '\0';
	if (line > 0)
		snprintf(at, sizeof(at), ":%u", line);
	snprintf(text, sizeof(text), "%.80s%s: %s%s%s", notes->file, at, shown,
		 shown[0] == '\0' ? "" : ": ", what);
	utf8_escape(text, e->text, sizeof(e->text)); /* it may quote the file */
	return -ERR_CONFIG;
}

/* --- the shape of the file --- */

static int syntax_fail(struct parse *p)
{
	const yaml_parser_t *y = &p->yaml;

	if (y->error == YAML_MEMORY_ERROR)
		return -ERR_NOMEM;
	if (y->error == YAML_READER_ERROR)
		return config_fail(&p->notes, 0, "", "%s at byte %zu; save the file as UTF-8 text",
				   y->problem, y->problem_offset);
	if (y->error == YAML_SCANNER_ERROR && y->buffer.pointer[0] == '\t')
		return config_fail(&p->notes, (uint32_t)y->problem_mark.line + 1, "",
				   "invalid YAML: indent with spaces, not tabs");
	return config_fail(&p->notes, (uint32_t)y->problem_mark.line + 1, "",
			   "invalid YAML: %s%s%s", y->problem != NULL ? y->problem : "unreadable",
			   y->context != NULL ? " " : "", y->context != NULL ? y->context : "");
}

static int parse_document(struct parse *p)
{
	bool more = true;
	int rc = 0;

	while (rc == 0 && more) {
		const yaml_node_t *root;

		if (yaml_parser_load(&p->yaml, &p->document) == 0)
			return syntax_fail(p);
		root = yaml_document_get_root_node(&p->document);
		more = root != NULL;
		if (more && root->type == YAML_MAPPING_NODE)
			rc = parse_mapping(p, root);
		else if (more && !config_yaml_is_null(root))
			rc = config_fail(&p->notes, (uint32_t)root->start_mark.line + 1, "",
					 "expected a mapping of 'key: value' lines");
		yaml_document_delete(&p->document);
	}
	return rc;
}

/* p->path is the value's. */
static int parse_value(struct parse *p, const yaml_node_t *node)
{
	bool element = p->path[strlen(p->path) - 1] == ']';
	char as_list[PATH_BYTES + 2];
	bool is_list, is_scalar, is_mapping = false;
	size_t n = strlen(p->path);

	snprintf(as_list, sizeof(as_list), "%s[]", p->path);
	is_list = !element && config_list_find(as_list, p->notes.kind) != NULL;
	is_scalar = config_row_find(p->path, p->notes.kind) != NULL ||
		    config_row_find(as_list, p->notes.kind) != NULL;
	for (uint32_t i = 0; config_row_at(i) != NULL; i++)
		is_mapping |= strncmp(config_row_at(i)->path, p->path, n) == 0 &&
			      config_row_at(i)->path[n] == '.';
	p->line = (uint32_t)node->start_mark.line + 1;
	if (node->type == YAML_SCALAR_NODE && is_scalar)
		return parse_scalar(p, node);
	if (node->type == YAML_MAPPING_NODE && is_mapping)
		return parse_mapping(p, node);
	if (node->type == YAML_SEQUENCE_NODE && is_list)
		return parse_sequence(p, node);
	if (config_yaml_is_null(node) && is_mapping && !element)
		return 0; /* a section whose keys are all commented out */
	if (config_yaml_is_null(node))
		return config_fail(&p->notes, p->line, p->path,
				   "has no value; set one or remove the key");
	return config_fail(&p->notes, p->line, p->path, "must be %s",
			   is_list	? "a list: [a, b] or lines that begin with '- '"
			   : is_mapping ? "a mapping: {key: value} or indented 'key: value' lines"
					: "a single value");
}

/* Top-level keys that start with "x-" only hold anchors, as in Compose files. */
static bool is_extension_key(const yaml_node_t *key)
{
	return key->type == YAML_SCALAR_NODE &&
	       strncmp((const char *)key->data.scalar.value, "x-", 2) == 0;
}

static int parse_mapping(struct parse *p, const yaml_node_t *node)
{
	size_t parent_bytes = strlen(p->path);
	struct config_pairs pairs;
	const char *problem = config_yaml_pairs(&p->document, node, &pairs);
	int rc = problem == NULL ? 0 : config_fail(&p->notes, p->line, p->path, "%s", problem);

	for (uint32_t i = 0; rc == 0 && i < pairs.count; i++) {
		if (parent_bytes == 0 && is_extension_key(pairs.keys[i]))
			continue;
		p->line = (uint32_t)pairs.keys[i]->start_mark.line + 1;
		rc = parse_key(p, pairs.keys[i], parent_bytes);
		if (rc == 0)
			rc = parse_value(p, pairs.values[i]);
		p->path[parent_bytes] = '\0';
	}
	return rc;
}

static int parse_sequence(struct parse *p, const yaml_node_t *node)
{
	size_t bytes = strlen(p->path);
	const struct config_list *list;
	uint32_t *count;
	int rc;

	snprintf(p->path + bytes, sizeof(p->path) - bytes, "[]");
	list = config_list_find(p->path, p->notes.kind);
	assert(list != NULL);
	count = (uint32_t *)(void *)((uint8_t *)p->config + list->count_offset);
	if (*count > 0)
		return config_fail(&p->notes, p->line, p->path, "duplicate key"); /* G2 */
	for (const yaml_node_item_t *item = node->data.sequence.items.start;
	     item < node->data.sequence.items.top; item++) {
		const yaml_node_t *element = yaml_document_get_node(&p->document, *item);

		p->line = (uint32_t)element->start_mark.line + 1;
		if (*count == list->count_max)
			return config_fail(&p->notes, p->line, p->path, "has more than %u entries",
					   list->count_max);
		p->index = (*count)++;
		rc = parse_value(p, element);
		if (rc < 0)
			return rc;
	}
	p->index = 0;
	p->path[bytes] = '\0';
	if (*count == 0)
		return config_fail(&p->notes, p->line, p->path,
				   "is empty; add an entry or remove the key");
	return 0;
}

/* Make p->path that of the key in node. */
static int parse_key(struct parse *p, const yaml_node_t *node, size_t parent_bytes)
{
	char as_list[PATH_BYTES + 2];
	const struct config_row *row;
	const char *key;
	size_t n;

	if (node->type != YAML_SCALAR_NODE)
		return config_fail(&p->notes, p->line, p->path, "a key must be a plain word");
	key = (const char *)node->data.scalar.value;
	n = node->data.scalar.length;
	if (n == 0 || n > 40 || strlen(key) != n || strpbrk(key, ".[]") != NULL)
		return config_fail(&p->notes, p->line, p->path, "unknown key '%.40s'", key);
	snprintf(p->path + parent_bytes, sizeof(p->path) - parent_bytes, "%s%s",
		 parent_bytes > 0 ? "." : "", key);
	row = config_row_find(p->path, p->notes.kind);
	if (row != NULL && row->type == CONFIG_TYPE_LATER)
		return config_fail(&p->notes, p->line, p->path,
				   "not available in this version (%s); remove it", row->help);
	snprintf(as_list, sizeof(as_list), "%s[]", p->path);
	if (row != NULL || config_list_find(as_list, p->notes.kind) != NULL)
		return 0;
	n = strlen(p->path);
	for (uint32_t i = 0; config_row_at(i) != NULL; i++)
		if ((config_row_at(i)->who & p->notes.kind) != 0 &&
		    strncmp(config_row_at(i)->path, p->path, n) == 0 &&
		    config_row_at(i)->path[n] == '.')
			return 0;
	return key_unknown(p, key);
}

/* --- a key that nobody knows --- */

static int key_unknown(struct parse *p, const char *key)
{
	size_t parent = strlen(p->path) - strlen(key);
	struct suggestion s = {.typed = key};

	for (uint32_t i = 0; config_row_at(i) != NULL; i++) {
		const struct config_row *row = config_row_at(i);

		if ((row->who & p->notes.kind) != 0 && strncmp(row->path, p->path, parent) == 0)
			suggestion_offer(&s, row->path + parent, strcspn(row->path + parent, ".["));
	}
	return config_fail(&p->notes, p->line, p->path, "unknown key%s", s.hint);
}

/* --- values --- */

static int parse_scalar(struct parse *p, const yaml_node_t *node)
{
	const char *text = (const char *)node->data.scalar.value;
	const struct config_row *row = config_row_find(p->path, p->notes.kind);
	uint32_t *line;
	int rc;

	if (strlen(text) != node->data.scalar.length)
		return config_fail(&p->notes, p->line, p->path, "contains a NUL character");
	if (node->data.scalar.length == 0)
		return config_fail(&p->notes, p->line, p->path,
				   "has no value; set one or remove the key");
	if (row == NULL) { /* one entry of a list of values, written without brackets */
		char as_list[PATH_BYTES + 2];
		const struct config_list *list;
		uint32_t *count;

		snprintf(as_list, sizeof(as_list), "%s[]", p->path);
		row = config_row_find(as_list, p->notes.kind);
		list = config_list_find(as_list, p->notes.kind);
		assert(row != NULL);
		assert(list != NULL);
		count = (uint32_t *)(void *)((uint8_t *)p->config + list->count_offset);
		if (*count == 0)
			*count = 1;
	}
	line = &p->notes.lines[config_row_index(row)][p->index];
	if (*line != 0)
		return config_fail(&p->notes, p->line, p->path,
				   "duplicate key, first set on line %u", *line); /* G2 */
	*line = p->line;
	rc = set_value(p, row, p->index, text);
	return rc;
}

/* The default of a key that was not written; REQUIRED is refused here. */
static int set_preset(struct parse *p, const struct config_row *row)
{
	const struct config_list *list = config_list_find(row->path, p->notes.kind);

	if ((row->who & p->notes.kind) == 0 || row->preset == NULL ||
	    p->notes.lines[config_row_index(row)][0] != 0)
		return 0;
	if (strcmp(row->path, "store") == 0 && p->config->store_count != 0)
		return 0;
	if (strcmp(row->preset, CONFIG_REQUIRED) == 0)
		return config_fail(&p->notes, 0, row->path, "is required (%s)", row->help);
	if (list != NULL)
		*(uint32_t *)(void *)((uint8_t *)p->config + list->count_offset) = 1;
	return set_value(p, row, 0, row->preset);
}

/* http:// or https:// and HOST[:PORT], with at most a slash behind it. */
static bool url_complete(const char *text, char ret[CONFIG_ADDRESS_BYTES])
{
	int scheme = strncmp(text, "https://", 8) == 0	? 8
		     : strncmp(text, "http://", 7) == 0 ? 7
							: 0;
	char host[CONFIG_ADDRESS_BYTES], address[ADDRESS_BYTES_MAX + 1];

	snprintf(host, sizeof(host), "%s", text + scheme);
	if (host[0] != '\0' && host[strlen(host) - 1] == '/')
		host[strlen(host) - 1] = '\0';
	return scheme != 0 && strncmp(host, "unix:", 5) != 0 && strncmp(host, "tcp:", 4) != 0 &&
	       strpbrk(host, "/@?# ") == NULL &&
	       address_complete(host, PORT_ETCD, false, address) == 0 &&
	       snprintf(ret, CONFIG_ADDRESS_BYTES, "%.*s%s", scheme, text, address) <
		       CONFIG_ADDRESS_BYTES;
}

static int set_address(struct parse *p, const struct config_row *row, char *ret, const char *text)
{
	bool listener = strstr(row->path, "listen") != NULL;

	if (quantity_is_off(text) || strcmp(text, "null") == 0)
		return config_fail(&p->notes, p->line, row->path,
				   "invalid address '%s'; remove the key to use its default", text);
	if (address_complete(text, (uint16_t)row->min, listener, ret) < 0)
		return config_fail(&p->notes, p->line, row->path,
				   "invalid address '%s': expected HOST, HOST:PORT or unix:/PATH",
				   text);
	return 0;
}

static int set_text(struct parse *p, const struct config_row *row, char *ret, const char *text)
{
	if (strlen(text) >= row->bytes)
		return config_fail(&p->notes, p->line, row->path, "is longer than %u characters",
				   (unsigned)row->bytes - 1);
	if (row->type == CONFIG_TYPE_NAME && !site_name_is_valid(text))
		return config_fail(
			&p->notes, p->line, row->path,
			"invalid name '%s': use 1 to 32 lowercase letters, digits or '-'", text);
	if (row->type == CONFIG_TYPE_PATH && text[0] != '/')
		return config_fail(&p->notes, p->line, row->path,
				   "'%.100s' is not an absolute path", text);
	if (row->type == CONFIG_TYPE_ADDRESS)
		return set_address(p, row, ret, text);
	if (row->type != CONFIG_TYPE_URL)
		memcpy(ret, text, strlen(text) + 1);
	else if (!url_complete(text, ret))
		return config_fail(&p->notes, p->line, row->path,
				   "invalid endpoint '%.100s': expected https://HOST:PORT", text);
	return 0;
}

/* G1: the only writer of values. */
static int set_value(struct parse *p, const struct config_row *row, uint32_t index,
		     const char *text)
{
	const struct config_list *list = NULL;
	char list_path[PATH_BYTES];
	uint8_t *at;

	snprintf(list_path, sizeof(list_path), "%s", row->path);
	if (strstr(list_path, "[]") != NULL) {
		strstr(list_path, "[]")[2] = '\0';
		list = config_list_find(list_path, p->notes.kind);
		assert(list != NULL);
		assert(index < list->count_max);
	}
	at = (uint8_t *)p->config + row->offset + (list == NULL ? 0 : index * list->stride);
	switch (row->type) {
	case CONFIG_TYPE_NAME:
	case CONFIG_TYPE_PATH:
	case CONFIG_TYPE_ADDRESS:
	case CONFIG_TYPE_URL:
	case CONFIG_TYPE_TEXT:
		return set_text(p, row, (char *)at, text);
	case CONFIG_TYPE_WORD:
		return set_word(p, row, (uint32_t *)(void *)at, text);
	case CONFIG_TYPE_BOOL:
		if (bool_parse(text, (bool *)(void *)at) < 0)
			return config_fail(&p->notes, p->line, row->path,
					   "invalid value '%.40s': expected true or false", text);
		return 0;
	case CONFIG_TYPE_SIZE:
		return set_size(p, row, (uint64_t *)(void *)at, text);
	case CONFIG_TYPE_SHARE:
		return set_share(p, row, (struct config_share *)(void *)at, text);
	case CONFIG_TYPE_TIME:
		return set_time(p, row, (uint32_t *)(void *)at, text);
	case CONFIG_TYPE_THREADS:
		return set_threads(p, row, (uint32_t *)(void *)at, text);
	case CONFIG_TYPE_LATER:
		break;
	}
	UNREACHABLE("a key of a later version has no value");
}

/* YAML 1.1 tools rewrite "off" as "false", and syslog spells "warn" as "warning". */
static bool word_matches(const char *word, const char *text)
{
	return strcasecmp(word, text) == 0 || (strcmp(word, "off") == 0 && quantity_is_off(text)) ||
	       (strcmp(word, "warn") == 0 && strcasecmp(text, "warning") == 0);
}

static int set_word(struct parse *p, const struct config_row *row, uint32_t *ret, const char *text)
{
	char word[32], all[128] = "";

	for (uint32_t i = 0; config_word(row, i, word, sizeof(word)); i++) {
		if (word_matches(word, text)) {
			*ret = i;
			return 0;
		}
		snprintf(all + strlen(all), sizeof(all) - strlen(all), "%s%s", i > 0 ? ", " : "",
			 word);
	}
	return config_fail(&p->notes, p->line, row->path,
			   "invalid value '%.40s': expected one of %s", text, all);
}

static int set_size(struct parse *p, const struct config_row *row, uint64_t *ret, const char *text)
{
	uint64_t bytes;
	int rc = strstr(row->path, "bandwidth") != NULL ? rate_parse(text, &bytes)
							: size_parse(text, &bytes);

	if (rc < 0)
		return config_fail(&p->notes, p->line, row->path, "invalid value '%.40s': %s", text,
				   quantity_problem(text, rc, "expected a size such as 512MiB"));
	if (bytes < row->min || bytes > row->max) {
		return config_fail(&p->notes, p->line, row->path,
				   "%.40s is out of range; use %s to %s", text,
				   SIZE_EXACT(row->min), SIZE_EXACT(row->max));
	}
	*ret = bytes;
	return 0;
}

static int set_share(struct parse *p, const struct config_row *row, struct config_share *ret,
		     const char *text)
{
	struct config_share share = {0, 0, 0};
	uint64_t value;

	if (percent_parse(text, &value) == 0) {
		if (value < row->min || value > row->max)
			return config_fail(&p->notes, p->line, row->path,
					   "%s is out of range; use %u%% to %u%%", text,
					   (unsigned)row->min, (unsigned)row->max);
		share.percent = (uint32_t)value;
	} else if (size_parse(text, &share.bytes) < 0 || share.bytes == 0) {
		return config_fail(
			&p->notes, p->line, row->path,
			"invalid value '%.40s': expected a percentage (25%%) or a size (10GiB)",
			text);
	}
	*ret = share;
	return 0;
}

static int set_time(struct parse *p, const struct config_row *row, uint32_t *ret, const char *text)
{
	char hint[64] = "";
	uint64_t ns;
	int rc = duration_parse_seconds(text, &ns);

	if (row->words != NULL && strcasecmp(text, row->words) == 0) {
		*ret = CONFIG_TIME_UNLIMITED;
		return 0;
	}
	if (row->words != NULL)
		snprintf(hint, sizeof(hint), "; for no limit, write '%s'", row->words);
	if (rc < 0)
		return config_fail(&p->notes, p->line, row->path, "invalid value '%.40s': %s%s", text,
				   quantity_problem(text, rc, "expected a duration such as 800ms"),
				   hint);
	if (ns >= BARE_SECONDS_MAX * SEC_NS && duration_parse(text, &ns) < 0)
		return config_fail(&p->notes, p->line, row->path,
				   "'%.40s' could mean seconds or milliseconds; add s or ms", text);
	if (ns % MS_NS != 0 || ns / MS_NS < row->min || ns / MS_NS > row->max) {
		return config_fail(&p->notes, p->line, row->path,
				   "%.40s is out of range; use %s to %s in whole ms%s", text,
				   DURATION_TEXT(row->min * MS_NS), DURATION_TEXT(row->max * MS_NS),
				   hint);
	}
	*ret = (uint32_t)(ns / MS_NS);
	return 0;
}

static int set_threads(struct parse *p, const struct config_row *row, uint32_t *ret,
		       const char *text)
{
	uint64_t value = 0;

	if ((row->min == 0 || strcasecmp(text, "auto") != 0) &&
	    (number_parse(text, &value) < 0 || value < row->min || value > row->max))
		return config_fail(&p->notes, p->line, row->path,
				   "invalid value '%.40s': expected %sa number from %u to %u", text,
				   row->min == 0 ? "" : "auto or ", (unsigned)row->min, (unsigned)row->max);
	*ret = (uint32_t)value;
	return 0;
}
