/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/daemon/etcd/wire.c
 * Purpose.     Requests to etcd's JSON gateway and its answers (etcd 3.4 and later, api/etcdserverpb/rpc.proto).
 * Invariants.  W1  A request is whole or it is none: a transaction that lacks a condition must never leave.
 *              W2  An answer is taken wholly or not at all.
 * Failure.     The gateway leaves out what is 0 or false, and writes 64-bit numbers as texts; what is there and of another
 *              type makes the whole answer -ERR_PROTOCOL.
 */
#include "engine/daemon/etcd/wire.h"

#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "engine/base/err.h"
#include "engine/base/size.h"
#include "engine/daemon/etcd/base64.h"

/* --- requests --- */

/* W1: false if anything failed; takes value. */
static bool set(json_t *object, const char *key, json_t *value)
{
	return json_object_set_new(object, key, value) == 0;
}

static bool set_base64(json_t *object, const char *key, const void *data, size_t bytes)
{
	char *text = base64_encode(data, bytes);
	bool ok = text != NULL && set(object, key, json_string(text));

	free(text);
	return ok;
}

static bool set_number(json_t *object, const char *key, uint64_t number)
{
	return set(object, key, json_sprintf("%llu", (unsigned long long)number));
}

/* The keys that begin with prefix: up to the prefix with its last character one higher. */
static bool set_prefix(json_t *object, const char *prefix)
{
	size_t bytes = strlen(prefix);
	char *end = strdup(prefix);
	bool ok = end != NULL && bytes > 0;

	if (ok)
		end[bytes - 1]++;
	ok = ok && set_base64(object, "key", prefix, bytes) &&
	     set_base64(object, "range_end", end, bytes);
	free(end);
	return ok;
}

/* Takes the object. */
static char *text_of(json_t *object, bool ok)
{
	char *text = ok ? json_dumps(object, JSON_COMPACT) : NULL;

	json_decref(object);
	return text;
}

char *wire_range(const char *prefix, uint64_t since)
{
	json_t *o = json_object();
	bool ok = set_prefix(o, prefix) && set(o, "sort_target", json_string("MOD")) &&
		  set(o, "sort_order", json_string("ASCEND")) &&
		  (since == 0 || set_number(o, "min_mod_revision", since + 1));

	return text_of(o, ok);
}

char *wire_ranges(const char *const *prefixes, uint32_t count, uint64_t since)
{
	json_t *o = json_object(), *list = json_array();
	bool ok = true;

	for (uint32_t i = 0; i < count; i++) {
		json_t *range = json_object(), *outer = json_object();

		ok = set_prefix(range, prefixes[i]) &&
		     set_number(range, "min_mod_revision", since + 1) && ok;
		ok = set(outer, "request_range", range) && ok;
		ok = json_array_append_new(list, outer) == 0 && ok;
	}
	ok = set(o, "success", list) && ok;
	return text_of(o, ok);
}

static bool add_if(json_t *list, const struct wire_if *i, bool by_value)
{
	json_t *o = json_object();
	bool ok = (i->none_after ? set_prefix(o, i->key)
				 : set_base64(o, "key", i->key, strlen(i->key))) &&
		  set(o, "result", json_string(i->none_after ? "LESS" : "EQUAL"));

	if (i->value == NULL && !i->only_mod && !i->none_after)
		ok = ok && set(o, "target", json_string("VERSION")) &&
		     set(o, "version", json_string("0"));
	else if (by_value)
		ok = ok && set(o, "target", json_string("VALUE")) &&
		     set_base64(o, "value", i->value, i->value_bytes);
	else
		ok = ok && set(o, "target", json_string("MOD")) &&
		     set_number(o, "mod_revision", i->mod + i->none_after);
	return json_array_append_new(list, o) == 0 && ok;
}

static bool add_change(json_t *list, const struct wire_change *c)
{
	json_t *o = json_object(), *outer = json_object();
	bool ok = set_base64(o, "key", c->key, strlen(c->key)) &&
		  (c->value == NULL || set_base64(o, "value", c->value, c->value_bytes));

	ok = set(outer, c->value != NULL ? "request_put" : "request_delete_range", o) && ok;
	return json_array_append_new(list, outer) == 0 && ok;
}

char *wire_txn(const struct wire_if *ifs, uint32_t if_count, const struct wire_change *changes,
	       uint32_t change_count, const char *read)
{
	json_t *o = json_object(), *compare = json_array(), *success = json_array();
	json_t *failure = json_array(), *range = json_object(), *outer = json_object();
	bool ok = true;

	for (uint32_t i = 0; i < if_count; i++)
		ok = (ifs[i].any_mod || add_if(compare, &ifs[i], false)) &&
		     (ifs[i].value == NULL || add_if(compare, &ifs[i], true)) && ok;
	for (uint32_t i = 0; i < change_count; i++)
		ok = add_change(success, &changes[i]) && ok;
	ok = set_base64(range, "key", read, strlen(read)) && ok;
	ok = set(outer, "request_range", range) && ok;
	ok = json_array_append_new(failure, outer) == 0 && ok;
	ok = set(o, "compare", compare) && ok;
	ok = set(o, "success", success) && ok;
	ok = set(o, "failure", failure) && ok;
	return text_of(o, ok);
}

char *wire_watch(const char *prefix)
{
	json_t *o = json_object(), *create = json_object();
	bool ok = set_prefix(create, prefix);

	ok = set(o, "create_request", create) && ok;
	return text_of(o, ok);
}

char *wire_login(const char *user, const char *password)
{
	json_t *o = json_object();
	bool ok = set(o, "name", json_string(user)) && set(o, "password", json_string(password));

	return text_of(o, ok);
}

