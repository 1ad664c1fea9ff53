/* SPDX-License-Identifier: Apache-2.0 */
/*
 * tools/lib/cli/json.c
 * Purpose.     Streams a JSON document.  Jansson encodes the strings.  Its trees are not used, because
 *              a diff is unbounded and Jansson's integers cannot hold every uint64_t.
 * Invariants.  N1  What is written is ASCII and valid: other bytes are escaped, or '?' when they are
 *                  not UTF-8.
 */
#include "tools/lib/cli/json.h"

#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "engine/base/assert.h"
#include "engine/base/utf8.h"
#include "tools/lib/cli/changed.h"

/* The state of the document on stdout, for an error that interrupts it.  Its owner may have returned. */
static struct json on_stdout;
static bool interrupted;
static void (*trailer)(struct json *j);

static void quote(FILE *out, const char *text);

static void remember(const struct json *j)
{
	if (j->out == stdout)
		on_stdout = *j;
}

void json_begin(struct json *j, FILE *out)
{
	memset(j, 0, sizeof(*j));
	j->out = out;
	interrupted = interrupted && out != stdout;
}

void json_document(struct json *j, FILE *out)
{
	json_begin(j, out);
	json_object(j, NULL);
}

void json_set_trailer(void (*add)(struct json *j))
{
	trailer = add;
}

void json_end(struct json *j)
{
	bool changed;

	if (j->out == stdout && j->depth > 0 && interrupted) {
		interrupted = false; /* json_fail has ended it */
		return;
	}
	while (j->depth > 1)
		fputc(j->closers[j->depth--], j->out);
	if (j->out == stdout && j->depth == 1 && j->closers[1] == '}') {
		if (!j->failed && changed_get(&changed))
			json_bool(j, "changed", changed);
		if (trailer != NULL)
			trailer(j);
	}
	if (j->depth > 0)
		fputc(j->closers[j->depth--], j->out);
	fputc('\n', j->out);
	remember(j);
}

void json_fail(const char *code, const char *message, const char *hint, const char *remedies)
{
	struct json j = on_stdout;
	bool was_open = j.depth > 0;

	interrupted = false;
	if (!was_open)
		json_document(&j, stdout);
	while (j.depth > 1)
		fputc(j.closers[j.depth--], stdout);
	json_error(&j, code, message, hint);
	if (remedies != NULL && remedies[0] != '\0')
		json_words(&j, "remedies", remedies);
	json_end(&j);
	interrupted = was_open;
}

static void json_key(struct json *j, const char *key)
{
	if (j->filled[j->depth])
		fputs(j->depth == 0 ? "\n" : ", ", j->out);
	j->filled[j->depth] = true;
	if (j->depth == 1)
		remember(j);
	if (key == NULL)
		return;
	quote(j->out, key);
	fputs(": ", j->out);
}

void json_open(struct json *j, const char *key, char bracket)
{
	json_key(j, key);
	fputc(bracket, j->out);
	j->depth++;
	assert(j->depth < JSON_DEPTH_MAX);
	j->filled[j->depth] = false;
	j->closers[j->depth] = bracket == '[' ? ']' : '}';
	remember(j);
}

static void json_shut(struct json *j, char bracket)
{
	assert(j->depth > 0);
	j->depth--;
	fputc(bracket, j->out);
	remember(j);
}

void json_close_object(struct json *j)
{
	json_shut(j, '}');
}

void json_close_array(struct json *j)
{
	json_shut(j, ']');
}

void json_text(struct json *j, const char *key, const char *value)
{
	json_key(j, key);
	quote(j->out, value);
}

void json_number(struct json *j, const char *key, uint64_t value)
{
	json_key(j, key);
	fprintf(j->out, "%llu", (unsigned long long)value);
}

void json_write_real(struct json *j, const char *key, double value)
{
	json_key(j, key);
	if (value >= 0 && value <= 1e15) /* no NaN, no infinity: JSON has none */
		fprintf(j->out, "%.3f", value);
	else
		fputs("null", j->out);
}

void json_bool(struct json *j, const char *key, bool value)
{
	json_key(j, key);
	fputs(value ? "true" : "false", j->out);
}

void json_write_null(struct json *j, const char *key)
{
	json_key(j, key);
	fputs("null", j->out);
}

void json_text_or_null(struct json *j, const char *key, const char *text)
{
	if (text[0] != '\0')
		json_text(j, key, text);
	else
		json_null(j, key);
}

void json_number_or_null(struct json *j, const char *key, bool known, uint64_t value)
{
	if (known)
		json_number(j, key, value);
	else
		json_null(j, key);
}

void json_texts(struct json *j, const char *key, size_t count, char *const *texts)
{
	json_array(j, key);
	for (size_t i = 0; i < count; i++)
		json_text(j, NULL, texts[i]);
	json_close_array(j);
}

void json_fields(struct json *j, const ProtobufCMessage *m, const char *names)
{
	char name[64];

	for (int used; sscanf(names, "%63s%n", name, &used) == 1; names += used) {
		const ProtobufCFieldDescriptor *f =
			protobuf_c_message_descriptor_get_field_by_name(m->descriptor, name);
		const void *value;

		assert(f != NULL);
		value = (const char *)m + f->offset;
		if (f->type == PROTOBUF_C_TYPE_STRING && f->label == PROTOBUF_C_LABEL_REPEATED)
			json_texts(j, name,
				   *(const size_t *)((const char *)m + f->quantifier_offset),
				   *(char **const *)value);
		else if (f->type == PROTOBUF_C_TYPE_STRING)
			json_text(j, name, *(char *const *)value);
		else if (f->type == PROTOBUF_C_TYPE_BOOL)
			json_bool(j, name, *(const protobuf_c_boolean *)value);
		else if (f->type == PROTOBUF_C_TYPE_DOUBLE)
			json_real(j, name, *(const double *)value);
		else if (f->type == PROTOBUF_C_TYPE_UINT32)
			json_number(j, name, *(const uint32_t *)value);
		else if (f->type == PROTOBUF_C_TYPE_UINT64)
			json_number(j, name, *(const uint64_t *)value);
		else
			UNREACHABLE("no field of another type is shown");
	}
}

void json_words(struct json *j, const char *key, const char *words)
{
	char word[64];

	json_array(j, key);
	for (int used; sscanf(words, "%63s%n", word, &used) == 1; words += used)
		json_text(j, NULL, word);
	json_close_array(j);
}

void json_error(struct json *j, const char *code, const char *message, const char *hint)
{
	j->failed |= j->depth == 1;
	json_object(j, "error");
	json_text(j, "code", code);
	json_text(j, "message", message);
	json_text(j, "hint", hint);
	json_close_object(j);
}

void json_time(struct json *j, const char *key, uint64_t ns)
{
	json_text_or_null(j, key, ns != 0 ? TIME_TEXT(ns) : "");
}

const char *time_text(uint64_t ns, char *ret)
{
	time_t seconds = (time_t)(ns / 1000000000u);
	struct tm tm;
	size_t n;

	gmtime_r(&seconds, &tm);
	n = strftime(ret, 32, "%Y-%m-%dT%H:%M:%S", &tm);
	snprintf(ret + n, 32 - n, ".%03uZ", (unsigned)(ns / 1000000u % 1000u));
	return ret;
}

static void quote(FILE *out, const char *text)
{
	char *quoted = utf8_to_json(text);

	if (quoted == NULL) {
		fputs("twinshore: out of memory\n", stderr);
		exit(EXIT_FAILURE);
	}
	fputs(quoted, out);
	free(quoted);
}
