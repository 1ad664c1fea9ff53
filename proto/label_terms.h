/* SPDX-License-Identifier: Apache-2.0 */
/* What a request says about labels, and the text form of a volume's holder. */
#ifndef TS_PROTO_LABEL_TERMS_H
#define TS_PROTO_LABEL_TERMS_H

#include "proto/labels.h"

#define DENY_ENTRIES_MAX 1024u
#define LABEL_REQUEST_BYTES_MAX 1600u /* encoded; the rest of a record is for the engine's labels */
#define LABEL_TESTS_MAX 16u

enum term_kind {
	TERM_EQUAL, /* these four are tests, numbered as LabelMatch.Test in admin.proto */
	TERM_PRESENT,
	TERM_ABSENT,
	TERM_NOT_EQUAL,
	TERM_SET,
	TERM_REMOVE,
	TERM_MEMBER, /* the key names a volume of a new snapshot */
};

struct label_term {
	enum term_kind kind;
	const char *key, *value;
};

/* A list that owns its text and can be copied.  All zero is empty. */
struct label_terms {
	uint32_t bytes;
	char text[20480];
};

/* False if the list is full. */
bool label_terms_add(struct label_terms *terms, enum term_kind kind, const char *key,
		     const char *value);
/* Iterate from *at = 0; false at the end. */
bool label_terms_next(const struct label_terms *terms, uint32_t *at, struct label_term *ret);
/* The key of the first test that the owner's labels fail, or NULL. */
const char *label_terms_failed(const struct label_terms *terms, const struct label_set *set,
			       const struct uuid *owner);
/* The first key that the terms would change, or NULL. */
const char *label_terms_changed(const struct label_terms *terms, const struct label_set *set,
				const struct uuid *owner);

/* The rules for users' labels. */
bool label_key_is_valid(const char *key);
bool label_value_is_valid(const char *value);

#define HOLDER_TOKEN_BYTES 16u
#define HOLDER_TEXT_BYTES_MAX 256u

struct holder {
	char token[HOLDER_TOKEN_BYTES + 1];
	char node[HOLDER_TEXT_BYTES_MAX + 1], mode[HOLDER_TEXT_BYTES_MAX + 1];
	bool read_only;
};

void holder_parse(const char *text, struct holder *ret);
/* The first holder (see holders.h).  False, with *ret zeroed, if the volume has none. */
bool holder_get(const struct label_set *set, const struct uuid *volume, struct holder *ret);
void holder_format(const struct holder *holder, char ret[LABEL_VALUE_BYTES_MAX + 1]);

#endif
