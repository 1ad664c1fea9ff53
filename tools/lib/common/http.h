/* SPDX-License-Identifier: Apache-2.0 */
/* The libcurl settings that every client here needs. */
#ifndef TS_COMMON_HTTP_H
#define TS_COMMON_HTTP_H

#include "engine/os/posix/http_setup.h"

/* Reset a handle.  It raises no signals, notices a dead peer and speaks only HTTP and HTTPS. */
static inline struct http_setup http_prepare(CURL *curl, long connect_timeout_s)
{
	struct http_setup s = {curl};

	curl_easy_reset(curl);
	http_restrict_protocols(&s);
	HTTP_SET(&s, CURLOPT_NOSIGNAL, 1L);
	HTTP_SET(&s, CURLOPT_TCP_KEEPALIVE, 1L);
	HTTP_SET(&s, CURLOPT_CONNECTTIMEOUT, connect_timeout_s);
#if LIBCURL_VERSION_NUM >= 0x075700
	/* A renewed CA file counts at once.  A library without this option has no cache. */
	(void)curl_easy_setopt(curl, CURLOPT_CA_CACHE_TIMEOUT, 0L);
#endif
	return s;
}

#endif
