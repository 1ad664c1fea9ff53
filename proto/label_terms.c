/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Lists of label terms.  A request outlives the message that it came in, so the list packs each term
 * as a kind byte, a key and a value into a buffer of its own.
 */
#include "proto/label_terms.h"

#include <ctype.h>
#include <stdio.h>

#include "engine/base/utf8.h"

bool label_terms_add(struct label_terms *terms, enum term_kind kind, const char *key,
		     const char *value)
{
	struct cursor c;

	cursor_init(&c, terms->text + terms->bytes, sizeof(terms->text) - terms->bytes);
	put_u8(&c, (uint8_t)kind);
	put_bytes(&c, key, strlen(key) + 1);
	put_bytes(&c, value, strlen(value) + 1);
	if (cursor_ok(&c))
		terms->bytes = (uint32_t)(sizeof(terms->text) - cursor_left(&c));
	return cursor_ok(&c);
}

bool label_terms_next(const struct label_terms *terms, uint32_t *at, struct label_term *ret)
{
	if (*at >= terms->bytes)
		return false;
	ret->kind = (enum term_kind)terms->text[*at];
	ret->key = &terms->text[*at + 1];
	ret->value = ret->key + strlen(ret->key) + 1;
	*at = (uint32_t)(ret->value + strlen(ret->value) + 1 - terms->text);
	return true;
}

static bool term_holds(const struct label_term *term, const struct label_set *set,
		       const struct uuid *owner)
{
	const char *value = label_set_get(set, owner, term->key);
	bool equal = value != NULL && strcmp(value, term->value) == 0;

	if (term->kind == TERM_PRESENT)
		return value != NULL;
	if (term->kind == TERM_ABSENT || term->kind == TERM_REMOVE)
		return value == NULL;
	return term->kind == TERM_NOT_EQUAL ? !equal : equal;
}

const char *label_terms_failed(const struct label_terms *terms, const struct label_set *set,
			       const struct uuid *owner)
{
	struct label_term term;

	for (uint32_t at = 0; label_terms_next(terms, &at, &term);)
		if (term.kind <= TERM_NOT_EQUAL && !term_holds(&term, set, owner))
			return term.key;
	return NULL;
}

const char *label_terms_changed(const struct label_terms *terms, const struct label_set *set,
				const struct uuid *owner)
{
	struct label_term term;

	for (uint32_t at = 0; label_terms_next(terms, &at, &term);)
		if ((term.kind == TERM_SET || term.kind == TERM_REMOVE) &&
		    !term_holds(&term, set, owner))
			return term.key;
	return NULL;
}

bool label_key_is_valid(const char *key)
{
	for (const char *c = key; *c != '\0'; c++)
		if (!isalnum((unsigned char)*c) && (c == key || strchr("._/-", *c) == NULL))
			return false;
	return key[0] != '\0' && strlen(key) <= LABEL_KEY_BYTES_MAX;
}

bool label_value_is_valid(const char *value)
{
	char escaped[LABEL_VALUE_BYTES_MAX + 8];

	return strlen(value) <= LABEL_VALUE_BYTES_MAX &&
	       utf8_escape(value, escaped, sizeof(escaped)) && strcmp(value, escaped) == 0;
}

/* Copy the text up to the next space, and return what follows that space. */
static const char *take_word(const char *text, char *ret, size_t ret_bytes)
{
	size_t bytes = strcspn(text, " ");

	snprintf(ret, ret_bytes, "%.*s", (int)bytes, text);
	return text + bytes + (text[bytes] == ' ');
}

void holder_parse(const char *text, struct holder *ret)
{
	char access[3];

	memset(ret, 0, sizeof(*ret));
	text = take_word(text, ret->token, sizeof(ret->token));
	text = take_word(text, access, sizeof(access));
	text = take_word(text, ret->node, sizeof(ret->node));
	snprintf(ret->mode, sizeof(ret->mode), "%s", text);
	ret->read_only = strcmp(access, "rw") != 0;
}

bool holder_get(const struct label_set *set, const struct uuid *volume, struct holder *ret)
{
	const char *text = label_set_get(set, volume, LABEL_HOLDER);

	memset(ret, 0, sizeof(*ret));
	if (text != NULL)
		holder_parse(text, ret);
	return text != NULL;
}

void holder_format(const struct holder *holder, char ret[LABEL_VALUE_BYTES_MAX + 1])
{
	snprintf(ret, LABEL_VALUE_BYTES_MAX + 1, "%s %s %s %s", holder->token,
		 holder->read_only ? "ro" : "rw", holder->node, holder->mode);
}