/* --- answers --- */

static bool get_number(const json_t *object, const char *key, uint64_t *ret)
{
	const json_t *v = json_object_get(object, key);

	if (v == NULL)
		return true;
	if (json_is_string(v))
		return number_parse(json_string_value(v), ret) == 0;
	if (!json_is_integer(v) || json_integer_value(v) < 0)
		return false;
	*ret = (uint64_t)json_integer_value(v);
	return true;
}

static int get_base64(const json_t *object, const char *key, char **ret, size_t *ret_bytes)
{
	const json_t *v = json_object_get(object, key);

	if (v != NULL && !json_is_string(v))
		return -ERR_PROTOCOL;
	return base64_decode(v == NULL ? "" : json_string_value(v),
			     v == NULL ? 0 : json_string_length(v), ret, ret_bytes);
}

static int take_kvs(struct wire_answer *a, const json_t *list)
{
	size_t count = json_array_size(list);
	struct wire_kv *grown;

	if (list == NULL || count == 0)
		return list == NULL || json_is_array(list) ? 0 : -ERR_PROTOCOL;
	grown = realloc(a->kv, (a->kv_count + count) * sizeof(*grown));
	if (grown == NULL)
		return -ERR_NOMEM;
	a->kv = grown;
	for (size_t i = 0; i < count; i++) {
		const json_t *o = json_array_get(list, i);
		struct wire_kv *kv = &a->kv[a->kv_count++];
		size_t key_bytes = 0;
		int rc;

		memset(kv, 0, sizeof(*kv));
		rc = get_base64(o, "key", &kv->key, &key_bytes);
		if (rc == 0)
			rc = get_base64(o, "value", &kv->value, &kv->value_bytes);
		if (rc < 0)
			return rc;
		if (key_bytes == 0 || strlen(kv->key) != key_bytes ||
		    !get_number(o, "mod_revision", &kv->mod) || kv->mod == 0)
			return -ERR_PROTOCOL;
	}
	return 0;
}

/* A transaction has an answer to each of its parts. */
static int take_responses(struct wire_answer *a, const json_t *list)
{
	int rc = 0;

	for (size_t i = 0; i < json_array_size(list) && rc == 0; i++)
		rc = take_kvs(a, json_object_get(
					 json_object_get(json_array_get(list, i), "response_range"),
					 "kvs"));
	return rc;
}

static int take_errors(struct wire_answer *a, const json_t *list)
{
	for (size_t i = 0; i < json_array_size(list); i++) {
		const char *text = json_string_value(json_array_get(list, i));

		if (text == NULL)
			return -ERR_PROTOCOL;
		a->no_space = a->no_space || strstr(text, "NOSPACE") != NULL;
	}
	return 0;
}

static int take_answer(struct wire_answer *a, const json_t *o)
{
	const json_t *header = json_object_get(o, "header"), *v;
	int rc;

	if (!json_is_object(header) || !get_number(header, "cluster_id", &a->cluster) ||
	    !get_number(header, "member_id", &a->member) ||
	    !get_number(header, "revision", &a->revision) ||
	    !get_number(header, "raft_term", &a->term) || !get_number(o, "leader", &a->leader))
		return -ERR_PROTOCOL;
	v = json_object_get(o, "succeeded");
	if (v != NULL && !json_is_boolean(v))
		return -ERR_PROTOCOL;
	a->succeeded = json_is_true(v);
	v = json_object_get(o, "token");
	if (v != NULL && !json_is_string(v))
		return -ERR_PROTOCOL;
	if (v != NULL && (a->token = strdup(json_string_value(v))) == NULL)
		return -ERR_NOMEM;
	rc = take_kvs(a, json_object_get(o, "kvs"));
	if (rc == 0)
		rc = take_responses(a, json_object_get(o, "responses"));
	return rc < 0 ? rc : take_errors(a, json_object_get(o, "errors"));
}

int wire_answer_parse(const char *text, size_t bytes, struct wire_answer **ret_answer)
{
	struct wire_answer *a = calloc(1, sizeof(*a));
	json_t *o = a == NULL ? NULL : json_loadb(text, bytes, JSON_REJECT_DUPLICATES, NULL);
	int rc = a == NULL ? -ERR_NOMEM : o == NULL ? -ERR_PROTOCOL : take_answer(a, o);

	json_decref(o);
	if (rc < 0) {
		wire_answer_free(&a); /* W2 */
		return rc == -ERR_CORRUPT ? -ERR_PROTOCOL : rc;
	}
	*ret_answer = a;
	return 0;
}

void wire_answer_free(struct wire_answer **answer)
{
	struct wire_answer *a = *answer;

	if (a == NULL)
		return;
	for (uint32_t i = 0; i < a->kv_count; i++) {
		free(a->kv[i].key);
		free(a->kv[i].value);
	}
	free(a->kv);
	free(a->token);
	free(a);
	*answer = NULL;
}

void wire_refusal(const char *text, size_t bytes, char *ret, size_t ret_bytes)
{
	json_t *o = json_loadb(text, bytes, 0, NULL);
	const char *said = json_string_value(json_object_get(o, "message"));

	if (said == NULL)
		said = json_string_value(json_object_get(o, "error"));
	if (said != NULL)
		snprintf(ret, ret_bytes, "%s", said);
	else
		snprintf(ret, ret_bytes, "the endpoint is not etcd: %.*s",
			 bytes < 80 ? (int)bytes : 80, text);
	for (char *c = ret; *c != '\0'; c++)
		if ((unsigned char)*c < ' ' || *c == 0x7f)
			*c = ' ';
	json_decref(o);
}
