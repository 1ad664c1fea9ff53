/* SPDX-License-Identifier: Apache-2.0 */
/* The libcurl settings that every client here needs. */
#ifndef TS_COMMON_HTTP_H
#define TS_COMMON_HTTP_H

#include <curl/curl.h>

/* Reset a handle.  It raises no signals, notices a dead peer and speaks only HTTP and HTTPS. */
static inline CURL *http_prepare(CURL *curl, long connect_timeout_s)
{
	curl_easy_reset(curl);
	curl_easy_setopt(curl, CURLOPT_NOSIGNAL, 1L);
	curl_easy_setopt(curl, CURLOPT_TCP_KEEPALIVE, 1L);
	curl_easy_setopt(curl, CURLOPT_PROTOCOLS_STR, "http,https");
	curl_easy_setopt(curl, CURLOPT_CONNECTTIMEOUT, connect_timeout_s);
#if LIBCURL_VERSION_NUM >= 0x075700
	curl_easy_setopt(curl, CURLOPT_CA_CACHE_TIMEOUT, 0L); /* a renewed CA file counts at once */
#endif
	return curl;
}

#endif
