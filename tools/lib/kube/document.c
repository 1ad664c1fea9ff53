/* SPDX-License-Identifier: Apache-2.0 */
/* Conveniences on top of Jansson. */
#include "tools/lib/kube/document.h"

#include <errno.h>
#include <openssl/evp.h>

#include "engine/base/utf8.h"
#include "engine/config/config_tree.h"
#include "tools/lib/common/yaml_file.h"

#define SUMMARY_ITEMS 5u

static json_t *descend(json_t *document, const char *path, bool create)
{
	while (*path != '\0' && document != NULL) {
		size_t bytes = strcspn(path, ".");
		char key[NAME_BYTES];

		FORMAT(key, "%.*s", (int)bytes, path);
		if (create && !json_is_object(json_object_get(document, key)))
			json_object_set_new(document, key, json_object());
		document = json_object_get(document, key);
		path += bytes + (path[bytes] == '.');
	}
	return document;
}

json_t *at(const json_t *document, const char *path)
{
	return descend((json_t *)document, path, false);
}

json_t *object_at(json_t *document, const char *path)
{
	return descend(document, path, true);
}

const char *text_of(const json_t *value)
{
	return or_else(json_string_value(value), "");
}

const char *text_at(const json_t *document, const char *path)
{
	return text_of(at(document, path));
}

int64_t number_at(const json_t *document, const char *path)
{
	return json_integer_value(at(document, path));
}

bool has_key(const json_t *object, const char *key)
{
	return json_object_get(object, key) != NULL;
}

bool has_item(const json_t *array, const json_t *item)
{
	FOR_ITEMS(other, array)
		if (json_equal(other, item))
			return true;
	return false;
}

void set_at(json_t *document, const char *path, json_t *value)
{
	const char *dot = strrchr(path, '.');

	if (dot != NULL)
		document = object_at(document, format("%.*s", (int)(dot - path), path));
	json_object_set_new(document, dot != NULL ? dot + 1 : path, value);
}

void set_text(json_t *document, const char *path, const char *text)
{
	set_at(document, path, json_string(text));
}

void drop_at(json_t *document, const char *path, const char *keys)
{
	json_t *object = at(document, path), *value;
	const char *key;
	void *next;

	json_object_foreach_safe(object, next, key, value) {
		if (is_among(key, keys))
			json_object_del(object, key);
	}
}

void append_text(json_t *array, const char *text)
{
	char valid[PATH_BYTES];

	utf8_escape(text, valid, sizeof(valid));
	json_array_append_new(array, json_string(valid));
}

const char *summarize(const json_t *texts)
{
	const char *summary = text_of(json_array_get(texts, 0));
	size_t count = json_array_size(texts);

	for (size_t i = 1; i < MIN(count, SUMMARY_ITEMS); i++)
		summary = format("%s; %s", summary, text_of(json_array_get(texts, i)));
	return count > SUMMARY_ITEMS ? format("%s; and %zu more", summary, count - SUMMARY_ITEMS)
				     : summary;
}

json_t *copy_of(const json_t *document)
{
	return scoped(json_deep_copy(document));
}

const char *serialize(const json_t *document)
{
	return or_else(scope_own(json_dumps(document, JSON_COMPACT | JSON_SORT_KEYS), free), "");
}

/* Give each integer that does not fit 64 bits a fraction, as the API server's own decoder does. */
static json_t *parse_with_reals(const char *data, size_t bytes)
{
	char *text = allocate(bytes + bytes / 8), *out = text;
	size_t run = 0; /* the characters of the number that ends here */
	bool quoted = false;
	json_t *document;

	for (size_t i = 0; i < bytes; i++) {
		if (!quoted && data[i] != '\0' && strchr("0123456789-+.eE", data[i]) != NULL) {
			run++;
		} else if (run > 0) {
			*out = '\0';
			errno = 0;
			if (strtoll(out - run, NULL, 10) != 0 && errno == ERANGE &&
			    strpbrk(out - run, ".eE") == NULL)
				out = stpcpy(out, ".0");
			run = 0;
		}
		*out++ = data[i];
		if (quoted && data[i] == '\\' && i + 1 < bytes)
			*out++ = data[++i];
		else if (data[i] == '"')
			quoted = !quoted;
	}
	document = json_loadb(text, (size_t)(out - text), JSON_ALLOW_NUL, NULL);
	free(text);
	return document;
}

json_t *parse_reply(const char *data, size_t bytes)
{
	json_error_t error;
	json_t *document = json_loadb(data, bytes, JSON_ALLOW_NUL, &error);

	return document == NULL && json_error_code(&error) == json_error_numeric_overflow
		       ? parse_with_reals(data, bytes)
		       : document;
}

json_t *merge_patch(json_t *from, json_t *to)
{
	json_t *patch = PACK("{}");

	FOR_KEYS(key, from)
		if (!has_key(to, key))
			json_object_set(patch, key, json_null());
	FOR_KEYS(key, to) {
		json_t *old = json_object_get(from, key), *value = json_object_get(to, key);

		if (!json_equal(old, value))
			json_object_set(patch, key,
					json_is_object(old) && json_is_object(value)
						? merge_patch(old, value)
						: value);
	}
	return patch;
}

json_t *file_content(const char *path)
{
	size_t bytes;
	const char *data = file_load(&scope_region, path, &bytes, &failure);

	return data != NULL ? scoped(json_stringn_nocheck(data, bytes)) : NULL;
}

json_t *base64_content(const char *text, const char *name)
{
	uint8_t *data = scope_allocate(strlen(text));
	EVP_ENCODE_CTX *decoder = EVP_ENCODE_CTX_new();
	int bytes = 0, tail = 0;
	bool ok = decoder != NULL && strchr(text, '-') == NULL; /* OpenSSL would stop at a dash */

	if (ok)
		EVP_DecodeInit(decoder);
	ok = ok &&
	     EVP_DecodeUpdate(decoder, data, &bytes, (const uint8_t *)text, (int)strlen(text)) >=
		     0 &&
	     EVP_DecodeFinal(decoder, data + bytes, &tail) >= 0;
	EVP_ENCODE_CTX_free(decoder);
	if (!ok)
		return fail_null("config", "", "cannot decode %s: it is not base64", name);
	return scoped(json_stringn_nocheck((char *)data, (size_t)bytes + (size_t)tail));
}

json_t *yaml_file(const char *path)
{
	yaml_document_t *document = yaml_file_load(&scope_region, path, &failure);
	const char *problem;
	json_t *tree;

	if (document == NULL)
		return NULL;
	tree = config_tree_convert(document, &problem);
	return tree != NULL ? scoped(tree)
			    : fail_null("config", "", "cannot parse %s: %s", path, problem);
}

bool is_terminating(const json_t *object)
{
	return at(object, "metadata.deletionTimestamp") != NULL;
}
