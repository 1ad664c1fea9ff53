/* SPDX-License-Identifier: Apache-2.0 */
/* Encoding and merging lists of client addresses.  The texts come from other machines, so they are checked. */
#include "proto/endpoints.h"

#include <string.h>

bool endpoint_text_is_valid(const char *text)
{
	for (const char *at = text; *at != '\0'; at++)
		if (*at <= ' ' || *at > '~' || *at == '/')
			return false;
	return strncmp(text, "unix:", 5) != 0;
}

void endpoint_put_text(struct cursor *c, const char *text)
{
	uint8_t bytes = (uint8_t)strnlen(text, ENDPOINT_BYTES - 1);

	put_bytes(c, &bytes, 1);
	put_bytes(c, text, bytes);
}

bool endpoint_get_text(struct cursor *c, char *ret, size_t bytes)
{
	uint8_t length = 0;

	get_bytes(c, &length, 1);
	if (length >= bytes)
		return false;
	memset(ret, 0, bytes);
	get_bytes(c, ret, length);
	return cursor_ok(c) && strlen(ret) == length && endpoint_text_is_valid(ret);
}

int endpoints_find(const struct endpoint_list *list, const char *name)
{
	for (uint32_t i = 0; i < ENDPOINT_SITES_MAX; i++)
		if (strcmp(list->site[i].name, name) == 0)
			return (int)i;
	return -1;
}

void endpoints_merge(struct endpoint_list *known, const struct endpoint_list *news, bool complete)
{
	for (uint32_t i = 0; complete && i < ENDPOINT_SITES_MAX; i++)
		if (endpoints_find(news, known->site[i].name) < 0)
			memset(&known->site[i], 0, sizeof(known->site[i]));
	for (const struct site_endpoints *s = news->site; s < news->site + ENDPOINT_SITES_MAX;
	     s++) {
		int at = endpoints_find(known, s->name);

		if (at < 0)
			at = endpoints_find(known, "");
		if (at < 0 || s->name[0] == '\0')
			continue;
		memcpy(known->site[at].name, s->name, sizeof(s->name));
		if (s->nbd[0] != '\0')
			memcpy(known->site[at].nbd, s->nbd, sizeof(s->nbd));
		if (s->admin[0] != '\0')
			memcpy(known->site[at].admin, s->admin, sizeof(s->admin));
	}
}
