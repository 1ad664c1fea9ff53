/* SPDX-License-Identifier: Apache-2.0 */
/* tests/unit/etcd/fake_etcd.h: an etcd cluster of one table, which answers, loses answers, or is late, as a test says. */
#ifndef TS_TESTS_FAKE_ETCD_H
#define TS_TESTS_FAKE_ETCD_H

#include "engine/daemon/etcd/http.h"
#include "engine/port/mailbox.h"

#define FAKE_KEYS_MAX 512u

struct fake_key {
	char *key, *value; /* as base64; key NULL: none */
	uint64_t mod, version;
};

struct fake_etcd {
	struct fake_key keys[FAKE_KEYS_MAX];
	uint64_t revision;
	uint32_t cluster; /* its id */
	bool no_space;
	const char *token; /* "": no users */
	uint32_t txns;	   /* carried out, whatever came of them */
};

/* How one site reaches it. */
struct fake_line {
	struct http_port port;
	struct fake_etcd *etcd;
	struct list calls; /* those that nobody has answered yet */
};

void fake_etcd_init(struct fake_etcd *f);
void fake_etcd_fini(struct fake_etcd *f);
void fake_line_init(struct fake_line *l, struct fake_etcd *f);

/* The oldest call on that path (NULL: on any but a watch), or NULL; it is no longer among calls. */
struct http_call *fake_line_take(struct fake_line *l, const char *path);
/* Carry it out, and fill in its answer. */
void fake_etcd_answer(struct fake_etcd *f, struct http_call *call);
/* Carry out a request; its answer, to be freed. */
char *fake_etcd_do(struct fake_etcd *f, const char *path, const char *body);
/* The same, and nobody hears of it. */
void fake_etcd_late(struct fake_etcd *f, const char *path, const char *body);
void fake_etcd_fail(struct http_call *call, int rc); /* it ends without an answer */

/* By hand, as with etcdctl.  value NULL: the key goes. */
void fake_etcd_put(struct fake_etcd *f, const char *key, const char *value);
/* The key is again as it was; revisions go on from where they are. */
void fake_etcd_restore(struct fake_etcd *f, const char *key, const char *value, uint64_t mod);
const char *fake_etcd_get(struct fake_etcd *f, const char *key, char *text,
			  size_t bytes); /* NULL: none */

/* A mailbox without threads. */
struct fake_box {
	struct mailbox box;
	struct list mails;
};
void fake_box_init(struct fake_box *b);

#endif
