/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/daemon/etcd/wire.h: what is said to etcd's JSON gateway (/v3/...) and what it answers, as plain data.
 * Requests are texts to be freed; NULL: no memory.
 */
#ifndef TS_ETCD_WIRE_H
#define TS_ETCD_WIRE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "engine/base/attr.h"

/* A transaction does something only if all of these hold. */
struct wire_if {
	const char *key;
	const char *value; /* NULL: there is no such key */
	size_t value_bytes;
	uint64_t mod; /* revision of its last change, with a value */
	bool any_mod; /* only the value counts */
	bool only_mod;	 /* only the revision counts */
	bool none_after; /* `key` is a prefix, and none of its keys has changed after `mod` */
};

struct wire_change {
	const char *key;
	const char *value; /* NULL: the key goes */
	size_t value_bytes;
};

/* All keys that begin with prefix and were changed after revision `since`, in the order of change. */
char *wire_range(const char *prefix, uint64_t since);
/* The same for several prefixes at one revision, as a transaction, in no particular order. */
char *wire_ranges(const char *const *prefixes, uint32_t count, uint64_t since);
/* If not all hold the answer has the key `read` as it is. */
char *wire_txn(const struct wire_if *ifs, uint32_t if_count, const struct wire_change *changes,
	       uint32_t change_count, const char *read);
char *wire_watch(const char *prefix);
char *wire_login(const char *user, const char *password);

struct wire_kv {
	char *key;
	char *value; /* a NUL follows */
	size_t value_bytes;
	uint64_t mod;
};

/* Of any request; what it does not have is 0, false or NULL. */
struct wire_answer {
	uint64_t cluster, member, revision, term; /* its header */
	bool succeeded;				  /* of a transaction */
	struct wire_kv *kv;
	uint32_t kv_count;
	uint64_t leader; /* of a status */
	bool no_space;	 /* ditto: an alarm says that the quota is used up */
	char *token;	 /* of a login */
};

/* -ERR_PROTOCOL: that is no answer of etcd; -ERR_NOMEM. */
MUST_CHECK int wire_answer_parse(const char *text, size_t bytes, struct wire_answer **ret_answer);
void wire_answer_free(struct wire_answer **answer);

/* What a refusal says, for people: its message; or that this is not etcd, and how it begins. */
void wire_refusal(const char *text, size_t bytes, char *ret, size_t ret_bytes);

#endif
