/* SPDX-License-Identifier: Apache-2.0 */
/* tests/unit/etcd/fake_etcd.c: see fake_etcd.h. */
#include "tests/unit/etcd/fake_etcd.h"

#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "engine/base/assert.h"
#include "engine/base/err.h"
#include "engine/daemon/etcd/base64.h"

static void start(struct http_port *port, struct http_call *call)
{
	struct fake_line *l = container_of(port, struct fake_line, port);

	if (l->etcd->token[0] != '\0' && strcmp(call->token, l->etcd->token) != 0)
		call->status = 401;
	list_link_init(&call->link);
	list_push_back(&l->calls, &call->link);
}

void fake_etcd_init(struct fake_etcd *f)
{
	memset(f, 0, sizeof(*f));
	f->revision = 1;
	f->cluster = 9;
	f->token = "";
}

void fake_line_init(struct fake_line *l, struct fake_etcd *f)
{
	l->port.start = start;
	l->etcd = f;
	list_init(&l->calls);
}

void fake_etcd_fini(struct fake_etcd *f)
{
	for (uint32_t i = 0; i < FAKE_KEYS_MAX; i++) {
		free(f->keys[i].key);
		free(f->keys[i].value);
	}
}

struct http_call *fake_line_take(struct fake_line *l, const char *path)
{
	LIST_FOR_EACH(n, &l->calls) {
		struct http_call *call = container_of(n, struct http_call, link);

		if (path == NULL ? call->stream : strcmp(call->path, path) != 0)
			continue;
		list_remove(n);
		return call;
	}
	return NULL;
}

/* --- the table; keys and values stay base64, whose order is not that of the bytes: prefixes are decoded --- */

static struct fake_key *find(struct fake_etcd *f, const char *key)
{
	for (uint32_t i = 0; i < FAKE_KEYS_MAX; i++)
		if (f->keys[i].key != NULL && strcmp(f->keys[i].key, key) == 0)
			return &f->keys[i];
	return NULL;
}

static void put(struct fake_etcd *f, const char *key, const char *value)
{
	struct fake_key *k = find(f, key);

	for (uint32_t i = 0; k == NULL; i++) {
		assert(i < FAKE_KEYS_MAX);
		if (f->keys[i].key == NULL) {
			k = &f->keys[i];
			k->key = strdup(key);
		}
	}
	free(k->value);
	k->value = strdup(value);
	k->mod = f->revision;
	k->version++;
}

static void drop(struct fake_etcd *f, const char *key)
{
	struct fake_key *k = find(f, key);

	if (k == NULL)
		return;
	free(k->key);
	free(k->value);
	memset(k, 0, sizeof(*k));
}

static char *decode(const char *text, size_t *ret_bytes)
{
	char *data = NULL;
	int rc = base64_decode(text, strlen(text), &data, ret_bytes);

	assert(rc == 0);
	return data;
}

static bool begins(const char *key64, const char *prefix64)
{
	char *key, *prefix;
	size_t n;
	bool is;

	key = decode(key64, &n);
	prefix = decode(prefix64, &n);
	is = strncmp(key, prefix, n) == 0;
	free(key);
	free(prefix);
	return is;
}

static const char *text_of(const json_t *o, const char *key)
{
	const char *text = json_string_value(json_object_get(o, key));

	return text != NULL ? text : "";
}

static json_t *kv_of(const struct fake_key *k)
{
	return json_pack("{s:s,s:s,s:o}", "key", k->key, "value", k->value, "mod_revision",
			 json_sprintf("%llu", (unsigned long long)k->mod));
}

/* In the order of change. */
static json_t *range(struct fake_etcd *f, const json_t *ask)
{
	uint64_t since = strtoull(text_of(ask, "min_mod_revision"), NULL, 10), last = 0;
	bool many = json_object_get(ask, "range_end") != NULL;
	json_t *kvs = json_array();

	for (;;) {
		const struct fake_key *best = NULL;

		for (uint32_t i = 0; i < FAKE_KEYS_MAX; i++) {
			const struct fake_key *k = &f->keys[i];

			if (k->key == NULL || k->mod < since || k->mod * FAKE_KEYS_MAX + i < last)
				continue;
			if (many ? !begins(k->key, text_of(ask, "key"))
				 : strcmp(k->key, text_of(ask, "key")) != 0)
				continue;
			if (best == NULL || k->mod < best->mod)
				best = k;
		}
		if (best == NULL)
			return kvs;
		json_array_append_new(kvs, kv_of(best));
		last = best->mod * FAKE_KEYS_MAX + (uint64_t)(best - f->keys) + 1;
	}
}

/* A comparison over a prefix holds if it does for every key. */
static bool all_older(const struct fake_etcd *f, const json_t *c)
{
	for (const struct fake_key *k = f->keys; k < f->keys + FAKE_KEYS_MAX; k++)
		if (k->key != NULL && begins(k->key, text_of(c, "key")) &&
		    k->mod >= strtoull(text_of(c, "mod_revision"), NULL, 10))
			return false;
	return true;
}

