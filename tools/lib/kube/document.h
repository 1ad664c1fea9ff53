/* SPDX-License-Identifier: Apache-2.0 */
/* Untyped documents.  A path is a list of keys separated by dots.  Missing values are tolerated. */
#ifndef TS_KUBE_DOCUMENT_H
#define TS_KUBE_DOCUMENT_H

#include "tools/lib/kube/scope.h"

/* Loops that declare their variables.  The container is evaluated in each iteration. */
/* NOLINTBEGIN(bugprone-macro-parentheses) */
#define FOR_ITEMS(item, array)                                              \
	for (size_t item##_at = 0, item##_go = 1; item##_go; item##_go = 0) \
		for (json_t * item; (item = json_array_get(array, item##_at)) != NULL; item##_at++)
#define FOR_KEYS(key, object)                                                               \
	for (const char *key = json_object_iter_key(json_object_iter(object)); key != NULL; \
	     key = json_object_iter_key(                                                    \
		     json_object_iter_next(object, json_object_key_to_iter(key))))
/* NOLINTEND(bugprone-macro-parentheses) */

json_t *at(const json_t *document, const char *path);
const char *text_at(const json_t *document, const char *path); /* "" if it is missing */
int64_t number_at(const json_t *document, const char *path);
const char *text_of(const json_t *value);
bool has_key(const json_t *object, const char *key);
bool has_item(const json_t *array, const json_t *item);

/* These create the missing objects on the path.  set_at takes the value. */
json_t *object_at(json_t *document, const char *path);
void set_at(json_t *document, const char *path, json_t *value);
void set_text(json_t *document, const char *path, const char *text);
/* Remove the members that are among `keys` from the object at `path`, which may be "". */
void drop_at(json_t *document, const char *path, const char *keys);
void append_text(json_t *array, const char *text);
/* The first few texts of an array, and the number of the others. */
const char *summarize(const json_t *texts);

json_t *copy_of(const json_t *document);
const char *serialize(const json_t *document);	     /* with sorted keys */
json_t *parse_reply(const char *data, size_t bytes); /* a new reference; NULL if it is not JSON */
/* The JSON merge patch (RFC 7386) that turns one object into another. */
json_t *merge_patch(json_t *from, json_t *to);

/* These return a JSON string that may hold any bytes. */
json_t *file_content(const char *path);
json_t *base64_content(const char *text, const char *name);
/* A YAML or JSON file.  All scalars become strings, and nulls are omitted. */
json_t *yaml_file(const char *path);

bool is_terminating(const json_t *object);

#endif
