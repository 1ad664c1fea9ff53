/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Setting the options of a libcurl handle, and noticing those that it refuses.
 *
 * The library that runs may be older than the headers that we were compiled with, or built without
 * a feature.  It then refuses an option and carries on with the default, which may allow more
 * protocols or trust more authorities.  HTTP_SET remembers the first refusal, and the caller must
 * not start the transfer after one.
 */
#ifndef TS_URING_HTTP_SETUP_H
#define TS_URING_HTTP_SETUP_H

#include <curl/curl.h>
#include <stdio.h>

struct http_setup {
	CURL *curl;
	CURLcode result;    /* of the first option that was refused */
	const char *option; /* its name */
};

#define HTTP_SET(setup, name, value) \
	http_setup_record(setup, #name, curl_easy_setopt((setup)->curl, name, value))

static inline void http_setup_record(struct http_setup *s, const char *option, CURLcode result)
{
	if (s->result == CURLE_OK && result != CURLE_OK) {
		s->result = result;
		s->option = option;
	}
}

/* Whether an option was refused.  If so, `cause` says which. */
static inline bool http_setup_failed(const struct http_setup *s, char *cause, size_t cause_bytes)
{
	if (s->result == CURLE_OK)
		return false;
	snprintf(cause, cause_bytes, "libcurl refuses %.40s: %.80s", s->option,
		 curl_easy_strerror(s->result));
	return true;
}

/* Allow only HTTP and HTTPS.  libcurl 7.85 added one option for this, and deprecated the other. */
static inline void http_restrict_protocols(struct http_setup *s)
{
#if LIBCURL_VERSION_NUM >= 0x075500
	if (curl_easy_setopt(s->curl, CURLOPT_PROTOCOLS_STR, "http,https") == CURLE_OK)
		return;
#endif
#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wdeprecated-declarations"
	HTTP_SET(s, CURLOPT_PROTOCOLS, (long)(CURLPROTO_HTTP | CURLPROTO_HTTPS));
#pragma GCC diagnostic pop
}

#endif
