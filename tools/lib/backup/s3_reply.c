/* SPDX-License-Identifier: Apache-2.0 */
/*
 * S3's XML replies, parsed with Expat.
 *
 * Errors and listings are at most three elements deep: the second level holds the fields of the
 * reply and its entries, and the third level the fields of an entry.
 */
#include <expat.h>

#include "tools/lib/backup/s3.h"

#define ENTRIES_MAX 4096u /* a page has 1,000 */

struct parser {
	XML_Parser expat;
	struct s3_reply *reply;
	struct bucket_entry *entry;
	int depth;
	char text[2 * KEY_BYTES];
};

static bool is(const char *name, const char *wanted)
{
	return strcmp(name, wanted) == 0;
}

static void element_begin(void *arg, const char *name, const char **attributes)
{
	struct parser *p = arg;

	p->text[0] = '\0';
	if (++p->depth == 1)
		COPY(p->reply->root, name);
	if (p->depth != 2)
		return;
	p->entry = NULL;
	if (p->reply->entry_count == ENTRIES_MAX) {
		XML_StopParser(p->expat, XML_FALSE);
	} else if (is(name, "Contents") || is(name, "Version") || is(name, "DeleteMarker")) {
		p->entry = APPEND(p->reply->entries, p->reply->entry_count);
		p->entry->is_debris = is(name, "DeleteMarker");
	}
}

static void characters(void *arg, const char *text, int bytes)
{
	struct parser *p = arg;
	size_t used = strlen(p->text);

	format_into(p->text + used, sizeof(p->text) - used, "%.*s", bytes, text);
}

static void entry_field(struct bucket_entry *entry, const char *name, const char *text)
{
	if (is(name, "Key"))
		COPY(entry->key, text);
	else if (is(name, "VersionId"))
		COPY(entry->version, text);
	else if (is(name, "Generation") && entry->version[0] == '\0')
		FORMAT(entry->version, S3_GENERATION "%s", text);
	else if (is(name, "Size"))
		entry->bytes = strtoull(text, NULL, 10);
	else if (is(name, "LastModified"))
		entry->modified_s = utc_parse(text);
}

static void reply_field(struct s3_reply *reply, const char *name, const char *text)
{
	if (is(name, "Code"))
		COPY(reply->code, text);
	else if (is(name, "Message"))
		COPY(reply->message, text);
	else if (is(name, "IsTruncated"))
		reply->truncated = is(text, "true");
	else if (is(name, "NextContinuationToken"))
		COPY(reply->next_token, text);
	else if (is(name, "NextKeyMarker") || is(name, "NextMarker"))
		COPY(reply->next_key, text);
	else if (is(name, "NextVersionIdMarker"))
		COPY(reply->next_version, text);
	else if (is(name, "NextGenerationMarker") && text[0] != '\0')
		FORMAT(reply->next_version, S3_GENERATION "%s", text);
	else if (is(name, "Mode"))
		COPY(reply->mode, text);
	else if (is(name, "RetainUntilDate"))
		reply->retain_until_s = utc_parse(text);
	reply->has_key_marker |= is(name, "NextKeyMarker");
}

static void element_end(void *arg, const char *name)
{
	struct parser *p = arg;

	if (p->depth == 2)
		reply_field(p->reply, name, p->text);
	else if (p->depth == 3 && p->entry != NULL)
		entry_field(p->entry, name, p->text);
	p->depth--;
}

void s3_reply_parse(const struct blob *body, struct s3_reply *reply)
{
	struct parser p = {.reply = reply};
	size_t at = 0;

	free(reply->entries);
	memset(reply, 0, sizeof(*reply));
	while (at < body->bytes && body->data[at] <= ' ') /* sent to keep a slow request alive */
		at++;
	if (at == body->bytes || body->data[at] != '<' ||
	    (p.expat = XML_ParserCreate(NULL)) == NULL)
		return;
	XML_SetUserData(p.expat, &p);
	XML_SetElementHandler(p.expat, element_begin, element_end);
	XML_SetCharacterDataHandler(p.expat, characters);
	if (XML_Parse(p.expat, (const char *)body->data + at, (int)(body->bytes - at), XML_TRUE) !=
	    XML_STATUS_OK)
		reply->root[0] = '\0';
	XML_ParserFree(p.expat);
}
