/* SPDX-License-Identifier: Apache-2.0 */
/* Heap arrays, time, JSON members and small files for the blocking programs. */
#ifndef TS_COMMON_UTIL_H
#define TS_COMMON_UTIL_H

#include <jansson.h>
#include <stdio.h>
#include <string.h>

#include "engine/base/attr.h"
#include "engine/base/types.h"
#include "tools/lib/common/error.h"
#include "tools/lib/common/region.h"

#define NAME_BYTES (NAME_BYTES_MAX + 1)
#define PATH_BYTES 1024
#define UTC_BYTES 32
#define UTC_ISO "%Y-%m-%dT%H:%M:%SZ"
#define UTC_COMPACT "%Y%m%dT%H%M%SZ"

void *array_extend(void *array, size_t count, size_t item_bytes) __attribute__((returns_nonnull));
/* Add a zeroed element to a heap array and evaluate to its address. */
#define APPEND(array, count) \
	((array) = array_extend(array, count, sizeof(*(array))), &(array)[(count)++])

int64_t wall_s(void);
uint64_t monotonic_ns(void); /* includes the time that the machine was suspended */
void sleep_ns(uint64_t ns);
/* Lower the CPU priority of this thread and of those that it starts. */
void yield_to_foreground(void);
const char *utc_format(int64_t time_s, bool compact, char ret[UTC_BYTES]);
int64_t utc_parse(const char *iso); /* 0 if invalid */

void hex_format(const void *data, size_t bytes, char *ret); /* writes 2 * bytes + 1 characters */
void random_fill(void *ret, size_t bytes);
#define URI_TEXT_BYTES (3 * PATH_BYTES)
const char *uri_escape(const char *path, char ret[URI_TEXT_BYTES]); /* returns `ret` */
bool starts_with(const char *text, const char *prefix);

/* A member of a JSON object; "" or 0 if it is absent or has another type. */
const char *member_text(const json_t *object, const char *key);
int64_t member_number(const json_t *object, const char *key);

/* What root creates with these functions belongs to the owner of the parent directory, so that a
 * daemon that runs as a service user can continue an administrator's work. */
MUST_CHECK int directory_create(const char *path, struct ts_error *error); /* with its parents */
/* Write a file atomically and durably.  With `exclusive`, an existing file gives "exists". */
MUST_CHECK int file_publish(const char *path, const void *data, size_t bytes, bool exclusive,
			    struct ts_error *error);
/* The same, but below a setgid directory the file and its new directories get that group's access. */
MUST_CHECK int file_publish_to_group(const char *path, const void *data, size_t bytes,
				     bool exclusive, struct ts_error *error);
MUST_CHECK int document_save(const char *path, json_t *document,
			     struct ts_error *error); /* takes it */
json_t *document_load(const char *path, struct ts_error *error);
/* The entries of a directory that are valid object names, as a sorted JSON array.  NULL if the
 * directory exists but cannot be read. */
json_t *directory_names(const char *path);

#endif
