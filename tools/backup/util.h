/* SPDX-License-Identifier: Apache-2.0 */
/* Errors, memory, time and small files for the blocking programs that protect groups. */
#ifndef TS_BACKUP_UTIL_H
#define TS_BACKUP_UTIL_H

#include <jansson.h>
#include <stdio.h>
#include <string.h>

#include "engine/base/attr.h"
#include "engine/base/types.h"
#include "tools/client/twinshore.h"

#define NAME_BYTES (NAME_BYTES_MAX + 1)
#define PATH_BYTES 1024
#define UTC_BYTES 32
#define UTC_ISO "%Y-%m-%dT%H:%M:%SZ"
#define UTC_COMPACT "%Y%m%dT%H%M%SZ"

/* Format or copy into an array, truncating if necessary. */
#define FORMAT(array, ...) format_into(array, sizeof(array), __VA_ARGS__)
#define COPY(array, text) FORMAT(array, "%s", text)
PRINTF_LIKE(3, 4)
void format_into(char *out, size_t bytes, const char *fmt, ...);

/* Set the error and evaluate to -1.  The arguments may refer to the error's previous content. */
#define FAIL(error, code, ...) FAIL_HINT(error, code, "", __VA_ARGS__)
#define FAIL_HINT(error, code, hint, ...) (error_set(error, code, hint, __VA_ARGS__), -1)
#define FAIL_ERRNO(error, verb, path) (error_set_errno(error, verb, path), -1)
PRINTF_LIKE(4, 5)
void error_set(struct ts_error *error, const char *code, const char *hint, const char *fmt, ...);
void error_set_errno(struct ts_error *error, const char *verb, const char *path);

/* Zeroed memory.  These end the process if there is none; every operation survives a kill. */
void *allocate(size_t bytes) __attribute__((returns_nonnull));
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
/* 0, or -1 and errno.  With `exclusive`, an existing file gives EEXIST. */
int file_rename(const char *from, const char *to, bool exclusive);
/* Write a file atomically and durably.  With `exclusive`, an existing file gives "exists". */
MUST_CHECK int file_publish(const char *path, const void *data, size_t bytes, bool exclusive,
			    struct ts_error *error);
MUST_CHECK int document_save(const char *path, json_t *document,
			     struct ts_error *error); /* takes it */
json_t *document_load(const char *path, struct ts_error *error);
/* The entries of a directory that are valid object names, as a sorted JSON array.  NULL if the
 * directory exists but cannot be read. */
json_t *directory_names(const char *path);

#endif