static bool holds(struct fake_etcd *f, const json_t *c)
{
	const struct fake_key *k = find(f, text_of(c, "key"));
	const char *target = text_of(c, "target");

	if (strcmp(text_of(c, "result"), "LESS") == 0)
		return all_older(f, c);
	assert(strcmp(text_of(c, "result"), "EQUAL") == 0);
	if (strcmp(target, "VERSION") == 0)
		return (k != NULL ? k->version : 0) == strtoull(text_of(c, "version"), NULL, 10);
	if (strcmp(target, "MOD") == 0)
		return k != NULL && k->mod == strtoull(text_of(c, "mod_revision"), NULL, 10);
	assert(strcmp(target, "VALUE") == 0);
	return k != NULL && strcmp(k->value, text_of(c, "value")) == 0;
}

static void txn(struct fake_etcd *f, const json_t *ask, json_t *answer)
{
	const json_t *ifs = json_object_get(ask, "compare"), *list;
	json_t *responses = json_array();
	bool ok = true;

	f->txns++;
	for (size_t i = 0; i < json_array_size(ifs); i++)
		ok = holds(f, json_array_get(ifs, i)) && ok;
	list = json_object_get(ask, ok ? "success" : "failure");
	if (ok) {
		f->revision += json_object_get(json_array_get(list, 0), "request_range") == NULL;
		json_object_set_new(answer, "succeeded", json_true());
	}
	for (size_t i = 0; i < json_array_size(list); i++) {
		const json_t *op = json_array_get(list, i);
		const json_t *p = json_object_get(op, "request_put");
		const json_t *d = json_object_get(op, "request_delete_range");

		if (p != NULL)
			put(f, text_of(p, "key"), text_of(p, "value"));
		else if (d != NULL)
			drop(f, text_of(d, "key"));
		else
			json_array_append_new(
				responses,
				json_pack("{s:{s:o}}", "response_range", "kvs",
					  range(f, json_object_get(op, "request_range"))));
	}
	json_object_set_new(answer, "responses", responses);
}

char *fake_etcd_do(struct fake_etcd *f, const char *path, const char *body)
{
	json_t *ask = json_loads(body, 0, NULL), *answer = json_object(), *kvs = NULL;
	char *text;

	assert(ask != NULL);
	if (strcmp(path, "/v3/kv/txn") == 0)
		txn(f, ask, answer);
	else if (strcmp(path, "/v3/kv/range") == 0)
		kvs = range(f, ask);
	else if (strcmp(path, "/v3/maintenance/status") == 0)
		json_object_set_new(answer, "leader", json_string("7"));
	else if (strcmp(path, "/v3/auth/authenticate") == 0)
		json_object_set_new(answer, "token", json_string(f->token));
	if (kvs != NULL && json_array_size(kvs) > 0)
		json_object_set_new(answer, "kvs", kvs);
	else
		json_decref(kvs);
	if (f->no_space && strcmp(path, "/v3/maintenance/status") == 0)
		json_object_set_new(answer, "errors",
				    json_pack("[s]", "memberID:7 alarm:NOSPACE "));
	json_object_set_new(answer, "header",
			    json_pack("{s:o,s:s,s:o,s:s}", "cluster_id",
				      json_sprintf("%u", f->cluster), "member_id", "7", "revision",
				      json_sprintf("%llu", (unsigned long long)f->revision),
				      "raft_term", "2"));
	text = json_dumps(answer, 0);
	json_decref(ask);
	json_decref(answer);
	return text;
}

void fake_etcd_answer(struct fake_etcd *f, struct http_call *call)
{
	if (call->status == 401 && strcmp(call->path, "/v3/auth/authenticate") != 0) {
		call->answer = strdup("{\"error\":\"etcdserver: invalid auth token\",\"code\":16}");
	} else {
		call->answer = fake_etcd_do(f, call->path, call->body);
		call->status = 200;
	}
	call->answer_bytes = strlen(call->answer);
}

void fake_etcd_late(struct fake_etcd *f, const char *path, const char *body)
{
	free(fake_etcd_do(f, path, body));
}

void fake_etcd_fail(struct http_call *call, int rc)
{
	call->rc = rc;
	snprintf(call->why, sizeof(call->why), "the line was cut");
}

void fake_etcd_put(struct fake_etcd *f, const char *key, const char *value)
{
	char *k = base64_encode(key, strlen(key));
	char *v = value != NULL ? base64_encode(value, strlen(value)) : NULL;

	f->revision++;
	if (v != NULL)
		put(f, k, v);
	else
		drop(f, k);
	free(k);
	free(v);
}

void fake_etcd_restore(struct fake_etcd *f, const char *key, const char *value, uint64_t mod)
{
	char *k = base64_encode(key, strlen(key));

	fake_etcd_put(f, key, value);
	find(f, k)->mod = mod;
	free(k);
}

const char *fake_etcd_get(struct fake_etcd *f, const char *key, char *text, size_t bytes)
{
	char *k = base64_encode(key, strlen(key)), *v;
	const struct fake_key *found = find(f, k);
	size_t n;

	free(k);
	if (found == NULL)
		return NULL;
	v = decode(found->value, &n);
	snprintf(text, bytes, "%s", v);
	free(v);
	return text;
}

/* --- mailboxes --- */

static void box_post(struct mailbox *m, struct mail *mail)
{
	list_push_back(&container_of(m, struct fake_box, box)->mails, &mail->link);
}

static struct mail *box_take(struct mailbox *m)
{
	struct list_link *n = list_pop_front(&container_of(m, struct fake_box, box)->mails);

	return n == NULL ? NULL : container_of(n, struct mail, link);
}

void fake_box_init(struct fake_box *b)
{
	b->box = (struct mailbox){.post = box_post, .take = box_take};
	list_init(&b->mails);
}
