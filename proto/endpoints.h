/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The addresses at which clients reach a site.
 *
 * Sites announce them to each other (repl.md), and pass them on to NBD clients (nbd.md) and to admin
 * clients, so that a client can start at any site.  Only TCP addresses are announced.
 */
#ifndef TS_PROTO_ENDPOINTS_H
#define TS_PROTO_ENDPOINTS_H

#include "engine/base/attr.h"
#include "engine/base/types.h"
#include "proto/cursor.h"

#define ENDPOINT_BYTES 128U /* with the terminator */
#define ENDPOINT_SITES_MAX 8U
#define ENDPOINT_ENTRY_BYTES_MAX (1 + SITE_NAME_BYTES_MAX + ENDPOINT_BYTES) /* in an NBD reply */

/* An address is "" if the site has none, or if it is not known. */
struct site_endpoints {
	char name[SITE_NAME_BYTES_MAX + 1];
	char nbd[ENDPOINT_BYTES], admin[ENDPOINT_BYTES];
	char version[32]; /* of its daemon; not passed on to NBD clients */
};

/* An entry without a name is unused.  In a list that a site sends, that site comes first. */
struct endpoint_list {
	struct site_endpoints site[ENDPOINT_SITES_MAX];
};

/* Whether `text` can stand for a name or an address: printable ASCII without spaces, and no path. */
bool endpoint_text_is_valid(const char *text);

/* A length byte and the text.  Reading fails if the text is invalid or does not fit. */
void endpoint_put_text(struct cursor *c, const char *text);
MUST_CHECK bool endpoint_get_text(struct cursor *c, char *ret, size_t bytes);

/* The index of a site, or -1. */
int endpoints_find(const struct endpoint_list *list, const char *name);

/*
 * Adds what `news` says to `known`, whose entries keep their places.  An unknown address does not
 * replace a known one.  If `news` is `complete`, sites that it lacks are forgotten.
 */
void endpoints_merge(struct endpoint_list *known, const struct endpoint_list *news, bool complete);

#endif
