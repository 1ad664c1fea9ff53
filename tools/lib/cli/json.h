/* SPDX-License-Identifier: Apache-2.0 */
/* tools/lib/cli/json.h: writes one JSON document to a stream. */
#ifndef TS_CTL_JSON_H
#define TS_CTL_JSON_H

#include <protobuf-c/protobuf-c.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>

#define JSON_DEPTH_MAX 16u

struct json {
	FILE *out;
	bool filled[JSON_DEPTH_MAX]; /* this level has a member already */
	char closers[JSON_DEPTH_MAX];
	uint32_t depth;
	bool failed; /* the document has an error */
};

void json_begin(struct json *j, FILE *out);
void json_document(struct json *j, FILE *out); /* the same, and open its object */
void json_end(struct json *j);		       /* close what is still open, and write a newline */
/* From now on, `add` writes the last members of each document on stdout. */
void json_set_trailer(void (*add)(struct json *j));

/* key is NULL in an array and for the document itself. */
void json_open(struct json *j, const char *key, char bracket);
void json_close_object(struct json *j);
void json_close_array(struct json *j);
void json_text(struct json *j, const char *key, const char *value);
void json_number(struct json *j, const char *key, uint64_t value);
void json_write_real(struct json *j, const char *key, double value); /* negative: null */
void json_bool(struct json *j, const char *key, bool value);
void json_write_null(struct json *j, const char *key);
/* null if the text is empty or the value is not `known`. */
void json_text_or_null(struct json *j, const char *key, const char *text);
void json_number_or_null(struct json *j, const char *key, bool known, uint64_t value);
void json_texts(struct json *j, const char *key, size_t count, char *const *texts);
/* Write these fields of a protocol message, separated by spaces, under their own names. */
void json_fields(struct json *j, const ProtobufCMessage *m, const char *names);
void json_words(struct json *j, const char *key, const char *words); /* as an array */
void json_error(struct json *j, const char *code, const char *message, const char *hint);
/* Write an error to stdout.  If a document is open there, the error becomes its last member. */
void json_fail(const char *code, const char *message, const char *hint, const char *remedies);
/* Nanoseconds since 1970 as "2026-11-20T13:00:00.123Z"; 0: null. */
void json_time(struct json *j, const char *key, uint64_t ns);

/* The same text without quotes; ret holds 32. */
const char *time_text(uint64_t ns, char *ret);
#define TIME_TEXT(ns) time_text(ns, (char[32]){0}) /* lives until the block ends */

/* Jansson exports these four names, so they must not have external linkage here. */
static inline void json_object(struct json *j, const char *key)
{
	json_open(j, key, '{');
}

static inline void json_array(struct json *j, const char *key)
{
	json_open(j, key, '[');
}

static inline void json_real(struct json *j, const char *key, double value)
{
	json_write_real(j, key, value);
}

static inline void json_null(struct json *j, const char *key)
{
	json_write_null(j, key);
}

#endif
