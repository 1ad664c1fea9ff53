/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The last good addresses of a host, for libcurl.
 *
 * libcurl forgets an address after a minute, and discards a lookup that outlasts its request.  We
 * supply ours with each request.  While we have none, libcurl resolves the name itself.
 */
#ifndef TS_URING_RESOLVER_CURL_H
#define TS_URING_RESOLVER_CURL_H

#include <curl/curl.h>
#include <stdio.h>
#include <string.h>

#include "engine/os/posix/resolver.h"

#define RESOLVER_CURL_ADDRESS_BYTES 80u

/* The value of CURLOPT_RESOLVE.  It must stay valid until the transfer has started. */
struct resolver_curl {
	struct curl_slist list;
	char text[ADDRESS_BYTES_MAX + ADDRESS_RESOLVED_MAX * RESOLVER_CURL_ADDRESS_BYTES];
};

/* False unless the URL has the name of another host. */
static inline bool resolver_curl_host(const char *url, struct address *ret)
{
	char *host = NULL, *port = NULL, text[2 * ADDRESS_BYTES_MAX];
	CURLU *parts = curl_url();
	bool found = parts != NULL && curl_url_set(parts, CURLUPART_URL, url, 0) == CURLUE_OK &&
		     curl_url_get(parts, CURLUPART_HOST, &host, 0) == CURLUE_OK &&
		     curl_url_get(parts, CURLUPART_PORT, &port, CURLU_DEFAULT_PORT) == CURLUE_OK;

	if (found)
		snprintf(text, sizeof(text), "tcp:%s:%s", host, port);
	curl_free(host);
	curl_free(port);
	curl_url_cleanup(parts);
	return found && address_parse(text, ret) == 0 && !ret->numeric && !address_is_loopback(ret);
}

/* Waits for a lookup for at most limit_ns.  `r` may be NULL. */
static inline void resolver_curl_supply(struct resolver *r, CURL *curl, const char *url,
					uint64_t limit_ns, struct resolver_curl *storage)
{
	struct resolver_answer answer;
	struct address host;
	char separator = ':';

	if (r == NULL || !resolver_curl_host(url, &host))
		return;
	resolver_lookup(r, &host, limit_ns, &answer);
	if (answer.count <= 0)
		return;
	snprintf(storage->text, sizeof(storage->text), "%s:%u", host.host, (unsigned)host.port);
	storage->list = (struct curl_slist){.data = storage->text};
	for (int i = 0; i < answer.count; i++) {
		char address[RESOLVER_CURL_ADDRESS_BYTES];
		size_t used = strlen(storage->text);

		address_format(&answer.sockets[i], address, sizeof(address));
		if (strchr(address, '%') != NULL || strchr(address, ':') == NULL)
			continue; /* libcurl accepts no IPv6 scope here */
		snprintf(storage->text + used, sizeof(storage->text) - used, "%c%.*s", separator,
			 (int)(strrchr(address, ':') - address), address);
		separator = ',';
	}
	if (separator == ',')
		(void)curl_easy_setopt(curl, CURLOPT_RESOLVE, &storage->list);
}

#endif
