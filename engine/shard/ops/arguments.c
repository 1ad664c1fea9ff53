/* SPDX-License-Identifier: Apache-2.0 */
/* Validation of the arguments that several commands have.  All text from a client is checked here or in a handler. */
#include <stdio.h>

#include "engine/base/err.h"
#include "engine/base/size.h"
#include "engine/base/vformat.h"
#include "engine/shard/ops/handler.h"
#include "engine/shard/state/shard.h"

bool request_refuse(struct conductor_request *r, int rc, const char *hint, const char *fmt, ...)
{
	VFORMAT(r->text, sizeof(r->text), fmt);
	r->hint = hint;
	r->done.rc = rc;
	return false;
}

bool request_require(struct conductor_request *r, bool condition, const char *message)
{
	return condition || request_refuse(r, -ERR_INVALID, "", "%s", message);
}

bool request_take_name(struct conductor_request *r, const char *what, const char *name,
		       char ret[NAME_BYTES_MAX + 1])
{
	snprintf(ret, NAME_BYTES_MAX + 1, "%s", name);
	return name_is_valid(name) ||
	       request_refuse(
		       r, -ERR_INVALID,
		       "Use 1 to 63 letters, digits, '.', '_' or '-', starting with a letter or digit.",
		       "'%.80s' is not a valid %s name", name, what);
}

bool request_take_site(struct conductor_request *r, const char *name,
		       char ret[SITE_NAME_BYTES_MAX + 1])
{
	char known[REQUEST_TEXT_BYTES] = "";

	snprintf(ret, SITE_NAME_BYTES_MAX + 1, "%s", name);
	for (uint32_t i = 0; i < r->c->o.site_count; i++) {
		const char *site = r->c->site.sites[i].name;
		size_t at = strlen(known);

		if (name[0] == '\0' || strcmp(site, name) == 0)
			return true;
		if (site_name_is_valid(site))
			snprintf(known + at, sizeof(known) - at, "%s%s", at != 0 ? ", " : "", site);
	}
	return request_refuse(
		r, -ERR_NOT_FOUND,
		"Add the site with 'twinshore site add', or list it under 'sites' everywhere.",
		"no site named %.40s; known sites: %s", name, known);
}

bool request_take_options(struct conductor_request *r, const struct option_table *t,
			  const ProtobufCMessage *m, void *values, uint64_t *mask)
{
	struct option_remark remark;
	int rc = options_from_message(t, m, r->caller.role, values, mask, &remark);

	return rc == 0 || request_refuse(r, rc, "", "%s", remark.text);
}

bool request_take_object(struct conductor_request *r, enum object_kind kind, const char *name)
{
	r->object = kind;
	r->replies_with_object = true;
	return kind == OBJECT_GROUP ||
	       request_take_name(r, kind == OBJECT_VOLUME ? "volume" : "snapshot", name, r->name);
}

bool request_check_label(struct conductor_request *r, const char *key, const char *value)
{
	if (!label_key_is_valid(key))
		request_refuse(
			r, -ERR_INVALID,
			"Use 1 to 127 letters, digits, '.', '_', '/' or '-', starting with a letter or digit.",
			"'%.130s' is not a valid label key", key);
	else if (!label_value_is_valid(value))
		request_refuse(r, -ERR_INVALID,
			       "Use at most 1024 bytes of UTF-8 without control characters.",
			       "the value of label %s is not valid", key);
	else
		return true;
	return false;
}

/* Add a change or a member, each key at most once. */
bool request_take_term(struct conductor_request *r, enum term_kind kind, const char *key,
		       const char *value)
{
	struct label_terms *terms = &r->terms;
	size_t bytes = LABEL_OVERHEAD_BYTES + strlen(key) + strlen(value);
	struct label_term term;

	for (uint32_t at = 0; label_terms_next(terms, &at, &term);) {
		if ((term.kind == TERM_MEMBER) != (kind == TERM_MEMBER))
			continue;
		if (strcmp(term.key, key) == 0) {
			if (term.kind == kind && strcmp(term.value, value) == 0)
				return true;
			return request_refuse(r, -ERR_INVALID, "",
					      "the request changes %s in two different ways",
					      key[0] == '.' ? "a deny list entry" : key);
		}
		bytes += LABEL_OVERHEAD_BYTES + strlen(term.key) + strlen(term.value);
	}
	if ((kind == TERM_MEMBER || bytes <= LABEL_REQUEST_BYTES_MAX) &&
	    label_terms_add(terms, kind, key, value))
		return true;
	return request_refuse(r, -ERR_TOO_BIG, "Split it into several requests.",
			      "the change exceeds %u bytes, counting %u extra for each entry",
			      LABEL_REQUEST_BYTES_MAX, LABEL_OVERHEAD_BYTES);
}

bool request_take_labels(struct conductor_request *r, Adm__Label *const *labels, size_t count)
{
	for (size_t i = 0; i < count; i++)
		if (!request_check_label(r, labels[i]->key, labels[i]->value) ||
		    !request_take_term(r, TERM_SET, labels[i]->key, labels[i]->value))
			return false;
	return true;
}

bool request_take_tests(struct conductor_request *r, struct label_terms *terms,
			Adm__LabelMatch *const *tests, size_t count)
{
	for (size_t i = 0; i < count; i++) {
		const Adm__LabelMatch *m = tests[i];

		if (!request_check_label(r, m->key, m->value) ||
		    !request_require(r, (uint32_t)m->test <= TERM_NOT_EQUAL,
				     "unknown kind of label condition") ||
		    !request_require(r,
				     i < LABEL_TESTS_MAX &&
					     label_terms_add(terms, (enum term_kind)m->test, m->key,
							     m->value),
				     "a request can have at most 16 label conditions"))
			return false;
	}
	return true;
}
